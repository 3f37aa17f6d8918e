//! RocksDB, the default persistent engine.
//!
//! Each [`RowKind`] has its own column family. Blocks are compressed with LZ4. A read served by the memtables or the
//! block cache runs on the caller's thread. One that needs a file returns `WouldBlock`. The exception is a point read
//! while such reads have been fast, as they are from the page cache (`read_latency`). A write blocks only if it is synced,
//! during another synced write or a manual flush, or while RocksDB is stalling writers.
//!
//! `database` handles opening and recovery, `bulk` SST ingestion, `blobs` large values, and `filters` the layout of filters
//! and indexes. `manifest` and `table` verify those files.

mod blobs;
mod bulk;
mod compaction;
mod database;
mod ffi;
mod filters;
mod logs;
mod manifest;
mod reclaim;
mod stats;
mod table;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::thread::available_parallelism;

use parking_lot::Mutex;
use rocksdb::statistics::StatsLevel;
use rocksdb::{
    Cache, ColumnFamily, DB, DBCompressionType, DBRawIterator, ErrorKind, Options, ReadOptions,
    ReadTier, WriteBatch, WriteOptions, properties,
};

use super::file_check::{FileChecks, io_error};
use super::read_latency::ReadLatency;
use super::reclaim::{Lsm, Reclaimer};
use super::volume::{Directory, Volume};
use super::write_set::Mutation;
use super::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, SnapshotScan, Verifier, Visit,
    Wait, WriteSet,
};
use crate::data_dir::Folder;
use crate::data_dir::space::{DiskReserve, LARGE_BUFFER_BYTES, is_disk_full};
use crate::data_dir::sync_position::Synced;
use crate::env::open_files_max;
use crate::error::Result;
use crate::format::stored_key::RowKind;
use crate::scan::{Order, Range, half_open};
use blobs::{BlobCheck, LevelSizes, Levels, Schedule, Usage};
use bulk::BulkLoader;
use compaction::Purpose;
use database::Database;
use filters::Filters;
use manifest::Manifest;
use table::TableCheck;

/// The size of a write batch's header, and the maximum overhead per write in it.
const BATCH_HEADER_BYTES: usize = 12;
const RECORD_HEADER_BYTES: usize = 16;

/// On a small file system a compaction into level 1 writes up to twenty buffers: the eight level-0 files at which
/// writes stop, and level 1 itself at up to three times its target size. The store's reserve covers twelve of them.
const FIRST_COMPACTION_BUFFERS: u64 = 8;

/// The largest write buffer. The reserve of a large file system has space to flush it beside a compaction.
const WRITE_BUFFER_BYTES_MAX: usize = 2 * LARGE_BUFFER_BYTES as usize;

/// The smallest target size of a table. Smaller tables would need too many open files.
const TABLE_BYTES_MIN: u64 = 32 << 20;

/// One flush and one compaction can always run concurrently. The store's reserve covers them.
const JOBS_MIN: u64 = 2;
const JOBS_MAX: u64 = 8;
/// The disk space for each further job: one file and the eleven that it may overlap.
const JOB_DISK_BYTES: u64 = 12 * LARGE_BUFFER_BYTES;

/// A table is compacted if half of its rows, or half of any run of this many rows, are tombstones, which slow down
/// scans.
const TOMBSTONE_WINDOW_ROWS: usize = 32_768;

/// Memory and statistics settings for RocksDB.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// Size of the cache of uncompressed blocks in bytes. Larger is faster, up to the size of the data.
    pub block_cache_bytes: usize,
    /// Total memtable size in bytes across all column families. One memtable holds half of it.
    pub write_buffer_bytes: usize,
    /// Whether to collect statistics such as cache hits (see [`EngineStats`]). Adds a small cost to each call.
    pub counts: bool,
}

impl Default for Tuning {
    /// A block cache of 256 MiB, a write buffer of 64 MiB, and no statistics.
    fn default() -> Self {
        Self { block_cache_bytes: 256 << 20, write_buffer_bytes: 64 << 20, counts: false }
    }
}

impl Tuning {
    /// Returns the options for the database and each column family.
    pub fn options(&self) -> Options {
        let mut blocks = filters::table_format(filters::needs_partitions(self.block_cache_bytes));
        // The cache's shards have at least 32 MiB, so they hold whole filters too.
        blocks.set_block_cache(&Cache::new_hyper_clock_cache(self.block_cache_bytes, 0));
        blocks.set_pin_top_level_index_and_filter(true);
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);

        let mut options = Options::default();
        options.set_block_based_table_factory(&blocks);
        options.set_compression_type(DBCompressionType::Lz4);
        // One half is filled while the other is flushed. Quarters are no faster and write 28% more bytes, and several
        // smaller memtables could leave an undetected gap in the WAL after a power loss. The memtable stays a skip
        // list, because `HashSkipList` by bucket costs more than it saves.
        options.set_write_buffer_size(self.write_buffer_bytes / 2);
        options.set_db_write_buffer_size(self.write_buffer_bytes);
        set_level_sizes(&mut options, self.level_sizes());
        blobs::configure(&mut options);
        // Most lookups miss the memtable, so a bloom filter pays off. The filters of all column families, even empty
        // ones, count towards the size above.
        options.set_memtable_prefix_bloom_ratio(0.02);
        options.set_memtable_whole_key_filtering(true);
        options.set_max_total_wal_size(4 * LARGE_BUFFER_BYTES.min(self.write_buffer_bytes as u64));
        options.set_manifest_preallocation_size(64 << 10);
        options.add_compact_on_deletion_collector_factory(
            TOMBSTONE_WINDOW_ROWS,
            TOMBSTONE_WINDOW_ROWS / 2,
            0.5,
        );
        options.set_max_background_jobs(JOBS_MIN as i32);
        options.set_max_open_files(i32::try_from(open_files_max() / 4).unwrap_or(i32::MAX));
        options.set_keep_log_file_num(4);
        // Writing tables back gradually lowers the p99 of synced writes by a third. A rate limiter gains no more.
        options.set_bytes_per_sync(1 << 20);
        if self.counts {
            options.enable_statistics();
            options.set_statistics_level(StatsLevel::ExceptHistogramOrTimers);
        }
        options
    }

    /// Each compaction of level 0 rewrites the whole next level. With RocksDB's default of 256 MiB for that level,
    /// compactions take half of the CPU time of a load in key order.
    fn level_sizes(&self) -> LevelSizes {
        let table_bytes = (self.write_buffer_bytes as u64 / 2).max(TABLE_BYTES_MIN);
        LevelSizes { table_bytes, first_level_bytes: table_bytes }
    }
}

/// The RocksDB engine.
pub struct RocksDb {
    database: Database,
    tuning: Tuning,
    tables: BulkLoader,
    /// The options that hold the statistics, if they are enabled.
    counts: Option<Options>,
    filters: Filters,
    levels: Levels,
    blob_schedules: Mutex<BTreeMap<RowKind, Schedule>>,
    latency: ReadLatency,
    reclaimer: Reclaimer,
    write_buffer_bytes: u64,
    read_cached: ReadOptions,
    read: ReadOptions,
    write_nonblocking: WriteOptions,
    write: WriteOptions,
    write_synced: WriteOptions,
    /// Disk space that the largest compactions need beyond the store's reserve.
    working_bytes: u64,
    /// Whether the last write hit a full disk. RocksDB then can't sync its log, and starts a new one once there is
    /// space.
    is_full: AtomicBool,
    /// The number of running synced writes and manual flushes. They hold up all other writers while they sync.
    syncs: AtomicU32,
    /// Serializes manual compactions.
    compacting: Mutex<()>,
    manifest_synced: Synced,
    // Dropped last, so that the directory lock is held until the database is closed.
    dir: Folder,
}

impl RocksDb {
    /// Opens or creates the store in `path`, with memory sized by `tuning`.
    ///
    /// The write buffer has at most 128 MiB. On a small file system it is scaled down, so that there is space to flush it.
    pub fn open(path: &Path, tuning: Tuning) -> Result<Self> {
        let horizon = ExpiryHorizon::opening();
        Self::open_with(path, tuning, horizon.clone()).inspect(|engine| horizon.opened(engine))
    }

    fn open_with(path: &Path, tuning: Tuning, horizon: ExpiryHorizon) -> Result<Self> {
        let dir = Folder::open(path, "rocksdb")?;
        let disk_allows = dir.write_buffer_bytes_max();
        let is_small = disk_allows < tuning.write_buffer_bytes.min(LARGE_BUFFER_BYTES as usize);
        let most = if is_small { disk_allows } else { WRITE_BUFFER_BYTES_MAX };
        let write_buffer_bytes = tuning.write_buffer_bytes.min(most);
        let fitted = Tuning { write_buffer_bytes, ..tuning };
        let mut options = fitted.options();
        let level_sizes = match is_small {
            true => bound_compactions(&mut options, write_buffer_bytes),
            false => fitted.level_sizes(),
        };
        let disk_bytes = DiskReserve::new(Some(dir.path())).room().map_or(0, |disk| disk.total);
        let cores = available_parallelism().map_or(1, usize::from);
        let jobs = background_jobs(cores, tuning.block_cache_bytes, disk_bytes);
        options.set_max_background_jobs(jobs as i32);
        let working_bytes = match is_small {
            true => FIRST_COMPACTION_BUFFERS * write_buffer_bytes as u64,
            false => (jobs - JOBS_MIN) * JOB_DISK_BYTES,
        };
        options.create_if_missing(dir.is_new());
        options.create_missing_column_families(dir.is_new());
        let counts = tuning.counts.then(|| options.clone());
        let tables = BulkLoader::new(dir.data(), bulk_options(&options))
            .map_err(|error| dir.problem("can't remove partial SST files", error))?;
        let database = Database::open(options, horizon, &dir)?;
        dir.ready()?;

        let mut write_nonblocking = WriteOptions::default();
        write_nonblocking.set_no_slowdown(true);
        let mut write_synced = WriteOptions::default();
        write_synced.set_sync(true);
        // A larger buffer is no reason to keep more garbage on disk.
        let reclaim_unit = LARGE_BUFFER_BYTES.min(write_buffer_bytes as u64);
        let engine = Self {
            database,
            tuning,
            tables,
            counts,
            filters: Filters::new(tuning.block_cache_bytes),
            levels: Levels::new(level_sizes),
            blob_schedules: Mutex::default(),
            latency: ReadLatency::default(),
            reclaimer: Reclaimer::new(reclaim_unit),
            write_buffer_bytes: reclaim_unit,
            read_cached: read_options(Wait::Never),
            read: read_options(Wait::Allowed),
            write_nonblocking,
            write: WriteOptions::default(),
            write_synced,
            working_bytes,
            is_full: AtomicBool::new(false),
            syncs: AtomicU32::new(0),
            compacting: Mutex::default(),
            manifest_synced: Synced::of(dir.data()),
            dir,
        };
        engine.note_manifest();
        engine.adapt_to_size();
        Ok(engine)
    }

    fn note_manifest(&self) {
        manifest::note_synced(self.dir.data(), &self.manifest_synced);
    }

    /// Runs a call that holds up all writers, and keeps writes off the runtime's threads in that time.
    fn syncing<T>(&self, call: impl FnOnce() -> T) -> T {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        let result = call();
        self.syncs.fetch_sub(1, Ordering::Relaxed);
        result
    }

    /// Completes a sync of the log up to the write `number`.
    fn finish_sync(&self, number: u64) -> EngineResult<()> {
        self.dir.flush_drive().map_err(EngineError::write)?;
        self.dir.synced(number);
        Ok(())
    }

    fn file_checks(&self) -> io::Result<FileChecks> {
        let (handle, data) = (self.database.downgrade(), self.dir.data());
        let mut checks: FileChecks = vec![Box::new(Manifest::current(data)?)];
        let Some(db) = handle.upgrade() else { return Ok(checks) };
        for file in db.live_files().map_err(io::Error::other)? {
            checks.push(Box::new(TableCheck::new(handle.clone(), data, file)));
        }
        for kind in RowKind::ALL {
            checks.extend(BlobCheck::all(&db, data, kind).map_err(io_error)?);
        }
        Ok(checks)
    }

    fn adapt_to_size(&self) {
        let Some(db) = self.database.writable() else { return };
        let adapt = || {
            self.database.blobs.measure(db)?;
            self.levels.adapt(db)?;
            self.filters.adapt(db, Usage::of(db, &RowKind::ALL)?.table_bytes)
        };
        if let Err(EngineError::Failed { source, .. }) = adapt() {
            tracing::warn!(error = %source, "can't adapt RocksDB's options to its size; will retry");
        }
    }

    fn enable_blob_files(&self) {
        if let Some(db) = self.database.writable()
            && let Err(EngineError::Failed { source, .. }) = self.database.blobs.enable(db)
        {
            tracing::warn!(error = %source, "can't turn on RocksDB's blob files; will retry");
        }
    }

    fn walk_range(
        &self,
        range: &Range,
        order: Order,
        (wait, fills_cache): (Wait, bool),
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        let db = &*self.database.to_read()?;
        let mut options = read_options(wait);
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

/// Returns the number of failed flushes and compactions since the database was opened.
fn background_errors(db: &DB) -> EngineResult<u64> {
    let errors = db.property_int_value(properties::BACKGROUND_ERRORS);
    Ok(errors.map_err(EngineError::read)?.unwrap_or(0))
}

/// Fails if a compaction has met damage. RocksDB reveals that only by refusing writes, even an empty one.
fn check_damage(db: &DB) -> EngineResult<()> {
    if background_errors(db)? == 0 {
        return Ok(());
    }
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options.set_no_slowdown(true);
    match db.write_opt(WriteBatch::default(), &options).map_err(|it| failed(it, EngineError::read))
    {
        Err(error) if error.is_damage() => Err(error),
        _ => Ok(()),
    }
}

impl Engine for RocksDb {
    fn name(&self) -> &'static str {
        "rocksdb"
    }

    fn folder(&self) -> Option<&Path> {
        Some(self.dir.path())
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let db = &*self.database.to_read()?;
        let get = |options: &ReadOptions| {
            let value = db.get_pinned_cf_opt(family(db, key)?, key, options);
            value.map_err(read_failed)
        };
        let from_files = || self.latency.measure(|| get(&self.read));
        let value = match wait {
            Wait::Allowed => from_files(),
            // Cache hits aren't measured, because they would hide a slow disk.
            Wait::Never => match get(&self.read_cached) {
                Err(EngineError::WouldBlock) if self.latency.is_low() => from_files(),
                cached => cached,
            },
        };
        if let Some(value) = value? {
            found(&value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        if self.syncs.load(Ordering::Relaxed) > 0 {
            wait.may_block()?;
        }
        let options = match (sync, wait) {
            (true, Wait::Never) => return Err(EngineError::WouldBlock),
            (true, Wait::Allowed) => &self.write_synced,
            (false, Wait::Never) => &self.write_nonblocking,
            (false, Wait::Allowed) => &self.write,
        };
        let db = self.database.to_write(wait, &self.dir)?;
        let mut batch = WriteBatch::with_capacity_bytes(
            BATCH_HEADER_BYTES + writes.bytes() + writes.len() * RECORD_HEADER_BYTES,
        );
        let mut of_kind = None;
        for (key, mutation) in writes.mutations() {
            // Most batches are of one kind: its family is looked up once.
            let family = match of_kind {
                Some((kind, family)) if kind == key.first() => family,
                _ => family(db, key)?,
            };
            of_kind = Some((key.first(), family));
            match mutation {
                Mutation::Put(value) => {
                    self.database.blobs.note_put(key, value);
                    batch.put_cf(family, key, value);
                }
                Mutation::Delete => batch.delete_cf(family, key),
                Mutation::DeleteThrough(last) => {
                    batch.delete_range_cf(family, key, &[last, &[0]].concat());
                }
            }
        }
        // Each record takes one sequence number, greater than all earlier ones.
        let synced = sync.then(|| db.latest_sequence_number() + batch.len() as u64);
        let write = || db.write_opt(batch, options);
        let written = if sync { self.syncing(write) } else { write() };
        written.map_err(|error| {
            self.is_full.fetch_or(is_disk_full(&error), Ordering::Relaxed);
            failed(error, EngineError::write)
        })?;
        if self.is_full.load(Ordering::Relaxed) {
            self.is_full.store(false, Ordering::Relaxed);
        }
        synced.map_or(Ok(()), |synced| self.finish_sync(synced))
    }

    fn can_bulk_load(&self) -> bool {
        true
    }

    fn bulk_load(&self, writes: &WriteSet) -> EngineResult<()> {
        let Some((first, _)) = writes.iter().next() else { return Ok(()) };
        let db = self.database.to_write(Wait::Allowed, &self.dir)?;
        self.tables.add(db, family(db, first)?, writes).inspect(|()| self.note_manifest())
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
        wait.may_block()?;
        let Some(db) = self.database.writable() else { return Ok(()) };
        let written = db.latest_sequence_number();
        if self.is_full.load(Ordering::Relaxed) {
            // RocksDB would treat a failed log sync as unrecoverable.
            self.dir.sync_files("log").map_err(EngineError::write)?;
        } else {
            // This also works while a failed compaction makes RocksDB refuse writes.
            db.flush_wal(true).map_err(EngineError::write)?;
        }
        self.finish_sync(written)
    }

    fn working_bytes(&self) -> u64 {
        self.working_bytes + self.database.blobs.relocating_bytes()
    }

    fn stats(&self) -> EngineStats {
        self.database.to_read().map_or_else(
            |_closed| EngineStats::default(),
            |db| stats::of(&db, self.counts.as_ref()),
        )
    }

    fn volume(&self) -> Option<Box<dyn Volume>> {
        let (tuning, horizon) = (self.tuning, self.database.horizon.clone());
        let open = move |path: &Path| Self::open_with(path, tuning, horizon.clone());
        Some(Directory::of(self, self.dir.path(), open))
    }

    fn verifier(&self) -> Option<Box<dyn Verifier>> {
        // A read-only handle would keep listing the tables that its successor has compacted.
        self.database.writable()?;
        Some(Box::new(self.file_checks()))
    }

    fn flush(&self) -> EngineResult<()> {
        self.flush_all()
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.database.horizon)
    }

    fn reclaim_space(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        self.note_manifest();
        self.enable_blob_files();
        self.adapt_to_size();
        self.reclaimer.pass(self, proceed)?;
        self.reclaim_blobs(proceed)?;
        self.release_logs()
    }

    fn compact(&self) -> EngineResult<()> {
        self.compact_while(&|| true)
    }

    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        self.database.to_write(Wait::Allowed, &self.dir)?;
        self.enable_blob_files();
        for kind in RowKind::ALL {
            self.compact_kind(kind, [None, None], Purpose::Purge, proceed)?;
        }
        self.purge_blobs(proceed)
    }
}

/// Returns the number of concurrent flushes and compactions: one per two cores, per 128 MiB of block cache and per 64 GiB
/// of the file system, whichever is least. RocksDB runs a second compaction only while it is behind.
fn background_jobs(cores: usize, cache_bytes: usize, disk_bytes: u64) -> u64 {
    let jobs = (cores / 2).min(cache_bytes / (128 << 20)) as u64;
    jobs.min(disk_bytes / (64 << 30)).clamp(JOBS_MIN, JOBS_MAX)
}

/// Keeps compactions small on a small file system. One file and the ten that it overlaps on the next level must fit in
/// the store's reserve, and writers are stalled before more work than that piles up. On a large file system, absorbing
/// bursts matters more than the last GiB.
fn bound_compactions(options: &mut Options, write_buffer_bytes: usize) -> LevelSizes {
    let buffers = |count: usize| count * write_buffer_bytes;
    let sizes = LevelSizes { table_bytes: buffers(1) as u64, first_level_bytes: buffers(4) as u64 };
    set_level_sizes(options, sizes);
    // RocksDB may expand a compaction to twice this size.
    options.set_max_compaction_bytes(buffers(6) as u64);
    options.set_level_zero_slowdown_writes_trigger(6);
    options.set_level_zero_stop_writes_trigger(8);
    options.set_soft_pending_compaction_bytes_limit(buffers(8));
    options.set_hard_pending_compaction_bytes_limit(buffers(12));
    sizes
}

fn set_level_sizes(options: &mut Options, sizes: LevelSizes) {
    options.set_target_file_size_base(sizes.table_bytes);
    options.set_blob_file_size(sizes.table_bytes);
    options.set_max_bytes_for_level_base(sizes.first_level_bytes);
}

/// Returns the options for ingested tables. They always get partitions, because a load may be of any size.
fn bulk_options(options: &Options) -> Options {
    let (mut options, mut blocks) = (options.clone(), filters::table_format(true));
    blocks.disable_cache();
    options.set_block_based_table_factory(&blocks);
    options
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
    rows.status().map_err(read_failed)?;
    Ok(ControlFlow::Continue(()))
}

/// Converts an error. RocksDB returns `Incomplete` for a call that would block.
fn failed(error: rocksdb::Error, other: fn(rocksdb::Error) -> EngineError) -> EngineError {
    match error.kind() {
        ErrorKind::Incomplete => EngineError::WouldBlock,
        ErrorKind::Corruption => other(error).into_damage(),
        _ if database::blames_file(&error) => other(error).into_damage(),
        _ => other(error),
    }
}

fn read_failed(error: rocksdb::Error) -> EngineError {
    match database::is_unreadable(&error) {
        true => EngineError::read(error).into_damage(),
        false => failed(error, EngineError::read),
    }
}
