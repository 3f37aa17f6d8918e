//! Nodes with real logs in one process, over links that can be cut.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::TryStreamExt;
use kvs_consistency::internal::CrossBucket;
use kvs_consistency::{EntityHandler, Executor, NodeEntities, REGION};
use kvs_core::entity::LocalEntities;
use kvs_core::env::{Env, ManualClock};
use kvs_core::{Dba, Store};
use kvs_rng::coordinator::{Layouts, PeerError, Peers};
use kvs_rng::hash::Hashing;
use kvs_rng::identity::{ClusterId, Incarnation, NodeId};
use kvs_rng::layout::{Change, Layout, Member, VIRTUAL_NODES_DEFAULT};
use kvs_rng::log::{Logs, Start};
use kvs_sharding::{Config, Sharding};
use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const LATENCY: Duration = Duration::from_millis(1);

/// An in-process cluster.
pub(crate) struct Cluster {
    links: Arc<Links>,
    ids: Vec<NodeId>,
    entities: Vec<Executor>,
    pub(crate) env: Env,
    pub(crate) clock: Arc<ManualClock>,
}

struct Links {
    nodes: Mutex<BTreeMap<NodeId, Logs>>,
    layout: Mutex<Arc<Layout>>,
    cut: Mutex<BTreeSet<NodeId>>,
    /// The nodes that gossip reports as down.
    down: Mutex<BTreeSet<NodeId>>,
    calls: Mutex<u64>,
}

impl Links {
    fn layout(&self) -> Arc<Layout> {
        self.layout.lock().clone()
    }
}

/// One node's view of the links.
struct Router {
    me: NodeId,
    links: Arc<Links>,
}

#[async_trait]
impl Peers for Router {
    async fn call(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        *self.links.calls.lock() += 1;
        let lost = || PeerError { sent: true, reason: "no answer".to_owned() };
        sleep(LATENCY).await;
        if self.is_cut(to) {
            sleep(deadline).await;
            return Err(lost());
        }
        let node = self.links.nodes.lock().get(&to).cloned().unwrap();
        let answered = timeout(deadline, node.handle(self.me, method, &body)).await;
        let answer = answered.map_err(|_elapsed| lost())?;
        if self.is_cut(to) {
            return Err(lost());
        }
        answer.map_err(|error| PeerError { sent: true, reason: error.to_string() })
    }

    fn is_up(&self, node: NodeId) -> bool {
        !self.links.down.lock().contains(&node)
    }
}

impl Router {
    fn is_cut(&self, to: NodeId) -> bool {
        let cut = self.links.cut.lock();
        cut.contains(&to) || cut.contains(&self.me)
    }
}

#[async_trait]
impl Layouts for Router {
    fn current(&self) -> Option<Arc<Layout>> {
        Some(self.links.layout())
    }

    async fn fetch_newer(&self, _: NodeId) {}
}

impl Cluster {
    pub(crate) async fn new(nodes: u16) -> Arc<Self> {
        Self::seeded(nodes, 1).await
    }

    /// Starts a cluster with a replication factor of three.
    pub(crate) async fn seeded(nodes: u16, seed: u64) -> Arc<Self> {
        let (env, clock) = Env::manual(1_700_000_000_000, seed);
        let ids: Vec<_> = (0..nodes).map(|_| NodeId::new(&env)).collect();
        let member = |n: u16| {
            let address = ([127, 0, 0, 1], 4000 + n).into();
            Member::new(ids[usize::from(n)], format!("node-{n}"), address)
        };
        let (cluster, quorum) = (ClusterId::from_bytes([1; 16]), "3,2,2".parse().unwrap());
        let hashing = Hashing::new(32, 16).unwrap();
        let found = Layout::found(cluster, "t", hashing, VIRTUAL_NODES_DEFAULT, quorum, member(0));
        let join = |layout: Layout, n| layout.apply(&Change::Join(member(n))).unwrap();
        let layout = Mutex::new(Arc::new((1..nodes).fold(found.unwrap(), join)));
        let (nodes, cut, calls) = (Mutex::default(), Mutex::default(), Mutex::default());
        let links = Arc::new(Links { nodes, layout, cut, down: Mutex::default(), calls });
        let mut entities = Vec::new();
        for node in &ids {
            let router = Arc::new(Router { me: *node, links: links.clone() });
            let start = Start {
                node: *node,
                incarnation: Incarnation(1),
                may_have_lost: false,
                is_sound: Box::new(|| true),
                read_lease: Duration::ZERO,
            };
            let store = Store::memory();
            let logs =
                Logs::open(&store, start, router.clone(), router, env.clone()).await.unwrap();
            links.nodes.lock().insert(*node, logs.clone());
            let sharding = Sharding::new(logs.owners(), env.clone(), Config::default());
            let cross_bucket =
                CrossBucket::start(logs.entities(), env.clone(), |name, it, limits| {
                    sharding.with_limits(limits).start(name, it).unwrap()
                });
            let handler = EntityHandler::new(logs.entities(), env.clone());
            let region =
                sharding.start(REGION, handler.with_cross_bucket(cross_bucket.clone())).unwrap();
            let near = NodeEntities::new(region, logs.entities(), env.clone());
            let near = near.with_cross_bucket(cross_bucket);
            entities.push(Executor::remote(Arc::new(near)));
        }
        Arc::new(Self { links, ids, entities, env, clock })
    }

    /// Copies the entity `name` from a plain store, where data types write their oldest formats.
    pub(crate) async fn restore(&self, name: &str, plain: Arc<dyn Dba>) {
        let source = Executor::local(Arc::new(LocalEntities::new(plain)), self.env.clone());
        let rows = source.rows_of(name).try_concat().await.unwrap();
        self.entities(0).load_all(vec![(name.into(), rows)]).await.unwrap();
    }

    /// Returns an executor that routes commands from one node.
    pub(crate) fn entities(&self, n: usize) -> &Executor {
        &self.entities[n]
    }

    pub(crate) fn logs(&self, n: usize) -> Logs {
        self.links.nodes.lock()[&self.ids[n]].clone()
    }

    /// Returns the nodes in a name's preference list.
    pub(crate) fn replicas(&self, name: &str) -> Vec<usize> {
        let layout = self.links.layout();
        let replicas = layout.replicas(layout.bucket_of(name.as_bytes())).iter();
        replicas.map(|id| self.ids.iter().position(|it| it == id).unwrap()).collect()
    }

    /// Returns names that share a bucket.
    pub(crate) fn neighbours(&self, count: usize) -> Vec<String> {
        let bucket = |name: &String| self.links.layout().bucket_of(name.as_bytes());
        let first = bucket(&"0".to_owned());
        (0..).map(|n| n.to_string()).filter(|name| bucket(name) == first).take(count).collect()
    }

    /// Returns names in different buckets.
    pub(crate) fn strangers(&self, count: usize) -> Vec<String> {
        let (layout, mut seen) = (self.links.layout(), BTreeSet::new());
        let names = (0..).map(|n: u32| n.to_string());
        names.filter(|name| seen.insert(layout.bucket_of(name.as_bytes()))).take(count).collect()
    }

    /// Returns a name whose first replica is node `n`.
    pub(crate) fn owned_by(&self, n: usize) -> String {
        (0..).map(|it: u32| it.to_string()).find(|name| self.replicas(name)[0] == n).unwrap()
    }

    /// Partitions node `n` from all others.
    pub(crate) fn cut(&self, n: usize) {
        self.links.cut.lock().insert(self.ids[n]);
    }

    /// Cuts node `n` off, and lets the other nodes see it as down.
    pub(crate) fn kill(&self, n: usize) {
        self.cut(n);
        self.links.down.lock().insert(self.ids[n]);
    }

    pub(crate) fn heal(&self) {
        self.links.cut.lock().clear();
        self.links.down.lock().clear();
        for logs in self.links.nodes.lock().values() {
            self.ids.iter().for_each(|id| logs.seen_up(*id));
        }
    }

    /// Cuts off random nodes and heals them until all `clients` have finished.
    pub(crate) async fn partition_during<T>(&self, clients: &[JoinHandle<T>]) {
        while clients.iter().any(|client| !client.is_finished()) {
            let draw = self.env.random.next_u64();
            self.cut(usize::try_from(draw).unwrap() % self.ids.len());
            sleep(Duration::from_millis(draw % 700)).await;
            self.heal();
            sleep(Duration::from_millis(draw / 5 % 700)).await;
        }
    }

    /// Returns the number of calls between nodes so far.
    pub(crate) fn calls(&self) -> u64 {
        *self.links.calls.lock()
    }
}
