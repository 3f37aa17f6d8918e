//! Garbage collection of blob files.
//!
//! RocksDB deletes a blob file once all of it is garbage. To free any other file, a compaction must relocate its live
//! blobs, and RocksDB can only select the oldest files for that. Their keys may be anywhere, so the space is freed only after
//! all tables have been compacted. GC therefore runs in rounds, each of which relocates only what the disk can hold twice.

use std::cell::Cell;

use rocksdb::{DB, properties};

use super::super::RocksDb;
use super::super::compaction::{Purpose, Relocation};
use super::audit::Audits;
use super::{BlobFile, Usage, is_worthwhile, list};
use crate::data_dir::space::DiskReserve;
use crate::engine::reclaim::BUFFER_PART_MIN;
use crate::engine::{EngineError, EngineResult};
use crate::format::stored_key::RowKind;

/// Once there are this many files, each counts as garbage of this fraction (1/n) of a write buffer. Small files thus get merged,
/// although their blobs are live.
const FILE_COST_PART: u64 = 32;
/// A round may always relocate this many write buffers, which the reserve covers.
const ROUND_BUFFERS_MIN: u64 = 4;
/// A larger round takes at most this fraction (1/n) of the space above the reserve. While it runs, that space counts twice:
/// as used, and as reserved.
const FREE_SPACE_PART: u64 = 3;
/// GC fails after this many consecutive rounds that free no file. A round can miss the output of a concurrent compaction.
const FAILED_ROUNDS_MAX: u32 = 5;
/// The passes to skip after a failure: about a minute.
const BACKOFF_PASSES: u32 = 12;

/// The background work on the blob files of one kind.
#[derive(Default)]
pub(in super::super) struct Schedule {
    audits: Audits,
    gc: Option<Gc>,
    passes_to_skip: u32,
}

/// A GC in progress.
struct Gc {
    /// The number of the newest file to empty.
    last_file: u64,
    files_left: usize,
    failed_rounds: u32,
}

impl Gc {
    /// Plans to empty the files of a kind, up to the newest one that `is_wanted`.
    fn through(
        db: &DB,
        kind: RowKind,
        is_wanted: impl Fn(&BlobFile) -> bool,
    ) -> EngineResult<Option<Self>> {
        let newest = list(db, kind)?.into_iter().rfind(is_wanted);
        Ok(newest.map(|it| Self { last_file: it.number, files_left: usize::MAX, failed_rounds: 0 }))
    }
}

impl RocksDb {
    /// Runs the audits that are due, and one round of GC for each kind that needs it. Other maintenance runs between rounds.
    pub(in super::super) fn reclaim_blobs(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let Some(db) = self.database.writable() else { return Ok(()) };
        let mut schedules = self.blob_schedules.lock();
        for kind in RowKind::ALL.into_iter().take_while(|_| proceed()) {
            let schedule = schedules.entry(kind).or_default();
            if schedule.passes_to_skip > 0 {
                schedule.passes_to_skip -= 1;
                continue;
            }
            let reclaimed = self.reclaim_kind(db, kind, schedule, proceed);
            reclaimed.inspect_err(|_| schedule.passes_to_skip = BACKOFF_PASSES)?;
        }
        Ok(())
    }

    /// Removes all garbage from the blob files.
    pub(in super::super) fn purge_blobs(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let Some(db) = self.database.writable() else { return Ok(()) };
        for kind in RowKind::ALL {
            let mut gc = Gc::through(db, kind, |file| file.garbage_bytes > 0)?;
            while let Some(running) = gc.filter(|_| proceed()) {
                gc = self.run_round(db, kind, running, proceed)?;
            }
        }
        Ok(())
    }

    fn reclaim_kind(
        &self,
        db: &DB,
        kind: RowKind,
        schedule: &mut Schedule,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        self.audit_if_due(db, kind, &mut schedule.audits, proceed)?;
        let gc = match schedule.gc.take() {
            None => self.plan_if_due(db, kind)?,
            running => running,
        };
        if let Some(gc) = gc {
            schedule.gc = self.run_round(db, kind, gc, proceed)?;
        }
        Ok(())
    }

    fn audit_if_due(
        &self,
        db: &DB,
        kind: RowKind,
        audits: &mut Audits,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let before = Usage::of(db, &[kind])?;
        audits.count_pass(&before, self.database.blobs.take_expiring_bytes(kind));
        let due = audits.due(kind, &before, self.write_buffer_bytes / BUFFER_PART_MIN);
        let Some(purpose) = due else { return Ok(()) };
        // An audit blocks automatic compactions, so it yields when writes stall. Those compactions also find deleted and replaced
        // values.
        let has_yielded = Cell::new(false);
        let continues = || {
            has_yielded.set(has_yielded.get() || !purpose.filters() && stalls_writes(db));
            proceed() && !has_yielded.get()
        };
        let audited = self.compact_kind(kind, [None, None], purpose, &continues);
        if audited.is_err() || has_yielded.get() {
            audits.postpone(purpose);
        } else if proceed() {
            audits.finish(purpose, &before, &Usage::of(db, &[kind])?);
        }
        audited
    }

    /// Plans a GC if a third of the kind is garbage.
    fn plan_if_due(&self, db: &DB, kind: RowKind) -> EngineResult<Option<Gc>> {
        let (usage, buffer_bytes) = (Usage::of(db, &[kind])?, self.write_buffer_bytes);
        // Each compaction of a round leaves a file, so several rounds would only make more small files.
        let merges =
            usage.blob_files >= FILE_COST_PART && usage.live_bytes() <= self.round_bytes_max();
        let file_cost = if merges { buffer_bytes / FILE_COST_PART } else { 0 };
        let garbage_bytes = usage.garbage_bytes + usage.blob_files * file_cost;
        let kept_bytes = usage.table_bytes + usage.live_bytes();
        match is_worthwhile(garbage_bytes, kept_bytes, buffer_bytes / BUFFER_PART_MIN) {
            true => Gc::through(db, kind, |file| merges || file.garbage_bytes > 0),
            false => Ok(None),
        }
    }

    /// Runs the next round. Returns `None` if there was nothing left to do.
    fn run_round(
        &self,
        db: &DB,
        kind: RowKind,
        gc: Gc,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<Option<Gc>> {
        let mut files = list(db, kind)?;
        files.retain(|file| file.number <= gc.last_file);
        let Some(round) = next_round(&files, self.round_bytes_max()) else { return Ok(None) };
        let failed_rounds = if files.len() < gc.files_left { 0 } else { gc.failed_rounds + 1 };
        if failed_rounds == FAILED_ROUNDS_MAX {
            return Err(EngineError::read("compactions didn't free any blob file"));
        }
        // The store reserves at most 4 GiB for a round. If writes use up the rest, a smaller round follows.
        let is_smallest =
            Some(round) == next_round(&files, ROUND_BUFFERS_MIN * self.write_buffer_bytes);
        let continues = || proceed() && (is_smallest || self.spare_bytes() > 0);
        self.compact_kind(kind, [None, None], Purpose::Relocate(round), &continues)?;
        Ok(Some(Gc { files_left: files.len(), failed_rounds, ..gc }))
    }

    fn round_bytes_max(&self) -> u64 {
        (self.spare_bytes() / FREE_SPACE_PART).max(ROUND_BUFFERS_MIN * self.write_buffer_bytes)
    }

    /// Returns the free disk space above the reserve, without that of a running round.
    fn spare_bytes(&self) -> u64 {
        let disk = DiskReserve::new(Some(self.dir.path())).room();
        disk.map_or(0, |it| it.free.saturating_sub(it.reserve + self.working_bytes))
    }
}

fn stalls_writes(db: &DB) -> bool {
    let is_set = |property| db.property_int_value(property).is_ok_and(|value| value > Some(0));
    is_set(properties::ACTUAL_DELAYED_WRITE_RATE) || is_set(properties::IS_WRITE_STOPPED)
}

/// Chooses the oldest `files` whose live blobs fit in `bytes_max`, and at least one.
pub(super) fn next_round(files: &[BlobFile], bytes_max: u64) -> Option<Relocation> {
    let mut totals = files.iter().scan(0, |bytes, file| {
        *bytes += file.bytes.saturating_sub(file.garbage_bytes);
        Some(Relocation { last_file: file.number, bytes: *bytes })
    });
    let first = totals.next()?;
    Some(totals.take_while(|round| round.bytes <= bytes_max).last().unwrap_or(first))
}

/// Returns the share of `files` that makes RocksDB relocate those up to the number `last_file`.
pub(in super::super) fn share_through(files: &[BlobFile], last_file: u64) -> Option<f64> {
    let count = files.partition_point(|file| file.number <= last_file);
    // RocksDB rounds the product down.
    (count > 0).then(|| ((count as f64 + 0.5) / files.len() as f64).min(1.0))
}
