//! Tracks writes that bypassed the log.

use std::collections::VecDeque;

use xxhash_rust::xxh3::xxh3_64;

/// The number of tracked writes.
const TRACKED_MAX: usize = 128;

/// The entities of the most recent writes [without an entry](crate::log::core::Core::wrote), by seq. A reader of
/// several rows uses this to check that its entity didn't change in between.
#[derive(Default)]
pub(crate) struct Unlogged {
    /// The seq before the first tracked write.
    before: u64,
    /// The hash of the entity's name for each seq.
    entities: VecDeque<u64>,
}

impl Unlogged {
    /// Records that the write at `seq` changed `entity`.
    pub(crate) fn add(&mut self, seq: u64, entity: &[u8]) {
        if self.last().saturating_add(1) != seq {
            self.entities.clear();
            self.before = seq.saturating_sub(1);
        }
        if self.entities.len() == TRACKED_MAX {
            self.entities.pop_front();
            self.before += 1;
        }
        self.entities.push_back(xxh3_64(entity));
    }

    fn last(&self) -> u64 {
        self.before.saturating_add(self.entities.len() as u64)
    }

    /// Returns whether all writes in `(after, upto]` are tracked, and none changed `entity`.
    pub(crate) fn is_unchanged(&self, entity: &[u8], after: u64, upto: u64) -> bool {
        let skipped = after.checked_sub(self.before).and_then(|it| usize::try_from(it).ok());
        let Some(skipped) = skipped.filter(|_| upto == self.last()) else { return false };
        let entity = xxh3_64(entity);
        self.entities.iter().skip(skipped).all(|it| *it != entity)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entity_is_unchanged_only_within_the_tracked_range() {
        let mut unlogged = Unlogged::default();
        for seq in 8..=10 {
            unlogged.add(seq, if seq == 9 { b"a" } else { b"b" });
        }
        assert!(unlogged.is_unchanged(b"a", 9, 10) && !unlogged.is_unchanged(b"a", 8, 10));
        assert!(unlogged.is_unchanged(b"c", 7, 10) && !unlogged.is_unchanged(b"c", 6, 10));
        assert!(!unlogged.is_unchanged(b"c", 9, 11), "the log has advanced");
        // Logged entries came in between.
        unlogged.add(13, b"b");
        assert!(unlogged.is_unchanged(b"a", 12, 13) && !unlogged.is_unchanged(b"a", 11, 13));
        for seq in 14..14 + TRACKED_MAX as u64 {
            unlogged.add(seq, b"b");
        }
        assert!(!unlogged.is_unchanged(b"a", 12, 13 + TRACKED_MAX as u64));
        assert!(unlogged.is_unchanged(b"a", 13, 13 + TRACKED_MAX as u64));
    }
}
