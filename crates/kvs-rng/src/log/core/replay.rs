//! Lets the driver send trimmed entries that are still on disk, in place of a snapshot.
//!
//! The replica gets the same `Append` that a longer log in memory would have produced, so no rule of the protocol
//! changes.

use super::peer::Peer;
use super::{Action, Core, Message, Role, is_chain};
use crate::identity::NodeId;
use crate::log::entry::{Entry, Payload};

impl<P: Payload> Core<P> {
    /// Returns the seq up to which no replica needs entries, if this node is the owner.
    pub(crate) fn replicated(&self) -> Option<u64> {
        let Role::Owner(owner) = &self.role else { return None };
        let needs_after = |peer: &Peer| match peer.snapshot {
            Some((position, _)) if peer.pages() > 0 => position.seq,
            _ => peer.matched,
        };
        Some(owner.peers.values().map(needs_after).fold(self.log.commit, u64::min))
    }

    /// If `node` is about to get the first page of a snapshot, returns the seq after which it needs entries, and
    /// whether it is unresponsive.
    pub(crate) fn missed_after(&self, node: NodeId) -> Option<(u64, bool)> {
        let Role::Owner(owner) = &self.role else { return None };
        let peer =
            owner.peers.get(&node).filter(|peer| peer.snapshot.is_some() && peer.pages() == 0)?;
        Some((peer.next.saturating_sub(1), peer.is_silent))
    }

    /// Sends `to` committed `entries` instead of that page. Returns `None` unless they form an unbroken chain.
    pub(crate) fn replay(&mut self, to: NodeId, entries: Vec<Entry<P>>) -> Option<Action<P>> {
        let prev = entries.first().map(|first| first.prev).filter(|it| is_chain(*it, &entries))?;
        let Role::Owner(owner) = &mut self.role else { return None };
        let peer = owner.peers.get_mut(&to)?;
        let (epoch, layout, round) = (owner.epoch, self.voters.layout, owner.round);
        let (commit, floor) = (self.log.commit, self.log.floor.seq);
        (peer.snapshot, peer.is_busy, peer.sent_commit) = (None, true, commit);
        owner.round_is_out = true;
        let message = Message::Append { epoch, layout, round, prev, entries, commit, floor };
        Some(Action::Send { to, message })
    }
}
