//! Nodes in one thread, on an in-memory network with paused time.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::io;
use std::net::SocketAddr;
use std::sync::Mutex;

use kvs_core::env::net::{BoxByteStream, Datagrams, Listener, Network};
use kvs_core::env::spawn;
use tokio::io::duplex;
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::*;
use crate::tests::block_on;

type Arrivals = mpsc::UnboundedSender<BoxByteStream>;

/// An in-memory network. An address that is cut off drops everything sent to it.
#[derive(Default)]
struct Memory {
    listeners: Mutex<BTreeMap<SocketAddr, Arrivals>>,
    cut: Mutex<Option<SocketAddr>>,
}

struct Arriving(mpsc::UnboundedReceiver<BoxByteStream>, SocketAddr);

#[async_trait]
impl Listener for Arriving {
    async fn accept(&mut self) -> io::Result<(BoxByteStream, SocketAddr)> {
        let stream = self.0.recv().await.ok_or(io::ErrorKind::NotConnected)?;
        Ok((stream, self.1))
    }

    fn address(&self) -> io::Result<SocketAddr> {
        Ok(self.1)
    }
}

#[async_trait]
impl Network for Memory {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        let (arrivals, arriving) = mpsc::unbounded_channel();
        self.listeners.lock().unwrap().insert(address, arrivals);
        Ok(Box::new(Arriving(arriving, address)))
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<BoxByteStream> {
        sleep(Duration::from_millis(1)).await;
        if *self.cut.lock().unwrap() == Some(address) {
            std::future::pending::<()>().await;
        }
        let (near, far) = duplex(1 << 10);
        let arrivals = self.listeners.lock().unwrap().get(&address).cloned();
        let arrivals = arrivals.ok_or(io::ErrorKind::ConnectionRefused)?;
        if arrivals.send(Box::new(far)).is_err() {
            return Err(io::ErrorKind::ConnectionRefused.into());
        }
        Ok(Box::new(near))
    }

    async fn datagrams(&self, _: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn resolve(&self, _: &str) -> io::Result<Vec<SocketAddr>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

fn address(node: usize) -> SocketAddr {
    format!("10.0.0.{node}:1").parse().unwrap()
}

async fn node(
    network: Arc<Memory>,
    env: &Env,
    listen: SocketAddr,
    desk: Arc<TestService>,
) -> Transport {
    let mut config = Config::new(NodeId::new(env), Incarnation(1), "test", listen);
    config.requests_in_flight_max = 3;
    Transport::start(config, network, env.clone(), desk).await.unwrap()
}

/// Makes many calls among three nodes, one of which stops, is cut off and returns. Records the results and their times.
async fn trace_run(seed: u64) -> String {
    let began = Instant::now();
    let (env, _) = Env::manual(0, seed);
    let (network, desk) = (Arc::new(Memory::default()), Arc::new(TestService::default()));
    let mut nodes = Vec::new();
    for i in 0..3 {
        nodes.push(node(network.clone(), &env, address(i), desk.clone()).await);
    }
    let trace_run = Arc::new(Mutex::new(String::new()));
    let mut callers = Vec::new();
    for caller in 0..12usize {
        let (trace_run, env, from) = (trace_run.clone(), env.clone(), nodes[caller % 3].clone());
        callers.push(spawn(async move {
            for call in 0..60 {
                let to = Target { id: None, address: address((caller + 1 + call % 2) % 3) };
                let method = if env.random.next_u64() % 4 == 0 { SLOW } else { ECHO };
                let body = vec![0; (env.random.next_u64() % 3000) as usize];
                let deadline = Duration::from_millis(250 + 50 * (caller as u64 % 4));
                let answer = from.call(to, Channel::Control, method, body, deadline).await;
                let answer = answer.map(|body| body.len());
                let at = began.elapsed();
                writeln!(trace_run.lock().unwrap(), "{at:?} {caller}.{call} {answer:?}").unwrap();
                sleep(Duration::from_millis(env.random.next_u64() % 100)).await;
            }
        }));
    }
    sleep(Duration::from_secs(2)).await;
    nodes[2].shutdown(Duration::from_millis(100)).await;
    *network.cut.lock().unwrap() = Some(address(2));
    sleep(Duration::from_secs(3)).await;
    *network.cut.lock().unwrap() = None;
    nodes[2] = node(network.clone(), &env, address(2), desk).await;
    for caller in callers {
        caller.await.unwrap();
    }
    let trace_run = trace_run.lock().unwrap();
    trace_run.clone()
}

fn told(seed: u64) -> String {
    block_on(trace_run(seed))
}

#[test]
fn simulated_runs_are_deterministic() {
    let first = told(1);
    for wanted in ["Ok(", "Lost", "Unreachable", "ShuttingDown"] {
        assert!(first.contains(wanted), "no {wanted} in\n{first}");
    }
    assert!(told(1) == first, "another story from the same seed");
    assert_ne!(told(2), first);
}

#[tokio::test(start_paused = true)]
async fn only_the_first_call_waits_for_a_node_that_takes_no_connections() {
    let (env, _) = Env::manual(0, 1);
    let network = Arc::new(Memory::default());
    *network.cut.lock().unwrap() = Some(address(9));
    let a = node(network.clone(), &env, address(1), Arc::default()).await;
    let target = Target { id: None, address: address(9) };
    let (mut longest, mut attempts) = (Duration::ZERO, 0);
    for call in 0..200 {
        let began = Instant::now();
        let call_it = a.call(target, Channel::Control, ECHO, vec![], LONG);
        assert!(!call_it.await.unwrap_err().was_sent());
        if call == 0 {
            assert_eq!(began.elapsed(), Duration::from_secs(1));
        } else {
            longest = longest.max(began.elapsed());
            attempts += usize::from(!began.elapsed().is_zero());
        }
        sleep(Duration::from_millis(100)).await;
    }
    assert!(longest <= Duration::from_millis(201), "{longest:?}");
    assert!(attempts > 3);
    // Calls succeed again once the backoff ends.
    *network.cut.lock().unwrap() = None;
    let _b = node(network, &env, address(9), Arc::default()).await;
    sleep(Duration::from_secs(4)).await;
    a.call(target, Channel::Control, ECHO, vec![], LONG).await.unwrap();
}
