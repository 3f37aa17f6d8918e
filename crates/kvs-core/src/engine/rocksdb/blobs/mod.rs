//! Keeps large values in blob files, so that a compaction rewrites only their keys.
//!
//! RocksDB sizes its levels by the tables alone, which `levels` corrects. Two of its defaults would still make each compaction
//! cost as much as the blobs that it meets:
//!
//! - Its garbage collection relocates a fixed share of the blobs, however few are garbage. That stays off, and `gc`
//!   decides when to relocate.
//! - It reads every blob to show it to the compaction filter. So with many blobs, only manual compactions drop expired
//!   rows. `audit` and the [`Reclaimer`](crate::engine::reclaim::Reclaimer) start those.
//!
//! An engine opens without blob files, and its first maintenance turns them on. `check` verifies a blob file.

mod audit;
mod check;
mod gc;
mod levels;
#[cfg(test)]
mod tests;

use std::ffi::CStr;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

use rocksdb::{DB, DBCompressionType, Options, properties};

use super::compaction::Purpose;
use super::family;
use crate::engine::reclaim::GARBAGE_SHARE_MIN;
use crate::engine::{EngineError, EngineResult, expiry};
use crate::format::envelope::Envelope;
use crate::format::stored_key::RowKind;
pub(super) use check::BlobCheck;
pub(super) use gc::{Schedule, share_through};
pub(super) use levels::{LevelSizes, Levels};

/// Smaller values stay in the tables, where a scan reads them sequentially.
const VALUE_BYTES_MIN: u64 = 16 << 10;
/// Automatic compactions drop expired rows while the kinds that expire have at most this many bytes of blobs.
const FILTERED_BYTES_MAX: u64 = 16 << 20;

/// Sets the options of blob files, without turning them on.
///
/// Blobs are cached only by the page cache. With values of 1 MiB in the block cache, a node exceeded its budget of 256 MiB by a
/// third, and read no faster.
pub(super) fn configure(options: &mut Options) {
    options.set_min_blob_size(VALUE_BYTES_MIN);
    options.set_blob_compression_type(DBCompressionType::Lz4);
}

/// The state that the engine shares with its compaction filters.
#[derive(Default)]
pub(super) struct BlobState {
    is_enabled: AtomicBool,
    /// Whether there were few blobs at the last [measurement](Self::measure).
    are_few: AtomicBool,
    /// Whether the running manual compaction is meant to drop expired rows.
    is_filtering: AtomicBool,
    /// The live bytes that the running manual compaction may relocate.
    relocating_bytes: AtomicU64,
    /// For each kind that expires, the size of the large values with a TTL that were written since the last pass.
    expiring_bytes: [AtomicU64; expiry::KINDS.len()],
}

impl BlobState {
    /// Turns blob files on.
    pub(super) fn enable(&self, db: &DB) -> EngineResult<()> {
        if self.is_enabled.load(Relaxed) {
            return Ok(());
        }
        for kind in RowKind::ALL {
            db.set_options_cf(family(db, &[kind as u8])?, &[("enable_blob_files", "true")])
                .map_err(EngineError::read)?;
        }
        self.is_enabled.store(true, Relaxed);
        Ok(())
    }

    /// Returns whether a compaction should drop expired rows, and therefore read each blob that it meets.
    pub(super) fn allows_filter(&self, is_manual: bool) -> bool {
        self.are_few.load(Relaxed) || is_manual && self.is_filtering.load(Relaxed)
    }

    pub(super) fn relocating_bytes(&self) -> u64 {
        self.relocating_bytes.load(Relaxed)
    }

    /// Records the purpose of the manual compaction that starts, or `None` when it has finished.
    pub(super) fn set_running(&self, purpose: Option<Purpose>) {
        self.is_filtering.store(purpose.is_some_and(Purpose::filters), Relaxed);
        let bytes = if let Some(Purpose::Relocate(round)) = purpose { round.bytes } else { 0 };
        self.relocating_bytes.store(bytes, Relaxed);
    }

    /// Counts a written row, if it is large and has a TTL.
    #[inline]
    pub(super) fn note_put(&self, key: &[u8], value: &[u8]) {
        if value.len() as u64 >= VALUE_BYTES_MIN
            && let Some(bytes) = key.first().and_then(|kind| self.expiring_bytes_of(*kind))
            && Envelope::decode(value).is_ok_and(|it| it.expires_at_ms.is_some())
        {
            bytes.fetch_add(value.len() as u64, Relaxed);
        }
    }

    fn take_expiring_bytes(&self, kind: RowKind) -> u64 {
        self.expiring_bytes_of(kind as u8).map_or(0, |bytes| bytes.swap(0, Relaxed))
    }

    fn expiring_bytes_of(&self, kind: u8) -> Option<&AtomicU64> {
        self.expiring_bytes.get(expiry::KINDS.iter().position(|it| *it as u8 == kind)?)
    }

    pub(super) fn measure(&self, db: &DB) -> EngineResult<()> {
        let bytes = Usage::of(db, &expiry::KINDS)?.live_bytes();
        self.are_few.store(bytes <= FILTERED_BYTES_MAX, Relaxed);
        Ok(())
    }
}

/// The sizes of live files. A blob counts as garbage once a compaction has dropped its key.
pub(super) struct Usage {
    pub(super) table_bytes: u64,
    pub(super) blob_bytes: u64,
    garbage_bytes: u64,
    blob_files: u64,
}

impl Usage {
    /// Returns the sums over the column families of `kinds`.
    pub(super) fn of(db: &DB, kinds: &[RowKind]) -> EngineResult<Self> {
        let read = |name: &CStr| -> EngineResult<u64> {
            let of_kind = |kind: &RowKind| {
                let value = db.property_int_value_cf(family(db, &[*kind as u8])?, name);
                Ok(value.map_err(EngineError::read)?.unwrap_or(0))
            };
            kinds.iter().map(of_kind).sum()
        };
        Ok(Self {
            table_bytes: read(properties::LIVE_SST_FILES_SIZE)?,
            blob_bytes: read(c"rocksdb.live-blob-file-size")?,
            garbage_bytes: read(c"rocksdb.live-blob-file-garbage-size")?,
            blob_files: read(c"rocksdb.num-blob-files")?,
        })
    }

    pub(super) fn live_bytes(&self) -> u64 {
        self.blob_bytes.saturating_sub(self.garbage_bytes)
    }
}

/// Returns whether it pays to rewrite `kept_bytes` in order to free `garbage_bytes`.
fn is_worthwhile(garbage_bytes: u64, kept_bytes: u64, bytes_min: u64) -> bool {
    garbage_bytes >= bytes_min
        && garbage_bytes as f64 >= (garbage_bytes + kept_bytes) as f64 * GARBAGE_SHARE_MIN
}

/// A live blob file.
#[derive(Clone, Copy, Debug)]
pub(super) struct BlobFile {
    /// Newer files have higher numbers.
    number: u64,
    /// The size of its records.
    bytes: u64,
    garbage_bytes: u64,
}

/// Returns the blob files of a kind, the oldest first. The C API lists them only in a property's text.
pub(super) fn list(db: &DB, kind: RowKind) -> EngineResult<Vec<BlobFile>> {
    let family = family(db, &[kind as u8])?;
    if Usage::of(db, &[kind])?.blob_files == 0 {
        return Ok(Vec::new());
    }
    let text = db.property_value_cf(family, properties::SSTABLES).map_err(EngineError::read)?;
    let parse = |line: &str| {
        let field = |name| line.split_once(name)?.1.split_whitespace().next()?.parse().ok();
        Some(BlobFile {
            number: field("blob_file_number:")?,
            bytes: field("total_blob_bytes:")?,
            garbage_bytes: field("garbage_blob_bytes:")?,
        })
    };
    let text = text.unwrap_or_default();
    let lines = text.lines().filter(|line| line.starts_with("blob_file_number:"));
    let files: Option<_> = lines.map(parse).collect();
    files.ok_or_else(|| EngineError::read("can't parse RocksDB's list of blob files"))
}
