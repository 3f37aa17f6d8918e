//! Trims committed entries from the log.
//!
//! Trimming is always safe. It only decides whether a lagging replica catches up from the log or needs a snapshot.

use super::peer::Peer;
use super::{Action, Changes, Core, Role};
use crate::log::entry::Payload;

/// Selects the replicas whose missing entries must not be trimmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keep {
    /// All replicas. Only the owner knows which entries they need, so other replicas trim nothing.
    All,
    /// The responsive replicas. A replica that isn't the owner keeps nothing for others.
    Responsive,
    /// None.
    Nobody,
}

impl<P: Payload> Core<P> {
    /// Trims the committed entries that the replicas in `keep` don't need.
    pub(crate) fn trim_for(&mut self, keep: Keep, actions: &mut Vec<Action<P>>) {
        self.trim(self.trimmable(keep), actions);
    }

    /// Returns whether this node owns the log and has entries that no replica needs.
    pub(crate) fn has_spare_entries(&self) -> bool {
        self.trimmable(Keep::All) > self.log.floor.seq
    }

    /// Trims once enough entries are obsolete to justify a write, or if too many are retained for a lagging replica.
    pub(super) fn trim_spare(&mut self, actions: &mut Vec<Action<P>>) {
        let is_large = self.bytes >= self.limits.trim_bytes;
        let is_enough = |upto: u64| {
            is_large || upto.saturating_sub(self.log.floor.seq) >= self.limits.trim_entries
        };
        if !matches!(self.role, Role::Owner(_)) || !is_enough(self.log.commit) {
            return;
        }
        let keep = if self.bytes > self.limits.held_bytes { Keep::Nobody } else { Keep::All };
        let upto = self.trimmable(keep);
        if is_enough(upto) {
            self.trim(upto, actions);
        }
    }

    /// Trims up to `upto`, which is committed.
    pub(super) fn trim(&mut self, upto: u64, actions: &mut Vec<Action<P>>) {
        if upto <= self.log.floor.seq {
            return;
        }
        if let Some(position) = self.log.position(upto) {
            self.persist(Changes { trim: Some(position), ..Changes::default() }, actions);
        }
    }

    /// Returns the last entry that can be trimmed.
    fn trimmable(&self, keep: Keep) -> u64 {
        let owner = match &self.role {
            Role::Owner(owner) => owner,
            Role::Replica if keep != Keep::All => return self.log.commit,
            Role::Replica | Role::Candidate(_) => return 0,
        };
        let is_kept = |peer: &&Peer| match keep {
            Keep::All => true,
            Keep::Responsive => !peer.is_silent || peer.pages() > 0,
            Keep::Nobody => false,
        };
        let kept = owner.peers.values().filter(is_kept);
        kept.filter_map(|peer| self.needs_after(peer)).fold(self.log.commit, u64::min)
    }

    /// Returns the seq after which `peer` needs the log. An unresponsive replica that will start with a snapshot needs
    /// none of it.
    fn needs_after(&self, peer: &Peer) -> Option<u64> {
        match peer.snapshot {
            Some(_) if peer.is_silent && peer.pages() == 0 => None,
            Some((position, _)) => Some(position.seq),
            None if peer.is_silent && peer.next <= self.log.floor.seq => None,
            None => Some(peer.matched),
        }
    }
}
