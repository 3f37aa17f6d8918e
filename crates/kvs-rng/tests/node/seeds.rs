//! Seed lists with unreachable or unresolvable entries.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use async_trait::async_trait;
use kvs_core::env::net::{BoxByteStream, Datagrams, Listener, Network, Sockets};

use crate::support::{Machine, all_up, config, kept_waiting, until};

/// Real sockets, with name resolution under the test's control.
#[derive(Default)]
struct Names {
    later: Option<SocketAddr>,
    /// Whether a lookup has failed.
    was_asked: AtomicBool,
    /// The number of connection attempts.
    connects: AtomicUsize,
}

#[async_trait]
impl Network for Names {
    async fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>> {
        Sockets.listen(address).await
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<BoxByteStream> {
        self.connects.fetch_add(1, Ordering::SeqCst);
        Sockets.connect(address).await
    }

    async fn datagrams(&self, address: SocketAddr) -> io::Result<Arc<dyn Datagrams>> {
        Sockets.datagrams(address).await
    }

    async fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = name.parse() {
            return Ok(vec![address]);
        }
        let was_asked = name.starts_with("later") && self.was_asked.swap(true, Ordering::SeqCst);
        let found = self.later.filter(|_| was_asked).map(|address| vec![address]);
        found.ok_or_else(|| io::Error::new(ErrorKind::NotFound, format!("there is no {name}")))
    }
}

/// Returns more than a hundred unreachable seeds.
fn nowhere() -> Vec<String> {
    (1..100).map(|n| format!("127.0.0.1:{n}")).chain(["nowhere:1".to_owned()]).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn one_reachable_seed_is_enough() {
    let founder = Machine::start(config("founder", &[])).await;
    let mut config = config("joiner", &[]);
    config.network = Arc::new(Names::default());
    config.join = [nowhere(), vec![founder.config.listen.to_string()]].concat();
    let mut machines = [founder, Machine::start(config).await];
    all_up(&machines).await;

    // An existing member needs no seed.
    machines[1].kill().await;
    machines[1].config.join = nowhere();
    machines[1].restart().await;
    all_up(&machines).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_name_may_resolve_later() {
    let founder = Machine::start(config("founder", &[])).await;
    let mut config = config("joiner", &[]);
    config.network = Arc::new(Names { later: Some(founder.config.listen), ..Names::default() });
    config.join = vec!["nowhere:1".to_owned(), "later:1".to_owned()];
    all_up(&[founder, Machine::start(config).await]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_seed_may_start_later() {
    let mut founder = Machine::start(config("founder", &[])).await;
    let mut config = config("joiner", &[founder.config.listen]);
    founder.kill().await;
    let network = Arc::new(Names::default());
    config.network = network.clone();
    let mut joining = Box::pin(Machine::start(config));
    let has_retried = async || network.connects.load(Ordering::SeqCst) > 1;
    tokio::select! {
        _ = &mut joining => panic!("the node started without its seed"),
        () = until("it is looked for again", has_retried) => {}
    }
    let (joiner, ()) = tokio::join!(joining, founder.restart());
    all_up(&[founder, joiner]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unreachable_node_is_not_admitted() {
    let founder = Machine::start(config("founder", &[])).await;
    let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let mut config = config("newcomer", &[founder.config.listen]);
    config.advertise = Some(free);
    let _newcomer = kept_waiting(config).await;
    assert_eq!(founder.node().layout().unwrap().members().len(), 1);
}
