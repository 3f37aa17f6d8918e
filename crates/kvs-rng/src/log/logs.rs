//! The public handle of a node's logs, and their RPC methods.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Env;
use kvs_core::{DbaError, EntityStore, Result, Store};
use kvs_macros::SendSync;
use tokio::runtime::Handle;

use super::core::Limits;
use super::counters::LogCounters;
use super::driver::Driver;
use super::entities::Entities;
use super::ownership::{Owners, Regions};
use super::shipping::{RecordCopier, SHIP, SHIP_BULK};
use crate::identity::{Incarnation, NodeId};
use crate::peers::{Layouts, Peers};

/// Carries a batch of log messages.
pub const REQUEST: u16 = 0x0301;
/// Calls a region's handler.
pub const CALL: u16 = 0x0302;
/// Asks whether the node owns a bucket.
pub const OWNS: u16 = 0x0303;
/// Asks whether the node's logs of some buckets are empty.
pub const HOLDS: u16 = 0x0304;
/// Asks the node to own some buckets and to contact all their replicas.
pub const SETTLE: u16 = 0x0305;
/// Reports that the sender can't write its logs.
pub const FAILS: u16 = 0x0306;
/// Succeeds if the node can decode entries that write to several entities.
pub const READS_GROUPS: u16 = 0x0307;
/// Like [`HOLDS`], but only for buckets that are not in doubt.
pub const USED: u16 = 0x0308;
/// Opens, updates or renews the sender's subscription to commits.
pub const SUBSCRIBE: u16 = 0x0309;
/// Reports commits to a subscriber.
pub const NOTIFY: u16 = 0x030A;
/// Reports how full the sender's disk is.
pub const SPACE: u16 = 0x030B;

/// The buckets are divided among lanes, each with its own writer and its own requests. A node has one lane for this many
/// of its runtime's worker threads, so a single-threaded simulation has one on any machine.
const WORKERS_PER_LANE: usize = 4;
const LANES_MAX: usize = 8;

/// The logs of one node's buckets, which hold its share of all entities. Clones refer to the same logs.
///
/// A bucket costs nothing until it is used, and causes no traffic while it is idle.
#[derive(Clone, SendSync)]
pub struct Logs {
    pub(super) driver: Arc<Driver>,
    pub(super) regions: Arc<Regions>,
    pub(super) entities: Entities,
    pub(super) copier: Arc<RecordCopier>,
}

/// A node's identity and data state at startup.
pub struct Start {
    /// The node's id.
    pub node: NodeId,
    /// The node's incarnation, which must differ on every start.
    pub incarnation: Incarnation,
    /// Whether the node may have lost acknowledged entries, because it lost power with unsynced writes. Its vote in a
    /// bucket's take-over then doesn't count until it has caught up. For a lost disk, see [`Logs::begin_with_nothing`].
    pub may_have_lost: bool,
    /// Returns whether the data directory is as the node left it. A restored copy has forgotten promises, so the node
    /// stays out of all logs while this returns `false`.
    pub is_sound: Box<dyn Fn() -> bool + Send + Sync>,
    /// The duration of the leases that the node grants to owners. Zero neither grants nor requests leases. See
    /// [`core::Limits::lease`](super::core::Limits::lease).
    pub read_lease: Duration,
}

impl Logs {
    /// Opens a node's logs in `store`.
    ///
    /// This costs one read per thousand buckets that were ever used, and one or two synced writes.
    pub async fn open(
        store: &Store,
        start: Start,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        env: Env,
    ) -> Result<Self> {
        Self::open_with(store, start, Limits::DEFAULT, peers, layouts, env).await
    }

    /// Like [`open`](Self::open), with other limits for each log. The lease duration still comes from
    /// [`Start::read_lease`].
    pub async fn open_with(
        store: &Store,
        start: Start,
        limits: Limits,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        env: Env,
    ) -> Result<Self> {
        let workers = Handle::current().metrics().num_workers();
        let lanes = (workers / WORKERS_PER_LANE).clamp(1, LANES_MAX);
        Self::open_in_lanes(store, start, limits, lanes, peers, layouts, env).await
    }

    /// Like [`open_with`](Self::open_with), for a given number of lanes.
    pub(super) async fn open_in_lanes(
        store: &Store,
        start: Start,
        limits: Limits,
        lanes: usize,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        env: Env,
    ) -> Result<Self> {
        let driver = Driver::open(store, start, limits, lanes, peers, layouts, env).await?;
        let driver = Arc::new(driver);
        driver.start_sweep();
        driver.purge();
        driver.announce_space();
        let entities = Entities::new(driver.clone());
        Ok(Self { driver, regions: Arc::default(), entities, copier: Arc::default() })
    }

    /// Limits the snapshots for new replicas to `bytes` per second; 0 means unlimited.
    pub fn limit_transfers(&self, bytes: u64) {
        self.driver.throttle.set(bytes);
    }

    /// Returns the memory of this node's rank counts, in bytes.
    pub fn rank_bytes(&self) -> usize {
        self.driver.buckets.ranks.bytes()
    }

    /// Returns whether the bucket of `name` has a log. Unlike a read, this elects no owner, so an empty ring stays empty.
    ///
    /// # Errors
    /// Fails if too few replicas know.
    #[doc(hidden)]
    pub async fn is_used(&self, name: &[u8]) -> Result<bool, kvs_core::DbaError> {
        Box::pin(self.driver.is_used(name)).await
    }

    /// Returns whether gossip reports `node` as up.
    pub fn is_up(&self, node: NodeId) -> bool {
        self.driver.peers.is_up(node)
    }

    /// Returns this node's entity store.
    pub fn entities(&self) -> Arc<dyn EntityStore> {
        Arc::new(self.entities.clone())
    }

    /// Returns the interface for finding and calling an entity's owner.
    pub fn owners(&self) -> Arc<dyn Owners> {
        Arc::new(self.clone())
    }

    /// Returns the statistics since startup.
    pub fn counters(&self) -> LogCounters {
        self.driver.counters.read(self.driver.outbox.calls(), self.driver.writer.writes())
    }

    /// Returns the number of logs in memory, which are those that have been used.
    pub fn buckets_open(&self) -> usize {
        self.driver.buckets.all().len()
    }

    /// Handles a request from another node: [`REQUEST`], [`CALL`], [`OWNS`], [`HOLDS`], [`SETTLE`], [`FAILS`],
    /// [`READS_GROUPS`], [`USED`], [`SUBSCRIBE`], [`NOTIFY`] or [`SPACE`]. `body` is untrusted.
    pub async fn handle(&self, from: NodeId, method: u16, body: &[u8]) -> Result<Vec<u8>> {
        if matches!(method, OWNS | HOLDS | USED | SETTLE | SHIP | SHIP_BULK) {
            self.driver.participation.check_stall()?;
        }
        match method {
            REQUEST => self.driver.handle(from, body).await,
            OWNS => self.driver.handle_owns(body),
            HOLDS => self.driver.handle_holds(body, false).await,
            USED => self.driver.handle_holds(body, true).await,
            SETTLE => self.driver.handle_activate(from, body).await,
            FAILS => Ok(self.driver.handle_fails(from)),
            SPACE => self.driver.handle_space(from, body),
            READS_GROUPS => Ok(Vec::new()),
            SUBSCRIBE => self.driver.notifier.handle_subscribe(from, body),
            NOTIFY => self.driver.notifier.handle_notify(body),
            CALL if self.driver.participation.is_isolated() => {
                Err(super::error::unavailable("it can't connect to any other member"))
            }
            CALL | SHIP | SHIP_BULK => {
                let stamps = &self.driver.stamps;
                let message = stamps.receive(body);
                let reply = match method {
                    CALL => self.regions.handle(from, message).await?,
                    _ => Box::pin(self.handle_shipping(message)).await?,
                };
                Ok(stamps.attach(reply))
            }
            _ => Err(DbaError::decode("request", format!("there is no method {method:#06x}"))),
        }
    }

    /// Reports that a node is up again, so that pending retries run immediately.
    pub fn seen_up(&self, node: NodeId) {
        self.driver.peers.answered(node);
        self.driver.retry_all();
    }

    /// Reports that the layout has changed.
    pub fn layout_changed(&self) {
        self.driver.layout_changed();
    }

    /// Stops the logs. In-flight commands end as in a crash, and no further messages are sent or accepted.
    pub fn close(&self) {
        self.driver.close();
    }
}
