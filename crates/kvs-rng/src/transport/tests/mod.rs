//! Nodes on loopback.

mod calls;
mod disconnects;
mod encryption;
mod memory;
mod refusals;

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::Env;
use kvs_core::env::net::Sockets;
use kvs_testkit::until;
use tokio::time::sleep;

use super::*;
use crate::identity::{Incarnation, NodeId};

/// A timeout that no test should reach.
const LONG: Duration = Duration::from_secs(60);

/// Returns the request body.
const ECHO: u16 = 1;
/// Fails.
const FAIL: u16 = 2;
/// Never responds.
const NEVER: u16 = 3;
/// Panics.
const PANIC: u16 = 4;
/// Returns the caller's identity and negotiated settings.
const WHO: u16 = 5;
/// Returns more than fits in a frame.
const HUGE: u16 = 6;
/// Responds after a delay.
const SLOW: u16 = 7;

/// The test service.
#[derive(Default)]
struct TestService {
    running: AtomicUsize,
    running_most: AtomicUsize,
    begun: AtomicUsize,
}

struct Running<'a>(&'a TestService);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
    }
}

#[async_trait]
impl Service for TestService {
    async fn call(&self, from: &Peer, method: u16, body: Vec<u8>) -> Result<Vec<u8>, Fault> {
        let now = self.running.fetch_add(1, Ordering::SeqCst) + 1;
        let _running = Running(self);
        self.running_most.fetch_max(now, Ordering::SeqCst);
        self.begun.fetch_add(1, Ordering::SeqCst);
        match method {
            ECHO => Ok(body),
            FAIL => Err(Fault::new(7, "no such thing")),
            NEVER => pending().await,
            PANIC => panic!("as asked"),
            WHO => Ok(format!("{from:?}").into_bytes()),
            HUGE => Ok(vec![0; frame::FRAME_MAX + 1]),
            SLOW => {
                sleep(Duration::from_millis(300)).await;
                Ok(body)
            }
            _ => Err(Fault::new(1, "unknown method")),
        }
    }
}

/// A node on loopback.
struct Node {
    transport: Transport,
    desk: Arc<TestService>,
    id: NodeId,
}

fn config() -> Config {
    let id = NodeId::new(&Env::system());
    let mut config = Config::new(id, Incarnation(1), "test", "127.0.0.1:0".parse().unwrap());
    // A loaded machine must not make a live peer look dead.
    config.keep_alive = Duration::from_secs(20);
    config
}

fn changed(change: impl FnOnce(&mut Config)) -> Config {
    let mut config = config();
    change(&mut config);
    config
}

impl Node {
    async fn start() -> Self {
        Self::with(config()).await
    }

    async fn with(config: Config) -> Self {
        let (desk, id) = (Arc::new(TestService::default()), config.node);
        let started = Transport::start(config, Arc::new(Sockets), Env::system(), desk.clone());
        Self { transport: started.await.unwrap(), desk, id }
    }

    fn target(&self) -> Target {
        Target { id: Some(self.id), address: self.transport.local_address() }
    }

    async fn ask(&self, to: &Node, method: u16, body: &[u8]) -> Result<Vec<u8>, CallError> {
        self.transport.call(to.target(), Channel::Control, method, body.to_vec(), LONG).await
    }
}
