//! Tracks the trimmed entries that stay on disk for lagging replicas, and for a continuous backup.

use std::collections::{BTreeMap, VecDeque};

use kvs_core::internal::simulated::Safeguard;

use crate::identity::NodeId;

/// The limits of a segment, which is deleted in one write.
const SEGMENT_ENTRIES: u64 = 4_096;
const SEGMENT_BYTES: u64 = 4 << 20;
/// A log may retain this much, however small its bucket is.
const ALLOWANCE_MIN: u64 = 1 << 20;
/// How often a replica may report a mismatch before it is known to need a snapshot.
const MISMATCHES_MAX: u8 = 4;

/// The entries of one log that have left memory, but not the disk.
///
/// **Invariant:** a stored entry at or below the stored floor is committed.
#[derive(Default)]
pub(crate) struct Retained {
    /// The entries up to this one are no longer kept for any replica.
    released: u64,
    /// While the ring ships its logs, the last entry that the backup has stored.
    pub(crate) shipped: Option<u64>,
    /// The entries up to this one are no longer kept for the backup, whether it has them or not.
    dropped: u64,
    segments: Segments,
    /// The range `(after, upto]` that was found on disk when the log was opened, until it is added to the segments.
    pub(crate) uncounted: Option<(u64, u64)>,
    /// The size up to which the retained entries are known not to outgrow the bucket's rows.
    pub(crate) allowance: u64,
    /// The mismatches that each replica has reported since it last accepted entries.
    mismatches: BTreeMap<NodeId, u8>,
}

/// Runs of consecutive entries, in log order.
#[derive(Default)]
pub(crate) struct Segments {
    runs: VecDeque<Segment>,
    bytes: u64,
}

/// The entries in `(after, upto]`, and their size.
struct Segment {
    after: u64,
    upto: u64,
    bytes: u64,
}

impl Segments {
    /// Adds the entry `seq`, which comes after all others.
    pub(crate) fn push(&mut self, seq: u64, size: usize) {
        self.push_after(0, seq, size);
    }

    /// Like [`push`](Self::push), but extends no segment that has entries up to `shipped`, so that those can be deleted soon.
    fn push_after(&mut self, shipped: u64, seq: u64, size: usize) {
        let (after, bytes) = (seq.saturating_sub(1), size as u64);
        self.bytes += bytes;
        let has_space =
            |it: &Segment| it.upto - it.after < SEGMENT_ENTRIES && it.bytes < SEGMENT_BYTES;
        match self.runs.back_mut() {
            Some(last) if last.upto == after && last.after >= shipped && has_space(last) => {
                last.upto = seq;
                last.bytes += bytes;
            }
            _ => self.runs.push_back(Segment { after, upto: seq, bytes }),
        }
    }
}

impl Retained {
    /// Creates the state of a log whose stored entries start after `after`.
    pub(crate) fn found(after: u64, floor: u64) -> Self {
        let uncounted = (after < floor).then_some((after, floor));
        Self { released: after, uncounted, ..Self::default() }
    }

    /// Returns whether no trimmed entry is on disk.
    pub(crate) fn is_empty(&self) -> bool {
        self.segments.runs.is_empty() && self.uncounted.is_none()
    }

    /// Returns the size of the trimmed entries on disk, including released ones.
    pub(crate) fn bytes(&self) -> u64 {
        self.segments.bytes
    }

    /// Returns the size of the segments that a replica needs.
    pub(crate) fn needed_bytes(&self) -> u64 {
        self.bytes_after(self.released)
    }

    /// Returns the size of the segments that a replica or the backup needs.
    pub(crate) fn kept_bytes(&self) -> u64 {
        self.bytes_after(self.deletable())
    }

    fn bytes_after(&self, seq: u64) -> u64 {
        let released = self.segments.runs.iter().take_while(|it| it.upto <= seq);
        self.segments.bytes - released.map(|it| it.bytes).sum::<u64>()
    }

    /// Returns whether the entries may have outgrown the bucket.
    pub(crate) fn exceeds_allowance(&self) -> bool {
        self.needed_bytes() > self.allowance.max(ALLOWANCE_MIN)
    }

    pub(crate) fn released(&self) -> u64 {
        self.released
    }

    /// Returns the last entry that may be deleted once it is trimmed.
    pub(crate) fn deletable(&self) -> u64 {
        let shipped = self.shipped.filter(|_| Safeguard::HeldEntries.is_on());
        self.released.min(shipped.unwrap_or(u64::MAX).max(self.dropped))
    }

    /// Returns whether entries that the backup needs were given up.
    pub(crate) fn has_dropped_unshipped(&self) -> bool {
        self.shipped.is_some_and(|shipped| shipped < self.dropped)
    }

    /// Gives up the entries up to `upto`, even if the backup needs them.
    pub(crate) fn give_up(&mut self, upto: u64) {
        self.release(upto);
        self.dropped = self.dropped.max(upto);
    }

    /// Records that no replica needs the entries up to `upto`.
    pub(crate) fn release(&mut self, upto: u64) {
        self.released = self.released.max(upto);
    }

    /// Retains the unreleased ones among `trimmed`, the seqs and sizes of newly trimmed entries. If the log would then
    /// retain more than `limit` bytes, it releases everything instead.
    pub(super) fn add(&mut self, trimmed: impl Iterator<Item = (u64, usize)> + Clone, limit: u64) {
        let (released, shipped) = (self.deletable(), self.shipped.unwrap_or(0));
        let needed = trimmed.filter(move |(seq, _)| *seq > released);
        let bytes: u64 = needed.clone().map(|(_, size)| size as u64).sum();
        if self.segments.bytes + bytes <= limit {
            needed.for_each(|(seq, size)| self.segments.push_after(shipped, seq, size));
        } else if let Some((last, _)) = needed.last() {
            self.give_up(last);
        }
    }

    /// Adds the segments of the [uncounted](Self::uncounted) entries.
    pub(crate) fn counted(&mut self, mut found: Segments) {
        found.bytes += self.segments.bytes;
        found.runs.append(&mut self.segments.runs);
        (self.segments, self.uncounted) = (found, None);
    }

    /// Removes the oldest segment if it is released, and returns its range `(after, upto]` for deletion.
    pub(crate) fn pop_released(&mut self) -> Option<(u64, u64)> {
        let deletable = self.deletable();
        let segment = self.segments.runs.pop_front_if(|it| it.upto <= deletable)?;
        self.segments.bytes -= segment.bytes;
        if self.is_empty() {
            self.allowance = 0;
        }
        Some((segment.after, segment.upto))
    }

    /// Records whether `node` has accepted the last entries that it was sent.
    pub(crate) fn note_reply(&mut self, node: NodeId, has_matched: bool) {
        if has_matched {
            self.mismatches.remove(&node);
        } else {
            let count = self.mismatches.entry(node).or_default();
            *count = count.saturating_add(1);
        }
    }

    /// Returns whether `node` may have the last released entry although it doesn't know that it is committed.
    pub(crate) fn may_match(&self, node: NodeId) -> bool {
        self.mismatches.get(&node).is_none_or(|count| *count < MISMATCHES_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_segments_are_deleted_in_order_and_the_limit_releases_all() {
        let entries = |seqs: std::ops::RangeInclusive<u64>| seqs.map(|seq| (seq, 10));
        let mut retained = Retained::found(2, 2);
        retained.release(4);
        retained.add(entries(3..=5_000), 100_000);
        assert_eq!((retained.bytes(), retained.pop_released()), (49_960, None));
        retained.release(4_500);
        assert_eq!(retained.needed_bytes(), 9_000);
        assert_eq!([retained.pop_released(), retained.pop_released()], [Some((4, 4_100)), None]);
        retained.add(entries(5_001..=20_000), 100_000);
        assert_eq!((retained.released(), retained.needed_bytes()), (20_000, 0));
        assert_eq!(retained.pop_released(), Some((4_100, 5_000)));
        assert!(retained.is_empty());
    }
}
