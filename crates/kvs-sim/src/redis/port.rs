//! A node's Redis server.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use kvs::Kvs;
use kvs_core::env::{Env, spawn};
use kvs_redis::InMemoryPort;
use tokio::io::{DuplexStream, duplex};
use tokio::time::sleep;

use crate::scenario::{Drill, Scenario};

/// The buffer size of a connection. The requests of an exchange always fit.
const BUFFER_BYTES: usize = 64 << 10;
/// The polling interval for open connections.
const PERIOD: Duration = Duration::from_millis(50);

/// A running server.
pub(crate) struct Port {
    server: InMemoryPort,
    open_connections: AtomicUsize,
}

impl Port {
    /// Starts the server of `node`, if it has one in this scenario.
    pub(crate) fn start(
        scenario: &Scenario,
        node: usize,
        kvs: &Kvs,
        env: &Env,
    ) -> Option<Arc<Self>> {
        let is_used = scenario.workloads.iter().any(|name| name.starts_with("redis-"))
            || !scenario.operations.is_empty()
            || scenario.drill == Some(Drill::BusyMachines);
        (is_used && !scenario.is_embedded(node)).then(|| Self::new(kvs, env))
    }

    /// Starts a server whatever the scenario.
    pub(crate) fn new(kvs: &Kvs, env: &Env) -> Arc<Self> {
        let server = InMemoryPort::start(kvs.clone(), env.clone());
        Arc::new(Self { server, open_connections: AtomicUsize::new(0) })
    }

    /// Opens a connection. The client's host rejects replies once `is_reset` is set. The server calls `on_closed` when it
    /// has finished the connection's commands, and has put back its undelivered pops.
    pub(super) fn connect(
        self: Arc<Self>,
        is_reset: Arc<AtomicBool>,
        on_closed: impl FnOnce() + Send + 'static,
    ) -> DuplexStream {
        let (ours, theirs) = duplex(BUFFER_BYTES);
        self.open_connections.fetch_add(1, Ordering::SeqCst);
        drop(spawn(async move {
            self.server.serve(theirs, move || is_reset.load(Ordering::SeqCst)).await;
            on_closed();
            self.open_connections.fetch_sub(1, Ordering::SeqCst);
        }));
        ours
    }

    /// Waits until the server has closed all connections.
    pub(super) async fn until_idle(&self) {
        while self.open_connections.load(Ordering::SeqCst) > 0 {
            sleep(PERIOD).await;
        }
    }
}
