//! Test nodes that can be killed and restarted.

use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::env::Background;
use kvs_core::{Dba, DbaError, Key, Order, RowKind, Store, prefix_end};
use kvs_rng::hash::Hashing;
use kvs_rng::layout::Quorum;
use kvs_rng::node::{Node, NodeConfig, NodeError};
use kvs_rng::replica::{Condition, ReplicaError};
use kvs_rng::version::{LastWriteWins, Resolver};
pub(crate) use kvs_testkit::until;
use tokio::time::{Instant, sleep};
use tracing::instrument::WithSubscriber;

/// Long enough that only a hang exceeds it, however busy the machine is.
pub(crate) const PATIENCE: Duration = Duration::from_secs(600);

/// Far fewer buckets than by default, which keeps rebalances and repairs quick.
pub(crate) const BUCKETS: u8 = 64;

/// A node with its store and configuration.
pub(crate) struct Machine {
    pub(crate) store: Store,
    pub(crate) config: NodeConfig,
    pub(crate) node: Option<Node>,
}

pub(crate) fn config(name: &str, seeds: &[SocketAddr]) -> NodeConfig {
    let mut config = NodeConfig::new(name, "127.0.0.1:0".parse().unwrap());
    config.join = seeds.iter().map(SocketAddr::to_string).collect();
    config.boot_id = Some("first boot".to_owned());
    config.hashing = seeds.is_empty().then(|| Hashing::new(32, BUCKETS.into()).unwrap());
    config
}

/// Returns the name of a test record.
pub(crate) fn key(n: usize) -> String {
    format!("key {n}")
}

impl Machine {
    pub(crate) async fn start(config: NodeConfig) -> Self {
        let mut machine = Self { store: Store::memory(), config, node: None };
        machine.restart().await;
        machine
    }

    /// Restarts the node at its previous address.
    pub(crate) async fn restart(&mut self) {
        // The previous run closes its sockets in the background, and a failed start would use up an incarnation.
        let address = self.config.listen;
        let is_free =
            async || TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok();
        until("the port is free", is_free).await;
        let node = started(&self.store, &self.config).await.unwrap();
        self.config.listen = node.address();
        self.node = Some(node);
    }

    /// Stops the node like `kill -9`.
    pub(crate) async fn kill(&mut self) {
        self.node = None;
        // Tasks that are still writing keep the old store, which is never read again.
        self.store = copy(&self.store).await;
    }

    /// Stops the node cleanly.
    pub(crate) async fn stop(&mut self) {
        self.node().shutdown().await;
        self.kill().await;
    }

    /// Kills the node, and starts it again.
    pub(crate) async fn crash(&mut self) {
        self.kill().await;
        self.restart().await;
    }

    pub(crate) fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    pub(crate) async fn put(&self, key: &str, value: &str) {
        until(&format!("{key} is taken"), async || {
            unless_retryable(self.node().ring().put(&Key::from(key), value.into()).await).is_some()
        })
        .await;
    }

    pub(crate) async fn delete(&self, key: &str) {
        until(&format!("{key} is deleted"), async || {
            unless_retryable(self.node().ring().delete(&Key::from(key)).await).is_some()
        })
        .await;
    }

    pub(crate) async fn get(&self, key: &str) -> Result<Option<Vec<u8>>, DbaError> {
        self.node().ring().get(&Key::from(key)).await
    }

    /// Reads a key from this node's own replica.
    pub(crate) async fn get_here(&self, key: &str) -> Result<Option<Vec<u8>>, ReplicaError> {
        let key = Key::from(key);
        let coordinator = self.node().ring().coordinator();
        let bucket = coordinator.layout().unwrap().bucket_of(key.partition());
        let versions = coordinator.replica().get(bucket, &key).await?;
        Ok(LastWriteWins.resolve(&key, versions.siblings(), 0).into_value())
    }

    /// Checks that this node's own replica has `value` in each of these test records.
    pub(crate) async fn assert_stores(&self, keys: impl IntoIterator<Item = usize>, value: &str) {
        for key in keys.into_iter().map(key) {
            assert_eq!(self.get_here(&key).await.unwrap(), Some(value.into()), "{key}");
        }
    }

    pub(crate) async fn condition(&self) -> Condition {
        self.node().status().await.unwrap().condition
    }

    pub(crate) async fn is(&self, condition: Condition) {
        until(&format!("the node is {condition:?}"), async || self.condition().await == condition)
            .await;
    }
}

/// Returns the result of a call, or `None` if it should be retried.
fn unless_retryable<T>(result: Result<T, DbaError>) -> Option<T> {
    match result {
        Ok(value) => Some(value),
        Err(error) if error.is_retryable() => None,
        Err(error) => panic!("{error}"),
    }
}

/// Starts a node, retrying while its previous address is still in use.
pub(crate) async fn started(store: &Store, config: &NodeConfig) -> Result<Node, NodeError> {
    let until = Instant::now() + PATIENCE;
    loop {
        match Node::start(store, config.clone()).await {
            Err(NodeError::Transport(_) | NodeError::Membership(_)) if Instant::now() < until => {
                sleep(Duration::from_millis(50)).await;
            }
            started => return started,
        }
    }
}

/// Starts a cluster, and waits until all nodes see each other.
pub(crate) async fn cluster(nodes: usize, quorum: (u8, u8, u8)) -> Vec<Machine> {
    cluster_with(nodes, quorum, |_, _| {}).await
}

/// Like [`cluster`], with `set` adjusting each node's configuration.
pub(crate) async fn cluster_with(
    nodes: usize,
    quorum: (u8, u8, u8),
    set: impl Fn(usize, &mut NodeConfig),
) -> Vec<Machine> {
    let mut machines: Vec<Machine> = Vec::new();
    for node in 0..nodes {
        let founder = machines.first().map(|founder| founder.config.listen);
        let mut config = config(&format!("node {node}"), founder.as_slice());
        if founder.is_none() {
            config.quorum = Some(Quorum { n: quorum.0, w: quorum.1, r: quorum.2 });
        }
        set(node, &mut config);
        machines.push(Machine::start(config).await);
    }
    all_up(&machines).await;
    machines
}

/// Writes the first `keys` test records, through each node in turn.
pub(crate) async fn write_keys(machines: &[Machine], keys: usize, value: &str) {
    for n in 0..keys {
        machines[n % machines.len()].put(&key(n), value).await;
    }
}

/// Checks that the first successful read of each test record, through each running node, returns `expected`.
pub(crate) async fn assert_reads(machines: &[Machine], keys: usize, expected: Option<&str>) {
    for machine in machines.iter().filter(|machine| machine.node.is_some()) {
        for key in (0..keys).map(key) {
            until(&format!("{key} is read"), async || {
                let Some(found) = unless_retryable(machine.get(&key).await) else { return false };
                assert_eq!(found.as_deref(), expected.map(str::as_bytes), "{key}");
                true
            })
            .await;
        }
    }
}

/// Like [`assert_reads`], but no read may fail.
pub(crate) async fn assert_reads_at_once(machines: &[Machine], keys: usize, value: &str) {
    for machine in machines {
        for key in (0..keys).map(key) {
            assert_eq!(machine.get(&key).await.unwrap(), Some(value.into()), "{key}");
        }
    }
}

/// Kills all nodes at once, so that none writes in reaction to another's failure.
pub(crate) async fn kill_all(machines: &mut [Machine]) {
    for machine in &mut *machines {
        machine.node = None;
    }
    for machine in machines {
        machine.kill().await;
    }
}

/// Waits until `holds` returns `true` for all running nodes in one pass.
pub(crate) async fn until_all(
    what: &str,
    machines: &[Machine],
    holds: impl AsyncFn(&Machine) -> bool,
) {
    until(what, async || {
        for machine in machines.iter().filter(|machine| machine.node.is_some()) {
            if !holds(machine).await {
                return false;
            }
        }
        true
    })
    .await;
}

/// Waits until all running nodes have the same layout and see all members as up.
pub(crate) async fn all_up(machines: &[Machine]) {
    until_all("all are up", machines, async |machine| {
        let status = machine.node().status().await.unwrap();
        let up = status.members.iter().filter(|member| member.state.is_some()).count();
        (status.members.len(), up) == (machines.len(), machines.len())
    })
    .await;
}

/// Starts a node whose join is deferred, and waits until it logs that. The node keeps retrying.
pub(crate) async fn kept_waiting(config: NodeConfig) -> Background {
    let log = tempfile::NamedTempFile::new().unwrap();
    let writer = Arc::new(log.reopen().unwrap());
    let writing = tracing_subscriber::fmt().with_ansi(false).with_writer(writer).finish();
    let newcomer = Background::run(async move {
        let _ = Node::start(&Store::memory(), config).with_subscriber(writing).await;
    });
    until("the newcomer is told to wait", async || {
        assert!(!newcomer.is_over(), "the node has joined or given up");
        std::fs::read_to_string(log.path()).unwrap().contains("nothing changed yet")
    })
    .await;
    newcomer
}

/// Copies all rows to a new store.
pub(crate) async fn copy(store: &Store) -> Store {
    let copied = Store::memory();
    for kind in RowKind::ALL {
        let start = [kind as u8];
        let end = prefix_end(&start).map_or(Bound::Unbounded, Bound::Excluded);
        let range = (Bound::Included(start.to_vec()), end);
        let rows = store.raw().scan(range, Order::Ascending, usize::MAX, usize::MAX).await.unwrap();
        let mut writes = WriteSet::default();
        rows.iter().for_each(|row| writes.stored(&row.key, Some(&row.value)));
        copied.raw().write(writes).await.unwrap();
    }
    copied
}
