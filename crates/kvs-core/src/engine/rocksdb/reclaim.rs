//! Exposes RocksDB's SSTables to the compactions that reclaim disk space.

use std::cmp::Reverse;

use rocksdb::{LiveFile, properties};

use super::blobs::Usage;
use super::compaction::Purpose;
use super::{RocksDb, failed, family, logs};
use crate::engine::reclaim::{Candidate, KeyRange, Lsm, Table};
use crate::engine::{Engine, EngineError, EngineResult};
use crate::format::stored_key::RowKind;

/// The assumed size of a row in a file whose counts RocksDB has not loaded.
const ROW_BYTES: u64 = 128;

impl RocksDb {
    /// Flushes if old write-ahead logs take more space than the SSTables do. RocksDB lets them grow to four write
    /// buffers, even if all their rows are obsolete.
    pub(super) fn release_logs(&self) -> EngineResult<()> {
        let allowed = self.stats().tables_bytes.unwrap_or(0).max(self.write_buffer_bytes);
        if logs::closed_bytes(self.dir.data()) > allowed { self.flush_all() } else { Ok(()) }
    }
}

impl Lsm for RocksDb {
    const COMPACTS_RANGES: bool = true;

    fn tables(&self, kind: RowKind) -> EngineResult<Vec<Table>> {
        let Some(db) = self.database.writable() else { return Ok(Vec::new()) };
        let files = db.live_files().map_err(EngineError::read)?;
        let files = files.into_iter().filter(|file| file.column_family_name == kind.name());
        let usage = Usage::of(db, &[kind])?;
        // RocksDB doesn't say how many blobs each table refers to, so they are divided in proportion.
        let blob_ratio = usage.live_bytes() as f64 / usage.table_bytes.max(1) as f64;
        let mut tables: Vec<_> =
            files.filter_map(|file| Some((file.level, table(file, blob_ratio)?))).collect();
        tables.sort_by_key(|(level, table)| (*level, Reverse(table.id)));
        Ok(tables.into_iter().map(|(_, table)| table).collect())
    }

    fn unflushed_tombstones(&self, kind: RowKind) -> EngineResult<u64> {
        let db = &*self.database.to_read()?;
        let family = family(db, &[kind as u8])?;
        let count = db.property_int_value_cf(family, properties::NUM_DELETES_ACTIVE_MEM_TABLE);
        Ok(count.map_err(EngineError::read)?.unwrap_or(0))
    }

    fn unflushed_bytes(&self, kind: RowKind) -> EngineResult<u64> {
        let db = &*self.database.to_read()?;
        let family = family(db, &[kind as u8])?;
        let bytes = db.property_int_value_cf(family, properties::CUR_SIZE_ACTIVE_MEM_TABLE);
        Ok(bytes.map_err(EngineError::read)?.unwrap_or(0))
    }

    fn compact_tables(
        &self,
        kind: RowKind,
        candidate: &Candidate,
        proceed: &dyn Fn() -> bool,
    ) -> EngineResult<()> {
        let KeyRange { first, last } = &candidate.keys;
        self.compact_kind(kind, [Some(first), Some(last)], Purpose::Rewrite, proceed)
    }

    fn flush_all(&self) -> EngineResult<()> {
        let Some(db) = self.database.writable() else { return Ok(()) };
        let flush = |kind| {
            db.flush_cf(family(db, &[kind as u8])?).map_err(|it| failed(it, EngineError::read))
        };
        self.syncing(|| RowKind::ALL.into_iter().try_for_each(flush))
    }
}

/// Describes the table in a file named like `/000123.sst`, with `blob_ratio` bytes of blobs for each of its own.
fn table(file: LiveFile, blob_ratio: f64) -> Option<Table> {
    let bytes = file.size as u64;
    Some(Table {
        id: file.name.trim_start_matches('/').strip_suffix(".sst")?.parse().ok()?,
        keys: KeyRange { first: file.start_key?, last: file.end_key? },
        bytes: bytes + (bytes as f64 * blob_ratio) as u64,
        rows: if file.num_entries == 0 { bytes / ROW_BYTES } else { file.num_entries },
        tombstones: file.num_deletions,
    })
}
