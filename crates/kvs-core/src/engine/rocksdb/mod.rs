//! RocksDB, the default engine on disk.
//!
//! Each [`RowKind`] has its column family. Blocks are compressed with LZ4. A read that memtables and block cache can
//! answer is answered at once; one that needs the disk says so first, unless the whole store is no
//! larger than the block cache: then each block is read from disk once at most, and a change of
//! threads would cost more than that. Point reads also go to the files at once while they have been fast, as they
//! are from the page cache (`read_latency`). A write waits only for the log in the page cache, unless it is
//! to be synced or RocksDB is holding writers back.
//!
//! `database` opens it, whatever state its log and its disk are in; `bulk` makes tables of many new rows.

mod bulk;
mod compaction;
mod database;
mod logs;
mod reclaim;
mod stats;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use rocksdb::statistics::StatsLevel;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamily, DB, DBCompressionType,
    DBRawIterator, ErrorKind, Options, ReadOptions, ReadTier, WriteBatch, WriteOptions, properties,
};

use super::read_latency::ReadLatency;
use super::reclaim::Reclaimer;
use super::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, SnapshotScan, Visit, Wait,
    WriteSet,
};
use crate::data_dir::Folder;
use crate::env::open_files_max;
use crate::error::{Outcome, Result};
use crate::format::stored_key::RowKind;
use crate::scan::{Order, Range, half_open};
use bulk::Tables;
use database::Database;

/// What RocksDB puts before a batch, and at most before each write in it.
const BATCH_HEADER_BYTES: usize = 12;
const RECORD_HEADER_BYTES: usize = 16;

/// On a small file system a compaction into the first level writes up to twenty buffers: the eight files
/// on which writers stop, and the level itself, which may have three times its due. The store's reserve
/// has room for twelve of them.
const FIRST_COMPACTION_BUFFERS: u64 = 8;

/// A table is compacted if half of its rows are tombstones, or half of any run of so many rows: scans step over them.
const TOMBSTONE_WINDOW_ROWS: usize = 32_768;

/// After so many reads it is asked again how large the store is.
const READS_BETWEEN_LOOKS: u32 = 4_096;

/// Sizes of RocksDB's memory.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// Bytes of uncompressed blocks kept for reads. More is faster up to the size of the data.
    pub block_cache_bytes: usize,
    /// Bytes of writes collected before they go to a sorted file, over all column families. One family collects half of it.
    pub write_buffer_bytes: usize,
    /// Whether it counts what it does, as cache hits: see [`EngineStats`]. Costs each call a little.
    pub counts: bool,
}

impl Default for Tuning {
    /// 256 MiB of blocks, 64 MiB of writes, nothing is counted.
    fn default() -> Self {
        Self { block_cache_bytes: 256 << 20, write_buffer_bytes: 64 << 20, counts: false }
    }
}

impl Tuning {
    /// The options of the database and of every column family in it.
    pub fn options(&self) -> Options {
        let mut blocks = BlockBasedOptions::default();
        // Its shards have at least 32 MiB, so they also hold the unpartitioned filters of older releases.
        blocks.set_block_cache(&Cache::new_hyper_clock_cache(self.block_cache_bytes, 0));
        blocks.set_bloom_filter(10.0, false);
        // A table of small rows has a filter and an index of several MiB. As single blocks, they would be read whole
        // after each eviction, and for every lookup if they exceed a shard of the cache.
        blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        blocks.set_partition_filters(true);
        blocks.set_pin_top_level_index_and_filter(true);
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);

        let mut options = Options::default();
        options.set_block_based_table_factory(&blocks);
        options.set_compression_type(DBCompressionType::Lz4);
        // One half is filled while the other is flushed.
        options.set_write_buffer_size(self.write_buffer_bytes / 2);
        options.set_db_write_buffer_size(self.write_buffer_bytes);
        // Most keys that are written are new, and most that are read have left the write buffer long ago.
        // The filters of all column families, empty ones too, count towards the size above.
        options.set_memtable_prefix_bloom_ratio(0.02);
        options.set_memtable_whole_key_filtering(true);
        options.set_max_total_wal_size(4 * self.write_buffer_bytes as u64);
        options.set_manifest_preallocation_size(64 << 10);
        options.add_compact_on_deletion_collector_factory(
            TOMBSTONE_WINDOW_ROWS,
            TOMBSTONE_WINDOW_ROWS / 2,
            0.5,
        );
        options.set_max_background_jobs(2);
        options.set_max_open_files(i32::try_from(open_files_max() / 4).unwrap_or(i32::MAX));
        options.set_keep_log_file_num(4);
        if self.counts {
            options.enable_statistics();
            options.set_statistics_level(StatsLevel::ExceptHistogramOrTimers);
        }
        options
    }
}

/// The RocksDB engine.
pub struct RocksDb {
    database: Database,
    tables: Tables,
    /// The counts of the database, if there are any.
    counts: Option<Options>,
    size: Size,
    latency: ReadLatency,
    reclaimer: Reclaimer,
    write_buffer_bytes: u64,
    read_cached: ReadOptions,
    read: ReadOptions,
    write_at_once: WriteOptions,
    write: WriteOptions,
    write_synced: WriteOptions,
    /// What the largest compactions need beyond the store's reserve.
    working_bytes: u64,
    /// The last write has met a full disk. RocksDB can't sync its log then; once there is room it begins
    /// another one.
    is_full: AtomicBool,
    // Last, so that the lock is held until the database is closed.
    folder: Folder,
}

impl RocksDb {
    /// Opens or creates the store in `path`, with memory sized by `tuning`.
    ///
    /// On a small file system the write buffer shrinks with it, so that there is room to flush it.
    pub fn open(path: &Path, tuning: Tuning) -> Result<Self> {
        let folder = Folder::open(path, "rocksdb")?;
        let write_buffer_bytes = tuning.write_buffer_bytes.min(folder.write_buffer_bytes_max());
        let mut options = Tuning { write_buffer_bytes, ..tuning }.options();
        let is_small = write_buffer_bytes < tuning.write_buffer_bytes;
        if is_small {
            bound_compactions(&mut options, write_buffer_bytes);
        }
        let working_bytes =
            if is_small { FIRST_COMPACTION_BUFFERS * write_buffer_bytes as u64 } else { 0 };
        options.create_if_missing(folder.is_new());
        options.create_missing_column_families(folder.is_new());
        let counts = tuning.counts.then(|| options.clone());
        let tables = Tables::new(folder.data(), options.clone()).map_err(|error| {
            folder.problem("what is left of new tables can't be removed", error)
        })?;
        let database = Database::open(options, ExpiryHorizon::opening(), &folder)?;
        folder.ready()?;

        let mut write_at_once = WriteOptions::default();
        write_at_once.set_no_slowdown(true);
        let mut write_synced = WriteOptions::default();
        write_synced.set_sync(true);
        let engine = Self {
            database,
            tables,
            counts,
            size: Size { cache_bytes: tuning.block_cache_bytes as u64, ..Size::default() },
            latency: ReadLatency::default(),
            reclaimer: Reclaimer::new(write_buffer_bytes as u64),
            write_buffer_bytes: write_buffer_bytes as u64,
            read_cached: read_options(Wait::Never),
            read: read_options(Wait::Allowed),
            write_at_once,
            write: WriteOptions::default(),
            write_synced,
            working_bytes,
            is_full: AtomicBool::new(false),
            folder,
        };
        engine.database.horizon.opened(&engine);
        Ok(engine)
    }

    fn walk_range(
        &self,
        range: &Range,
        order: Order,
        (wait, fills_cache): (Wait, bool),
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        let db = &*self.database.to_read()?;
        let mut options =
            read_options(if self.size.exceeds_cache(db) { wait } else { Wait::Allowed });
        options.fill_cache(fills_cache);
        walk_with(db, options, range, order, visit)
    }
}

/// Visits the rows of a range, read with `options`.
fn walk_with(
    db: &DB,
    mut options: ReadOptions,
    range: &Range,
    order: Order,
    visit: Visit<'_>,
) -> EngineResult<()> {
    let (start, end) = half_open(range);
    let family = family(db, &start)?;
    options.set_iterate_lower_bound(start);
    if let Some(end) = end {
        options.set_iterate_upper_bound(end);
    }
    walk(db.raw_iterator_cf_opt(family, options), order, visit).map(drop)
}

fn family<'a>(db: &'a DB, key: &[u8]) -> EngineResult<&'a ColumnFamily> {
    let kind = RowKind::of(key).map_err(EngineError::read)?;
    let family = db.cf_handle(kind.name());
    family.ok_or_else(|| EngineError::read(format!("no column family {}", kind.name())))
}

/// How many flushes and compactions have failed since the database was opened.
fn background_errors(db: &DB) -> EngineResult<u64> {
    let errors = db.property_int_value(properties::BACKGROUND_ERRORS);
    Ok(errors.map_err(EngineError::read)?.unwrap_or(0))
}

/// How large the files of the store are, compared with the cache for their blocks.
#[derive(Default)]
struct Size {
    cache_bytes: u64,
    reads: AtomicU32,
    exceeds_cache: AtomicBool,
}

impl Size {
    /// Whether the files were larger than the cache at the last look. Each read asks once.
    fn exceeds_cache(&self, db: &DB) -> bool {
        if self.reads.fetch_add(1, Ordering::Relaxed).is_multiple_of(READS_BETWEEN_LOOKS) {
            let bytes = |kind: RowKind| {
                let family = db.cf_handle(kind.name())?;
                db.property_int_value_cf(family, properties::LIVE_SST_FILES_SIZE).ok()?
            };
            // What isn't known counts as too large.
            let bytes = RowKind::ALL.iter().try_fold(0, |sum, kind| Some(sum + bytes(*kind)?));
            let exceeds = bytes.is_none_or(|bytes| bytes > self.cache_bytes);
            self.exceeds_cache.store(exceeds, Ordering::Relaxed);
        }
        self.exceeds_cache.load(Ordering::Relaxed)
    }
}

impl Engine for RocksDb {
    fn name(&self) -> &'static str {
        "rocksdb"
    }

    fn folder(&self) -> Option<&Path> {
        Some(self.folder.path())
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let db = &*self.database.to_read()?;
        let get = |options: &ReadOptions| {
            let value = db.get_pinned_cf_opt(family(db, key)?, key, options);
            value.map_err(|error| failed(error, EngineError::read))
        };
        let value = if self.size.exceeds_cache(db) {
            let may_read_files = wait == Wait::Allowed || self.latency.is_low();
            let options = if may_read_files { &self.read } else { &self.read_cached };
            self.latency.measure(|| get(options))
        } else {
            get(&self.read)
        };
        if let Some(value) = value? {
            found(&value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        let options = match (sync, wait) {
            (true, Wait::Never) => return Err(EngineError::WouldBlock),
            (true, Wait::Allowed) => &self.write_synced,
            (false, Wait::Never) => &self.write_at_once,
            (false, Wait::Allowed) => &self.write,
        };
        let db = self.database.to_write(wait, &self.folder)?;
        let mut batch = WriteBatch::with_capacity_bytes(
            BATCH_HEADER_BYTES + writes.bytes() + writes.len() * RECORD_HEADER_BYTES,
        );
        let mut of_kind = None;
        for (key, value) in writes.iter() {
            // Most batches are of one kind: its family is looked up once.
            let family = match of_kind {
                Some((kind, family)) if kind == key.first() => family,
                _ => family(db, key)?,
            };
            of_kind = Some((key.first(), family));
            match value {
                Some(value) => batch.put_cf(family, key, value),
                None => batch.delete_cf(family, key),
            }
        }
        let before = sync.then(|| db.latest_sequence_number());
        db.write_opt(batch, options).map_err(|error| {
            let is_full = error.as_ref().contains("No space left on device");
            self.is_full.fetch_or(is_full, Ordering::Relaxed);
            failed(error, EngineError::write)
        })?;
        if self.is_full.load(Ordering::Relaxed) {
            self.is_full.store(false, Ordering::Relaxed);
        }
        if let Some(before) = before {
            // Each write has a number, and these have greater ones than those before.
            self.folder.synced(before + writes.len() as u64);
        }
        Ok(())
    }

    fn can_bulk_load(&self) -> bool {
        true
    }

    fn bulk_load(&self, writes: &WriteSet) -> EngineResult<()> {
        let Some((first, _)) = writes.iter().next() else { return Ok(()) };
        let db = self.database.to_write(Wait::Allowed, &self.folder)?;
        self.tables.add(db, family(db, first)?, writes)
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        self.walk_range(range, order, (wait, true), visit)
    }

    fn scan_once(
        &self,
        range: &Range,
        order: Order,
        wait: Wait,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        self.walk_range(range, order, (wait, false), visit)
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        let db = &*self.database.to_read()?;
        let snapshot = db.snapshot();
        for kind in RowKind::ALL {
            let rows = snapshot.raw_iterator_cf(family(db, &[kind as u8])?);
            if walk(rows, Order::Ascending, visit)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn with_snapshot(&self, read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        let db = &*self.database.to_read()?;
        let snapshot = db.snapshot();
        read(&|range, order, visit| {
            let mut options = read_options(Wait::Allowed);
            options.set_snapshot(&snapshot);
            options.fill_cache(false);
            walk_with(db, options, range, order, visit)
        });
        Ok(())
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        if wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        let Some(db) = self.database.writable() else { return Ok(()) };
        let written = db.latest_sequence_number();
        if self.is_full.load(Ordering::Relaxed) {
            // RocksDB would take the error of its log for one that nothing mends.
            self.folder.sync_files("log").map_err(EngineError::write)?;
        } else {
            db.flush_wal(true).map_err(EngineError::write)?;
        }
        self.folder.synced(written);
        Ok(())
    }

    fn working_bytes(&self) -> u64 {
        self.working_bytes
    }

    fn stats(&self) -> EngineStats {
        self.database.to_read().map_or_else(
            |_closed| EngineStats::default(),
            |db| stats::of(&db, self.counts.as_ref()),
        )
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.database.horizon)
    }

    fn reclaim_space(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        self.reclaimer.pass(self, proceed)?;
        self.release_logs()
    }

    fn compact(&self) -> EngineResult<()> {
        self.compact_while(&|| true)
    }

    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        let db = self.database.to_write(Wait::Allowed, &self.folder)?;
        let failed_before = background_errors(db)?;
        let files = db.live_files().map_err(EngineError::read)?;
        for kind in RowKind::ALL {
            let family = family(db, &[kind as u8])?;
            let mut start = None;
            for end in compaction::ends(&files, kind.name()) {
                if !proceed() {
                    return Ok(());
                }
                db.compact_range_cf(family, start.as_ref(), end.as_ref());
                start = end;
            }
        }
        // The call itself doesn't tell.
        if background_errors(db)? > failed_before {
            return Err(EngineError::Failed {
                outcome: Outcome::NotApplied,
                source: "work in the background failed; RocksDB's file LOG says why".into(),
            });
        }
        Ok(())
    }
}

/// Keeps compactions small on a small file system: a file of a level and the ten that it overlaps in
/// the next fit into what the store keeps in reserve, and writers are held back before work piles up
/// that would not. On a large one bursts are worth more than the last GiB.
fn bound_compactions(options: &mut Options, write_buffer_bytes: usize) {
    let buffers = |count: usize| count * write_buffer_bytes;
    options.set_target_file_size_base(buffers(1) as u64);
    options.set_max_bytes_for_level_base(buffers(4) as u64);
    // RocksDB takes further files into a compaction up to twice as much.
    options.set_max_compaction_bytes(buffers(6) as u64);
    options.set_level_zero_slowdown_writes_trigger(6);
    options.set_level_zero_stop_writes_trigger(8);
    options.set_soft_pending_compaction_bytes_limit(buffers(8));
    options.set_hard_pending_compaction_bytes_limit(buffers(12));
}

fn read_options(wait: Wait) -> ReadOptions {
    let mut options = ReadOptions::default();
    if wait == Wait::Never {
        options.set_read_tier(ReadTier::BlockCache);
    }
    options
}

fn walk(
    mut rows: DBRawIterator<'_>,
    order: Order,
    visit: Visit<'_>,
) -> EngineResult<ControlFlow<()>> {
    match order {
        Order::Ascending => rows.seek_to_first(),
        Order::Descending => rows.seek_to_last(),
    }
    while let Some((key, value)) = rows.item() {
        if visit(key, value).is_break() {
            return Ok(ControlFlow::Break(()));
        }
        match order {
            Order::Ascending => rows.next(),
            Order::Descending => rows.prev(),
        }
    }
    rows.status().map_err(|error| failed(error, EngineError::read))?;
    Ok(ControlFlow::Continue(()))
}

/// RocksDB says *incomplete* for what it was told not to wait for.
fn failed(error: rocksdb::Error, other: fn(rocksdb::Error) -> EngineError) -> EngineError {
    match error.kind() {
        ErrorKind::Incomplete => EngineError::WouldBlock,
        _ => other(error),
    }
}
