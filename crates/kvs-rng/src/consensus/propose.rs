//! Changes of the layout on their way through the leader.
//!
//! The leader makes sure that it still leads and knows all that was agreed, makes the next layout of
//! the newest one, and puts that to the vote. One proposal at a time; should another leader's come in
//! between, the log finds the proposal stale and the leader makes it anew. So changes are ordered by the
//! log, and each is made of the layout that it takes the place of.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use openraft::error::{CheckIsLeaderError, RaftError};
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};

use super::config::{Decision, Proposal, Raft};
use super::network::Caller;
use super::published::Published;
use super::wire::{ProposeMessage, Proposed, Response, Update};
use crate::identity::NodeId;
use crate::layout::{Change, Layout, LayoutError};

/// Most changes under way through one node.
pub const PROPOSALS_MAX: usize = 64;
/// Longest time that one change is given.
pub const DEADLINE_MAX: Duration = Duration::from_secs(60);
/// Pause before a leader is looked for again.
const PAUSE: Duration = Duration::from_millis(100);
/// How long it is taken into account that a change had to wait: whoever wants it proposes it again meanwhile.
const WAIT: Duration = Duration::from_secs(15);

/// Says which changes are wanted, beyond those that make sense: the leader asks before it proposes.
#[async_trait]
pub trait Admission: Send + Sync + 'static {
    /// Whether `change` may be made of `layout`; if not, why.
    async fn admit(&self, layout: &Layout, change: &Change) -> Result<(), Denial>;

    /// The same, and whether data has to [move](Layout::apply_in_stages) for it.
    async fn admit_moving(&self, layout: &Layout, change: &Change) -> Result<bool, Denial> {
        self.admit(layout, change).await?;
        Ok(false)
    }
}

/// Why a change is not wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// It is not, as long as things stand so.
    Refused(String),
    /// It can't be found out now. It may be proposed again.
    NotNow(String),
}

impl From<String> for Denial {
    fn from(reason: String) -> Self {
        Self::Refused(reason)
    }
}

/// Every change is wanted.
#[derive(Clone, Copy, Debug)]
pub struct AdmitAll;

#[async_trait]
impl Admission for AdmitAll {
    async fn admit(&self, _layout: &Layout, _change: &Change) -> Result<(), Denial> {
        Ok(())
    }
}

/// Takes changes to the leader, and makes them if it is this node.
pub(crate) struct Proposer {
    id: NodeId,
    raft: Raft,
    published: Published,
    caller: Caller,
    admission: Arc<dyn Admission>,
    permits: Semaphore,
    lock: Mutex<()>,
    /// When a change last had to wait for data that moves for another one.
    waits: std::sync::Mutex<Option<Instant>>,
    /// Who said last that it still saves the ring, and when.
    saves: std::sync::Mutex<Option<(u64, Instant)>>,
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
        let (waits, saves) = (std::sync::Mutex::default(), std::sync::Mutex::default());
        Self { id, raft, published, caller, admission, permits, lock, waits, saves }
    }

    /// Makes a change, wherever the leader is, within `deadline`.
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

    /// A member that may know the leader when this node knows none or can't reach it: another one for
    /// each attempt.
    fn helper(&self, attempt: usize) -> Option<(NodeId, SocketAddr)> {
        let layout = self.published.layout()?;
        let others = layout.members().values().filter(|member| member.id != self.id);
        let count = layout.members().len().saturating_sub(1).max(1);
        others.map(|member| (member.id, member.address)).nth(attempt % count)
    }

    /// Whether a change waits for a moment in which no bucket is joint.
    pub(crate) fn is_waited_for(&self) -> bool {
        let waits = self.waits.lock().unwrap_or_else(PoisonError::into_inner);
        waits.is_some_and(|since| since.elapsed() < WAIT)
    }

    /// A change waits since a moment, or none does any more.
    fn waits(&self, since: Option<Instant>) {
        *self.waits.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }

    /// When this one last said that it still saves the ring.
    pub(crate) fn saver_heard(&self, saver: u64) -> Option<Instant> {
        let saves = *self.saves.lock().unwrap_or_else(PoisonError::into_inner);
        saves.filter(|(id, _)| *id == saver).map(|(_, heard)| heard)
    }

    /// Whether a change is what the one says who saves the ring by `layout`; takes note of it.
    fn note_backup_keepalive(&self, layout: &Layout, change: &Change) -> bool {
        let id = match change {
            Change::Stop(saver) => saver.id,
            Change::Keep { saver } => *saver,
            _ => return false,
        };
        let saves = layout.saver().is_some_and(|saver| saver.id == id);
        if saves {
            let mut heard = self.saves.lock().unwrap_or_else(PoisonError::into_inner);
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
            let metrics = metrics.borrow();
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

    /// Lets another node make a change, or pass it on again.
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

    /// Makes a change as the leader.
    async fn lead(&self, update: Update<'_>, deadline: Duration) -> Proposed {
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
            match self.raft.ensure_linearizable().await {
                Ok(_) => {}
                Err(RaftError::APIError(CheckIsLeaderError::ForwardToLeader(_))) => {
                    return Proposed::NoLeader;
                }
                Err(RaftError::APIError(CheckIsLeaderError::QuorumNotEnough(_))) => {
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
                Update::Upgrade(upgrade) => match layout.upgraded(upgrade.of, upgrade.level) {
                    Ok(next) => (next, false),
                    Err(error) => return refused(&layout, error),
                },
            };
            let next = Box::new(next);
            // What nobody could read would stop the consensus of all.
            if let Err(error) = Layout::decode(&next.encode()) {
                return refused(&layout, error);
            }
            let proposal = Proposal { base: Some(layout.version()), next: next.clone() };
            submitted.store(true, Ordering::SeqCst);
            match self.raft.client_write(proposal).await {
                Ok(written) if written.data == Decision::Applied => {
                    if has_waited {
                        self.waits(None);
                    }
                    return Proposed::Applied(next);
                }
                // Certainly not applied: on to the layout that came in between.
                Ok(_) => submitted.store(false, Ordering::SeqCst),
                // Said before the proposal is in the log, but also when it is cut off and may still
                // be in another's.
                Err(error) => return Proposed::Unknown(error.to_string()),
            }
        }
    }

    /// The layout after `change`, and whether data moves for it; or the answer, if there is nothing to vote on.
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
