//! The faults of a bad disk, as an engine with checksums reports them.

use std::collections::BTreeSet;
use std::ops::Bound::Included;

use kvs_core::engine::{Engine, EngineError, EngineResult, Io, Visit, Wait, WriteSet};
use kvs_core::internal::disk::{Loss, Spans};
use kvs_core::scan::{half_open, is_empty};
use kvs_core::{Order, Range, RowKind};
use parking_lot::MutexGuard;

use super::{Rows, SimDisk, State, UNCACHED_EVERY};

/// A fault of one disk, or the end of one.
///
/// ```
/// use kvs_core::engine::{Engine, Wait};
/// use kvs_sim::disk::{DiskFault, ReadError, SimDisk};
/// use kvs_sim::{assigned_versions::Mints, history::History};
///
/// let disk = SimDisk::new(Mints::new(History::default()));
/// disk.inject(DiskFault::FailReads(Some(ReadError::Damage)));
/// assert!(disk.get(b"key", Wait::Never, &mut |_| {}).unwrap_err().is_damage());
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// A bit flips in a table, so a run of keys is unreadable until the engine is replaced.
    FlipBit {
        /// The kind of the rows. Nothing happens if the disk has none.
        kind: RowKind,
        /// The percentage of those rows that precede the run.
        after_percent: usize,
        /// The maximum number of rows in the run.
        rows: usize,
    },
    /// A compaction meets the flipped bits, if there are any. Writes then fail until the engine is opened again.
    FailCompaction,
    /// The process is killed, and loses this percentage of its writes from the end of the log, even if they were synced.
    LoseTail(usize),
    /// The process is killed, and its engine can't be opened again. Only the second copy of the vital rows is left.
    LoseEngine,
    /// All reads fail from now on, or work again.
    FailReads(Option<ReadError>),
    /// Calls hang from now on, or return again.
    Hang(Option<Hang>),
}

/// How an engine reports a temporary failure of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadError {
    /// As damage, like an I/O error of the device.
    Damage,
    /// As any other error, like a lack of file descriptors.
    Other,
}

/// The calls that hang.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Hang {
    /// Only reads.
    Reads,
    /// Writes and syncs.
    Writes,
    /// Only syncs.
    Syncs,
    /// All calls.
    All,
}

impl Hang {
    pub(crate) fn affects(self, io: Io) -> bool {
        match self {
            Self::Reads => io == Io::Read,
            Self::Writes => io != Io::Read,
            Self::Syncs => io == Io::Sync,
            Self::All => true,
        }
    }
}

/// The damage to an engine's tables.
#[derive(Clone, Debug, Default)]
pub(super) struct Damage {
    unreadable: Spans,
    /// The unreadable keys that were written since. A point read finds them before it reaches the damaged table.
    rewritten: BTreeSet<Vec<u8>>,
    pub(super) blocks_writes: bool,
}

impl Damage {
    fn covers(&self, key: &[u8]) -> bool {
        !self.unreadable.is_empty()
            && self.unreadable.overlaps(&(Included(key.to_vec()), Included(key.to_vec())))
    }

    pub(super) fn check_get(&self, key: &[u8]) -> EngineResult<()> {
        if self.covers(key) && !self.rewritten.contains(key) {
            Err(wrong_checksum())
        } else {
            Ok(())
        }
    }

    /// Records the keys of `writes`, or fails if writes are blocked.
    pub(super) fn admit(&mut self, writes: &WriteSet) -> EngineResult<()> {
        if self.blocks_writes {
            return Err(EngineError::write("a simulated compaction has failed").into_damage());
        }
        for (key, _) in writes.iter() {
            if self.covers(key) {
                self.rewritten.insert(key.to_vec());
            }
        }
        Ok(())
    }

    /// Visits `rows` up to the first unreadable key, and fails if the visitor wants more.
    pub(super) fn scan(
        &self,
        rows: &Rows,
        range: &Range,
        order: Order,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        if is_empty(range) {
            return Ok(());
        }
        let (unreadable, found) = (self.unreadable.within(range), rows.range(range.clone()));
        let visit = |(key, value): (&Vec<u8>, &Vec<u8>)| visit(key, value);
        let flow = match order {
            Order::Ascending => {
                let start = unreadable.iter().next().map(|it| half_open(&it).0);
                found
                    .take_while(|(key, _)| start.as_ref().is_none_or(|it| *key < it))
                    .try_for_each(visit)
            }
            Order::Descending => {
                let end = unreadable.iter().next_back().and_then(|it| half_open(&it).1);
                found.rev().take_while(|(key, _)| Some(*key) >= end.as_ref()).try_for_each(visit)
            }
        };
        if flow.is_break() || unreadable.is_empty() { Ok(()) } else { Err(wrong_checksum()) }
    }
}

fn wrong_checksum() -> EngineError {
    EngineError::read("a simulated block has a wrong checksum").into_damage()
}

impl SimDisk {
    /// Applies a fault to the disk. The caller kills the process first, if the fault includes that.
    pub fn inject(&self, fault: DiskFault) {
        match fault {
            DiskFault::FlipBit { kind, after_percent, rows } => {
                self.flip_bit(kind, after_percent, rows)
            }
            DiskFault::FailCompaction => {
                let damage = &mut self.state.lock().directory.damage;
                damage.blocks_writes = !damage.unreadable.is_empty();
            }
            DiskFault::LoseTail(percent) => self.lose_tail(percent),
            DiskFault::LoseEngine => {
                self.replace_engine(Rows::new());
                self.state.lock().directory.loss = Loss::Everything;
            }
            DiskFault::FailReads(error) => self.state.lock().read_error = error,
            DiskFault::Hang(hang) => self.state.lock().hang = hang,
        }
    }

    /// Returns whether any bit is flipped, even if no read has met it.
    pub(crate) fn is_damaged(&self) -> bool {
        !self.state.lock().directory.damage.unreadable.is_empty()
    }

    /// Locks the disk for a call, unless the call hangs or fails. A caller that may block has already waited for a hang.
    pub(super) fn begin(&self, io: Io, wait: Wait) -> EngineResult<MutexGuard<'_, State>> {
        if wait == Wait::Never && self.hangs(io) {
            return Err(EngineError::WouldBlock);
        }
        let mut state = self.state.lock();
        if self.has_slow_reads && io == Io::Read && wait == Wait::Never {
            state.reads += 1;
            // A read is tried twice before it waits.
            if (state.reads / 2).is_multiple_of(UNCACHED_EVERY) {
                return Err(EngineError::WouldBlock);
            }
        }
        let Some(kind) = state.read_error.filter(|_| io == Io::Read) else { return Ok(state) };
        state.refused += 1;
        let error = EngineError::read("the simulated disk can't read at the moment");
        Err(if kind == ReadError::Damage { error.into_damage() } else { error })
    }

    fn flip_bit(&self, kind: RowKind, after_percent: usize, rows: usize) {
        let all = self.rows(&[kind as u8]);
        let mut run =
            all.iter().map(|(key, _)| key).skip(all.len() * after_percent / 100).take(rows);
        let Some(first) = run.next() else { return };
        let last = run.next_back().unwrap_or(first);
        tracing::info!(first = %first.escape_ascii(), last = %last.escape_ascii(), "keys are unreadable");
        let damage = &mut self.state.lock().directory.damage;
        damage.unreadable.add(&(Included(first.clone()), Included(last.clone())));
        damage.rewritten.retain(|key| key < first || key > last);
    }

    fn lose_tail(&self, percent: usize) {
        let mut state = self.state.lock();
        let synced = state.synced.len();
        state.sync();
        let kept = state.synced.len() * 100_usize.saturating_sub(percent) / 100;
        let lost = state.synced.split_off(kept);
        state.undo(&lost);
        let loss = if kept < synced { Loss::Tail } else { Loss::Torn };
        state.directory.loss = state.directory.loss.max(loss);
        self.mints.orphan();
        tracing::info!(kept, lost = lost.len(), ?loss, "the log has lost its tail");
    }
}
