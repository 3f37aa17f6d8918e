//! An in-process cluster whose links and owners the tests control.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::env::{Background, Env};
use kvs_rng::coordinator::PeerError;
use kvs_rng::hash::Bucket;
use kvs_rng::identity::NodeId;
use kvs_rng::log::{Owner, OwnerCallError, Owners, RegionHandler};
use kvs_sharding::{Config, Handler, Region, Sharding};
use parking_lot::Mutex;
use tokio::sync::{broadcast, oneshot};
use tokio::time::{sleep, timeout};

use crate::{Harness, Started};

const BUCKETS: u32 = 16;
/// The calls that a node accepts from another at once.
pub(crate) const CALLS_ACCEPTED: usize = 128;
const LATENCY: Duration = Duration::from_micros(200);

/// The state of a one-way link.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Link {
    Up,
    /// Requests are dropped.
    Cut,
    /// Requests arrive, but responses are dropped.
    Mute,
}

/// The cluster.
pub(crate) struct Fabric {
    pub(crate) nodes: Vec<Arc<Node>>,
    shardings: Vec<Sharding>,
}

/// One node and its view of the owners.
pub(crate) struct Node {
    pub(crate) id: NodeId,
    shared: Arc<Shared>,
    hosts: Mutex<BTreeMap<String, Arc<dyn RegionHandler>>>,
    /// Stale or wrong owners, by bucket.
    believed_owners: Mutex<BTreeMap<u32, Owner>>,
    lost: broadcast::Sender<Bucket>,
    /// The number of calls made.
    calls: AtomicUsize,
    /// The current and the peak number of calls in flight.
    now: AtomicUsize,
    pub(crate) peak: AtomicUsize,
    /// The redirects received.
    pub(crate) learned: Mutex<Vec<Option<NodeId>>>,
}

#[derive(Default)]
struct Shared {
    nodes: Mutex<BTreeMap<NodeId, Arc<Node>>>,
    owners: Mutex<BTreeMap<u32, NodeId>>,
    links: Mutex<BTreeMap<(NodeId, NodeId), Link>>,
}

pub(crate) fn bucket(entity: &[u8]) -> u32 {
    entity.iter().map(|byte| u32::from(*byte)).sum::<u32>() % BUCKETS
}

impl Fabric {
    pub(crate) fn new(count: usize, config: Config) -> Self {
        let (env, _clock) = Env::manual(1, 1);
        let shared = Arc::new(Shared::default());
        let nodes: Vec<_> = (0..count).map(|_| Node::new(&env, &shared)).collect();
        let round_robin = nodes.iter().cycle();
        shared.owners.lock().extend((0..BUCKETS).zip(round_robin.map(|node| node.id)));
        shared.nodes.lock().extend(nodes.iter().map(|node| (node.id, node.clone())));
        let sharding = |node: &Arc<Node>| Sharding::new(node.clone(), env.clone(), config.clone());
        let shardings = nodes.iter().map(sharding).collect();
        Self { nodes, shardings }
    }

    /// Starts a region at one node.
    pub(crate) fn start_at<H: Handler>(
        &self,
        node: usize,
        name: &str,
        handler: H,
    ) -> Region<H::Message, H::Reply> {
        self.shardings[node].start(name, handler).unwrap()
    }

    /// Returns the index of the node that owns the entity.
    pub(crate) fn owner(&self, entity: &[u8]) -> usize {
        let owner = self.nodes[0].shared.owners.lock()[&bucket(entity)];
        self.nodes.iter().position(|node| node.id == owner).unwrap()
    }

    /// Moves the entity's bucket to a node, and notifies the old owner.
    pub(crate) fn transfer(&self, entity: &[u8], to: usize) {
        let old = self.owner(entity);
        self.nodes[0].shared.owners.lock().insert(bucket(entity), self.nodes[to].id);
        self.report_lost(old, entity);
    }

    /// Tells a node that it has lost the entity's bucket.
    pub(crate) fn report_lost(&self, node: usize, entity: &[u8]) {
        let _ = self.nodes[node].lost.send(Bucket(bucket(entity)));
    }

    /// Sets the state of the link from one node to another.
    pub(crate) fn link(&self, from: usize, to: usize, link: Link) {
        let ends = (self.nodes[from].id, self.nodes[to].id);
        self.nodes[0].shared.links.lock().insert(ends, link);
    }

    /// Overrides a node's view of the entity's owner.
    pub(crate) fn set_believed_owner(&self, node: usize, entity: &[u8], owner: Option<Owner>) {
        let mut believed_owners = self.nodes[node].believed_owners.lock();
        match owner {
            Some(owner) => believed_owners.insert(bucket(entity), owner),
            None => believed_owners.remove(&bucket(entity)),
        };
    }

    /// Returns the number of calls made by all nodes.
    pub(crate) fn calls(&self) -> usize {
        self.nodes.iter().map(|node| node.calls.load(Ordering::SeqCst)).sum()
    }
}

impl Drop for Fabric {
    fn drop(&mut self) {
        self.nodes[0].shared.nodes.lock().clear();
    }
}

struct InFlight<'a>(&'a AtomicUsize);

impl Drop for InFlight<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Node {
    fn new(env: &Env, shared: &Arc<Shared>) -> Arc<Self> {
        Arc::new(Self {
            id: NodeId::new(env),
            shared: shared.clone(),
            hosts: Mutex::default(),
            believed_owners: Mutex::default(),
            lost: broadcast::Sender::new(4),
            calls: AtomicUsize::new(0),
            now: AtomicUsize::new(0),
            peak: AtomicUsize::new(0),
            learned: Mutex::default(),
        })
    }

    pub(crate) fn hosted(&self, region: &str) -> Option<Arc<dyn RegionHandler>> {
        self.hosts.lock().get(region).cloned()
    }
}

#[async_trait]
impl Owners for Node {
    fn calls_max(&self) -> usize {
        CALLS_ACCEPTED
    }

    fn owner(&self, entity: &[u8]) -> Owner {
        if let Some(believed) = self.believed_owners.lock().get(&bucket(entity)) {
            return believed.clone();
        }
        let owner = self.shared.owners.lock()[&bucket(entity)];
        if owner == self.id { Owner::Here } else { Owner::At(owner) }
    }

    async fn ask(&self, entity: &[u8]) -> Owner {
        if let Owner::At(other) = self.owner(entity) {
            let other = self.shared.nodes.lock().get(&other).cloned();
            if other.is_some_and(|other| other.owner(entity) != Owner::Here) {
                self.believed_owners.lock().insert(bucket(entity), Owner::Here);
            }
        }
        self.owner(entity)
    }

    fn learn(&self, _entity: &[u8], owner: Option<NodeId>) {
        self.learned.lock().push(owner);
    }

    async fn call(
        &self,
        to: NodeId,
        region: &str,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, OwnerCallError> {
        self.calls.fetch_add(1, Ordering::SeqCst);
        self.peak.fetch_max(self.now.fetch_add(1, Ordering::SeqCst) + 1, Ordering::SeqCst);
        let _in_flight = InFlight(&self.now);
        sleep(LATENCY).await;
        let link = self.shared.links.lock().get(&(self.id, to)).copied().unwrap_or(Link::Up);
        if link == Link::Cut {
            return Err(PeerError { sent: false, reason: "cut".to_owned() }.into());
        }
        let node = self.shared.nodes.lock().get(&to).cloned();
        let host = node
            .and_then(|node| node.hosted(region))
            .ok_or_else(|| OwnerCallError::NoRegion { node: to, region: region.to_owned() })?;
        let (reply_to, response) = oneshot::channel();
        // The handler runs on the other node until the call is dropped.
        let from = self.id;
        let _running = Background::run(async move {
            let _ = reply_to.send(host.call(from, body).await);
        });
        let lost = |reason: &str| {
            OwnerCallError::from(PeerError { sent: true, reason: reason.to_owned() })
        };
        let response = timeout(deadline, response).await.map_err(|_elapsed| lost("deadline"))?;
        sleep(LATENCY).await;
        if link == Link::Mute { Err(lost("mute")) } else { response.map_err(|_gone| lost("gone")) }
    }

    fn on_call(&self, region: &str, handler: Arc<dyn RegionHandler>) {
        self.hosts.lock().insert(region.to_owned(), handler);
    }

    fn lost(&self) -> broadcast::Receiver<Bucket> {
        self.lost.subscribe()
    }

    fn bucket_of(&self, entity: &[u8]) -> Option<Bucket> {
        Some(Bucket(bucket(entity)))
    }
}

impl Harness for Fabric {
    fn start<H: Handler + Clone>(&self, name: &str, handler: H) -> Started<H> {
        self.shardings.iter().map(|sharding| sharding.start(name, handler.clone())).collect()
    }
}
