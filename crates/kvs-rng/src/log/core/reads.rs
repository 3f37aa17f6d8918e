//! The owner's confirmation of reads.
//!
//! A read waits for a *round* that starts after it. Every `Append` carries the owner's latest round, and the read is
//! confirmed once a majority has replied to that round or a later one. Which replicas are asked doesn't affect safety,
//! since a message that isn't sent is like one that is lost.

use std::time::Duration;

use kvs_core::Outcome;

use super::{Action, Core, Role};
use crate::identity::NodeId;
use crate::log::entry::Payload;

/// A read that is waiting for a confirmation round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Read {
    ticket: u64,
    round: u64,
    upto: u64,
}

impl<P: Payload> Core<P> {
    /// Starts a read, and asks all replicas to confirm it.
    pub(super) fn on_confirm(&mut self, ticket: u64, upto: u64, actions: &mut Vec<Action<P>>) {
        if self.add_read(ticket, upto, actions) {
            self.ask_all_replicas(actions);
        }
        self.confirm_reads(actions);
    }

    /// Like [`Event::Confirm`](super::Event::Confirm), but asks only the fastest voters that form a majority. Returns the
    /// longest `round_trip` among them. If one of them doesn't reply, the driver must
    /// [ask the others](Self::ask_all_replicas).
    pub(crate) fn confirm_with_fastest(
        &mut self,
        ticket: u64,
        upto: u64,
        round_trip: impl Fn(NodeId) -> Duration,
        actions: &mut Vec<Action<P>>,
    ) -> Option<Duration> {
        let mut slowest = None;
        if self.add_read(ticket, upto, actions) {
            while let Some((time, node)) = self.next_to_ask(&round_trip)
                && let Role::Owner(owner) = &mut self.role
                && let Some(peer) = owner.peers.get_mut(&node)
            {
                peer.wanted_round = owner.round;
                slowest = slowest.max(Some(time));
            }
            self.send_all(actions);
        }
        self.confirm_reads(actions);
        slowest
    }

    /// Returns the best voter to add to the current round and its round trip, unless the round has a majority.
    fn next_to_ask(&self, round_trip: impl Fn(NodeId) -> Duration) -> Option<(Duration, NodeId)> {
        let Role::Owner(owner) = &self.role else { return None };
        let is_asked = |node| {
            node == self.me
                || owner.peers.get(&node).is_some_and(|it| it.wanted_round == owner.round)
        };
        if self.is_majority(is_asked) {
            return None;
        }
        let voters =
            owner.peers.iter().filter(|(it, _)| self.voters.votes(**it) && !is_asked(**it));
        let ranks = voters.map(|(node, peer)| {
            // Such a replica isn't sent the round until it has caught up.
            let lags = peer.is_silent || peer.snapshot.is_some();
            // The round would wait behind the replica's missing entries, which may be deferred.
            let is_behind = peer.matched < self.log.commit;
            ((lags, is_behind), round_trip(*node), *node)
        });
        ranks.min().map(|(_, time, node)| (time, node))
    }

    /// Sends the current round to all replicas, if a read is waiting for a round.
    pub(crate) fn ask_all_replicas(&mut self, actions: &mut Vec<Action<P>>) {
        if let Role::Owner(owner) = &mut self.role
            && owner.reads.iter().any(|read| read.round > 0)
        {
            owner.peers.values_mut().for_each(|peer| peer.wanted_round = owner.round);
            self.send_all(actions);
        }
    }

    /// Queues a read, or reports its result at once. Returns whether it needs a round.
    fn add_read(&mut self, ticket: u64, upto: u64, actions: &mut Vec<Action<P>>) -> bool {
        let has_lease = self.has_lease(Duration::ZERO);
        let owner = match &mut self.role {
            Role::Owner(owner) if owner.is_serving && owner.reads.len() < self.limits.reads => {
                owner
            }
            _ => {
                actions.push(Action::Lost { ticket, outcome: Outcome::NotApplied });
                return false;
            }
        };
        if !self.rules.read_rounds {
            actions.push(Action::Confirmed { ticket, commit: self.log.commit });
            return false;
        }
        if !has_lease && owner.round_is_out {
            owner.round = owner.round.saturating_add(1);
            owner.round_is_out = false;
        }
        // Round zero always counts as confirmed.
        let round = if has_lease { 0 } else { owner.round };
        owner.reads.push_back(Read { ticket, round, upto });
        self.ask_lease(actions);
        !has_lease
    }

    /// Returns whether a read of the entries up to `upto` needs no round, because this node is the only voter and the
    /// entries are committed.
    pub fn confirms_alone(&self, upto: u64) -> bool {
        self.serving().is_some()
            && upto <= self.log.commit
            && self.is_majority(|node| node == self.me)
    }

    /// Completes the reads whose round a majority has confirmed.
    pub(super) fn confirm_reads(&mut self, actions: &mut Vec<Action<P>>) {
        let Role::Owner(owner) = &self.role else { return };
        if owner.reads.is_empty() {
            return;
        }
        let commit = self.log.commit;
        let rounds = owner.peers.values().map(|peer| peer.round).chain([owner.round]);
        let confirmed = |round: u64| {
            self.is_majority(|node| {
                node == self.me || owner.peers.get(&node).is_some_and(|peer| peer.round >= round)
            })
        };
        let Some(round) = rounds.filter(|round| confirmed(*round)).max() else { return };
        let Role::Owner(owner) = &mut self.role else { return };
        owner.reads.retain(|read| {
            let is_done = read.round <= round && read.upto <= commit;
            if is_done {
                actions.push(Action::Confirmed { ticket: read.ticket, commit });
            }
            !is_done
        });
    }

    /// Fails all waiting reads.
    pub(super) fn drop_reads(&mut self, actions: &mut Vec<Action<P>>) {
        let Role::Owner(owner) = &mut self.role else { return };
        for Read { ticket, .. } in std::mem::take(&mut owner.reads) {
            actions.push(Action::Lost { ticket, outcome: Outcome::NotApplied });
        }
    }
}
