//! Garbage collection of blob files.
//!
//! A blob becomes garbage when a compaction drops its key. The sizes of the tables don't show where large values have expired or
//! were replaced, so an occasional *audit* compacts all tables of a kind.
//!
//! RocksDB deletes a blob file once all of it is garbage. To free any other file, a compaction must relocate its live
//! blobs, and RocksDB can only select the oldest files for that. Their keys may be anywhere, so the space is freed only after
//! all tables have been compacted. GC therefore runs in rounds, each of which relocates only what the disk can hold twice.

use std::collections::BTreeMap;

use rocksdb::DB;

use super::super::RocksDb;
use super::super::compaction::{Purpose, Relocation};
use super::{BlobFile, Usage, list};
use crate::data_dir::space::DiskReserve;
use crate::engine::reclaim::GARBAGE_SHARE_MIN;
use crate::engine::{EngineError, EngineResult};
use crate::format::stored_key::RowKind;

/// Each file counts as garbage of this fraction (1/n) of a write buffer. Small files thus get merged, although their
/// blobs are live.
const FILE_COST_PART: u64 = 32;
/// A round may always relocate this many write buffers, which the reserve covers.
const ROUND_BUFFERS_MIN: u64 = 4;
/// A larger round takes at most this fraction (1/n) of the space above the reserve. While it runs, that space counts twice:
/// as used, and as reserved.
const FREE_SPACE_PART: u64 = 3;
/// GC fails after this many consecutive rounds that free no file. A round can miss the output of a concurrent compaction.
const FAILED_ROUNDS_MAX: u32 = 5;
/// The passes between two audits of blobs that don't grow: about a day.
const AUDIT_PASSES: u32 = 17_000;
/// The passes to skip after a failure: about a minute.
const BACKOFF_PASSES: u32 = 12;

/// When the next audits and GC attempts are due.
#[derive(Default)]
pub(in super::super) struct Schedule {
    audits: BTreeMap<RowKind, Audit>,
    passes_to_skip: u32,
}

/// What has happened since the last audit of a kind, or since the engine was opened.
struct Audit {
    live_bytes_min: u64,
    passes: u32,
}

impl Audit {
    /// Counts a pass, and returns whether a third of the kind may be garbage that no compaction has found yet.
    fn is_due(&mut self, usage: &Usage, bytes_min: u64) -> bool {
        let live_bytes = usage.live_bytes();
        self.live_bytes_min = self.live_bytes_min.min(live_bytes);
        self.passes = self.passes.saturating_add(1);
        let known_bytes = if self.passes < AUDIT_PASSES { self.live_bytes_min } else { 0 };
        is_worthwhile(live_bytes - known_bytes, usage.table_bytes + known_bytes, bytes_min)
    }
}

fn is_worthwhile(garbage_bytes: u64, kept_bytes: u64, bytes_min: u64) -> bool {
    garbage_bytes >= bytes_min
        && garbage_bytes as f64 >= (garbage_bytes + kept_bytes) as f64 * GARBAGE_SHARE_MIN
}

impl RocksDb {
    /// Runs the audits that are due, and GC for each kind of which a third is garbage.
    pub(in super::super) fn reclaim_blobs(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let Some(db) = self.database.writable() else { return Ok(()) };
        let Schedule { audits, passes_to_skip } = &mut *self.blob_schedule.lock();
        if *passes_to_skip > 0 {
            *passes_to_skip -= 1;
            return Ok(());
        }
        let reclaim = |kind| {
            self.audit_if_due(db, kind, audits, proceed)?;
            self.relocate_if_due(db, kind, proceed)
        };
        RowKind::ALL
            .into_iter()
            .try_for_each(reclaim)
            .inspect_err(|_| *passes_to_skip = BACKOFF_PASSES)
    }

    /// Removes all garbage from the blob files.
    pub(in super::super) fn purge_blobs(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let Some(db) = self.database.writable() else { return Ok(()) };
        let purge = |kind| self.relocate(db, kind, |file| file.garbage_bytes > 0, proceed);
        RowKind::ALL.into_iter().try_for_each(purge)
    }

    fn audit_if_due(
        &self,
        db: &DB,
        kind: RowKind,
        audits: &mut BTreeMap<RowKind, Audit>,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let usage = Usage::of(db, &[kind])?;
        let audit = audits.entry(kind).or_insert(Audit { live_bytes_min: u64::MAX, passes: 0 });
        if audit.is_due(&usage, ROUND_BUFFERS_MIN * self.write_buffer_bytes) {
            self.compact_kind(kind, [None, None], Purpose::Merge, proceed)?;
            *audit = Audit { live_bytes_min: Usage::of(db, &[kind])?.live_bytes(), passes: 0 };
        }
        Ok(())
    }

    fn relocate_if_due(
        &self,
        db: &DB,
        kind: RowKind,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let (usage, buffer_bytes) = (Usage::of(db, &[kind])?, self.write_buffer_bytes);
        // Each round leaves a file for each table, so several rounds would only make more small files.
        let merges = usage.blob_files > 0 && usage.live_bytes() <= self.round_bytes_max();
        let file_cost = if merges { buffer_bytes / FILE_COST_PART } else { 0 };
        let garbage_bytes = usage.garbage_bytes + usage.blob_files * file_cost;
        match is_worthwhile(garbage_bytes, usage.table_bytes + usage.live_bytes(), buffer_bytes) {
            true => self.relocate(db, kind, |file| merges || file.garbage_bytes > 0, proceed),
            false => Ok(()),
        }
    }

    /// Empties the blob files of a kind, up to the newest one that `is_wanted`.
    fn relocate(
        &self,
        db: &DB,
        kind: RowKind,
        is_wanted: impl Fn(&BlobFile) -> bool,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let Some(newest) = list(db, kind)?.into_iter().rfind(is_wanted) else { return Ok(()) };
        let (mut files_before, mut failed_rounds) = (usize::MAX, 0);
        while proceed() {
            let mut files = list(db, kind)?;
            files.retain(|file| file.number <= newest.number);
            let Some(round) = next_round(&files, self.round_bytes_max()) else { break };
            failed_rounds = if files.len() < files_before { 0 } else { failed_rounds + 1 };
            if failed_rounds == FAILED_ROUNDS_MAX {
                return Err(EngineError::read("compactions didn't free any blob file"));
            }
            files_before = files.len();
            // The store reserves at most 4 GiB for a round. If writes use up the rest, a smaller round follows.
            let is_small = round.bytes <= ROUND_BUFFERS_MIN * self.write_buffer_bytes;
            let fits = || is_small || self.spare_bytes() > 0;
            self.compact_kind(kind, [None, None], Purpose::Relocate(round), &|| {
                proceed() && fits()
            })?;
        }
        Ok(())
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
