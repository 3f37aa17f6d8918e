//! Consensus on the layout.
//!
//! The [`Layout`] assigns data to nodes, so two different layouts with the same version would lose data. It therefore
//! changes only by consensus. One, three or five *voters* replicate a log of layouts with Raft (Ongaro and Ousterhout,
//! *In Search of an Understandable Consensus Algorithm*, USENIX ATC 2014), as implemented by `openraft`. All other
//! members are *learners*. They receive the log too, so every member has the layout on its own disk and can serve from
//! it while isolated.
//!
//! # The life of a change
//! [`Consensus::propose`] on any node forwards the [`Change`] to the leader, which computes the next layout and appends
//! it to the log. Once a majority of the voters has it on disk, every node applies it and publishes it through
//! [`Consensus::layout`]. The log orders changes: each one is applied to the latest layout, or rejected.
//!
//! # The life of a node
//! The first node [bootstraps](Consensus::found) a cluster, and others [join](Consensus::join) through any member. The
//! *voter reconciler* on the leader then replicates the log to the new node and assigns the voters, spread over zones:
//! one for up to two members, three for three or four, and five for five or more. A leaving member is first demoted to
//! a learner, then removed. So is a member whose join is cancelled.
//!
//! # When nodes fail
//! A leader that is silent for the election timeout is replaced. Without a majority of the voters the layout can't
//! change, and nodes keep serving from the last one. A node with a full disk drops out until space is freed. If a
//! majority is permanently lost, use [`force_voters`].
//!
//! Byzantine nodes are *not* handled. The transport authenticates senders, and members are trusted.

mod bootstrap;
mod config;
mod demotion;
mod disk;
mod error;
mod fifo_watch;
mod format;
mod handle;
mod join;
mod log;
mod machine;
mod network;
mod policy;
mod propose;
mod published;
mod recovery;
mod runtime;
#[cfg(test)]
mod tests;
mod voter_reconciler;
mod wire;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_core::Store;
use kvs_core::env::{Background, Env};
use kvs_macros::SendSync;
use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;

use self::config::{Raft, RaftId};
use self::disk::CloseOnDrop;
use self::log::LogStore;
use self::machine::Machine;
use self::network::Caller;
use self::propose::Proposer;
use self::published::Published;
use self::runtime::SeamRuntime;
use self::voter_reconciler::VoterReconciler;
use self::wire::{Body, Proposed, Response};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, Shipping, StateChange};

pub(crate) use self::log::all as stored_entries;
pub use config::ConsensusConfig;
pub(crate) use disk::{Disk, PATIENCE};
pub use error::{ConsensusError, FetchError, FoundError, ProposeError};
pub use machine::held_layout;
pub use network::{Link, LinkError, MESSAGE_BYTES_MAX};
pub(crate) use network::{layout_in, layout_request};
pub use propose::{Admission, AdmitAll, DEADLINE_MAX, Denial, PROPOSALS_MAX};
pub use recovery::{RecoverError, force_voters};

/// A node's handle to the layout's Raft group. See the [module](self).
///
/// Dropping it stops Raft. [`shutdown`](Self::shutdown) also waits until Raft has stopped.
#[derive(SendSync)]
pub struct Consensus {
    id: NodeId,
    config: ConsensusConfig,
    raft: Raft,
    published: Published,
    caller: Caller,
    proposer: Proposer,
    /// Serializes the storing of layouts fetched from other nodes.
    fetching: Mutex<()>,
    disk: CloseOnDrop,
    _reconciler: Background,
}

/// One node's view of the Raft group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsensusStatus {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The voting members.
    pub voters: BTreeSet<NodeId>,
    /// The members that receive the log but don't vote.
    pub learners: BTreeSet<NodeId>,
    /// The Raft term. A forced recovery advances it to the next multiple of 2^32.
    pub term: u64,
    /// On the leader, the time since a majority last responded.
    pub majority_heard: Option<Duration>,
    /// Why this node's Raft instance has stopped, if it has.
    pub stopped: Option<String>,
}

impl Consensus {
    /// Starts Raft for node `id` from the state in `store`. Votes and entries are synced regardless of the store's
    /// durability.
    ///
    /// A node with an empty store waits for a call to [`found`](Self::found) or [`join`](Self::join). `admission` is
    /// consulted while this node is the leader. Random numbers come from `env`.
    pub async fn start(
        id: NodeId,
        store: &Store,
        link: Arc<dyn Link>,
        admission: Arc<dyn Admission>,
        env: &Env,
        config: ConsensusConfig,
    ) -> Result<Self, ConsensusError> {
        Self::start_on(Disk::new(store), id, link, admission, env, config).await
    }

    /// Like [`start`](Self::start), but on a preconfigured [`Disk`].
    pub(crate) async fn start_on(
        disk: Disk,
        id: NodeId,
        link: Arc<dyn Link>,
        admission: Arc<dyn Admission>,
        env: &Env,
        config: ConsensusConfig,
    ) -> Result<Self, ConsensusError> {
        let raft_config = config.raft()?;
        let published = Published::default();
        let closing = CloseOnDrop(disk.clone());
        let machine =
            Machine::open(&disk, published.clone()).await.map_err(ConsensusError::stopped)?;
        let caller = Caller::new(link, published.clone());
        let log = LogStore::new(&disk);
        machine.check_log(&log).await?;
        SeamRuntime::draw_from(env.random.clone());
        let raft = Raft::new(RaftId(id), raft_config, caller.clone(), log, machine).await;
        let raft = raft.map_err(ConsensusError::stopped)?;
        // After this call, the metrics reflect the state on disk.
        raft.with_raft_state(|_| ()).await?;
        raft.runtime_config().elect(true);
        let proposer =
            Proposer::new(id, raft.clone(), published.clone(), caller.clone(), admission);
        let reconciler = VoterReconciler {
            id,
            raft: raft.clone(),
            published: published.clone(),
            caller: caller.clone(),
            config: config.clone(),
            demotions: proposer.demotions.clone(),
        };
        let reconciler = Background::run(reconciler.run());
        Ok(Self {
            id,
            config,
            raft,
            published,
            caller,
            proposer,
            fetching: Mutex::default(),
            disk: closing,
            _reconciler: reconciler,
        })
    }

    /// Subscribes to the newest committed layout that this node knows. The value is `None` until the node joins a
    /// cluster.
    pub fn layout(&self) -> watch::Receiver<Option<Arc<Layout>>> {
        self.published.watch()
    }

    /// Applies a change through the leader within `deadline` (at most [`DEADLINE_MAX`]), and returns the resulting
    /// layout.
    ///
    /// Concurrent changes are serialized, and each is applied to the previous one's result or rejected. The returned
    /// layout may briefly be newer than the one in [`layout`](Self::layout).
    pub async fn propose(
        &self,
        change: &Change,
        deadline: Duration,
    ) -> Result<Arc<Layout>, ProposeError> {
        self.update(wire::Update::Change(change), deadline).await
    }

    /// Raises the ring's format to the latest one.
    pub(crate) async fn migrate(&self, deadline: Duration) -> Result<Arc<Layout>, ProposeError> {
        self.update(wire::Update::Migration, deadline).await
    }

    /// Replaces the first state of log shipping with the second.
    pub(crate) async fn set_shipping(
        &self,
        states: &(Shipping, Shipping),
        deadline: Duration,
    ) -> Result<Arc<Layout>, ProposeError> {
        self.update(wire::Update::Shipping(states), deadline).await
    }

    /// Changes the states of the databases.
    pub(crate) async fn set_states(
        &self,
        change: &StateChange,
        deadline: Duration,
    ) -> Result<Arc<Layout>, ProposeError> {
        self.update(wire::Update::States(change), deadline).await
    }

    async fn update(
        &self,
        update: wire::Update<'_>,
        deadline: Duration,
    ) -> Result<Arc<Layout>, ProposeError> {
        if let Some(reason) = self.status().stopped {
            return Err(ProposeError::Stopped(reason));
        }
        outcome(self.proposer.propose(update, deadline).await)
    }

    /// Returns whether a layout change is waiting for the current rebalance. Only the leader knows.
    pub fn is_waited_for(&self) -> bool {
        self.proposer.is_waited_for()
    }

    /// Returns the time of a write-blocking backup's last keep-alive. Only the leader knows.
    pub(crate) fn saver_heard(&self, saver: u64) -> Option<Instant> {
        self.proposer.saver_heard(saver)
    }

    /// Fetches another node's layout, and publishes it if it belongs to this cluster and is newer. Called when this
    /// node hears of a newer layout.
    pub async fn fetch(
        &self,
        node: Option<NodeId>,
        address: SocketAddr,
        deadline: Duration,
    ) -> Result<Arc<Layout>, FetchError> {
        match self.caller.call(node, address, Body::Layout, deadline).await {
            Ok(Response::Layout(Some(layout))) => {
                let _one = self.fetching.lock().await;
                if let Some(known) = self.published.layout()
                    && known.version() < layout.version()
                    && known.cluster() == layout.cluster()
                {
                    // Persist first, so that a restart never reverts to a layout older than a published one.
                    let kept = machine::keep_newest(&self.disk.0, &layout).await;
                    kept.map_err(|error| FetchError::Call(error.to_string()))?;
                    self.published.show(&layout);
                }
                Ok(Arc::new(*layout))
            }
            Ok(Response::Layout(None)) => Err(FetchError::None),
            Ok(_) => Err(FetchError::Call("unexpected response type".to_owned())),
            Err(error) => Err(FetchError::Call(error.to_string())),
        }
    }

    /// Returns this node's view of the Raft group.
    pub fn status(&self) -> ConsensusStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let membership = metrics.membership_config.membership();
        let is_sole_leader =
            metrics.state.is_leader() && membership.voter_ids().eq([RaftId(self.id)]);
        let majority_heard = metrics.last_quorum_acked.map(|it| it.elapsed());
        ConsensusStatus {
            leader: metrics.current_leader.map(|leader| leader.0),
            voters: membership.voter_ids().map(|id| id.0).collect(),
            learners: membership.non_write_voter_ids().map(|id| id.0).collect(),
            term: metrics.current_term,
            majority_heard: is_sole_leader.then_some(Duration::ZERO).or(majority_heard),
            stopped: metrics.running_state.as_ref().err().map(ToString::to_string),
        }
    }

    /// Returns the disk error, such as a full disk, that currently keeps this node from taking part although it has not
    /// [stopped](ConsensusStatus::stopped).
    pub fn waits_for_disk(&self) -> Option<String> {
        self.disk.0.waits()
    }

    /// Leaves the leadership to other nodes while this node's disk has stalled. Heartbeats need no disk, so it would otherwise
    /// remain the leader.
    pub(crate) fn set_stalled(&self, is_stalled: bool) {
        self.proposer.is_stalled.store(is_stalled, Ordering::Relaxed);
        self.raft.runtime_config().heartbeat(!is_stalled);
        self.raft.runtime_config().elect(!is_stalled);
    }

    /// Stops Raft, and waits for its last write to the log.
    pub async fn shutdown(&self) {
        self.disk.0.close();
        if let Err(error) = self.raft.try_shutdown().await {
            tracing::warn!(%error, "layout consensus did not shut down cleanly");
        }
    }
}

fn outcome(proposed: Proposed) -> Result<Arc<Layout>, ProposeError> {
    Err(match proposed {
        Proposed::Applied(layout) => return Ok(Arc::new(*layout)),
        Proposed::Refused { reason, layout } => {
            ProposeError::Refused { reason, layout: layout.map(|layout| Arc::new(*layout)) }
        }
        Proposed::NoLeader => ProposeError::NoLeader,
        Proposed::NoMajority => ProposeError::NoMajority,
        Proposed::Busy => ProposeError::Busy,
        Proposed::Unknown(detail) => ProposeError::Unknown(detail),
        Proposed::NotNow(reason) => ProposeError::NotNow(reason),
    })
}
