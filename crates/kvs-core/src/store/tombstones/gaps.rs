//! Tracks *gaps*, key ranges without live rows, for partitions whose scans were slow.
//!
//! **Invariant:** a gap contains no live row, except one of a write that is still in flight. A write splits the gaps
//! around its rows before it counts as finished. So a scan may trust the gaps if no write to its partition overlapped
//! with it, and such a scan also sees a single state of the partition, however many reads it takes.

use std::collections::btree_map::{BTreeMap, Entry};
use std::mem::take;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize};

use xxhash_rust::xxh3::xxh3_64;

use crate::engine::{EngineError, EngineResult, WriteSet};
use crate::format::stored_key::RowKind;
use crate::memory::Pool;
use crate::shards::Shards;

/// The memory that a partition or a gap takes besides its keys, roughly.
const OVERHEAD_BYTES: usize = 128;
/// The maximum number of gaps per partition. Scans stop adding gaps at half of this, and a write that exceeds it drops
/// them all.
const GAPS_MAX: usize = 16_384;
/// A scan adds no gaps if more rows than this were put into its partition while it ran.
const PUTS_MAX: usize = 16_384;
/// Partitions share this many [counters](Slot).
const SLOTS: usize = 4_096;

/// A range of stored keys that contains no live row.
pub(super) type Gap = Range<Vec<u8>>;

/// Returns a partition's id. A collision is harmless, because gaps consist of whole stored keys.
pub(super) fn partition_id(partition: &[u8]) -> u64 {
    xxh3_64(partition)
}

pub(super) struct Gaps {
    /// The tracked partitions by id.
    partitions: Shards<BTreeMap<u64, Partition>>,
    /// Their memory, which is zero only if there are none. Changed under the lock of their shard.
    bytes: AtomicUsize,
    /// Counts scans of tracked partitions.
    ticks: AtomicU64,
    slots: Slots,
    /// The last write failed, and its rows may still appear when the engine recovers.
    is_failing: AtomicBool,
}

struct Slots {
    by_partition: Vec<Slot>,
    /// For writes of stored keys, whose partition is unknown.
    raw: Slot,
}

/// The counters that some partitions share.
#[derive(Default)]
struct Slot {
    /// How many of these partitions are tracked. While none is, their writes and scans take no lock.
    tracked: AtomicU32,
    begun: AtomicU32,
    finished: AtomicU32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct Writes {
    begun: u32,
    finished: u32,
}

#[derive(Default)]
struct Partition {
    /// Sorted, and neither overlapping nor adjacent.
    gaps: Arc<Vec<Gap>>,
    bytes: usize,
    /// The tick at which tracking began. `used` is the tick of the last scan.
    since: u64,
    used: u64,
    /// The number of running scans. `puts` has the keys that were written while any scan was running.
    scans: usize,
    puts: Vec<Vec<u8>>,
}

/// The state of a partition at the start of a scan.
pub(super) struct Ticket {
    pub(super) gaps: Arc<Vec<Gap>>,
    id: u64,
    since: u64,
    puts: usize,
    writes: [Writes; 2],
}

impl Gaps {
    /// Makes later scans of a partition look for gaps.
    pub(super) fn track(&self, id: u64) {
        if let Entry::Vacant(entry) = self.partitions.lock_at(id as usize).entry(id)
            && !self.is_failing.load(SeqCst)
        {
            let tick = self.tick();
            entry.insert(Partition { since: tick, used: tick, ..Default::default() });
            self.slots.of(Some(id)).tracked.fetch_add(1, SeqCst);
            self.bytes.fetch_add(OVERHEAD_BYTES, SeqCst);
        }
        self.evict();
    }

    /// Begins a scan, which must be [finished](Self::finish). `None` if the partition isn't tracked.
    pub(super) fn begin(&self, id: u64) -> Option<Ticket> {
        if self.slots.of(Some(id)).tracked.load(SeqCst) == 0 {
            return None;
        }
        let mut shard = self.partitions.lock_at(id as usize);
        let partition = shard.get_mut(&id)?;
        partition.used = self.tick();
        partition.scans += 1;
        let (gaps, since, puts) = (partition.gaps.clone(), partition.since, partition.puts.len());
        Some(Ticket { gaps, id, since, puts, writes: self.slots.writes(id) })
    }

    /// Adds the gaps that a scan found. Returns whether no write to the partition overlapped with the scan.
    pub(super) fn finish(&self, ticket: Ticket, found: Vec<Gap>) -> bool {
        let Ticket { gaps, id, since, puts, writes } = ticket;
        // Otherwise changing the gaps would copy them.
        drop(gaps);
        self.change(id, |partition| {
            if partition.since == since {
                partition.learn(found, puts);
            }
        });
        writes.iter().all(|writes| writes.begun == writes.finished)
            && writes == self.slots.writes(id)
    }

    /// Runs `write`, which applies `writes` to the engine.
    pub(super) fn write(
        &self,
        writes: &WriteSet,
        write: impl FnOnce() -> EngineResult<()>,
    ) -> EngineResult<()> {
        if rows(writes).next().is_none() {
            return write();
        }
        for (id, _) in rows(writes) {
            self.slots.of(id).begun.fetch_add(1, SeqCst);
        }

        let written = write();

        let has_failed = written.is_err();
        let is_attempted = !matches!(written, Err(EngineError::WouldBlock));
        if is_attempted && (has_failed || self.is_failing.load(SeqCst)) {
            self.is_failing.store(has_failed, SeqCst);
            self.clear();
        }
        for (id, put) in rows(writes) {
            let slot = self.slots.of(id);
            // Read-modify-writes, so that the scans of a partition that is tracked after them see the written rows.
            match (id, put) {
                (None, _) if self.bytes.fetch_or(0, SeqCst) > 0 => self.clear(),
                (Some(id), Some(key)) if slot.tracked.fetch_or(0, SeqCst) > 0 => {
                    self.change(id, |partition| partition.put(key));
                }
                _ => {}
            }
            slot.finished.fetch_add(1, SeqCst);
        }
        written
    }
}

/// Returns the writes that affect gaps, each with its partition if that is known, and with its key if it is a put.
///
/// Headers are never inside a gap, so writing a string costs nothing here. Deletes of stored keys don't matter either:
/// they leave gaps empty, and belong to no batch that a reader must see atomically.
fn rows(writes: &WriteSet) -> impl Iterator<Item = (Option<u64>, Option<&[u8]>)> {
    writes.iter().zip(writes.partitions()).filter_map(|((key, value), partition)| {
        let matters = partition.map_or(value.is_some(), |partition| partition.len() < key.len());
        (matters && key.first() == Some(&(RowKind::Entity as u8)))
            .then(|| (partition.map(partition_id), value.map(|_| key)))
    })
}

impl Default for Gaps {
    fn default() -> Self {
        let by_partition = (0..SLOTS).map(|_| Slot::default()).collect();
        let (partitions, bytes, ticks, is_failing) = Default::default();
        let slots = Slots { by_partition, raw: Slot::default() };
        Self { partitions, bytes, ticks, slots, is_failing }
    }
}

impl Slots {
    fn of(&self, id: Option<u64>) -> &Slot {
        id.and_then(|id| self.by_partition.get(id as usize % SLOTS)).unwrap_or(&self.raw)
    }

    /// Returns the counts of the writes that may affect a partition.
    fn writes(&self, id: u64) -> [Writes; 2] {
        [self.of(Some(id)), &self.raw].map(|slot| {
            // In this order, equal counts mean that no write was in flight.
            let finished = slot.finished.load(SeqCst);
            Writes { begun: slot.begun.load(SeqCst), finished }
        })
    }
}

impl Gaps {
    fn tick(&self) -> u64 {
        self.ticks.fetch_add(1, SeqCst) + 1
    }

    /// Changes a partition if it is tracked, and enforces the limits.
    fn change(&self, id: u64, change: impl FnOnce(&mut Partition)) {
        if let Some(partition) = self.partitions.lock_at(id as usize).get_mut(&id) {
            self.bytes.fetch_sub(partition.bytes, SeqCst);
            change(partition);
            if partition.puts.len() > PUTS_MAX {
                // The running scans no longer match `since`, so they add nothing.
                (partition.since, partition.scans, partition.puts) = (self.tick(), 0, Vec::new());
            }
            if partition.gaps.len() > GAPS_MAX {
                (partition.gaps, partition.bytes) = Default::default();
            }
            self.bytes.fetch_add(partition.bytes, SeqCst);
        }
        self.evict();
    }

    /// Drops the less recently used half of the partitions while the gaps exceed their memory.
    fn evict(&self) {
        while self.bytes.load(SeqCst) > Pool::DeletedRanges.bytes() {
            let mut used = Vec::new();
            self.partitions.lock_each().for_each(|all| used.extend(all.values().map(|it| it.used)));
            used.sort_unstable();
            let median = used.get(used.len().saturating_sub(1) / 2).copied().unwrap_or_default();
            self.retain(|partition| partition.used > median);
        }
    }

    fn clear(&self) {
        self.retain(|_| false);
    }

    /// Stops tracking the partitions that `keeps` rejects.
    fn retain(&self, keeps: impl Fn(&Partition) -> bool) {
        for mut shard in self.partitions.lock_each() {
            for (id, partition) in shard.extract_if(.., |_, partition| !keeps(partition)) {
                self.slots.of(Some(id)).tracked.fetch_sub(1, SeqCst);
                self.bytes.fetch_sub(partition.bytes + OVERHEAD_BYTES, SeqCst);
            }
        }
    }
}

impl Partition {
    /// Adds gaps, except for the keys that were put since the scan began.
    fn learn(&mut self, found: Vec<Gap>, puts_before: usize) {
        let puts = take(&mut self.puts);
        if !found.is_empty() {
            found.into_iter().for_each(|gap| self.add(gap));
            puts.iter().skip(puts_before).for_each(|key| self.split(key));
        }
        self.scans -= 1;
        if self.scans > 0 {
            self.puts = puts;
        }
    }

    fn put(&mut self, key: &[u8]) {
        self.split(key);
        if self.scans > 0 {
            self.puts.push(key.to_vec());
        }
    }

    /// Adds a gap, merged with those that it overlaps or touches.
    fn add(&mut self, mut gap: Gap) {
        let first = self.gaps.partition_point(|other| other.end < gap.start);
        let end = self.gaps.partition_point(|other| other.start <= gap.end);
        let merged = self.gaps.get(first..end).unwrap_or_default();
        if let (Some(lowest), Some(highest)) = (merged.first(), merged.last()) {
            gap = gap.start.min(lowest.start.clone())..gap.end.max(highest.end.clone());
        } else if self.gaps.len() >= GAPS_MAX / 2 {
            return;
        }
        self.replace(first..end, vec![gap]);
    }

    /// Takes a key out of the gap that contains it.
    fn split(&mut self, key: &[u8]) {
        let index = self.gaps.partition_point(|gap| gap.end.as_slice() <= key);
        let Some(gap) = self.gaps.get(index).filter(|gap| gap.start.as_slice() <= key) else {
            return;
        };
        let mut parts =
            vec![gap.start.clone()..key.to_vec(), [key, &[0]].concat()..gap.end.clone()];
        parts.retain(|part| !part.is_empty());
        self.replace(index..index + 1, parts);
    }

    fn replace(&mut self, old: Range<usize>, new: Vec<Gap>) {
        let bytes = |gap: &Gap| gap.start.len() + gap.end.len() + OVERHEAD_BYTES;
        self.bytes += new.iter().map(bytes).sum::<usize>();
        let old = Arc::make_mut(&mut self.gaps).splice(old, new);
        self.bytes -= old.map(|gap| bytes(&gap)).sum::<usize>();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gap(start: &str, end: &str) -> Gap {
        let key = |clustering: &str| [b"\x02p\0\x01", clustering.as_bytes()].concat();
        key(start)..key(end)
    }

    fn put(gaps: &Gaps, clustering: &str, write: impl FnOnce()) {
        let mut writes = WriteSet::default();
        writes.row(RowKind::Entity, b"p", clustering.as_bytes(), Some(b""));
        let written = gaps.write(&writes, || {
            write();
            Ok(())
        });
        written.unwrap();
    }

    #[test]
    fn a_scan_that_overlaps_a_write_is_invalid_but_learns_the_rest() {
        let (gaps, id) = (Gaps::default(), partition_id(b"\x02p\0\x01"));
        gaps.track(id);
        let scan = gaps.begin(id).unwrap();
        put(&gaps, "c", || {});
        assert!(!gaps.finish(scan, vec![gap("a", "f")]));
        put(&gaps, "h", || assert!(!gaps.finish(gaps.begin(id).unwrap(), vec![gap("f", "k")])));
        let scan = gaps.begin(id).unwrap();
        assert_eq!(*scan.gaps, [gap("a", "c"), gap("c\0", "h"), gap("h\0", "k")]);
        assert!(gaps.finish(scan, Vec::new()));
    }

    #[test]
    fn an_untracked_partition_takes_no_lock() {
        let (gaps, id) = (Gaps::default(), partition_id(b"\x02p\0\x01"));
        gaps.track(id);
        gaps.clear();
        let _locked = Vec::from_iter(gaps.partitions.lock_each());
        put(&gaps, "c", || {});
        assert!(gaps.begin(id).is_none());
    }

    #[test]
    fn memory_is_bounded_and_recently_used_partitions_stay() {
        let gaps = Gaps::default();
        let long = "a".repeat(1 << 10);
        for id in 0..20_000 {
            for id in [id, 0] {
                gaps.track(id);
                gaps.finish(gaps.begin(id).unwrap(), vec![gap(&long, "b")]);
            }
            assert!(gaps.bytes.load(SeqCst) <= Pool::DeletedRanges.bytes());
        }
        assert!(gaps.begin(1).is_none());
        assert_eq!(gaps.begin(0).unwrap().since, 1);
    }
}
