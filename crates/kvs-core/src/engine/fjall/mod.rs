//! fjall: a log-structured merge tree in pure Rust.
//!
//! Each [`RowKind`] has its keyspace. A write goes to one journal for all keyspaces, and from there
//! to the page cache, before it is acknowledged; with `sync`, to the disk. Reads go through a
//! snapshot, taken between commits, so that they see all of a batch or nothing of it (`database`).
//!
//! # Waiting
//! fjall can't say whether a read would need the disk. So reads are answered at once while the
//! tables of the whole store are no larger than the cache, and wait otherwise; memtables are in
//! memory anyway. Point reads are also answered at once while they have been fast (`read_latency`).
//! A write waits while a sync is under way, as both need the journal, and when
//! flushes and compactions have fallen so far behind that fjall would hold the writer back (`writers`).
//!
//! # A damaged journal
//! Journals are read before fjall reads them (`journal`). Where one breaks off there may have been a loss of
//! power: then it is cut there, if no synced write is missing, and the store opens.
//!
//! # Caveats
//! - The journal is rotated after 64 MB, whatever the size of the file system. It is begun anew before a write
//!   is refused for want of room, and by [`compact`](Engine::compact).
//! - fjall can't compact a key range. Expired and deleted rows are reclaimed by compacting their whole keyspace, once they are
//!   a third of it. That holds up the keyspace's other compactions, and closing the store waits for it.
//! - fjall doesn't look whether there is room for merging tables, so the store keeps as much free as
//!   the tables take, up to 4 GiB. It may meet a full disk all the same, because others filled it: see `room`.

mod database;
mod filter;
mod journal;
mod reclaim;
mod reopen;
#[cfg(test)]
mod tests;
mod writers;

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, TryLockError, TryLockResult};
use std::time::Duration;

use fjall::compaction::Leveled;
use fjall::config::PartitioningPolicy;
use fjall::{DatabaseBuilder, Iter, KeyspaceCreateOptions, PersistMode, Readable};

use super::read_latency::ReadLatency;
use super::reclaim::Reclaimer;
use super::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, SnapshotScan, Visit, Wait,
    WriteSet,
};
use crate::data_dir::Folder;
use crate::env::open_files_max;
use crate::error::Result;
use crate::format::stored_key::RowKind;
use crate::scan::{Order, Range, half_open, is_empty};
use database::Database;
use journal::Journal;
use writers::Turns;

/// Most files of tables that are kept open.
const CACHED_FILES_MAX: usize = 900;

/// Sizes of fjall's memory.
#[derive(Clone, Copy, Debug)]
pub struct Tuning {
    /// Bytes of blocks kept for reads. More is faster up to the size of the data; while all tables
    /// fit in here, reads are answered on the caller's thread.
    pub cache_bytes: u64,
    /// Bytes of writes that each keyspace collects before they go to a sorted file.
    pub write_buffer_bytes: u64,
}

impl Default for Tuning {
    /// 256 MiB of blocks, 64 MiB of writes.
    fn default() -> Self {
        Self { cache_bytes: 256 << 20, write_buffer_bytes: 64 << 20 }
    }
}

impl Tuning {
    /// The builder of a database in `path`.
    pub fn database(&self, path: &Path) -> DatabaseBuilder<fjall::Database> {
        // 64 MiB is the least that fjall takes.
        let journals_bytes = (4 * self.write_buffer_bytes).max(64 << 20);
        fjall::Database::builder(path)
            .cache_size(self.cache_bytes)
            .max_cached_files(Some((open_files_max() / 4).clamp(16, CACHED_FILES_MAX)))
            .max_journaling_size(journals_bytes)
            .with_compaction_filter_factories(Arc::new(filter::by_keyspace(
                ExpiryHorizon::default(),
            )))
    }

    /// The options of every keyspace in it.
    pub fn keyspace(&self) -> KeyspaceCreateOptions {
        // Tables are as large as the buffer, as in fjall's defaults: where that is small, so are
        // compactions.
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
    /// `None` after it was closed to give back room and could not be opened again.
    database: RwLock<Option<Database>>,
    /// Some batch that was written has the number before this one, or a greater one.
    written: AtomicU64,
    /// fjall has met a full disk, or is closed, and takes no writes until it is opened again.
    is_full: AtomicBool,
    /// How often it was opened again after a failure that may have been a full disk, or anything else, since a write
    /// buffer was written.
    reopened: AtomicU32,
    /// Held by who makes room.
    making_room: Mutex<()>,
    /// How much of larger writes is under way.
    turns: Turns,
    tuning: Tuning,
    load: Load,
    latency: ReadLatency,
    reclaimer: Reclaimer,
    horizon: ExpiryHorizon,
    // Last, so that the lock is held until the database is closed.
    folder: Folder,
}

/// What is known of how busy the database is and how large.
#[derive(Default)]
struct Load {
    tables_bytes: AtomicU64,
    holds_writers_back: AtomicBool,
    /// Bytes written since the above were taken.
    written_bytes: AtomicU64,
    /// Bytes written since merged tables were let go.
    unreleased_bytes: AtomicU64,
    /// Syncs under way.
    syncs: AtomicUsize,
    /// Failed flushes and compactions since the store was opened.
    failures: AtomicU64,
    /// How long writers have waited for flushes and compactions, all together.
    stalled_micros: AtomicU64,
}

impl Fjall {
    /// Opens or creates the store in `path`, with memory sized by `tuning`.
    ///
    /// On a small file system the write buffer shrinks with it, so that there is room to flush it.
    pub fn open(path: &Path, tuning: Tuning) -> Result<Self> {
        let folder = Folder::open(path, "fjall")?;
        let write_buffer_bytes_max = folder.write_buffer_bytes_max() as u64;
        let write_buffer_bytes = tuning.write_buffer_bytes.min(write_buffer_bytes_max);
        let tuning = Tuning { write_buffer_bytes, ..tuning };
        if !folder.is_new()
            && let Some(missing) = database::missing_file(folder.data())
        {
            return Err(folder.problem("a file of fjall is missing", missing));
        }
        let horizon = ExpiryHorizon::opening();
        let (database, next) = open_database(&folder, &tuning, &horizon)?;
        folder.ready()?;
        let load = Load::default();
        load.measure(&database);
        let engine = Self {
            database: RwLock::new(Some(database)),
            written: AtomicU64::new(next),
            is_full: AtomicBool::new(false),
            reopened: AtomicU32::new(0),
            making_room: Mutex::default(),
            turns: Turns::default(),
            tuning,
            load,
            latency: ReadLatency::default(),
            reclaimer: Reclaimer::new(write_buffer_bytes),
            horizon,
            folder,
        };
        engine.horizon.opened(&engine);
        Ok(engine)
    }

    /// Does `work` on the database.
    fn with<T>(
        &self,
        wait: Wait,
        work: impl FnOnce(&Database) -> EngineResult<T>,
    ) -> EngineResult<T> {
        let database = match wait {
            Wait::Allowed => self.database.read().unwrap_or_else(PoisonError::into_inner),
            Wait::Never => at_once(self.database.try_read())?,
        };
        match &*database {
            Some(database) => work(database),
            None => Err(EngineError::read(
                "it was closed to give back room and could not be opened again; the next write tries to",
            )),
        }
    }

    fn read<T>(
        &self,
        wait: Wait,
        work: impl FnOnce(&Database) -> EngineResult<T>,
    ) -> EngineResult<T> {
        if wait == Wait::Never && self.exceeds_cache() {
            return Err(EngineError::WouldBlock);
        }
        self.with(wait, work)
    }

    /// Counts a failed flush or compaction. fjall reveals one only by refusing writes, until it is opened again.
    fn count_poisoning(&self, database: &Database, error: &EngineError) {
        let EngineError::Failed { source, .. } = error else { return };
        if matches!(source.downcast_ref(), Some(fjall::Error::Poisoned)) && database.note_poisoned()
        {
            self.load.count_failure();
        }
    }

    fn exceeds_cache(&self) -> bool {
        self.load.tables_bytes.load(Ordering::Relaxed) > self.tuning.cache_bytes
    }
}

/// A lock that is free. Who panics while holding it leaves all as it was.
fn at_once<T>(lock: TryLockResult<T>) -> EngineResult<T> {
    match lock {
        Ok(held) => Ok(held),
        Err(TryLockError::Poisoned(held)) => Ok(held.into_inner()),
        Err(TryLockError::WouldBlock) => Err(EngineError::WouldBlock),
    }
}

/// Opens the database, if it has all that was synced. Gives the number after that of the last batch in its
/// journals.
fn open_database(
    folder: &Folder,
    tuning: &Tuning,
    horizon: &ExpiryHorizon,
) -> Result<(Database, u64)> {
    let next = mend_journals(folder)?;
    let database = Database::open(folder.data(), tuning, horizon)
        .map_err(|error| folder.problem("fjall can't open its data", error))?;
    if folder.accepts_loss() && database.has_writes_from(next) {
        folder.check_gap()?;
    }
    // fjall syncs what it finds.
    folder.synced(next);
    Ok((database, next))
}

/// Cuts journals where they break off, if no synced write is missing. Gives the number after that of the last
/// batch in them; 0 if the last journal has none, as the others go once what they hold is in tables.
fn mend_journals(folder: &Folder) -> Result<u64> {
    let problem = |error| folder.problem("a journal can't be read", error);
    let (mut next, mut torn, mut broken) = (0, 0, Vec::new());
    let (mut is_fresh, mut is_last_empty, mut has_gap) = (true, true, false);
    for path in database::journals(folder.data()).map_err(problem)? {
        let journal = Journal::read(&path).map_err(problem)?;
        is_fresh &= journal.valid_bytes == 0 && journal.has_room && !journal.is_broken;
        is_last_empty = journal.valid_bytes == 0;
        has_gap |= !broken.is_empty() && !is_last_empty;
        // What follows a gap doesn't count.
        if broken.is_empty() {
            next = next.max(journal.next);
            torn = journal.torn.unwrap_or(0);
        }
        if journal.is_broken {
            broken.push((path, journal.valid_bytes));
        }
    }
    if !folder.knows_synced() {
        return Ok(if is_last_empty { 0 } else { next });
    }
    if has_gap {
        // fjall syncs a journal before it begins the next one.
        folder.check_gap()?;
    }
    if !is_fresh {
        // What was written before the batch that is torn is in the journals, or in tables.
        folder.check_synced(Some(next.max(torn)))?;
    }
    if is_last_empty {
        folder.forget_synced().map_err(problem)?;
        next = 0;
    }
    for (path, valid_bytes) in broken {
        folder.breaks_off(&path.display());
        database::cut_journal(&path, valid_bytes).map_err(problem)?;
    }
    Ok(next)
}

impl Load {
    fn measure(&self, database: &Database) {
        self.written_bytes.store(0, Ordering::Relaxed);
        self.tables_bytes.store(database.tables_bytes(), Ordering::Relaxed);
        self.holds_writers_back.store(database.holds_writers_back(), Ordering::Relaxed);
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

    /// Whether a write might have to wait.
    fn is_busy(&self) -> bool {
        self.syncs.load(Ordering::Relaxed) > 0 || self.holds_writers_back.load(Ordering::Relaxed)
    }
}

impl Engine for Fjall {
    fn name(&self) -> &'static str {
        "fjall"
    }

    fn folder(&self) -> Option<&Path> {
        Some(self.folder.path())
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let get = |database: &Database| {
            database.snapshot().get(database.keyspace(key)?, key).map_err(EngineError::read)
        };
        let value = if !self.exceeds_cache() {
            self.with(wait, get)
        } else if wait == Wait::Allowed || self.latency.is_low() {
            self.latency.measure(|| self.with(wait, get))
        } else {
            Err(EngineError::WouldBlock)
        };
        if let Some(value) = value? {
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
            self.open_again()?;
        }
        self.with(wait, |database| {
            // The batch gets this number, or a greater one.
            let written = database.next() + 1;
            let done = self.turn(database, writes, wait).and_then(|_turn| match sync {
                true => self.load.syncing(|| database.write(writes, PersistMode::SyncAll)),
                false => database.write(writes, PersistMode::Buffer),
            });
            done.inspect_err(|error| {
                self.count_poisoning(database, error);
                self.has_met_full_disk(error);
            })?;
            if sync {
                self.folder.synced(written);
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
        if wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        // What was acknowledged is in the journals, whatever has happened to the database.
        let sync_journals = || self.folder.sync_files("jnl").map_err(EngineError::write);
        let database = self.database.read().unwrap_or_else(PoisonError::into_inner);
        let Some(database) = &*database else { return sync_journals() };
        let written = self.written.load(Ordering::Relaxed);
        self.load.syncing(|| {
            match database.sync().inspect_err(|error| self.count_poisoning(database, error)) {
                Err(error) if self.has_met_full_disk(&error) => sync_journals(),
                synced => synced,
            }
        })?;
        self.folder.synced(written);
        self.load.measure(database);
        Ok(())
    }

    /// A merge may take in every table, and their files go only after it.
    fn working_bytes(&self) -> u64 {
        self.load.tables_bytes.load(Ordering::Relaxed)
    }

    fn make_room(&self, missing: u64) {
        if let Err(EngineError::Failed { source, .. }) = self.give_back(missing) {
            let path = self.folder.path().display();
            tracing::warn!(%path, error = %source, "fjall can't give back what it could spare of a full disk");
        }
    }

    fn stats(&self) -> EngineStats {
        EngineStats {
            background_errors: Some(self.load.failures.load(Ordering::Relaxed)),
            stalled: Some(Duration::from_micros(self.load.stalled_micros.load(Ordering::Relaxed))),
            // The database has no figures while it is closed.
            ..self.with(Wait::Never, |database| Ok(database.stats())).unwrap_or_default()
        }
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    fn reclaim_space(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        // Also notices a failed flush or compaction while nothing is written.
        let is_healthy = self.with(Wait::Allowed, |database| {
            let checked = database.check().map_err(database::write_error);
            checked.inspect_err(|error| self.count_poisoning(database, error))
        });
        is_healthy.map_or(Ok(()), |()| self.reclaimer.pass(self, proceed))
    }

    fn compact(&self) -> EngineResult<()> {
        self.compact_while(&|| true)
    }

    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        // Compacting writes tables again before the old ones go, and fjall would not go on after it
        // had met a full disk on the way.
        let spare = self.tuning.write_buffer_bytes;
        let check_room = |bytes| self.check_room(bytes);
        check_room(4 * spare)?;
        // Opened anew it has neither the journal nor tables that were merged long ago.
        self.reopen()?;
        self.with(Wait::Allowed, |database| database.compact(proceed, check_room))?;
        self.reopen()?;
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
        let (key, value) = row.into_inner().map_err(EngineError::read)?;
        if visit(&key, &value).is_break() {
            return Ok(ControlFlow::Break(()));
        }
    }
    Ok(ControlFlow::Continue(()))
}
