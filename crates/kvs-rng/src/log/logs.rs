//! The handle of a node's logs.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Env;
use kvs_core::{DbaError, EntityStore, Result, Store};

use super::core::Limits;
use super::counters::LogCounters;
use super::driver::Driver;
use super::entities::Entities;
use super::ownership::{Owners, Regions};
use crate::identity::{Incarnation, NodeId};
use crate::peers::{Layouts, Peers};

/// A message or several between the logs of two nodes.
pub const REQUEST: u16 = 0x0301;
/// A call of a region's handler.
pub const CALL: u16 = 0x0302;
/// Does the node own a bucket?
pub const OWNS: u16 = 0x0303;
/// What does the node hold of the logs of buckets?
pub const HOLDS: u16 = 0x0304;
/// Own buckets, and tell their replicas.
pub const SETTLE: u16 = 0x0305;
/// The asking node can't write its logs.
pub const FAILS: u16 = 0x0306;
/// Can the node read entries that write to several entities? It answers if it can.
pub const READS_GROUPS: u16 = 0x0307;
/// The same as [`HOLDS`], of buckets of which the node can't have lost anything.
pub const USED: u16 = 0x0308;
/// Opens, updates or renews the sender's subscription to commits. Needs feature level 2.
pub const SUBSCRIBE: u16 = 0x0309;
/// Reports commits to a subscriber. Needs feature level 2.
pub const NOTIFY: u16 = 0x030A;

/// The logs of one node's buckets: its part of all entities. Clones are handles of the same.
///
/// A bucket costs nothing before it is used, and no traffic while nothing happens to it.
#[derive(Clone)]
pub struct Logs {
    pub(super) driver: Arc<Driver>,
    pub(super) regions: Arc<Regions>,
    entities: Entities,
}

/// Who a node is, and what became of it.
pub struct Start {
    /// The node.
    pub node: NodeId,
    /// How often it has been started; no two starts have the same.
    pub incarnation: Incarnation,
    /// Whether it may have lost what it had acknowledged since its last start: its store doesn't sync
    /// each write, and lost power. Such a node votes in no take-over of a bucket until it has caught up
    /// with it. For a disk that is lost see [`Logs::begin_with_nothing`].
    pub may_have_lost: bool,
    /// Says whether the node's data folder is what the node last left. A folder that was put back from a
    /// copy has forgotten promises: while this says no, the node takes no part in any log.
    pub is_sound: Box<dyn Fn() -> bool + Send + Sync>,
    /// For how long the node grants leases to the owners of buckets, and whether it asks for them as one;
    /// zero: neither. See [`core::Limits::lease`](super::core::Limits::lease).
    pub read_lease: Duration,
}

impl Logs {
    /// The logs of a node, in `store`.
    ///
    /// Costs a read for each thousand buckets that were ever used; a synced write if the node may have
    /// lost something.
    pub async fn open(
        store: &Store,
        start: Start,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        env: Env,
    ) -> Result<Self> {
        Self::open_with(store, start, Limits::DEFAULT, peers, layouts, env).await
    }

    /// The same with other limits of each log; that of leases is [`Start::read_lease`].
    pub async fn open_with(
        store: &Store,
        start: Start,
        limits: Limits,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        env: Env,
    ) -> Result<Self> {
        let driver = Driver::open(store, start, limits, peers, layouts, env).await?;
        let driver = Arc::new(driver);
        driver.purge();
        let entities = Entities::new(driver.clone(), store.is_durable());
        Ok(Self { driver, regions: Arc::default(), entities })
    }

    /// Sends at most so many bytes of entities in a second to nodes that buckets are copied to; 0 for as many as there are.
    pub fn limit_transfers(&self, bytes: u64) {
        self.driver.pace.set(bytes);
    }

    /// Commands of entities, at this node.
    pub fn entities(&self) -> Arc<dyn EntityStore> {
        Arc::new(self.entities.clone())
    }

    /// Who owns which entity, and calls there.
    pub fn owners(&self) -> Arc<dyn Owners> {
        Arc::new(self.clone())
    }

    /// What the logs have done so far.
    pub fn counters(&self) -> LogCounters {
        self.driver.counters.read(self.driver.outbox.calls(), self.driver.writer.writes())
    }

    /// How many buckets are in memory: those that were used.
    pub fn buckets_open(&self) -> usize {
        self.driver.buckets.all().len()
    }

    /// Takes a request of another node: [`REQUEST`], [`CALL`], [`OWNS`], [`HOLDS`],
    /// [`SETTLE`], [`FAILS`], [`READS_GROUPS`], [`USED`], [`SUBSCRIBE`] or [`NOTIFY`]. Any bytes may come.
    pub async fn handle(&self, from: NodeId, method: u16, body: &[u8]) -> Result<Vec<u8>> {
        match method {
            REQUEST => self.driver.handle(from, body).await,
            OWNS => self.driver.handle_owns(body),
            HOLDS => self.driver.handle_holds(body, false).await,
            USED => self.driver.handle_holds(body, true).await,
            SETTLE => self.driver.handle_settle(from, body).await,
            FAILS => Ok(self.driver.handle_fails(from)),
            READS_GROUPS => Ok(Vec::new()),
            SUBSCRIBE => self.driver.notifier.handle_subscribe(from, body),
            NOTIFY => self.driver.notifier.handle_notify(body),
            CALL if self.driver.participation.is_isolated() => {
                Err(super::error::elsewhere("it can't connect to any other member"))
            }
            CALL => self.regions.handle(from, body).await,
            _ => Err(DbaError::decode("request", format!("there is no method {method:#06x}"))),
        }
    }

    /// Says that a node is up again: what waits for it need wait no longer.
    pub fn seen_up(&self, node: NodeId) {
        self.driver.peers.answered(node);
        self.driver.hurry.notify_waiters();
    }

    /// Says that the layout has changed.
    pub fn layout_changed(&self) {
        self.driver.layout_changed();
    }

    /// Ends: what is under way is as after a crash, nothing more is sent or taken.
    pub fn close(&self) {
        self.driver.close();
    }
}
