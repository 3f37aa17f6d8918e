//! fjall: a log-structured merge tree in pure Rust.
//!
//! Each [`RowKind`] has its own keyspace, and all share one journal. A write is in the page cache when it is
//! acknowledged, or on disk with `sync`. Reads use a snapshot taken between commits, so they see each batch atomically
//! (`database`).
//!
//! # Blocking
//! fjall can't tell whether a read needs the disk. Reads run on the blocking pool, unless there are no tables or recent reads
//! were fast (`read_latency`). Scans also need the pool whenever the tables exceed the block cache. A write blocks during a sync, because both need the journal, and when flushes and
//! compactions are so far behind that fjall would stall it (`throttle`).
//!
//! # Corruption
//! Journals are validated before fjall reads them (`journal`). A torn tail may be the result of a power loss. If no
//! synced write is missing, the journal is truncated there and the store opens (`recovery`). `unflushed` detects a
//! journal that is gone, and `files` verifies the other files.
//!
//! # Caveats
//! - The journal is rotated after 64 MB, regardless of the file system's size. It is reset before a write is refused
//!   for lack of space, and by [`compact`](Engine::compact).
//! - fjall can't compact a key range. Expired and deleted rows are reclaimed by compacting their whole keyspace, once
//!   they are a third of it. That delays the keyspace's other compactions, and closing the store waits for it.
//! - fjall doesn't check for free space before it compacts, so the store keeps as much free as the tables occupy, up to
//!   4 GiB. Other processes can still fill the disk: see `reopen`.

mod database;
mod files;
mod filter;
mod journal;
mod reclaim;
mod recovery;
mod reopen;
#[cfg(test)]
mod tests;
mod throttle;
mod unflushed;

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use fjall::compaction::Leveled;
use fjall::config::PartitioningPolicy;
use fjall::{DatabaseBuilder, Iter, KeyspaceCreateOptions, PersistMode, Readable};
use parking_lot::{Mutex, RwLock};

use super::read_latency::ReadLatency;
use super::reclaim::Reclaimer;
use super::volume::{Directory, Volume};
use super::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, SnapshotScan, Verifier, Visit,
    Wait, WriteSet,
};
use crate::data_dir::Folder;
use crate::env::open_files_max;
use crate::error::Result;
use crate::format::stored_key::RowKind;
use crate::scan::{Order, Range, half_open, is_empty};
use database::Database;
use files::Depth;

/// The maximum number of open table files.
const CACHED_FILES_MAX: usize = 900;

/// Memory settings for fjall.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// Size of the block cache in bytes. Larger is faster, up to the size of the data. While all tables fit, reads run
    /// on the caller's thread.
    pub cache_bytes: u64,
    /// Size in bytes at which a keyspace's memtable is flushed.
    pub write_buffer_bytes: u64,
}

impl Default for Tuning {
    /// A block cache of 256 MiB and a write buffer of 64 MiB.
    fn default() -> Self {
        Self { cache_bytes: 256 << 20, write_buffer_bytes: 64 << 20 }
    }
}

impl Tuning {
    /// Returns the builder for a database in `path`.
    pub fn database(&self, path: &Path) -> DatabaseBuilder<fjall::Database> {
        // 64 MiB is fjall's minimum.
        let journals_bytes = (4 * self.write_buffer_bytes).max(64 << 20);
        fjall::Database::builder(path)
            .cache_size(self.cache_bytes)
            .max_cached_files(Some((open_files_max() / 4).clamp(16, CACHED_FILES_MAX)))
            .max_journaling_size(journals_bytes)
            .with_compaction_filter_factories(Arc::new(filter::by_keyspace(
                ExpiryHorizon::default(),
            )))
    }

    /// Returns the options for each keyspace.
    pub fn keyspace(&self) -> KeyspaceCreateOptions {
        // Tables are as large as the write buffer, as in fjall's defaults, so a small buffer means small compactions.
        let levels = Leveled::default().with_table_target_size(self.write_buffer_bytes);
        KeyspaceCreateOptions::default()
            .max_memtable_size(self.write_buffer_bytes)
            // A whole filter or index may exceed a shard of the cache, and would then be read for every lookup.
            .filter_block_partitioning_policy(PartitioningPolicy::all(true))
            .index_block_partitioning_policy(PartitioningPolicy::all(true))
            .compaction_strategy(Arc::new(levels))
    }
}

/// The fjall engine.
pub struct Fjall {
    /// `None` if the database was closed to reclaim space and reopening failed.
    database: RwLock<Option<Database>>,
    /// The damage that made the last reopening fail, if any.
    closed_by: Mutex<Option<String>>,
    /// One more than a lower bound on the sequence number of the last written batch.
    written: AtomicU64,
    /// Set if fjall hit a full disk or is closed. It then refuses writes until it is reopened.
    is_full: AtomicBool,
    /// Reopens after unexplained failures, which may or may not have been a full disk. Reset once a write buffer's
    /// worth of data has been written.
    reopened: AtomicU32,
    /// Serializes attempts to free disk space.
    freeing_space: Mutex<()>,
    /// Bytes of large writes in progress.
    in_flight: AtomicU64,
    tuning: Tuning,
    load: Load,
    latency: ReadLatency,
    /// Scans have their own, so that long ones don't move the point reads to the blocking pool.
    scan_latency: ReadLatency,
    reclaimer: Reclaimer,
    horizon: ExpiryHorizon,
    // Dropped last, so that the directory lock is held until the database is closed.
    dir: Folder,
}

/// Cached measurements of the database's size and load.
#[derive(Default)]
struct Load {
    tables_bytes: AtomicU64,
    is_stalled: AtomicBool,
    /// Bytes written since the last measurement.
    written_bytes: AtomicU64,
    /// Bytes written since obsolete tables were last released.
    unreleased_bytes: AtomicU64,
    /// Syncs in progress.
    syncs: AtomicUsize,
    /// Failed flushes and compactions since the store was opened.
    failures: AtomicU64,
    /// Total time that writers have waited for flushes and compactions.
    stalled_micros: AtomicU64,
}

impl Fjall {
    /// Opens or creates the store in `path`, with memory sized by `tuning`.
    ///
    /// On a small file system the write buffer is scaled down, so that there is space to flush it.
    pub fn open(path: &Path, tuning: Tuning) -> Result<Self> {
        let horizon = ExpiryHorizon::opening();
        Self::open_with(path, tuning, horizon.clone()).inspect(|engine| horizon.opened(engine))
    }

    fn open_with(path: &Path, tuning: Tuning, horizon: ExpiryHorizon) -> Result<Self> {
        let dir = Folder::open(path, "fjall")?;
        let write_buffer_bytes_max = dir.write_buffer_bytes_max() as u64;
        let write_buffer_bytes = tuning.write_buffer_bytes.min(write_buffer_bytes_max);
        let tuning = Tuning { write_buffer_bytes, ..tuning };
        if !dir.is_new() {
            recovery::check_files(&dir)?;
        }
        let (database, next) = recovery::open(&dir, &tuning, &horizon)?;
        dir.ready()?;
        let load = Load::default();
        load.measure(&database);
        Ok(Self {
            database: RwLock::new(Some(database)),
            closed_by: Mutex::default(),
            written: AtomicU64::new(next),
            is_full: AtomicBool::new(false),
            reopened: AtomicU32::new(0),
            freeing_space: Mutex::default(),
            in_flight: AtomicU64::new(0),
            tuning,
            load,
            latency: ReadLatency::default(),
            scan_latency: ReadLatency::default(),
            reclaimer: Reclaimer::new(write_buffer_bytes),
            horizon,
            dir,
        })
    }

    /// Runs `work` with the open database.
    fn with<T>(
        &self,
        wait: Wait,
        work: impl FnOnce(&Database) -> EngineResult<T>,
    ) -> EngineResult<T> {
        let database = match wait {
            Wait::Allowed => self.database.read(),
            Wait::Never => self.database.try_read().ok_or(EngineError::WouldBlock)?,
        };
        match &*database {
            Some(database) => work(database),
            None => Err(self.closed()),
        }
    }

    fn read<T>(
        &self,
        wait: Wait,
        work: impl FnOnce(&Database) -> EngineResult<T>,
    ) -> EngineResult<T> {
        if !self.exceeds_cache() {
            return self.read_measured(&self.scan_latency, wait, work);
        }
        wait.may_block()?;
        self.with(wait, work)
    }

    /// Reads on the caller's thread only while there are no tables, or recent reads were fast. Even tables that fit the
    /// cache aren't in it after a restart.
    fn read_measured<T>(
        &self,
        latency: &ReadLatency,
        wait: Wait,
        work: impl FnOnce(&Database) -> EngineResult<T>,
    ) -> EngineResult<T> {
        if self.load.tables_bytes.load(Ordering::Relaxed) == 0 {
            return self.with(wait, work);
        }
        if !latency.is_low() {
            wait.may_block()?;
        }
        latency.measure(|| self.with(wait, work))
    }

    fn exceeds_cache(&self) -> bool {
        self.load.tables_bytes.load(Ordering::Relaxed) > self.tuning.cache_bytes
    }
}

impl Load {
    fn measure(&self, database: &Database) {
        self.written_bytes.store(0, Ordering::Relaxed);
        self.tables_bytes.store(database.tables_bytes(), Ordering::Relaxed);
        self.is_stalled.store(database.is_stalled(), Ordering::Relaxed);
    }

    fn count_failure(&self) {
        self.failures.fetch_add(1, Ordering::Relaxed);
    }

    fn syncing<T>(&self, sync: impl FnOnce() -> T) -> T {
        self.syncs.fetch_add(1, Ordering::Relaxed);
        let synced = sync();
        self.syncs.fetch_sub(1, Ordering::Relaxed);
        synced
    }

    /// Returns whether a write might block.
    fn is_busy(&self) -> bool {
        self.syncs.load(Ordering::Relaxed) > 0 || self.is_stalled.load(Ordering::Relaxed)
    }
}

impl Engine for Fjall {
    fn name(&self) -> &'static str {
        "fjall"
    }

    fn folder(&self) -> Option<&Path> {
        Some(self.dir.path())
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let get = |database: &Database| {
            database.snapshot().get(database.keyspace(key)?, key).map_err(database::read_error)
        };
        if let Some(value) = self.read_measured(&self.latency, wait, get)? {
            found(&value);
        }
        Ok(())
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        let is_full = self.is_full.load(Ordering::Acquire);
        if wait == Wait::Never && (sync || is_full || self.load.is_busy()) {
            return Err(EngineError::WouldBlock);
        }
        if is_full {
            self.recover_from_full_disk()?;
        }
        self.with(wait, |database| {
            // The batch gets at least this sequence number.
            let written = database.next() + 1;
            let unflushed = sync.then(|| database.unflushed());
            let done = self.throttle(database, writes, wait).and_then(|_permit| match sync {
                true => self.load.syncing(|| database.write(writes, PersistMode::SyncAll)),
                false => database.write(writes, PersistMode::Buffer),
            });
            done.map_err(|error| self.diagnose(database, error, wait)).inspect_err(|error| {
                self.is_disk_full_error(error);
            })?;
            if let Some(unflushed) = unflushed {
                self.dir.synced(written);
                unflushed.save(self.dir.data());
            }
            self.written.fetch_max(written, Ordering::Relaxed);
            let bytes = writes.bytes() as u64;
            let written_bytes = self.load.written_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
            if written_bytes > self.tuning.write_buffer_bytes / 16 {
                self.load.measure(database);
                let unreleased = &self.load.unreleased_bytes;
                let bytes = unreleased.fetch_add(written_bytes, Ordering::Relaxed) + written_bytes;
                if bytes > self.tuning.write_buffer_bytes {
                    unreleased.store(0, Ordering::Relaxed);
                    self.reopened.store(0, Ordering::Relaxed);
                    database.release();
                }
            }
            Ok(())
        })
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        if is_empty(range) {
            return Ok(());
        }
        self.read(wait, |database| {
            let keyspace = database.keyspace(&half_open(range).0)?;
            let rows = database.snapshot().range(keyspace, range.clone());
            walk(rows, order, visit).map(drop)
        })
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.with(Wait::Allowed, |database| {
            let snapshot = database.snapshot();
            for kind in RowKind::ALL {
                let rows = snapshot.iter(database.keyspace(&[kind as u8])?);
                if walk(rows, Order::Ascending, visit)?.is_break() {
                    break;
                }
            }
            Ok(())
        })
    }

    fn with_snapshot(&self, read: &mut dyn FnMut(SnapshotScan<'_>)) -> EngineResult<()> {
        self.with(Wait::Allowed, |database| {
            let snapshot = database.snapshot();
            read(&|range, order, visit| {
                let keyspace = database.keyspace(&half_open(range).0)?;
                walk(snapshot.range(keyspace, range.clone()), order, visit).map(drop)
            });
            Ok(())
        })
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        wait.may_block()?;
        // Acknowledged writes are in the journals, whatever the state of the database.
        let sync_journals = || self.dir.sync_files("jnl").map_err(EngineError::write);
        let database = self.database.read();
        let Some(database) = &*database else { return sync_journals() };
        let unflushed = database.unflushed();
        let written = self.written.load(Ordering::Relaxed);
        self.load.syncing(|| {
            match database.sync().map_err(|error| self.diagnose(database, error, wait)) {
                Err(error) if error.is_damage() || self.is_disk_full_error(&error) => {
                    sync_journals()
                }
                synced => synced,
            }
        })?;
        self.dir.synced(written);
        unflushed.save(self.dir.data());
        self.load.measure(database);
        Ok(())
    }

    /// A compaction may include every table, and deletes the old files only at its end.
    fn working_bytes(&self) -> u64 {
        self.load.tables_bytes.load(Ordering::Relaxed)
    }

    fn make_room(&self, missing: u64) {
        if let Err(EngineError::Failed { source, .. }) = self.free_space(missing) {
            let path = self.dir.path().display();
            tracing::warn!(%path, error = %source, "failed to reclaim fjall's obsolete files on a full disk");
        }
    }

    fn stats(&self) -> EngineStats {
        EngineStats {
            background_errors: Some(self.load.failures.load(Ordering::Relaxed)),
            stalled: Some(Duration::from_micros(self.load.stalled_micros.load(Ordering::Relaxed))),
            // A closed database has no statistics.
            ..self.with(Wait::Never, |database| Ok(database.stats())).unwrap_or_default()
        }
    }

    fn volume(&self) -> Option<Box<dyn Volume>> {
        let (tuning, horizon) = (self.tuning, self.horizon.clone());
        let open = move |path: &Path| Self::open_with(path, tuning, horizon.clone());
        Some(Directory::of(self, self.dir.path(), open))
    }

    fn verifier(&self) -> Option<Box<dyn Verifier>> {
        Some(Box::new(files::checks(self.dir.data(), Depth::Everything)))
    }

    fn flush(&self) -> EngineResult<()> {
        self.try_reset_journal()
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    fn reclaim_space(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        // Also notices a failed flush or compaction while nothing is written.
        let is_healthy = self.with(Wait::Allowed, |database| {
            let checked = database.check().map_err(database::write_error);
            checked.map_err(|error| self.diagnose(database, error, Wait::Allowed))
        });
        if let Err(error) = is_healthy {
            return if error.is_damage() { Err(error) } else { Ok(()) };
        }
        self.with(Wait::Allowed, Database::delete_obsolete_tables)?;
        self.reclaimer.pass(self, proceed)
    }

    fn compact(&self) -> EngineResult<()> {
        self.compact_while(&|| true)
    }

    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        // Compaction writes new tables before it deletes the old ones, and a full disk would poison fjall.
        let spare = self.tuning.write_buffer_bytes;
        let check_space = |bytes| self.check_space(bytes);
        check_space(4 * spare)?;
        // Reopening drops the journal and the obsolete tables.
        self.try_reset_journal()?;
        self.with(Wait::Allowed, |database| database.compact(proceed, check_space))?;
        self.try_reset_journal()?;
        self.with(Wait::Allowed, |database| {
            self.load.measure(database);
            Ok(())
        })
    }
}

fn walk(mut rows: Iter, order: Order, visit: Visit<'_>) -> EngineResult<ControlFlow<()>> {
    let next = || match order {
        Order::Ascending => rows.next(),
        Order::Descending => rows.next_back(),
    };
    for row in std::iter::from_fn(next) {
        let (key, value) = row.into_inner().map_err(database::read_error)?;
        if visit(&key, &value).is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}
