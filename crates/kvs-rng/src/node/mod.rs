//! A node: all parts of the ring, wired.
//!
//! ```text
//!            Ring (a Dba)                       other nodes
//!                 │                                  │
//!           ┌─────▼──────┐   Peers   ┌───────────┐   │
//!           │coordinator ├──────────▶│ transport │◀──┤ TCP
//!           └─────┬──────┘           └──┬────────┘   │
//!           ┌─────▼──────┐       ┌──────▼────┐  ┌────▼──────┐
//!           │  replica   │       │ consensus │  │membership │ UDP
//!           └─────┬──────┘       └──────┬────┘  └───────────┘
//!                 └───────┬─────────────┘
//!                       Store
//! ```
//!
//! [`Node::start`] finds out who it is (from its store), listens, and then goes on as the member that
//! it is, founds a cluster, or joins one. A task, the *keeper*, carries news between the parts: the
//! layout's version to gossip, newer layouts that gossip tells of to the consensus, nodes that are
//! back to the hints that wait for them.
//!
//! ```
//! use kvs_core::{Dba, Key, Store};
//! use kvs_rng::node::{Node, NodeConfig};
//!
//! # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
//! let any_port = "127.0.0.1:0".parse()?;
//! let node = Node::start(&Store::memory(), NodeConfig::new("ada", any_port)).await?;
//! node.ring().put(&Key::from("greeting"), b"hello".to_vec()).await?;
//! assert_eq!(node.ring().get(&Key::from("greeting")).await?, Some(b"hello".to_vec()));
//! node.shutdown().await;
//! # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
//! ```

mod address_change;
mod admission;
mod backup;
mod bucket_cleanup;
mod compat;
mod config;
mod error;
mod event_loop;
mod freeze;
mod gc;
mod gc_messages;
mod health;
mod identity;
mod idle_sync;
mod join;
mod joint_timer;
mod layouts;
mod link;
mod methods;
mod offline;
mod open_ports;
mod own_incarnations;
mod peer_incarnations;
mod read_only;
mod rebalance_progress;
mod rebalancer;
mod relay;
mod removal;
mod ring_clock;
mod routes;
mod safe_stop;
mod seeds;
mod service;
mod stale_directory;
mod start;
mod status;
mod upgrade;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{Background, Env, blocking};
use kvs_core::{Compact, DbaError, EntityStore, Store};
use tokio::time::{Instant, sleep, timeout};

use crate::bucket_store::BucketStores;
use crate::consensus::{Consensus, Denial, ProposeError};
use crate::coordinator::Ring;
use crate::identity::NodeId;
use crate::layout::{Change, Forecast, Layout, Member, Quorum};
use crate::log::{Logs, Owners};
use crate::membership::Membership;
use crate::replica::Replica;
use crate::transport::{PeerCounters, Transport};
use admission::check_serves;

pub use config::{NodeConfig, READ_LEASE};
pub use error::NodeError;
pub use gc::CollectionPace;
pub use health::Unready;
pub use methods::{COLLECTION, RELAY};
pub use offline::StoppedNode;
pub use open_ports::Exposed;
pub use safe_stop::StopBlocker;
pub use status::{MemberStatus, RingState, Status};
pub use upgrade::Release;

/// How long a change of the layout may take.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long this node may take to go by a layout that was agreed.
const ENTER_MAX: Duration = Duration::from_secs(5);
/// The pause before a change is tried again that can't be made at the moment.
const CHANGE_PAUSE: Duration = Duration::from_millis(500);
/// How long requests in flight may take when the node ends.
const DRAIN: Duration = Duration::from_secs(5);

/// A running node of a ring. It ends with [`shutdown`](Self::shutdown); dropped, it ends as if its
/// process had been killed.
pub struct Node {
    id: NodeId,
    store: Store,
    env: Env,
    transport: Transport,
    membership: Arc<Membership>,
    consensus: Arc<Consensus>,
    layouts: Arc<layouts::Published>,
    replica: Replica,
    ring: Ring,
    logs: Logs,
    bucket_stores: BucketStores,
    snapshots: Arc<backup::Snapshots>,
    health: health::Health,
    releases: upgrade::KnownReleases,
    _closing: start::Closing,
    _background: Vec<Background>,
}

impl Node {
    /// Starts a node that keeps everything in `store`, to which nobody else may write, and gives it when it is part of a cluster: at once if it is one already or
    /// founds one, else when a member of the cluster has taken it in, however long that takes.
    ///
    /// # Errors
    /// [`NodeError`]: settings that contradict the cluster or the store, addresses in use, a cluster
    /// that refuses the node.
    pub async fn start(store: &Store, config: NodeConfig) -> Result<Self, NodeError> {
        start::start(store, config).await
    }

    /// Who this node is.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Where it listens for other nodes.
    pub fn address(&self) -> SocketAddr {
        self.transport.local_address()
    }

    /// All records of the ring, as a store.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// Entities: commands on them run here if this node owns them, and are refused otherwise.
    pub fn entities(&self) -> Arc<dyn EntityStore> {
        self.logs.entities()
    }

    /// Who owns which entity, and calls there.
    pub fn owners(&self) -> Arc<dyn Owners> {
        self.logs.owners()
    }

    /// The logs of entities underneath.
    pub fn logs(&self) -> &Logs {
        &self.logs
    }

    /// What went over the wire between this node and each other one, in the order of their ids.
    pub fn traffic(&self) -> Vec<(NodeId, PeerCounters)> {
        self.transport.counters()
    }

    /// The node's time and randomness. Use this clock for expiry: while the system clock is off from that of most other
    /// members, it shows their time.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// let clock = &node.env().clock;
    /// assert!(clock.confirmed_ms() <= clock.now_ms());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn env(&self) -> &Env {
        &self.env
    }

    /// The store underneath, which tells of its engine and its disk.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// `Ok` when this node takes its full part: reads and writes are served, and its own data is up to
    /// date.
    ///
    /// # Errors
    /// What is wrong, and what to do about it.
    pub async fn ready(&self) -> Result<(), Unready> {
        self.health.check().await
    }

    /// All that keeps this node from taking its full part, the worst first; nothing if it is [ready](Self::ready).
    pub async fn problems(&self) -> Vec<Unready> {
        self.health.problems().await
    }

    /// The layout as this node knows it.
    pub fn layout(&self) -> Option<Arc<Layout>> {
        use crate::peers::Layouts as _;
        self.layouts.current()
    }

    /// Changes the quorum of the whole ring. What it holds moves to as many replicas as that asks for, while it serves:
    /// [`Status::moving`] tells how far it is.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] for a quorum in which a read may miss a write, or for which there are too few nodes;
    /// [`ProposeError::NotNow`] while data moves for another change; others if the members can't be asked or agree on
    /// nothing.
    pub async fn set_quorum(&self, quorum: Quorum) -> Result<Arc<Layout>, ProposeError> {
        quorum.check(false).map_err(refused)?;
        self.change(|| Ok(Change::SetQuorum(quorum))).await
    }

    /// Takes a node out of the ring, whether it is up or not. What it holds moves to the others first, while the ring
    /// serves: [`Status::moving`] tells how far it is. The node has left when it is no member any more.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if it is no member, or too few nodes would be left; [`ProposeError::NotNow`] while data
    /// moves for another change; others if the members can't be asked or agree on nothing.
    pub async fn leave(&self, node: NodeId) -> Result<Arc<Layout>, ProposeError> {
        self.change(|| Ok(Change::Leave(node))).await
    }

    /// Takes a node out of the ring at once that is gone for good. It counts for nothing from then on, and what it held is
    /// copied from the others: [`Status::moving`] tells how far that is. Where too few are left to write without it, this is
    /// the way out; else [`leave`](Self::leave) does the same.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if it is no member, or answers; if others may lack something that it held, unless the
    /// caller `accepts_loss`; others if the members can't be asked or agree on nothing.
    pub async fn remove(
        &self,
        node: NodeId,
        accepts_loss: bool,
    ) -> Result<Arc<Layout>, ProposeError> {
        self.change(|| Ok(Change::Remove { node, accepts_loss })).await
    }

    /// Changes how much a member holds compared with others, or the zone that it is in; what is `None` stays. Data moves
    /// for it, while the ring serves.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if there is no such member, weight or zone, or nothing would change;
    /// [`ProposeError::NotNow`] while data moves for another change; others if the members agree on nothing.
    pub async fn place(
        &self,
        node: NodeId,
        weight: Option<u32>,
        zone: Option<String>,
    ) -> Result<Arc<Layout>, ProposeError> {
        // Another one may have placed it meanwhile, or it has moved.
        self.change(|| self.placing(node, weight, zone.clone())).await
    }

    /// The change that [`place`](Self::place) makes, for a [`forecast`](Self::forecast).
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if there is no such member.
    pub fn placing(
        &self,
        node: NodeId,
        weight: Option<u32>,
        zone: Option<String>,
    ) -> Result<Change, ProposeError> {
        let layout = self.layout();
        let member = layout.as_ref().and_then(|layout| layout.member(node)).cloned();
        let mut member = member.ok_or_else(|| refused(format!("node {node} is not a member")))?;
        member.weight = weight.unwrap_or(member.weight);
        member.zone = zone.unwrap_or(member.zone);
        Ok(Change::Update(member))
    }

    /// What a change would move. Nothing changes.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if the change would be, on a ring that holds data.
    pub async fn forecast(&self, change: Change) -> Result<Forecast, ProposeError> {
        if let Change::SetQuorum(quorum) = change {
            quorum.check(false).map_err(refused)?;
        }
        let layout = self.layout().ok_or_else(|| refused("there is no layout yet"))?;
        // It takes seconds for a large ring.
        blocking(move || {
            let forecast = layout.forecast(&change).map_err(refused)?;
            match check_serves(&layout, &change) {
                Ok(()) => Ok(forecast),
                Err(Denial::Refused(reason) | Denial::NotNow(reason)) => Err(refused(reason)),
            }
        })
        .await
    }

    /// The member with this name or id, as people give it.
    ///
    /// # Errors
    /// There is none, or there are several; the text says so.
    pub fn member(&self, named: &str) -> Result<NodeId, String> {
        let members = self.layout().map(|layout| layout.members().clone()).unwrap_or_default();
        let is_it = |it: &&Member| it.name == named || it.id.to_string() == named;
        let found: Vec<NodeId> = members.values().filter(is_it).map(|it| it.id).collect();
        match found.as_slice() {
            [id] => Ok(*id),
            [] => Err(format!("no member has the name or id {named:?}")),
            _ => Err(format!("several members have the name {named:?}: give the id of one")),
        }
    }

    /// Stops a change for which data is moving: what has arrived stays where it is, or goes back if the number of copies
    /// or the quorum was to change; everything else stays where it was, and a node that was to leave stays.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if nothing moves, or it is too late; others if the members agree on nothing.
    pub async fn cancel(&self) -> Result<Arc<Layout>, ProposeError> {
        self.change(|| Ok(Change::Cancel)).await
    }

    /// Some changes have to wait for a moment in which no bucket is halfway.
    async fn change(
        &self,
        change: impl Fn() -> Result<Change, ProposeError>,
    ) -> Result<Arc<Layout>, ProposeError> {
        let until = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            match self.consensus.propose(&change()?, left).await {
                Err(ProposeError::NotNow(_)) if left > CHANGE_PAUSE => sleep(CHANGE_PAUSE).await,
                // What is asked of this node next builds on it.
                Ok(layout) => {
                    let _ = timeout(ENTER_MAX, self.layouts.reach(layout.version())).await;
                    return Ok(layout);
                }
                failed => return failed,
            }
        }
    }

    /// Gives back the room of what was deleted or overwritten in this node's store. May take minutes; it
    /// serves meanwhile.
    pub async fn compact(&self) -> Result<(), DbaError> {
        self.store.compact().await
    }

    /// Ends the node in good order: it answers what it was asked, tells the others, and leaves its
    /// store as after a clean stop. Takes up to some seconds.
    pub async fn shutdown(&self) {
        self.membership.leave().await;
        if !self.transport.shutdown(DRAIN).await {
            tracing::warn!(node = %self.id, "some requests of other nodes were cut off");
        }
        for bucket_store in self.bucket_stores.iter() {
            if let Err(error) = bucket_store.close().await {
                tracing::warn!(node = %self.id, %error, "the clean stop could not be recorded");
            }
        }
        self.consensus.shutdown().await;
    }
}

/// A change that makes no sense.
fn refused(reason: impl ToString) -> ProposeError {
    ProposeError::Refused { reason: reason.to_string(), layout: None }
}
