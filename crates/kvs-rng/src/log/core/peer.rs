//! The owner's replication state for one replica.

use super::page_index;
use crate::log::entry::Position;

/// The owner's view of another replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Peer {
    /// The replica's log matches the owner's up to this seq, and is on disk.
    pub(super) matched: u64,
    /// The next entry to send.
    pub(super) next: u64,
    /// Whether a request is outstanding. New entries wait for the next one.
    pub(super) is_busy: bool,
    /// Whether the last request got no reply. It is retransmitted on the next tick.
    pub(super) is_silent: bool,
    /// The latest read round that the replica has confirmed.
    pub(super) round: u64,
    /// The latest read round that the replica has to be sent.
    pub(super) wanted_round: u64,
    /// The last commit index sent to the replica.
    pub(super) sent_commit: u64,
    /// The position and next page of the snapshot that is being sent.
    pub(super) snapshot: Option<(Position, u64)>,
}

impl Peer {
    /// Creates the state of a replica that is assumed to have all entries up to `held`.
    pub(super) fn new(held: u64) -> Self {
        let next = held.saturating_add(1);
        Self {
            matched: 0,
            next,
            is_busy: false,
            is_silent: false,
            round: 0,
            wanted_round: 0,
            sent_commit: 0,
            snapshot: None,
        }
    }

    /// Returns how many snapshot pages the replica has acknowledged.
    pub(super) fn pages(&self) -> u64 {
        self.snapshot.map_or(0, |(_, next)| page_index(next))
    }

    /// Records a reply.
    pub(super) fn answered(&mut self) {
        self.is_busy = false;
        self.is_silent = false;
    }

    /// Records that the replica has all entries up to `seq`.
    pub(super) fn holds(&mut self, seq: u64) {
        self.matched = self.matched.max(seq);
        self.next = self.next.max(self.matched.saturating_add(1));
    }
}
