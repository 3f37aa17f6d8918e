//! A cluster of logs in one process, over links that can be cut.

mod batches;
mod cache;
mod catch_up;
mod checkpoint;
mod commands;
mod crashes;
mod cross_bucket;
mod damage;
mod deferral;
mod disk_failure;
mod disk_loss;
mod disk_space;
mod entity_snapshots;
mod flush;
mod freeze;
mod idle;
mod intents;
mod lag;
mod lanes;
mod leases;
mod messages;
mod names;
mod participation;
mod ranks;
mod reads;
mod rebalance;
mod replay;
mod sessions;
mod single_replica;
mod slow_owner;
mod spread;
mod stamps;
mod sweep;
mod trim;
mod unavailable;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::entity::{self, View, header};
use kvs_core::env::{Clock, Env, SeededRandom};
use kvs_core::{
    Batch, CallOptions, CommandId, Dba, DbaError, EntityStore, Key, Outcome, Session, Store,
};
use kvs_testkit::until;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::disk::format;
use super::*;
use crate::hash::Bucket;
use crate::identity::{Incarnation, NodeId};
use crate::layout::tests::{node as member, ring_of};
use crate::layout::{Change, Format, Layout, Member};
use crate::peers::{Layouts, PeerError, Peers};
use crate::scheduling::SchedulingDelay;
use crate::tests::disk::Disk;

/// Longer than any test takes in simulated time.
const PATIENCE: Duration = Duration::from_secs(600);
const BUCKETS: u32 = 16;

/// The state that all nodes share.
#[derive(Default)]
struct World {
    nodes: Mutex<BTreeMap<NodeId, Logs>>,
    layout: Mutex<Option<Arc<Layout>>>,
    /// The partitioned nodes.
    cut: Mutex<BTreeSet<NodeId>>,
    /// The nodes that gossip reports as down.
    down: Mutex<BTreeSet<NodeId>>,
    /// The slow nodes.
    slow: Mutex<BTreeSet<NodeId>>,
    /// The extra latency of a slow node, on top of the usual 100 ms.
    extra_delay: Mutex<Duration>,
    /// Every call takes a random extra time of up to this many milliseconds.
    jitter_ms: Mutex<u64>,
    /// The scheduling delay of all nodes.
    delay: SchedulingDelay,
    /// The limits of nodes that start from now on.
    limits: Mutex<core::Limits>,
    /// Their number of lanes; 0 means one.
    lanes: Mutex<usize>,
    /// Their budget for retained entries.
    retention: Mutex<u64>,
    /// The nodes with a stale data directory.
    unsound: Mutex<BTreeSet<NodeId>>,
    calls: Mutex<u64>,
    /// One in this many messages is lost, delayed or duplicated; 0 means none.
    faults: Mutex<u64>,
}

struct Router {
    me: NodeId,
    env: Env,
    world: Arc<World>,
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
        *self.world.calls.lock() += 1;
        let is_cut = || {
            let cut = self.world.cut.lock();
            cut.contains(&to) || cut.contains(&self.me)
        };
        let lost = || PeerError { sent: true, reason: "no answer".to_owned() };
        let faults = *self.world.faults.lock();
        let hit = || faults > 0 && self.env.random.next_u64().is_multiple_of(faults);
        let is_slow = {
            let slow = self.world.slow.lock();
            slow.contains(&to) || slow.contains(&self.me)
        };
        sleep(Duration::from_millis(if is_slow || hit() { 100 } else { 1 })).await;
        if is_slow {
            let extra = *self.world.extra_delay.lock();
            sleep(extra).await;
        }
        let jitter_ms = *self.world.jitter_ms.lock();
        if jitter_ms > 0 {
            let jitter = Duration::from_millis(self.env.random.next_u64() % jitter_ms);
            sleep(jitter.min(deadline)).await;
            if jitter >= deadline {
                return Err(lost());
            }
        }
        if is_cut() || hit() {
            sleep(deadline).await;
            return Err(lost());
        }
        let node = self.world.nodes.lock().get(&to).cloned();
        let Some(node) = node else {
            return Err(PeerError { sent: false, reason: "nobody listens".to_owned() });
        };
        if hit() {
            let (node, from, body) = (node.clone(), self.me, body.clone());
            kvs_core::env::spawn(async move {
                sleep(Duration::from_millis(30)).await;
                let _ = node.handle(from, method, &body).await;
            });
        }
        let handled = tokio::time::timeout(deadline, node.handle(self.me, method, &body)).await;
        let answer = handled.map_err(|_elapsed| lost())?;
        if is_cut() || hit() {
            return Err(lost());
        }
        answer.map_err(|error| PeerError { sent: true, reason: error.to_string() })
    }

    fn is_up(&self, node: NodeId) -> bool {
        !self.world.down.lock().contains(&node)
    }

    fn scheduling_delay(&self) -> SchedulingDelay {
        self.world.delay.clone()
    }
}

#[async_trait]
impl Layouts for Router {
    fn current(&self) -> Option<Arc<Layout>> {
        self.world.layout.lock().clone()
    }

    async fn fetch_newer(&self, _: NodeId) {}
}

/// The runtime's simulated clock.
struct Simulated(Instant);

impl Clock for Simulated {
    fn now_ms(&self) -> u64 {
        1_700_000_000_000 + u64::try_from(self.monotonic().as_millis()).unwrap()
    }

    fn monotonic(&self) -> Duration {
        self.0.elapsed()
    }
}

struct Cluster {
    world: Arc<World>,
    ids: Vec<NodeId>,
    stores: Vec<Store>,
    layout: Arc<Layout>,
    env: Env,
    starts: Mutex<u64>,
    read_lease: Mutex<Duration>,
}

impl Cluster {
    async fn new(nodes: u8, quorum: &str) -> Arc<Self> {
        Self::seeded(nodes, quorum, 1).await
    }

    async fn seeded(nodes: u8, quorum: &str, seed: u64) -> Arc<Self> {
        Self::with(nodes, quorum, seed, Duration::ZERO).await
    }

    async fn with(nodes: u8, quorum: &str, seed: u64, read_lease: Duration) -> Arc<Self> {
        Self::on(ring_of(nodes, BUCKETS, quorum.parse().unwrap()), nodes, seed, read_lease).await
    }

    async fn on(layout: Layout, nodes: u8, seed: u64, read_lease: Duration) -> Arc<Self> {
        let clock = Arc::new(Simulated(Instant::now()));
        let env = Env { clock, random: Arc::new(SeededRandom::new(seed)) };
        let layout = Arc::new(layout);
        let cluster = Self {
            world: Arc::default(),
            ids: (0..nodes).map(|n| member(n).id).collect(),
            stores: (0..nodes).map(|_| Store::memory()).collect(),
            layout: layout.clone(),
            env,
            starts: Mutex::default(),
            read_lease: Mutex::new(read_lease),
        };
        *cluster.world.layout.lock() = Some(layout);
        for n in 0..nodes.into() {
            cluster.start(n, false).await;
        }
        Arc::new(cluster)
    }

    /// Creates three nodes whose logs each keep `held_bytes` for a lagging replica.
    async fn holding(held_bytes: usize) -> Arc<Self> {
        Self::retaining(held_bytes, 0).await
    }

    /// Like [`holding`](Self::holding), and each node keeps another `retention` bytes on disk.
    async fn retaining(held_bytes: usize, retention: u64) -> Arc<Self> {
        let cluster = Self::new(3, "3,2,2").await;
        *cluster.world.retention.lock() = retention;
        cluster.world.limits.lock().held_bytes = held_bytes;
        for n in 0..3 {
            cluster.restart(n, true).await;
        }
        cluster
    }

    /// Starts a node on its store.
    async fn start(&self, n: usize, may_have_lost: bool) {
        let incarnation = {
            let mut starts = self.starts.lock();
            *starts += 1;
            Incarnation(*starts)
        };
        let node = self.ids[n];
        let router =
            Arc::new(Router { me: node, env: self.env.clone(), world: self.world.clone() });
        let read_lease = *self.read_lease.lock();
        let world = self.world.clone();
        let is_sound = Box::new(move || !world.unsound.lock().contains(&node));
        let start = Start { node, incarnation, may_have_lost, is_sound, read_lease };
        let (limits, env) = (*self.world.limits.lock(), self.env.clone());
        let (store, lanes) = (&self.stores[n], *self.world.lanes.lock());
        let logs = Logs::open_in_lanes(store, start, limits, lanes, router.clone(), router, env);
        let logs = logs.await.unwrap();
        logs.limit_retention(*self.world.retention.lock());
        self.world.nodes.lock().insert(node, logs);
        self.world.down.lock().remove(&node);
    }

    /// Kills a node. `is_noticed` says whether gossip reports it.
    fn kill(&self, n: usize, is_noticed: bool) {
        let node = self.world.nodes.lock().remove(&self.ids[n]);
        node.unwrap().close();
        if is_noticed {
            self.world.down.lock().insert(self.ids[n]);
        }
    }

    /// Kills a node as in [`kill`](Self::kill), and starts it again without data loss.
    async fn restart(&self, n: usize, is_noticed: bool) {
        self.kill(n, is_noticed);
        self.start(n, false).await;
    }

    /// Restarts a node that has no data yet on a test disk.
    async fn use_disk(self: &mut Arc<Self>, n: usize) -> Disk {
        let disk = Disk::default();
        Arc::get_mut(self).unwrap().stores[n] = disk.store();
        self.restart(n, true).await;
        disk
    }

    /// Restarts node `n` with an empty disk and a new id.
    async fn replace(&mut self, n: usize) {
        let old = self.ids[n];
        if self.world.nodes.lock().contains_key(&old) {
            self.kill(n, true);
        }
        let replaced = self.layout.member(old).unwrap().clone();
        let id = NodeId::new(&self.env);
        self.ids[n] = id;
        self.stores[n] = Store::memory();
        self.start(n, false).await;
        self.logs(n).unwrap().begin_with_nothing().await.unwrap();
        let change = Change::Replace { old, member: Member { id, ..replaced } };
        self.layout = Arc::new(self.layout.apply(&change).unwrap());
        self.enter(Layout::clone(&self.layout));
    }

    /// Gives all nodes a layout, and notifies them.
    fn enter(&self, layout: Layout) {
        *self.world.layout.lock() = Some(Arc::new(layout));
        self.world.nodes.lock().values().for_each(Logs::layout_changed);
    }

    /// Gives all nodes the cluster's layout with another format.
    fn set_format(&self, format: Format) {
        *self.world.layout.lock() = Some(Arc::new(Layout::clone(&self.layout).with_format(format)));
    }

    /// Partitions node `n` from all others.
    fn cut(&self, n: usize) {
        self.world.cut.lock().insert(self.ids[n]);
    }

    fn heal(&self) {
        self.world.cut.lock().clear();
        for (id, logs) in &*self.world.nodes.lock() {
            logs.seen_up(*id);
        }
    }

    fn logs(&self, n: usize) -> Option<Logs> {
        self.world.nodes.lock().get(&self.ids[n]).cloned()
    }

    fn calls(&self) -> u64 {
        *self.world.calls.lock()
    }

    fn index_of(&self, id: NodeId) -> usize {
        self.ids.iter().position(|it| *it == id).unwrap()
    }

    /// Returns the preference list of a name.
    fn replicas(&self, name: &str) -> Vec<usize> {
        let bucket = self.layout.bucket_of(name.as_bytes());
        self.layout.replicas(bucket).iter().map(|id| self.index_of(*id)).collect()
    }

    /// Increments a counter exactly once through node `n`, retrying as needed, and returns its previous value.
    async fn add(&self, n: usize, name: &str) -> u64 {
        let options = CallOptions::default().command(CommandId::new(&self.env));
        let until = Instant::now() + PATIENCE;
        let (mut at, mut is_named) = (n, false);
        loop {
            assert!(Instant::now() < until, "{name} could not be incremented");
            let Some(logs) = self.logs(at) else {
                at = (at + 1) % self.ids.len();
                sleep(Duration::from_millis(50)).await;
                continue;
            };
            match logs.owners().owner(name.as_bytes()) {
                // Like the router, ask the node that a refusal has named.
                _ if std::mem::take(&mut is_named) => {}
                Owner::Here => {}
                Owner::At(owner) => at = self.index_of(owner),
                Owner::Nobody { .. } => sleep(Duration::from_millis(50)).await,
            }
            let Some(logs) = self.logs(at) else {
                logs.driver.peers.failed(self.ids[at]);
                continue;
            };
            match add_at(&logs, name, &options).await {
                Ok(before) => return before,
                Err(error) => {
                    assert!(error.is_retryable(), "{error}");
                    if let DbaError::NotOwner { owner: Some(owner), .. } = &error {
                        (at, is_named) = (self.index_of(owner.parse().unwrap()), true);
                    }
                    sleep(Duration::from_millis(20)).await;
                }
            }
        }
    }

    /// Reads a counter from the local rows of node `n`.
    async fn held(&self, n: usize, name: &str) -> u64 {
        let view = self.view(n, name, &Session::new()).await;
        let held = number(view.rows().get(&Key::new(name, [0x10])).await.unwrap());
        assert!(view.end(), "the entity changed during the read");
        held
    }

    /// Returns a view on node `n`, once that node has caught up with the session.
    async fn view(&self, n: usize, name: &str, session: &Session) -> View {
        let options = CallOptions::default().session(session.clone());
        let until = Instant::now() + PATIENCE;
        loop {
            let entities = self.logs(n).unwrap().entities();
            if let Some(view) = entities.snapshots().view(name.as_bytes(), &options).await.unwrap()
            {
                return view;
            }
            assert!(Instant::now() < until, "node {n} lags behind");
            sleep(Duration::from_millis(50)).await;
        }
    }

    /// Waits until a counter is `expected` on all replicas.
    async fn assert_converges(&self, name: &str, expected: u64) {
        let until = Instant::now() + PATIENCE;
        for n in self.replicas(name) {
            while self.held(n, name).await != expected {
                let held = self.held(n, name).await;
                assert!(Instant::now() < until, "node {n} has {held} instead of {expected}");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

fn number(bytes: Option<Vec<u8>>) -> u64 {
    bytes.map_or(0, |bytes| u64::from_be_bytes(bytes.try_into().unwrap()))
}

async fn add_at(logs: &Logs, name: &str, options: &CallOptions) -> Result<u64, DbaError> {
    let key = Key::new(name, [0x10]);
    entity::run(&*logs.entities(), name.as_bytes(), options, |scope| async move {
        let before = number(scope.get(&key).await?);
        scope.put(&key, (before + 1).to_be_bytes().to_vec()).await?;
        Ok::<u64, DbaError>(before)
    })
    .await
}

/// Writes a batch to an entity, with a command.
async fn write_batch(
    entities: &dyn EntityStore,
    name: &[u8],
    batch: Batch,
    options: &CallOptions,
) -> Result<(), DbaError> {
    entity::run(entities, name, options, |scope| async move { scope.write(name, batch).await })
        .await
}

/// Returns a node's commit index for a bucket, or 0 if its log isn't open.
fn committed(logs: &Logs, bucket: Bucket) -> u64 {
    logs.driver.buckets.get(bucket).map_or(0, |log| log.lock().core.log().commit)
}

/// Reads a counter on its owner, with a command.
async fn read_at(logs: &Logs, name: &str, options: &CallOptions) -> Result<u64, DbaError> {
    let key = Key::new(name, [0x10]);
    entity::run(&*logs.entities(), name.as_bytes(), options, |scope| async move {
        Ok::<u64, DbaError>(number(scope.get(&key).await?))
    })
    .await
}

/// Returns names that hash to different buckets.
fn names(cluster: &Cluster, count: usize) -> Vec<String> {
    let mut seen = BTreeSet::<Bucket>::new();
    (0..)
        .map(|n| format!("counter-{n}"))
        .filter(|name| seen.insert(cluster.layout.bucket_of(name.as_bytes())))
        .take(count)
        .collect()
}
