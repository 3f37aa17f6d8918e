//! What is committed, on its way among the rows.
//!
//! It is in the log already, on disk and in memory, and all reads see it there. So the rows may follow
//! later: once it is many bytes, when the bucket is at rest, or before its entries are trimmed. Then each row
//! is written once, however often it was changed since; and the log needs one row for each command. After a
//! crash the owner tells again what is committed. (A checkpoint, as in Haerder and Reuter, *Principles of
//! Transaction-Oriented Database Recovery*, 1983.)
//!
//! A bucket without other replicas commits whatever is on this disk, and has nobody to send entries to. Those that it has
//! all the same, as when the store has to wait, are not stored: their writes go among the rows
//! [at once](State::apply_at_once).

use super::State;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Entry, Position};

/// More bytes than this don't wait.
const BYTES_MAX: usize = 16 << 10;

/// What the next checkpoint puts among the rows.
#[derive(Default)]
pub(crate) struct Checkpoint {
    /// In the order of their entries.
    apply: Vec<Writes>,
    bytes: usize,
    has_flush: bool,
    /// The last entry that is committed.
    upto: u64,
}

impl State {
    /// All entries up to `upto` are committed. Gives how many commands that are new.
    pub(crate) fn commit(&mut self, upto: u64) -> usize {
        let next = &mut self.checkpoint;
        let mut commands = 0;
        while let Some((seq, writes)) = self.pending.pop_front_if(|(seq, _)| *seq <= upto) {
            let Some(writes) = writes else { continue };
            commands += 1;
            if seq > self.head.commit {
                next.bytes += writes.as_bytes().len();
                next.has_flush |= writes.is_flush();
                next.apply.push(writes);
            }
        }
        next.upto = upto;
        commands
    }

    /// Whether something is committed that is not on its way among the rows.
    pub(crate) fn wants_checkpoint(&self) -> bool {
        self.checkpoint.upto > self.head.commit
    }

    /// Whether it should not wait: it is large, or has a flush, which commands wait for.
    pub(crate) fn needs_checkpoint(&self) -> bool {
        self.checkpoint.bytes > BYTES_MAX || self.checkpoint.has_flush
    }

    /// Moves the head to all that is committed, and gives what has to be written with it.
    pub(crate) fn take_checkpoint(&mut self) -> Vec<Writes> {
        let Checkpoint { apply, upto, .. } = std::mem::take(&mut self.checkpoint);
        self.head.commit = upto;
        self.after_last_flush(apply)
    }

    /// If there is a flush among the writes, drops those before it and moves the head to a new generation.
    fn after_last_flush(&mut self, mut apply: Vec<Writes>) -> Vec<Writes> {
        if let Some(flush) = apply.iter().rposition(Writes::is_flush) {
            apply.drain(..flush);
            self.head.generation = self.head.generation.wrapping_add(2);
        }
        apply
    }

    /// Moves the floor of what is stored to `floor`, if that is beyond it. Gives the entries that are to go.
    pub(crate) fn trim(&mut self, floor: Position) -> Option<(u64, u64)> {
        let before = self.head.floor.seq;
        (floor.seq > before).then(|| {
            self.head.floor = floor;
            (before, floor.seq)
        })
    }

    /// What `entries` write, if that goes among the rows at once: no entry is stored, and none has to be.
    pub(crate) fn apply_at_once(&mut self, entries: &[Entry<Writes>]) -> Option<Vec<Writes>> {
        let last = entries.last()?.position;
        if self.head.floor.seq < self.last || !self.core.is_alone() {
            return None;
        }
        (self.head.floor, self.head.commit) = (last, last.seq);
        let apply = entries.iter().filter_map(|entry| entry.payload.clone()).collect();
        Some(self.after_last_flush(apply))
    }
}
