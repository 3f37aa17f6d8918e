//! Checkpoints: applying committed entries to the stored rows.
//!
//! Committed writes are in the log, on disk and in memory, and reads see them there. So they are applied lazily: once
//! they are large, when the bucket is idle, or before their entries are trimmed. Each row is then written once, however
//! often it changed, and a command costs only its log entry. After a crash, the owner sends the commit index again.
//! (See Haerder and Reuter, *Principles of Transaction-Oriented Database Recovery*, 1983.)
//!
//! In a single-replica bucket, whatever is on disk is committed, and no entries need to be sent. If such a bucket
//! appends entries anyway, for example because the store would block, they are not stored: their writes are [applied
//! immediately](State::apply_at_once).
//!
//! Storing those entries too, and applying them once per 32 MiB, was measured. It saves no CPU time on one node, and
//! little on three.

use super::State;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Entry, Position};

/// More unapplied bytes than this trigger a checkpoint.
const BYTES_MAX: usize = 16 << 10;

/// The committed writes that the next checkpoint applies.
#[derive(Default)]
pub(crate) struct Checkpoint {
    /// In log order.
    apply: Vec<Writes>,
    bytes: usize,
    has_flush: bool,
    /// The commit index.
    upto: u64,
}

impl State {
    /// Advances the commit index to `upto`.
    pub(crate) fn commit(&mut self, upto: u64) {
        let next = &mut self.checkpoint;
        while let Some((seq, writes)) = self.pending.pop_front_if(|(seq, _)| *seq <= upto) {
            let Some(writes) = writes else { continue };
            if seq > self.head.commit {
                next.bytes += writes.as_bytes().len();
                next.has_flush |= writes.is_flush();
                next.apply.push(writes);
            }
        }
        next.upto = upto;
    }

    /// Returns whether any committed entry is not in a checkpoint yet.
    pub(crate) fn wants_checkpoint(&self) -> bool {
        self.checkpoint.upto > self.head.commit
    }

    /// Returns whether the checkpoint is urgent: it is large, or contains a flush that commands are waiting for.
    pub(crate) fn needs_checkpoint(&self) -> bool {
        self.checkpoint.bytes > BYTES_MAX || self.checkpoint.has_flush
    }

    /// Advances the head to the commit index, and returns the writes to store together with it.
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

    /// Raises the stored floor to `floor`, and returns the range of entries to delete. The entries that a replica may
    /// need are retained instead, up to `limit` bytes. A single replica retains none, so no replay can skip the writes
    /// that bypass its log.
    pub(crate) fn trim(&mut self, floor: Position, limit: u64) -> Option<(u64, u64)> {
        let before = self.head.floor.seq;
        if floor.seq <= before {
            return None;
        }
        self.head.floor = floor;
        if self.retained.deletable() < floor.seq {
            self.retained.add(self.usage.sizes(before, floor.seq), limit);
        }
        Some((before, floor.seq.min(self.retained.deletable())))
    }

    /// Returns whether neither a replica nor a backup needs this log's entries.
    pub(crate) fn may_skip_log(&self) -> bool {
        self.core.is_alone() && self.retained.shipped.is_none()
    }

    /// Returns the writes of `entries` if they can be applied without storing an entry. That needs a single replica and
    /// an empty stored log.
    pub(crate) fn apply_at_once(&mut self, entries: &[Entry<Writes>]) -> Option<Vec<Writes>> {
        let last = entries.last()?.position;
        if self.head.floor.seq < self.last || !self.may_skip_log() {
            return None;
        }
        (self.head.floor, self.head.commit) = (last, last.seq);
        let apply = entries.iter().filter_map(|entry| entry.payload.clone()).collect();
        Some(self.after_last_flush(apply))
    }
}
