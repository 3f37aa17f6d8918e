//! A bucket: its replicated rows, and what its owner keeps in memory.

use std::collections::BTreeSet;

use super::message::{Grant, Message, Wait};
use super::setting::{BUCKETS_MAX, TRANSACTIONS_MAX};

/// Identifies one hold of a bucket's lock. It is never reused.
pub(super) type Lease = u8;

/// How often each transaction has written a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Row(pub(super) [u8; TRANSACTIONS_MAX]);

impl Row {
    pub(super) fn written_by(mut self, id: usize) -> Self {
        self.0[id] += 1;
        self
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Intent {
    pub(super) lease: Lease,
    /// `None` if the branch only read.
    pub(super) row: Option<Row>,
}

/// The leases under which a committed transaction held its buckets.
pub(super) type Decision = [Lease; BUCKETS_MAX];

/// A bucket's replicated state. The arrays have a slot for each transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct State {
    pub(super) row: Row,
    pub(super) intents: [Option<Intent>; TRANSACTIONS_MAX],
    pub(super) decisions: [Option<Decision>; TRANSACTIONS_MAX],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Lock {
    pub(super) id: usize,
    pub(super) lease: Lease,
    pub(super) expires: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Bucket {
    /// Includes the entries that aren't committed yet.
    pub(super) state: State,
    /// The states before each uncommitted entry. A failover may return the log to any of them.
    pub(super) uncommitted: Vec<State>,
    /// The states to which a power failure may return the log. It is empty once the log is synced.
    pub(super) unsynced: Vec<State>,
    /// The state in a backup.
    pub(super) cut: Option<State>,
    /// The state that a deposed owner still sees.
    pub(super) deposed: Option<State>,
    leases: Lease,
    pub(super) lock: Option<Lock>,
    /// For each decision, the branches that have finished.
    pub(super) finished: [[bool; BUCKETS_MAX]; TRANSACTIONS_MAX],
    unsent: BTreeSet<(Wait, Message)>,
}

impl Bucket {
    /// Locks the key for the transaction `id`, and reads it.
    pub(super) fn grant(&mut self, id: usize, expires: bool) -> Grant {
        self.leases += 1;
        self.lock = Some(Lock { id, lease: self.leases, expires });
        Grant { lease: self.leases, row: self.state.row }
    }

    pub(super) fn holds(&self, lease: Lease) -> bool {
        self.lock.is_some_and(|lock| lock.lease == lease)
    }

    pub(super) fn release(&mut self, lease: Lease) {
        self.lock.take_if(|lock| lock.lease == lease);
    }

    pub(super) fn committed(&self) -> State {
        self.uncommitted.first().copied().unwrap_or(self.state)
    }

    /// Appends an entry to the log.
    pub(super) fn submit(&mut self, entry: impl FnOnce(&mut State)) {
        self.uncommitted.push(self.state);
        self.unsynced.push(self.state);
        entry(&mut self.state);
    }

    pub(super) fn commit(&mut self) {
        self.uncommitted.clear();
    }

    pub(super) fn sync(&mut self) {
        self.commit();
        self.unsynced.clear();
    }

    pub(super) fn send(&mut self, message: Message, wait: Wait) {
        self.unsent.insert((wait, message));
    }

    /// Removes the messages that need not wait any longer.
    pub(super) fn take_ready(&mut self) -> impl Iterator<Item = Message> {
        let reached = match (self.uncommitted.is_empty(), self.unsynced.is_empty()) {
            (false, _) => Wait::Nothing,
            (true, is_synced) => Wait::sync_if(is_synced),
        };
        self.unsent.extract_if(.., move |(wait, _)| *wait <= reached).map(|(_, message)| message)
    }

    /// Replaces the owner. The new one adopts the state `adopted`, and commits an entry of its own before it serves.
    pub(super) fn take_over(&mut self, adopted: State, loads_intents: bool) {
        // A minority may keep the dropped entries. Its log is the longest again if the new owner's entries are lost.
        let previous = std::mem::replace(&mut self.state, adopted);
        self.unsynced.push(previous);
        self.commit();
        let mut intents = adopted.intents.into_iter().enumerate();
        let lock = intents.find_map(|(id, it)| Some(Lock { id, lease: it?.lease, expires: false }));
        self.lock = lock.filter(|_| loads_intents);
        (self.finished, self.unsent) = Default::default();
    }

    /// A backup waits for the entries before its cut to commit.
    pub(super) fn take_cut(&mut self) {
        if self.cut.is_none() {
            self.commit();
            self.cut = Some(self.state);
        }
    }
}
