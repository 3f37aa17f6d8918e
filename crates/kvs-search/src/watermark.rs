//! Tracks this process's writes to an index, so that its searches read their own writes.

use parking_lot::Mutex;

/// The current watermark of an index in this process.
#[derive(Default)]
pub(crate) struct WriteTracker(Mutex<Watermark>);

/// A point in the write history of an index.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct Watermark {
    /// The number of changes that the index had received, from any process.
    pub(crate) changes: u64,
    /// Incremented whenever the cached snapshot of the index becomes stale.
    epoch: u64,
}

impl WriteTracker {
    /// Returns the current watermark.
    pub(crate) fn mark(&self) -> Watermark {
        *self.0.lock()
    }

    /// Returns whether a snapshot loaded after `mark` still includes all writes of this process.
    pub(crate) fn is_at(&self, mark: Watermark) -> bool {
        self.mark().epoch == mark.epoch
    }

    /// Records a write that started at `before` and left the index at `changes`. A count lower than the previous one
    /// means that the index was recreated under the same name.
    pub(crate) fn raise(&self, before: Watermark, changes: u64) {
        let mut now = self.0.lock();
        let others = if *now == before { 0 } else { now.changes };
        *now = Watermark { changes: others.max(changes), epoch: now.epoch + 1 };
    }

    /// Marks the cached snapshot as stale.
    pub(crate) fn invalidate(&self) {
        self.0.lock().epoch += 1;
    }

    /// Resets the count, because the index was dropped or recreated.
    pub(crate) fn forget(&self) {
        let mut now = self.0.lock();
        *now = Watermark { changes: 0, epoch: now.epoch + 1 };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recreated_index_lowers_the_change_count() {
        let changed = WriteTracker::default();
        let first = changed.mark();
        changed.raise(first, 9);
        // A reply that arrives out of order.
        changed.raise(first, 7);
        let before = changed.mark();
        assert!(before.changes == 9 && !changed.is_at(first));
        changed.raise(before, 2);
        assert!(changed.mark().changes == 2 && !changed.is_at(before));
    }
}
