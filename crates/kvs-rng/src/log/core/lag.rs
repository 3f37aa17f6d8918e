//! How far replicas lag, and whether they are catching up.

use std::time::Duration;

use super::peer::Peer;
use super::{Core, Role};
use crate::identity::NodeId;
use crate::log::entry::{Epoch, Payload};

impl<P: Payload> Core<P> {
    /// Returns a number that changes whenever this node gets closer to a majority: a candidate fetches entries, or a
    /// voter acknowledges a snapshot page or entries that it had missed.
    ///
    /// Uncommitted commands don't count, because an owner in a minority would otherwise stay in place as long as one
    /// replica acknowledges them.
    pub(crate) fn transfer_mark(&self) -> u64 {
        match &self.role {
            Role::Replica => 0,
            Role::Candidate(candidate) => candidate.fetched(),
            Role::Owner(owner) => {
                let missed = self.log.commit.max(owner.first());
                let mark = |peer: &Peer| peer.matched.min(missed).wrapping_add(peer.pages());
                self.voting_peers().map(mark).fold(0, u64::wrapping_add)
            }
        }
    }

    /// Returns whether a voter has part of a snapshot, which a new epoch would have to send again.
    pub(crate) fn is_mid_snapshot(&self) -> bool {
        self.voting_peers().any(|peer| peer.pages() > 0)
    }

    /// Returns whether this node owns the log, and a voter is unresponsive or needs trimmed entries.
    pub(crate) fn has_lagging_voter(&self) -> bool {
        let is_behind = |peer: &Peer| peer.snapshot.is_some() || peer.next <= self.log.floor.seq;
        self.voting_peers().any(|peer| peer.is_silent || is_behind(peer))
    }

    /// Returns whether the next entries for the replica `node` may wait, because faster replicas that are up to date form
    /// a majority. A replica that is already behind, or that has to confirm a read, gets them at once.
    pub(crate) fn may_lag(&self, node: NodeId, round_trip: impl Fn(NodeId) -> Duration) -> bool {
        let Role::Owner(owner) = &self.role else { return false };
        let is_current = |node| {
            self.reached(owner, node) >= self.log.commit
                && owner.peers.get(&node).is_none_or(|peer| !peer.is_silent)
        };
        let is_faster = |other| {
            other == self.me
                || other != node && (round_trip(other), other) < (round_trip(node), node)
        };
        owner.is_serving
            && is_current(node)
            && owner.peers.get(&node).is_some_and(|peer| peer.round >= peer.wanted_round)
            && self.is_majority(|other| is_current(other) && is_faster(other))
    }

    /// Returns whether this replica has everything up to `commit`, the commit index of the owner of `epoch`.
    pub(crate) fn has_reached(&self, epoch: Epoch, commit: u64) -> bool {
        self.log.tail().epoch >= epoch && self.log.commit >= commit
    }

    /// Makes the next tick send the commit index and the floor (the last trimmed entry) to every replica.
    pub(crate) fn announce(&mut self) {
        if let Role::Owner(owner) = &mut self.role {
            owner.peers.values_mut().for_each(|peer| peer.sent_commit = 0);
        }
    }

    fn voting_peers(&self) -> impl Iterator<Item = &Peer> {
        let peers = match &self.role {
            Role::Owner(owner) => Some(&owner.peers),
            Role::Replica | Role::Candidate(_) => None,
        };
        let voting = peers.into_iter().flatten().filter(|(node, _)| self.voters.votes(**node));
        voting.map(|(_, peer)| peer)
    }
}
