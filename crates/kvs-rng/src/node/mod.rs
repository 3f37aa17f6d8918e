//! A cluster member: starts all components of the ring and connects them.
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
//! [`Node::start`] loads the node's identity from its store and starts listening. It then resumes as an existing
//! member, bootstraps a new cluster, or joins one. Background tasks apply new layouts, rebalance, collect garbage and
//! check readiness.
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

mod access;
mod address_change;
mod admission;
mod backup;
mod bootstrap;
mod bucket_cleanup;
mod checkpoints;
mod clock_monitor;
mod cluster_keys;
mod config;
mod disk;
mod dispatcher;
mod error;
mod event_loop;
mod former_cluster;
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
mod migration;
mod offline;
mod open_ports;
mod own_incarnations;
mod peer_incarnations;
mod quorum_decision;
mod read_only;
mod rebalance_progress;
mod rebalancer;
mod relay;
mod releases;
mod removal;
mod restore;
mod ring_clock;
mod routes;
mod safe_stop;
mod seeds;
mod service;
mod shipping;
mod stale_directory;
mod start;
mod status;
mod transactions;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{Background, Env, blocking};
use kvs_core::{Compact, DbaError, EntityStore, Store};
use kvs_macros::{SendSync, boxed};
use tokio::time::{Instant, sleep, timeout};

use crate::bucket_store::BucketStores;
use crate::consensus::{Consensus, Denial, ProposeError};
use crate::coordinator::Ring;
use crate::identity::NodeId;
use crate::layout::{Change, Forecast, Format, Layout, Member, Quorum, QuorumSetting};
use crate::log::{Logs, Owners};
use crate::membership::Membership;
use crate::replica::Replica;
use crate::transport::{PeerCounters, Transport};
use admission::check_quorum_possible;

pub use cluster_keys::{ClusterKeyError, KeyFingerprint, KeyFingerprints};
pub use config::{NodeConfig, READ_LEASE};
pub use disk::{DiskStatus, SCRUB_INTERVAL, is_replicated};
pub use error::NodeError;
pub use gc::CollectionPace;
pub use health::Unready;
pub use methods::{COLLECTION, RELAY};
pub use offline::StoppedNode;
pub use open_ports::Exposed;
pub use safe_stop::StopBlocker;
pub use status::{MemberStatus, RingState, Status};
pub use transactions::{OverdueTransaction, TransactionReport};

/// The timeout for a layout change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for this node to apply a committed layout.
const ENTER_MAX: Duration = Duration::from_secs(5);
/// The pause before retrying a change that was deferred.
const CHANGE_PAUSE: Duration = Duration::from_millis(500);
/// The time for two attempts to cancel. A retry that is cut short would report a timeout instead of the reason.
const CANCEL_RETRY_MIN: Duration = Duration::from_secs(8);
/// How long a shutdown waits for in-flight requests.
const DRAIN: Duration = Duration::from_secs(5);

/// A running member of a ring. Stop it with [`shutdown`](Self::shutdown); dropping it is equivalent to killing the
/// process.
#[derive(SendSync)]
pub struct Node {
    id: NodeId,
    store: Store,
    env: Env,
    transport: Transport,
    membership: Arc<Membership>,
    consensus: Arc<Consensus>,
    layouts: Arc<layouts::LayoutManager>,
    replica: Replica,
    ring: Ring,
    logs: Logs,
    bucket_stores: BucketStores,
    snapshots: Arc<backup::Snapshots>,
    disk: Arc<disk::DiskSupervisor>,
    health: health::Health,
    clocks: clock_monitor::ClockMonitor,
    keys: Arc<cluster_keys::KeysInUse>,
    version: String,
    stored_format: Option<Format>,
    releases: releases::KnownReleases,
    _closing: start::CloseOnDrop,
    _background: Vec<Background>,
}

impl Node {
    /// Starts a node that keeps all its state in `store`. Nothing else may write to that store.
    ///
    /// Returns once the node is a cluster member. That is immediate for an existing member or a new cluster. A joining
    /// node waits without a timeout until it is admitted. A ring that an earlier release has stored reports
    /// [`Unready::Upgrading`] until most of its nodes have started.
    ///
    /// # Errors
    /// [`NodeError`]: settings that contradict the cluster or the store, addresses in use, a cluster
    /// that rejects the node.
    #[boxed]
    pub async fn start(store: &Store, config: NodeConfig) -> Result<Self, NodeError> {
        let (mut rebuilds, mut rebinds) = (0, 0);
        loop {
            match start::start(store, config.clone()).await {
                Err(NodeError::Store(_) | NodeError::Entering(_) | NodeError::Consensus(_))
                    if rebuilds < disk::startup::REBUILDS_MAX
                        && disk::startup::rebuild(store).await? =>
                {
                    rebuilds += 1;
                }
                // The aborted tasks of the failed attempt may still hold its sockets.
                Err(NodeError::Transport(_) | NodeError::Membership(_))
                    if rebuilds > 0 && rebinds < disk::startup::REBINDS_MAX =>
                {
                    rebinds += 1;
                    sleep(disk::startup::REBIND_PAUSE).await;
                }
                started => return started,
            }
        }
    }

    /// Returns this node's id.
    pub fn id(&self) -> NodeId {
        self.id
    }

    /// Returns the address on which this node listens for other nodes.
    pub fn address(&self) -> SocketAddr {
        self.transport.local_address()
    }

    /// Returns a store for the records of the whole ring.
    pub fn ring(&self) -> &Ring {
        &self.ring
    }

    /// Returns the entity store. It executes commands on entities that this node owns, and rejects the others.
    pub fn entities(&self) -> Arc<dyn EntityStore> {
        self.logs.entities()
    }

    /// Returns the interface for finding and calling an entity's owner.
    pub fn owners(&self) -> Arc<dyn Owners> {
        self.logs.owners()
    }

    /// Returns this node's entity logs.
    pub fn logs(&self) -> &Logs {
        &self.logs
    }

    /// Returns the traffic counters for each peer, ordered by id.
    pub fn traffic(&self) -> Vec<(NodeId, PeerCounters)> {
        self.transport.counters()
    }

    /// Returns the node's clock and random number generator. Use this clock for expiry: it returns the time of a
    /// majority of the members, and never goes back.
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

    /// Returns the local store, for engine and disk statistics.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Returns `Ok` if this node serves reads and writes, and its data is up to date.
    ///
    /// # Errors
    /// The most severe problem, with its remedy.
    pub async fn ready(&self) -> Result<(), Unready> {
        self.health.check().await
    }

    /// Returns all readiness problems, the most severe first. The list is empty if the node is [ready](Self::ready).
    #[boxed]
    pub async fn problems(&self) -> Vec<Unready> {
        self.health.problems().await
    }

    /// Returns advice for the operator if too few voters are up to change the layout.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert_eq!(node.voter_warning(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn voter_warning(&self) -> Option<String> {
        self.health.voter_warning()
    }

    /// Returns `Ok` if clients should be sent to this node. Unlike [`ready`](Self::ready), it tolerates a full disk, data
    /// that is still catching up, and buckets without a quorum as long as they are fewer than half.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// node.can_serve().await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The reason, with its remedy. [`Unready::Left`] and [`Unready::Minority`] come before all others.
    #[boxed]
    pub async fn can_serve(&self) -> Result<(), Unready> {
        self.health.check_serving().await
    }

    /// Waits until the node has permanently stopped serving data because of [`NodeError::FormerCluster`], and returns that error.
    /// For a correctly configured node, this never returns.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use futures_util::FutureExt;
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert!(node.failed().now_or_never().is_none());
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub async fn failed(&self) -> NodeError {
        let mut found = self.health.former_cluster.clone();
        let address = found.wait_for(Option::is_some).await.ok().and_then(|address| *address);
        match address {
            Some(address) => NodeError::FormerCluster { address },
            None => std::future::pending().await,
        }
    }

    /// Returns whether the node reaches a majority of the replicas of most buckets, as entities need. With a weak quorum, a
    /// node that doesn't [can still serve](Self::can_serve) records.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert!(node.reaches_entities().await);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn reaches_entities(&self) -> bool {
        self.health.check_majority(false).await.is_ok()
    }

    /// Returns the layout that this node uses.
    pub fn layout(&self) -> Option<Arc<Layout>> {
        use crate::peers::Layouts as _;
        self.layouts.current()
    }

    /// Asks the other members for their layouts, and returns whether this node then uses the newest.
    #[doc(hidden)]
    #[boxed]
    pub async fn catch_up_layout(&self) -> bool {
        self.layouts.fetch_newest(self.id).await;
        let version = self.layouts.newest().map_or(0, |newest| newest.version());
        timeout(ENTER_MAX, self.layouts.reach(version)).await.is_ok()
    }

    /// Returns the format that the node found in its store when it started, or `None` if it was not a member yet.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert_eq!(node.stored_format(), None);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    pub fn stored_format(&self) -> Option<Format> {
        self.stored_format
    }

    /// Gives the ring a fixed quorum. The ring keeps serving while it rebalances to the new replication factor;
    /// [`Status::moving`] reports the progress.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if a read could miss a write, or there are too few nodes; [`ProposeError::NotNow`]
    /// during another rebalance; other errors if members are unreachable or there is no consensus.
    #[boxed]
    pub async fn set_quorum(&self, quorum: Quorum) -> Result<Arc<Layout>, ProposeError> {
        self.choose_quorum(QuorumSetting::Fixed(quorum)).await
    }

    /// Like [`set_quorum`](Self::set_quorum), but can also make the quorum follow the members again.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let mut config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// config.quorum = Some("1,1,1".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// node.choose_quorum(kvs_rng::layout::QuorumSetting::Automatic).await?;
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    ///
    /// # Errors
    /// The same as for `set_quorum`.
    #[boxed]
    pub async fn choose_quorum(&self, setting: QuorumSetting) -> Result<Arc<Layout>, ProposeError> {
        if let QuorumSetting::Fixed(quorum) = setting {
            quorum.check(false).map_err(refused)?;
        }
        self.change(|| Ok(setting.into())).await
    }

    /// Decommissions a node, whether it is up or down. The ring keeps serving while the node's data moves to the
    /// others; [`Status::moving`] reports the progress. The node has left once it is no longer a member. An automatic
    /// quorum shrinks if fewer than three members remain.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if the node is not a member, or too few nodes would remain; [`ProposeError::NotNow`]
    /// during another rebalance; other errors if members are unreachable or there is no consensus.
    #[boxed]
    pub async fn leave(&self, node: NodeId) -> Result<Arc<Layout>, ProposeError> {
        self.change(|| Ok(Change::Leave(node))).await
    }

    /// Immediately removes a permanently lost node. It stops counting towards quorums, and its data is re-replicated
    /// from the others; [`Status::moving`] reports the progress. Use this if the ring can't write without the node;
    /// otherwise [`leave`](Self::leave) works too.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if the node is not a member or is still reachable, or if writes could be lost and
    /// `accepts_loss` is false; other errors if members are unreachable or there is no consensus.
    #[boxed]
    pub async fn remove(
        &self,
        node: NodeId,
        accepts_loss: bool,
    ) -> Result<Arc<Layout>, ProposeError> {
        self.change(|| Ok(Change::Remove { node, accepts_loss })).await
    }

    /// Changes a member's weight or zone; `None` keeps the current value. The ring keeps serving while it rebalances.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if the member, weight or zone is invalid, or nothing would change;
    /// [`ProposeError::NotNow`] during another rebalance; other errors if there is no consensus.
    #[boxed]
    pub async fn place(
        &self,
        node: NodeId,
        weight: Option<u32>,
        zone: Option<String>,
    ) -> Result<Arc<Layout>, ProposeError> {
        // Rebuild the change on each attempt, since the member's entry may have changed.
        self.change(|| self.placing(node, weight, zone.clone())).await
    }

    /// Returns the change that [`place`](Self::place) would propose, for use with [`forecast`](Self::forecast).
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

    /// Computes how much data a change would move, without applying it.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if a ring with data would reject the change.
    #[boxed]
    pub async fn forecast(&self, change: Change) -> Result<Forecast, ProposeError> {
        if let Change::SetQuorum(quorum) = change {
            quorum.check(false).map_err(refused)?;
        }
        let layout = self.layout().ok_or_else(|| refused("there is no layout yet"))?;
        // Planning takes seconds for a large ring.
        blocking(move || {
            let forecast = layout.forecast(&change).map_err(refused)?;
            match check_quorum_possible(&layout, &change) {
                Ok(()) => Ok(forecast),
                Err(Denial::Refused(reason) | Denial::NotNow(reason)) => Err(refused(reason)),
            }
        })
        .await
    }

    /// Looks up a member by name or id.
    ///
    /// # Errors
    /// A message for the user if no member matches, or several do.
    pub fn member(&self, named: &str) -> Result<NodeId, String> {
        let members = self.layout().map(|layout| layout.members().clone()).unwrap_or_default();
        let matches = |it: &&Member| it.name == named || it.id.to_string() == named;
        let found: Vec<NodeId> = members.values().filter(matches).map(|it| it.id).collect();
        match found.as_slice() {
            [id] => Ok(*id),
            [] => Err(format!("no member has the name or id {named:?}")),
            _ => Err(format!("several members have the name {named:?}: give the id of one")),
        }
    }

    /// Cancels the current rebalance. Buckets that have already moved stay on their new replicas, unless the change was
    /// to the replication factor or quorum, in which case they move back. All other buckets stay where they were, and a
    /// leaving node remains a member.
    ///
    /// # Errors
    /// [`ProposeError::Refused`] if no rebalance is running, or it is too late to cancel; other errors if there is no
    /// consensus.
    #[boxed]
    pub async fn cancel(&self) -> Result<Arc<Layout>, ProposeError> {
        self.change(|| Ok(Change::Cancel)).await
    }

    /// Proposes a change, and retries while it is deferred. Some changes must wait until no bucket is between stages.
    async fn change(
        &self,
        change: impl Fn() -> Result<Change, ProposeError>,
    ) -> Result<Arc<Layout>, ProposeError> {
        let until = Instant::now() + CHANGE_TIMEOUT;
        loop {
            let left = until.saturating_duration_since(Instant::now());
            let change = change()?;
            let needed =
                if matches!(change, Change::Cancel) { CANCEL_RETRY_MIN } else { CHANGE_PAUSE };
            match self.consensus.propose(&change, left).await {
                Err(ProposeError::NotNow(_)) if left > needed => sleep(CHANGE_PAUSE).await,
                // Wait for the new layout, so that the caller's next request sees it.
                Ok(layout) => {
                    let _ = timeout(ENTER_MAX, self.layouts.reach(layout.version())).await;
                    return Ok(layout);
                }
                failed => return failed,
            }
        }
    }

    /// Reclaims disk space from deleted and overwritten data in this node's store. This may take minutes, during which
    /// the node keeps serving.
    #[boxed]
    pub async fn compact(&self) -> Result<(), DbaError> {
        self.store.compact().await
    }

    /// Shuts down cleanly: gives up its buckets, announces the departure, finishes in-flight requests, and records a
    /// clean stop. Takes up to a few seconds.
    #[boxed]
    pub async fn shutdown(&self) {
        self.logs.resign().await;
        self.membership.leave().await;
        if !self.transport.shutdown(DRAIN).await {
            tracing::warn!(node = %self.id, "the shutdown aborted some requests from other nodes");
        }
        for bucket_store in self.bucket_stores.iter() {
            if let Err(error) = bucket_store.close().await {
                tracing::warn!(node = %self.id, %error, "the clean stop could not be recorded");
            }
        }
        self.consensus.shutdown().await;
    }
}

/// Returns the error for an invalid change.
fn refused(reason: impl ToString) -> ProposeError {
    ProposeError::Refused { reason: reason.to_string(), layout: None }
}
