//! Proposing layout changes through the leader.
//!
//! The leader confirms its leadership and that it has applied all committed entries, computes the next layout from the
//! latest one, and appends it to the log. It handles one proposal at a time. If another leader's proposal commits in
//! between, the state machine rejects this one as stale and the leader recomputes it. Each layout is therefore derived
//! from the one that it replaces.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use openraft::ReadPolicy;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ClientWriteError, LinearizableReadError, RaftError};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::config::{Decision, Proposal, Raft};
use super::demotion::{Demotion, Demotions};
use super::network::Caller;
use super::published::Published;
use super::wire::{ProposeMessage, Proposed, Response, Update};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, LayoutError};

/// The maximum number of concurrent changes through one node.
pub const PROPOSALS_MAX: usize = 64;
/// The upper limit for a change's deadline.
pub const DEADLINE_MAX: Duration = Duration::from_secs(60);
/// The delay before looking for a leader again.
const PAUSE: Duration = Duration::from_millis(100);
/// How long a deferred change counts as waiting. Its proposer retries within this time.
const WAIT: Duration = Duration::from_secs(15);

/// Admission control for valid changes. The leader consults it before proposing.
#[async_trait]
pub trait Admission: Send + Sync + 'static {
    /// Checks whether `change` may be applied to `layout`.
    async fn admit(&self, layout: &Layout, change: &Change) -> Result<(), Denial>;

    /// Like [`admit`](Self::admit), but also returns whether the change needs a [rebalance](Layout::apply_in_stages).
    async fn admit_moving(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        self.admit(layout, change).await?;
        Ok(false)
    }
}

/// The reason why a change was not admitted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The change is rejected in the current state.
    Refused(String),
    /// The change can't be decided now, and may be proposed again.
    NotNow(String),
}

impl From<String> for Denial {
    fn from(reason: String) -> Self {
        Self::Refused(reason)
    }
}

/// Admits every change.
#[derive(Clone, Copy, Debug)]
pub struct AdmitAll;

#[async_trait]
impl Admission for AdmitAll {
    async fn admit(&self, _layout: &Layout, _change: &Change) -> Result<(), Denial> {
        Ok(())
    }
}

/// Forwards changes to the leader, or applies them if this node is the leader.
pub(crate) struct Proposer {
    id: NodeId,
    raft: Raft,
    published: Published,
    caller: Caller,
    admission: Arc<dyn Admission>,
    permits: Semaphore,
    lock: Mutex<()>,
    /// When a change was last deferred because of a rebalance.
    waits: parking_lot::Mutex<Option<Instant>>,
    /// The id and time of the latest backup keep-alive.
    saves: parking_lot::Mutex<Option<(u64, Instant)>>,
    /// Whether this node declines to lead, because it could not store an entry.
    pub(super) is_stalled: AtomicBool,
    pub(super) demotions: Demotions,
}

impl Proposer {
    pub(crate) fn new(
        id: NodeId,
        raft: Raft,
        published: Published,
        caller: Caller,
        admission: Arc<dyn Admission>,
    ) -> Self {
        let (permits, lock) = (Semaphore::new(PROPOSALS_MAX), Mutex::new(()));
        let (waits, saves, is_stalled, demotions) = Default::default();
        Self {
            id,
            raft,
            published,
            caller,
            admission,
            permits,
            lock,
            waits,
            saves,
            is_stalled,
            demotions,
        }
    }

    /// Applies a change through the leader within `deadline`.
    pub(crate) async fn propose(&self, update: Update<'_>, deadline: Duration) -> Proposed {
        let until = Instant::now() + deadline.min(DEADLINE_MAX);
        for attempt in 0.. {
            let left = until.saturating_duration_since(Instant::now());
            let mut proposed = self.attempt(update, left, true).await;
            if let (Proposed::NoLeader, Some(helper)) = (&proposed, self.helper(attempt)) {
                let left = until.saturating_duration_since(Instant::now());
                proposed = self.pass_on(update, left, helper, true).await;
            }
            let left = until.saturating_duration_since(Instant::now());
            match proposed {
                Proposed::NoLeader if left > PAUSE => sleep(PAUSE).await,
                proposed => return proposed,
            }
        }
        Proposed::NoLeader
    }

    /// Picks a member to forward through when this node doesn't know or can't reach the leader. Each attempt uses a
    /// different one.
    fn helper(&self, attempt: usize) -> Option<(NodeId, SocketAddr)> {
        let layout = self.published.layout()?;
        let others = layout.members().values().filter(|member| member.id != self.id);
        let count = layout.members().len().saturating_sub(1).max(1);
        others.map(|member| (member.id, member.address)).nth(attempt % count)
    }

    /// Returns whether a change is waiting until no bucket is joint.
    pub(crate) fn is_waited_for(&self) -> bool {
        let waits = self.waits.lock();
        waits.is_some_and(|since| since.elapsed() < WAIT)
    }

    /// Records when a change was deferred, or that none is waiting.
    fn waits(&self, since: Option<Instant>) {
        *self.waits.lock() = since;
    }

    /// Returns the time of this backup's last keep-alive.
    pub(crate) fn saver_heard(&self, saver: u64) -> Option<Instant> {
        let saves = *self.saves.lock();
        saves.filter(|(id, _)| *id == saver).map(|(_, heard)| heard)
    }

    /// Records `change` as a keep-alive and returns `true` if it comes from the backup that is blocking writes in
    /// `layout`.
    fn note_backup_keepalive(&self, layout: &Layout, change: &Change) -> bool {
        let id = match change {
            Change::Stop(saver) => saver.id,
            Change::Keep { saver } => *saver,
            _ => return false,
        };
        let saves = layout.saver().is_some_and(|saver| saver.id == id);
        if saves {
            let mut heard = self.saves.lock();
            *heard = Some((id, Instant::now()));
        }
        saves
    }

    /// Serves another node's proposal.
    pub(crate) async fn serve<T>(
        &self,
        update: Update<'_>,
        message: &ProposeMessage<T>,
    ) -> Proposed {
        let deadline = Duration::from_millis(message.deadline_ms).min(DEADLINE_MAX);
        self.attempt(update, deadline, message.pass_on).await
    }

    async fn attempt(&self, update: Update<'_>, deadline: Duration, pass_on: bool) -> Proposed {
        let Ok(_permit) = self.permits.try_acquire() else { return Proposed::Busy };
        let (leader, address) = {
            let metrics = self.raft.metrics();
            let metrics = metrics.borrow_watched();
            let Some(leader) = metrics.current_leader else { return Proposed::NoLeader };
            let peer = metrics.membership_config.membership().get_node(&leader);
            (leader.0, peer.map(|peer| peer.address))
        };
        if leader == self.id {
            return self.lead(update, deadline).await;
        }
        let layout = self.published.layout();
        let member = layout.as_ref().and_then(|layout| layout.member(leader));
        let Some(address) = member.map(|member| member.address).or(address) else {
            return Proposed::NoLeader;
        };
        if !pass_on {
            return Proposed::NoLeader;
        }
        self.pass_on(update, deadline, (leader, address), false).await
    }

    /// Forwards a change to another node, which may forward it once more if `again` is set.
    async fn pass_on(
        &self,
        update: Update<'_>,
        deadline: Duration,
        (node, address): (NodeId, SocketAddr),
        again: bool,
    ) -> Proposed {
        let message = update.request(deadline, again);
        match self.caller.call(Some(node), address, message, deadline).await {
            Ok(Response::Propose(proposed)) => proposed,
            Err(error) if error.not_served() => Proposed::NoLeader,
            Ok(_) => Proposed::Unknown(format!("unexpected response from node {node}")),
            Err(error) => Proposed::Unknown(error.to_string()),
        }
    }

    /// Applies a change as the leader.
    async fn lead(&self, update: Update<'_>, deadline: Duration) -> Proposed {
        if self.is_stalled.load(Ordering::Relaxed) {
            return Proposed::NoLeader;
        }
        // A keep-alive counts on arrival. On busy machines, its sender may give up before a majority has answered.
        if let (Update::Change(change), Some(layout)) = (update, self.published.agreed()) {
            self.note_backup_keepalive(&layout, change);
        }
        let submitted = AtomicBool::new(false);
        match timeout(deadline, self.decide(update, &submitted)).await {
            Ok(proposed) => proposed,
            Err(_) if submitted.load(Ordering::SeqCst) => {
                Proposed::Unknown("timed out waiting for a majority of the voters".to_owned())
            }
            Err(_) => Proposed::NoMajority,
        }
    }

    async fn decide(&self, update: Update<'_>, submitted: &AtomicBool) -> Proposed {
        let _guard = self.lock.lock().await;
        loop {
            match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
                Ok(_) => {}
                Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(_))) => {
                    return Proposed::NoLeader;
                }
                Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => {
                    sleep(PAUSE).await;
                    continue;
                }
                Err(RaftError::Fatal(_)) => return Proposed::NoLeader,
            }
            let Some(layout) = self.published.agreed() else {
                let reason = "there is no layout to change yet".to_owned();
                return Proposed::Refused { reason, layout: None };
            };
            let (next, has_waited) = match update {
                Update::Change(change) => match self.changed(&layout, change).await {
                    Ok(changed) => changed,
                    Err(answer) => return answer,
                },
                Update::Shipping((expected, next)) => match layout.with_shipping(expected, next) {
                    Ok(next) => (next, false),
                    Err(error) => return refused(&layout, error),
                },
                Update::States(change) => match layout.with_states(change) {
                    Ok(next) => (next, false),
                    Err(error) => return refused(&layout, error),
                },
                Update::Migration => match layout.migrated() {
                    Ok(next) => (next, false),
                    Err(error) => return refused(&layout, error),
                },
            };
            let next = Box::new(next);
            // An undecodable layout would stop Raft on every node.
            if let Err(error) = Layout::decode(&next.encode()) {
                return refused(&layout, error);
            }
            let _demotion = match self.demote_cancelled(update, &layout, &next).await {
                Ok(demotion) => demotion,
                Err(answer) => return answer,
            };
            let proposal = Proposal { base: Some(layout.version()), next: next.clone() };
            submitted.store(true, Ordering::SeqCst);
            match self.raft.client_write(proposal).await {
                Ok(written) if written.data == Decision::Applied => {
                    if has_waited {
                        self.waits(None);
                    }
                    return Proposed::Applied(next);
                }
                // Definitely not applied, so retry on the newer layout.
                Ok(_) => submitted.store(false, Ordering::SeqCst),
                // The entry was never appended.
                Err(RaftError::APIError(ClientWriteError::ForwardToLeader(_))) => {
                    return Proposed::NoLeader;
                }
                // After a truncation, another node's log may still have the entry.
                Err(error) => return Proposed::Unknown(error.to_string()),
            }
        }
    }

    /// Demotes the voters whose join `update` cancels. They stay learners until the result is dropped.
    async fn demote_cancelled(
        &self,
        update: Update<'_>,
        layout: &Layout,
        next: &Layout,
    ) -> Result<Option<Arc<Demotion>>, Proposed> {
        let removes_members = next.members().len() < layout.members().len();
        if !removes_members || !matches!(update, Update::Change(Change::Cancel)) {
            return Ok(None);
        }
        let reason = "the joining nodes still vote on the layout; start the other members that are down, and retry";
        let demotion = self.demotions.request(next.clone()).await;
        demotion.map(Some).ok_or_else(|| Proposed::NotNow(reason.to_owned()))
    }

    /// Returns the layout after `change` and whether it needs a rebalance, or the final result if there is nothing to
    /// propose.
    async fn changed(&self, layout: &Layout, change: &Change) -> Result<(Layout, bool), Proposed> {
        if self.note_backup_keepalive(layout, change) {
            return Err(Proposed::Applied(Box::new(layout.clone())));
        }
        // An invalid change is refused before any member is asked about it.
        let at_once = match layout.apply(change) {
            Err(error) if error != LayoutError::Moving => return Err(refused(layout, error)),
            at_once => at_once,
        };
        let moves = match self.admission.admit_moving(layout, change).await {
            Ok(moves) => moves,
            Err(Denial::Refused(reason)) => return Err(refused(layout, reason)),
            Err(Denial::NotNow(reason)) => return Err(Proposed::NotNow(reason)),
        };
        match if moves { layout.apply_in_stages(change) } else { at_once } {
            Ok(next) => Ok((next, moves)),
            Err(error) if error.is_passing() => {
                if error == LayoutError::Joint {
                    self.waits(Some(Instant::now()));
                }
                Err(Proposed::NotNow(error.to_string()))
            }
            Err(error) => Err(refused(layout, error)),
        }
    }
}

fn refused(layout: &Layout, reason: impl ToString) -> Proposed {
    Proposed::Refused { reason: reason.to_string(), layout: Some(Box::new(layout.clone())) }
}
