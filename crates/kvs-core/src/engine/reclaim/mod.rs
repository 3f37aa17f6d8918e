//! Finds SSTables with a high share of garbage, and triggers their compaction.
//!
//! An LSM tree compacts only when new writes require it. It moves a table that overlaps no other without rewriting it,
//! and does nothing while it is idle. Expired rows and deleted rows can therefore stay on disk indefinitely.
//!
//! Tables count their tombstones, but say nothing about expiry. So a few rows in the key range of a new table are sampled
//! once, and their expiry times are compared with the [horizon](super::ExpiryHorizon) in each pass. A table is compacted
//! together with the older tables beneath it when a third of their bytes is garbage. A compaction thus writes at most two
//! bytes for each byte that it frees. If the estimate turns out wrong, further attempts back off.

use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow};

use parking_lot::Mutex;

use super::{Engine, EngineResult, ExpiryHorizon, Wait, expiry};
use crate::format::envelope::Envelope;
use crate::format::stored_key::RowKind;
use crate::scan::Order;

/// The garbage ratio at which tables are compacted.
pub(super) const GARBAGE_SHARE_MIN: f64 = 1.0 / 3.0;
/// Garbage below this fraction (1/n) of a write buffer is not compacted.
pub(super) const BUFFER_PART_MIN: u64 = 16;
/// A memtable that hardly grows is flushed once it has this many times that size.
const IDLE_FLUSH_FACTOR: u64 = 2;
/// How often a key range is halved for sampling, which gives up to 32 samples.
const SAMPLE_DEPTH: u32 = 4;
/// The maximum number of passes to skip after compactions that failed or freed little.
const BACKOFF_PASSES_MAX: u32 = 128;

/// A table file.
#[derive(Clone, Debug)]
pub(super) struct Table {
    pub(super) id: u64,
    pub(super) keys: KeyRange,
    pub(super) bytes: u64,
    /// The number of rows, including tombstones.
    pub(super) rows: u64,
    pub(super) tombstones: u64,
}

/// The first and the last key, both included.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct KeyRange {
    pub(super) first: Vec<u8>,
    pub(super) last: Vec<u8>,
}

impl KeyRange {
    fn overlaps(&self, other: &Self) -> bool {
        self.first <= other.last && other.first <= self.last
    }
}

/// An engine that keeps each kind of row in an LSM tree.
pub(super) trait Lsm: Engine {
    /// Whether the engine can compact a key range. Otherwise it compacts a whole kind.
    const COMPACTS_RANGES: bool;

    /// Returns the tables of a kind. Of two that overlap, the newer comes first.
    fn tables(&self, kind: RowKind) -> EngineResult<Vec<Table>>;

    /// Returns the approximate number of unflushed tombstones of a kind.
    fn unflushed_tombstones(&self, kind: RowKind) -> EngineResult<u64>;

    /// Returns the approximate size of a kind's memtable.
    fn unflushed_bytes(&self, kind: RowKind) -> EngineResult<u64>;

    /// Rewrites the tables of `candidate` down to the last level. May stop early once `proceed` returns false.
    fn compact_tables(
        &self,
        kind: RowKind,
        candidate: &Candidate,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()>;

    /// Flushes all kinds, and deletes the logs and tables that are no longer needed.
    fn flush_all(&self) -> EngineResult<()>;
}

/// Tables that would be compacted together.
#[derive(Clone, Debug)]
pub(super) struct Candidate {
    pub(super) keys: KeyRange,
    pub(super) bytes: u64,
    rows: u64,
    tombstones: u64,
    expired_bytes: u64,
}

impl Candidate {
    fn of(table: &Table, expired_share: f64) -> Self {
        let Table { bytes, rows, tombstones, .. } = *table;
        let expired_bytes = (bytes as f64 * expired_share) as u64;
        Self { keys: table.keys.clone(), bytes, rows, tombstones, expired_bytes }
    }

    fn add(&mut self, other: &Self) {
        if other.keys.first < self.keys.first {
            self.keys.first.clone_from(&other.keys.first);
        }
        if other.keys.last > self.keys.last {
            self.keys.last.clone_from(&other.keys.last);
        }
        self.bytes += other.bytes;
        self.rows += other.rows;
        self.tombstones += other.tombstones;
        self.expired_bytes += other.expired_bytes;
    }

    /// Estimates the bytes that a compaction would free. Each tombstone is assumed to delete one average row.
    pub(super) fn garbage_bytes(&self) -> u64 {
        let deleted_share =
            self.tombstones as f64 / self.rows.saturating_sub(self.tombstones).max(1) as f64;
        let deleted_bytes = (self.bytes as f64 * deleted_share.min(1.0)) as u64;
        (deleted_bytes + self.expired_bytes).min(self.bytes)
    }

    fn is_worthwhile(&self) -> bool {
        self.garbage_bytes() as f64 >= self.bytes as f64 * GARBAGE_SHARE_MIN
    }
}

/// Reclaims the disk space of one engine.
pub(super) struct Reclaimer {
    garbage_bytes_min: u64,
    kinds: Mutex<BTreeMap<RowKind, KindState>>,
}

#[derive(Default)]
struct KindState {
    /// The samples of each table, by its id.
    samples: BTreeMap<u64, Vec<Sample>>,
    /// The unflushed tombstones in the previous pass.
    unflushed_tombstones: u64,
    /// The size of the memtable in the previous pass.
    unflushed_bytes: u64,
    backoff_passes: u32,
    passes_to_skip: u32,
}

struct Sample {
    bytes: u64,
    expires_at_ms: Option<u64>,
}

impl Reclaimer {
    pub(super) fn new(write_buffer_bytes: u64) -> Self {
        Self { garbage_bytes_min: write_buffer_bytes / BUFFER_PART_MIN, kinds: Mutex::default() }
    }

    /// Checks all tables once, and compacts those with enough garbage, for as long as `proceed` returns true.
    pub(super) fn pass(&self, engine: &impl Lsm, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let mut kinds = self.kinds.lock();
        for kind in RowKind::ALL.into_iter().take_while(|_| proceed()) {
            let state = kinds.entry(kind).or_default();
            if state.passes_to_skip > 0 {
                state.passes_to_skip -= 1;
                continue;
            }
            let freed = self.reclaim(engine, kind, state, proceed);
            match freed {
                Ok(Freed::NotTried) => {}
                Ok(Freed::Enough) => state.backoff_passes = 0,
                Ok(Freed::Little) | Err(_) => {
                    state.backoff_passes = (2 * state.backoff_passes).clamp(1, BACKOFF_PASSES_MAX);
                    state.passes_to_skip = state.backoff_passes;
                }
            }
            freed?;
        }
        Ok(())
    }

    fn reclaim<E: Lsm>(
        &self,
        engine: &E,
        kind: RowKind,
        state: &mut KindState,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<Freed> {
        // Only rows in tables are sampled and compacted, and a quiet node may take days to fill its memtable.
        let unflushed = engine.unflushed_bytes(kind)?;
        if state.is_quiet(unflushed)
            && unflushed >= self.garbage_bytes_min * IDLE_FLUSH_FACTOR
            && expiry::KINDS.contains(&kind)
        {
            engine.flush_all()?;
        }
        let mut tables = engine.tables(kind)?;
        let bytes = |tables: &[Table]| tables.iter().map(|table| table.bytes).sum::<u64>();
        if bytes(&tables) < self.garbage_bytes_min {
            return Ok(Freed::NotTried);
        }
        if state.has_idle_deletes(engine.unflushed_tombstones(kind)?, &tables) {
            engine.flush_all()?;
            tables = engine.tables(kind)?;
        }
        if expiry::KINDS.contains(&kind) {
            state.sample(engine, &tables, proceed)?;
        }
        let horizon_ms = engine.expiry_horizon().map_or(0, ExpiryHorizon::time_ms);
        let each = |table: &Table| Candidate::of(table, state.expired_share(table, horizon_ms));
        let candidates = choose(&tables.iter().map(each).collect::<Vec<_>>(), E::COMPACTS_RANGES);
        let expected: u64 = candidates.iter().map(Candidate::garbage_bytes).sum();
        if expected < self.garbage_bytes_min.max(1) {
            return Ok(Freed::NotTried);
        }
        for candidate in candidates.iter().take_while(|_| proceed()) {
            engine.compact_tables(kind, candidate, proceed)?;
        }
        let freed = bytes(&tables).saturating_sub(bytes(&engine.tables(kind)?));
        // The logs hold the same garbage, and stay for as long as any kind in them is unflushed.
        engine.flush_all()?;
        Ok(if freed >= expected / 4 { Freed::Enough } else { Freed::Little })
    }
}

/// How the freed space compares with the estimate.
enum Freed {
    NotTried,
    Enough,
    Little,
}

impl KindState {
    /// Returns whether the memtable has grown by less than a hundredth since the previous pass.
    fn is_quiet(&mut self, bytes: u64) -> bool {
        let before = std::mem::replace(&mut self.unflushed_bytes, bytes);
        bytes.abs_diff(before) <= before / 100
    }

    /// Returns whether many rows were deleted and the deletes have stopped. Tombstones are small, and may never fill a
    /// write buffer.
    fn has_idle_deletes(&mut self, tombstones: u64, tables: &[Table]) -> bool {
        let is_idle = std::mem::replace(&mut self.unflushed_tombstones, tombstones) == tombstones;
        let rows: u64 = tables.iter().map(|table| table.rows).sum();
        is_idle && tombstones > 0 && tombstones >= rows / 8
    }

    /// Samples the new tables, and forgets those that are gone.
    fn sample(
        &mut self,
        engine: &dyn Engine,
        tables: &[Table],
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let mut known = std::mem::take(&mut self.samples);
        for table in tables.iter().take_while(|_| proceed()) {
            let samples = match known.remove(&table.id) {
                Some(samples) => samples,
                // Each seek would step over the tombstones, and find almost nothing that can expire.
                None if table.tombstones > table.rows - table.rows / 100 => Vec::new(),
                None => sample(engine, &table.keys)?,
            };
            self.samples.insert(table.id, samples);
        }
        Ok(())
    }

    /// Returns the share of a table's sampled bytes that has expired at `horizon_ms`.
    fn expired_share(&self, table: &Table, horizon_ms: u64) -> f64 {
        let (mut expired, mut all) = (0, 0);
        for sample in self.samples.get(&table.id).into_iter().flatten() {
            all += sample.bytes;
            if sample.expires_at_ms.is_some_and(|at| at <= horizon_ms) {
                expired += sample.bytes;
            }
        }
        expired as f64 / all.max(1) as f64
    }
}

/// Chooses the worthwhile compactions among `tables`, which are ordered newest first. The chosen ones don't overlap,
/// and small ones are preferred.
fn choose(tables: &[Candidate], compacts_ranges: bool) -> Vec<Candidate> {
    let with_older_tables = |(index, table): (usize, &Candidate)| {
        let mut candidate = table.clone();
        for older in tables.iter().skip(index + 1) {
            if !compacts_ranges || older.keys.overlaps(&candidate.keys) {
                candidate.add(older);
            }
        }
        candidate
    };
    let tops = tables.iter().enumerate().filter(|(index, table)| match compacts_ranges {
        true => table.is_worthwhile(),
        false => *index == 0,
    });
    let mut candidates: Vec<_> =
        tops.map(with_older_tables).filter(Candidate::is_worthwhile).collect();
    candidates.sort_by_key(|candidate| candidate.bytes);
    let mut chosen: Vec<Candidate> = Vec::new();
    for candidate in candidates {
        if !chosen.iter().any(|other| other.keys.overlaps(&candidate.keys)) {
            chosen.push(candidate);
        }
    }
    chosen
}

/// Reads rows that are spread over a key range: the outermost two, then the two around the middle key, and so on.
fn sample(engine: &dyn Engine, keys: &KeyRange) -> EngineResult<Vec<Sample>> {
    let mut found = BTreeMap::new();
    let mut outermost = |range, order| -> EngineResult<Option<Vec<u8>>> {
        let mut outermost = None;
        engine.scan_once(&range, order, Wait::Allowed, &mut |key, value| {
            let expires_at_ms = Envelope::decode(value).ok().and_then(|it| it.expires_at_ms);
            let bytes = (key.len() + value.len()) as u64;
            found.insert(key.to_vec(), Sample { bytes, expires_at_ms });
            outermost = Some(key.to_vec());
            ControlFlow::Break(())
        })?;
        Ok(outermost)
    };
    let mut ranges =
        vec![((Bound::Included(keys.first.clone()), Bound::Included(keys.last.clone())), 0)];
    while let Some((range, depth)) = ranges.pop() {
        let Some(first) = outermost(range.clone(), Order::Ascending)? else { continue };
        let Some(last) = outermost(range, Order::Descending)? else { continue };
        if depth < SAMPLE_DEPTH && first < last {
            let middle = middle(&first, &last);
            ranges.push(((Bound::Included(first), Bound::Included(middle.clone())), depth + 1));
            ranges.push(((Bound::Excluded(middle), Bound::Included(last)), depth + 1));
        }
    }
    Ok(found.into_values().collect())
}

/// Returns a key about halfway between `first` and the greater key `last`: at least `first`, and less than `last`.
fn middle(first: &[u8], last: &[u8]) -> Vec<u8> {
    let shared = first.iter().zip(last).take_while(|(a, b)| a == b).count();
    let number = |key: &[u8]| {
        let bytes = key.iter().skip(shared).chain(&[0; 8]).take(8);
        bytes.fold(0, |number: u64, byte| number << 8 | u64::from(*byte))
    };
    let suffix = number(first).midpoint(number(last)).to_be_bytes();
    let middle: Vec<u8> = first.iter().take(shared).copied().chain(suffix).collect();
    if (first..last).contains(&middle.as_slice()) { middle } else { first.to_vec() }
}

#[cfg(test)]
mod tests;
