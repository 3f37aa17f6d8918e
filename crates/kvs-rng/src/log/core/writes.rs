//! Tracks a core's pending disk writes.

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};

use super::{Action, Changes, Message};
use crate::identity::NodeId;
use crate::log::entry::Epoch;

/// Numbers the writes, and defers the effects that depend on them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Writes<P> {
    issued: u64,
    done: u64,
    waiting: VecDeque<(u64, Deferred<P>)>,
}

/// An effect that waits for a write.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Deferred<P> {
    /// Send a reply.
    Send(NodeId, Message<P>),
    /// Count this node's own promise of the epoch, and its log up to the seq.
    Own(Epoch, u64),
}

/// Hashes only the pending writes, not their absolute numbers, so that the model checker treats equivalent states as
/// one.
impl<P: Hash> Hash for Writes<P> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.issued - self.done).hash(state);
        for (number, then) in &self.waiting {
            (number - self.done, then).hash(state);
        }
    }
}

impl<P> Default for Writes<P> {
    fn default() -> Self {
        Self { issued: 0, done: 0, waiting: VecDeque::new() }
    }
}

impl<P> Writes<P> {
    /// Requests that `changes` be written.
    pub(super) fn persist(&mut self, changes: Changes<P>, actions: &mut Vec<Action<P>>) {
        self.issued += 1;
        let sync =
            changes.promised.is_some() || changes.layout.is_some() || changes.doubt.is_some();
        actions.push(Action::Persist { number: self.issued, changes, sync });
    }

    /// Returns whether no write is pending.
    pub(super) fn is_idle(&self) -> bool {
        self.done == self.issued
    }

    /// Defers `then` until all writes so far are on disk. A write must be pending.
    pub(super) fn after(&mut self, then: Deferred<P>) {
        self.waiting.push_back((self.issued, then));
    }

    /// Records that the writes up to `upto` are on disk.
    pub(super) fn persisted(&mut self, upto: u64) {
        self.done = self.done.max(upto.min(self.issued));
    }

    /// Returns the next effect whose write has finished.
    pub(super) fn next(&mut self) -> Option<Deferred<P>> {
        let (number, _) = self.waiting.front()?;
        if *number > self.done {
            return None;
        }
        self.waiting.pop_front().map(|(_, then)| then)
    }
}
