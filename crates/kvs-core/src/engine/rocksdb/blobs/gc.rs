//! Garbage collection of blob files.
//!
//! RocksDB deletes a blob file once all of it is garbage. To free any other file, a compaction must relocate its live
//! blobs, and RocksDB can only select the oldest files for that. Their keys may be anywhere, so the space is freed only after
//! all tables have been compacted. A collection therefore runs in rounds, each of which relocates only what the disk can hold
//! twice.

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
/// A round may relocate this many write buffers, or as many bytes as the tables that it rewrites.
const ROUND_BUFFERS: u64 = 16;
/// A round takes at most this fraction (1/n) of the space above the reserve. While it runs, that space counts twice: as
/// used, and as reserved.
const FREE_SPACE_PART: u64 = 3;

impl RocksDb {
    /// Collects the blob files of each kind of which a third is garbage, counting its tables too.
    pub(in super::super) fn reclaim_blobs(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let buffer_bytes = self.write_buffer_bytes;
        self.collect_blobs_if(proceed, |usage| {
            let garbage = usage.garbage_bytes + usage.blob_files * (buffer_bytes / FILE_COST_PART);
            let total = usage.table_bytes + usage.live_bytes() + garbage;
            garbage >= buffer_bytes && garbage as f64 >= total as f64 * GARBAGE_SHARE_MIN
        })
    }

    /// Removes all garbage from the blob files.
    pub(in super::super) fn purge_blobs(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        self.collect_blobs_if(proceed, |usage| usage.garbage_bytes > 0)
    }

    fn collect_blobs_if(
        &self,
        proceed: &dyn Fn() -> bool,
        is_due: impl Fn(&Usage) -> bool,
    ) -> EngineResult<()> {
        let Some(db) = self.database.writable() else { return Ok(()) };
        for kind in RowKind::ALL {
            let usage = Usage::of(db, &[kind])?;
            if !is_due(&usage) {
                continue;
            }
            let mut files = list(db, kind)?;
            let newest = files.last().map_or(0, |file| file.number);
            while let Some(round) = next_round(&files, self.round_bytes_max(&usage)) {
                self.compact_kind(kind, [None, None], Purpose::Relocate(round), proceed)?;
                if !proceed() {
                    return Ok(());
                }
                let before = files.len();
                files = list(db, kind)?;
                files.retain(|file| file.number <= newest);
                if files.len() == before {
                    return Err(EngineError::read("a compaction didn't free any blob file"));
                }
            }
        }
        Ok(())
    }

    fn round_bytes_max(&self, usage: &Usage) -> u64 {
        let disk = DiskReserve::new(Some(self.dir.path())).room();
        let spare = disk.map_or(0, |it| it.free.saturating_sub(it.reserve + self.working_bytes));
        usage.table_bytes.max(ROUND_BUFFERS * self.write_buffer_bytes).min(spare / FREE_SPACE_PART)
    }
}

/// Chooses the oldest `files` whose live blobs fit in `bytes_max`, and at least one. The reserve has space for one.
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
