//! Keeps Raft's membership in line with the layout.
//!
//! Runs on every node, but acts only on the leader. It compares Raft's voters and learners with the layout's members,
//! and takes one [`Step`] at a time. Each step is a Raft membership change that is safe on its own, so a new leader can
//! resume an interrupted sequence.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::FutureExt;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics, ServerState};
use tokio::time::{Instant, sleep, timeout};

use super::config::{ConsensusConfig, Peer, Raft, RaftId, Types};
use super::demotion::Demotions;
use super::network::Caller;
use super::policy::{Step, View, next_step};
use super::published::Published;
use crate::identity::NodeId;

/// The number of entries by which a node may lag and still count as caught up.
const LAG_MAX: u64 = 8;
/// The maximum delay after a failed step.
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The leader warns of a member that has lacked an entry for this long, and again at the longer interval.
const STALLED_AFTER: Duration = Duration::from_secs(10);
const WARNING_INTERVAL: Duration = Duration::from_secs(300);

/// One node's reconciler task.
pub(crate) struct VoterReconciler {
    pub(crate) id: NodeId,
    pub(crate) raft: Raft,
    pub(crate) published: Published,
    pub(crate) caller: Caller,
    pub(crate) config: ConsensusConfig,
    pub(crate) demotions: Demotions,
}

/// The nodes that are behind, each with the index that it has reached and the time of its next warning.
#[derive(Default)]
struct Stalls(BTreeMap<NodeId, (Option<u64>, Instant)>);

impl Stalls {
    /// Records the nodes that are `behind` now, and returns those for which a warning is due.
    fn update(&mut self, behind: impl Iterator<Item = (NodeId, Option<u64>)>) -> Vec<NodeId> {
        let (before, now, mut due) = (std::mem::take(&mut self.0), Instant::now(), Vec::new());
        for (node, index) in behind {
            let warn_at = match before.get(&node).filter(|(reached, _)| *reached == index) {
                None => now + STALLED_AFTER,
                Some((_, at)) if now < *at => *at,
                Some(_) => {
                    due.push(node);
                    now + WARNING_INTERVAL
                }
            };
            self.0.insert(node, (index, warn_at));
        }
        due
    }
}

impl VoterReconciler {
    /// Runs until it is dropped or Raft stops.
    pub(crate) async fn run(self) {
        let mut metrics = self.raft.metrics();
        let mut layouts = self.published.watch();
        let mut pause = self.config.heartbeat;
        let (mut leading_since, mut up_since) = (None, BTreeMap::new());
        let mut stalls = Stalls::default();
        loop {
            if matches!(metrics.changed().now_or_never(), Some(Err(_))) {
                return;
            }
            let leads = metrics.borrow_and_update().state == ServerState::Leader;
            if !leads {
                leading_since = None;
                up_since.clear();
                stalls = Stalls::default();
                if metrics.changed().await.is_err() {
                    return;
                }
                continue;
            }
            let since = *leading_since.get_or_insert_with(Instant::now);
            self.warn_of_stalls(&metrics.borrow_watched().clone(), &mut stalls);
            let step = self.step(&metrics.borrow_watched().clone(), since, &mut up_since);
            let Some(step) = step else {
                pause = self.config.heartbeat;
                tokio::select! {
                    biased;
                    changed = layouts.changed() => if changed.is_err() { return },
                    () = sleep(pause) => {}
                }
                continue;
            };
            pause = match self.take(&step).await {
                // Long enough for the step to appear in the metrics.
                Ok(()) => self.config.heartbeat / 5,
                Err(problem) => {
                    tracing::warn!(
                        ?step,
                        problem,
                        "failed to change the layout's voters; will retry"
                    );
                    (pause * 2).min(PAUSE_MAX)
                }
            };
            sleep(pause).await;
        }
    }

    /// Logs the members that don't receive the log. `openraft`'s own messages are too many to show.
    fn warn_of_stalls(&self, metrics: &RaftMetrics<Types>, stalls: &mut Stalls) {
        let Some(layout) = self.published.layout() else { return };
        let matched = metrics.replication.iter().flatten();
        let matched = matched.map(|(id, matched)| (id.0, matched.map(|it| it.index)));
        let behind =
            matched.filter(|(id, index)| *id != self.id && *index < metrics.last_log_index);
        for member in stalls.update(behind).into_iter().filter_map(|id| layout.member(id)) {
            tracing::warn!(member = ?member.name, address = %member.address,
                "a member has not confirmed the newest layout; check that it is running and reachable, and the load on its machine");
        }
    }

    /// Returns the leader's next step, and records which members are responsive. `since` is the start of its leadership.
    fn step(
        &self,
        metrics: &RaftMetrics<Types>,
        since: Instant,
        up_since: &mut BTreeMap<NodeId, Instant>,
    ) -> Option<Step> {
        // In this order, a change that finishes concurrently is seen in one of the two.
        let demotion = self.demotions.current();
        let layout = self.published.layout()?;
        let membership = metrics.membership_config.membership();
        // A removed leader is about to step down, so leave the rest to its successor.
        membership.get_node(&RaftId(self.id))?;
        let behind = metrics.last_log_index.unwrap_or_default().saturating_sub(LAG_MAX);
        let caught_up = |id: NodeId| {
            let matched = metrics.replication.as_ref().and_then(|all| all.get(&RaftId(id)));
            let matched = matched.and_then(|matched| matched.as_ref());
            id == self.id || matched.is_some_and(|matched| matched.index >= behind)
        };
        let silent = |id: NodeId| {
            let heard = self.caller.heard(id).map_or(since, |heard| heard.max(since));
            id != self.id && heard.elapsed() > self.config.voter_grace
        };
        let responsive = |id: NodeId| {
            // A demotion must not rely on a node that has just failed.
            let is_current = |at: &Instant| demotion.as_ref().is_none_or(|it| *at > it.started);
            let heard = self.caller.heard(id).filter(is_current);
            id == self.id || heard.is_some_and(|at| at.elapsed() < self.config.election_max)
        };
        let up = layout.members().keys().copied().filter(|id| responsive(*id));
        *up_since = up.map(|id| (id, up_since.remove(&id).unwrap_or_else(Instant::now))).collect();
        let stable =
            |id| up_since.get(&id).is_some_and(|at| at.elapsed() >= self.config.voter_grace);
        let view = View {
            leader: self.id,
            nodes: membership.nodes().map(|(id, peer)| (id.0, peer.address)).collect(),
            voters: membership
                .get_joint_config()
                .iter()
                .map(|voters| voters.iter().map(|id| id.0).collect())
                .collect(),
            caught_up: &caught_up,
            silent: &silent,
            responsive: &responsive,
            stable: &stable,
        };
        let Some(demotion) = &demotion else {
            // An entry that isn't applied yet may cancel the join of a node that would be promoted.
            let may_be_cancelled = layout.progress().is_some()
                && metrics.last_applied.map(|it| it.index) < metrics.last_log_index;
            return next_step(&layout, &view)
                .filter(|it| !(may_be_cancelled && view.is_promotion(it)));
        };
        if view.voters.iter().flatten().any(|id| demotion.next.member(*id).is_none()) {
            // Until the change is made, its nodes are members, and need the log.
            return next_step(&demotion.next, &view).filter(|it| !matches!(it, Step::Dismiss(_)));
        }
        if *metrics.membership_config.log_id() <= metrics.last_applied {
            demotion.done.notify_one();
        }
        None
    }

    async fn take(&self, step: &Step) -> Result<(), String> {
        let change = match step {
            Step::Reach(id, address) => {
                ChangeMembers::SetNodes([(RaftId(*id), Peer { address: *address })].into())
            }
            Step::Vote(voters) => {
                ChangeMembers::ReplaceAllVoters(voters.iter().map(|id| RaftId(*id)).collect())
            }
            Step::Dismiss(id) => ChangeMembers::RemoveNodes([RaftId(*id)].into()),
        };
        let change = self.raft.change_membership(change, true);
        match timeout(self.config.election_max * 2, change).await {
            Ok(Ok(_)) => {
                tracing::info!(?step, "changed the layout's voters");
                Ok(())
            }
            // A new leader must first commit an entry, and hear from a majority.
            Ok(Err(RaftError::APIError(
                ClientWriteError::ForwardToLeader(_)
                | ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::UncommittedLeaderLog(_),
                ),
            ))) => Ok(()),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("timed out waiting for a majority of the voters".to_owned()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_node_without_progress_is_reported() {
        let [stalled, slow] = [1, 2].map(|byte| NodeId::from_bytes([byte; 16]));
        let (mut stalls, mut reported) = (Stalls::default(), Vec::new());
        for second in 0..400 {
            let due = stalls.update([(stalled, None), (slow, Some(second / 5))].into_iter());
            reported.extend(due.into_iter().map(|node| (node, second)));
            sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(reported, [(stalled, 10), (stalled, 310)]);
    }
}
