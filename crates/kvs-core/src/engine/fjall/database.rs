//! The fjall database handle, its keyspaces and its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use fjall::{AbstractTree, Keyspace, PersistMode, Snapshot};
use parking_lot::{Mutex, RwLock};

use super::unflushed::Unflushed;
use super::{Tuning, filter};
use crate::engine::{EngineError, EngineResult, EngineStats, ExpiryHorizon, WriteSet};
use crate::format::stored_key::RowKind;

/// Sealed memtables in a keyspace at which writers wait. At one more, fjall stalls them itself.
pub(super) const SEALED_MEMTABLES_MAX: usize = 3;
/// Level-0 tables in a keyspace at which fjall throttles writers.
const L0_TABLES_MAX: usize = 20;
/// Level-0 runs at which writers wait while a compaction runs.
const L0_RUNS_MAX: usize = 25;
/// Level-0 runs at which fjall stalls writers itself.
const L0_RUNS_HALT: usize = 30;
/// fjall checks for open snapshots each time this many have been closed.
const SNAPSHOTS_UNTIL_RELEASE: usize = 10_000;
/// A key that no row has, since no kind is numbered 0.
const UNUSED_KEY: &[u8] = &[0];
/// Polling interval while waiting for fjall's background work.
pub(super) const POLL: Duration = Duration::from_millis(5);

/// An open database with a keyspace for each kind.
pub(super) struct Database {
    /// Held during a commit.
    commit_lock: Mutex<()>,
    /// During a commit, a snapshot from before it.
    before_commit: RwLock<Option<Snapshot>>,
    /// Deletes of each kind since the last [`flush`](Self::flush).
    deletes: BTreeMap<RowKind, AtomicU64>,
    /// Whether fjall has reported that it is poisoned.
    is_poisoned: AtomicBool,
    /// The damage that has poisoned fjall, or `None` if the cause is another one.
    pub(super) damage: OnceLock<Option<String>>,
    // Dropped before `database`, which closes with its last handle.
    keyspaces: BTreeMap<RowKind, Keyspace>,
    database: fjall::Database,
}

impl Database {
    /// Opens the database in `data`, or creates it.
    pub(super) fn open(
        data: &Path,
        tuning: &Tuning,
        horizon: &ExpiryHorizon,
    ) -> fjall::Result<Self> {
        let filters = Arc::new(filter::by_keyspace(horizon.clone()));
        let database = tuning.database(data).with_compaction_filter_factories(filters).open()?;
        let keyspace = |kind: RowKind| database.keyspace(kind.name(), || tuning.keyspace());
        let keyspaces = RowKind::ALL.into_iter().map(|kind| Ok((kind, keyspace(kind)?)));
        let keyspaces = keyspaces.collect::<fjall::Result<_>>()?;
        Ok(Self {
            commit_lock: Mutex::default(),
            before_commit: RwLock::default(),
            deletes: RowKind::ALL.map(|kind| (kind, AtomicU64::new(0))).into(),
            is_poisoned: AtomicBool::new(false),
            damage: OnceLock::new(),
            keyspaces,
            database,
        })
    }

    /// Returns the keyspace of a stored key.
    pub(super) fn keyspace(&self, key: &[u8]) -> EngineResult<&Keyspace> {
        let kind = RowKind::of(key).map_err(EngineError::read)?;
        let keyspace = self.keyspaces.get(&kind);
        keyspace.ok_or_else(|| EngineError::read(format!("no keyspace {}", kind.name())))
    }

    /// Returns a snapshot of all finished commits, excluding any commit in progress.
    pub(super) fn snapshot(&self) -> Snapshot {
        // The lock keeps a commit from starting while fjall takes the snapshot.
        let before_commit = self.before_commit.read();
        before_commit.as_ref().map_or_else(|| self.database.snapshot(), Snapshot::clone)
    }

    /// Runs a commit, and publishes its rows when it has finished.
    ///
    /// fjall's own snapshots can see a part of a batch: a flush or a compaction that finishes during the commit raises the
    /// visible sequence number above the batch's. So readers share a snapshot from before the commit, which also keeps
    /// fjall's garbage collection away from the versions they read.
    fn commit(&self, commit: impl FnOnce() -> fjall::Result<()>) -> fjall::Result<()> {
        let _lock = self.commit_lock.lock();
        let publish = |snapshot| {
            *self.before_commit.write() = snapshot;
        };
        publish(Some(self.database.snapshot()));
        let result = commit();
        publish(None);
        result
    }

    /// Returns a sequence number greater than that of every written batch.
    pub(super) fn next(&self) -> u64 {
        self.database.seqno()
    }

    /// Returns whether any write has a sequence number of at least `number`.
    pub(super) fn has_writes_from(&self, number: u64) -> bool {
        self.each_keyspace().any(|keyspace| keyspace.tree.get_highest_seqno() >= Some(number))
    }

    /// Applies `writes` atomically, with the durability of `mode`.
    pub(super) fn write(&self, writes: &WriteSet, mode: PersistMode) -> EngineResult<()> {
        for (key, _) in writes.iter().filter(|(_, value)| value.is_none()) {
            if let Some(deletes) = RowKind::of(key).ok().and_then(|kind| self.deletes.get(&kind)) {
                deletes.fetch_add(1, Ordering::Relaxed);
            }
        }
        let mut each = writes.iter();
        if let (Some((key, value)), None, PersistMode::Buffer) = (each.next(), each.next(), mode) {
            let keyspace = self.keyspace(key)?;
            let written = self.commit(|| match value {
                Some(value) => keyspace.insert(key, value),
                None => keyspace.remove(key),
            });
            return written.map_err(write_error);
        }
        let mut batch = self.database.batch().durability(Some(mode));
        for (key, value) in writes.iter() {
            let keyspace = self.keyspace(key)?;
            match value {
                Some(value) => batch.insert(keyspace, key, value),
                None => batch.remove(keyspace, key),
            }
        }
        self.commit(|| batch.commit()).map_err(write_error)
    }

    /// Counts the rows that only the journals have.
    pub(super) fn unflushed(&self) -> Unflushed {
        Unflushed::of(self.each_keyspace())
    }

    /// Syncs the journal.
    pub(super) fn sync(&self) -> EngineResult<()> {
        self.database.persist(PersistMode::SyncAll).map_err(|error| match error {
            // Unwrap the I/O error. A `fjall::Error::Io` could pass for a recoverable full disk, but a failed sync may
            // have lost data.
            fjall::Error::Io(error) => EngineError::write(error),
            error => EngineError::write(error),
        })
    }

    /// Flushes all memtables to tables.
    pub(super) fn flush(&self) -> fjall::Result<()> {
        self.deletes.values().for_each(|deletes| deletes.store(0, Ordering::Relaxed));
        for keyspace in self.each_keyspace() {
            keyspace.rotate_memtable()?;
        }
        for keyspace in self.each_keyspace() {
            // A flush takes all sealed memtables, so a newer table shows that these are done even if more have followed.
            let sealed = keyspace.tree.get_highest_memtable_seqno();
            while keyspace.sealed_memtable_count() > 0
                && keyspace.tree.get_highest_persisted_seqno() < sealed
            {
                self.check()?;
                std::thread::sleep(POLL);
            }
        }
        Ok(())
    }

    /// Returns the number of deletes of a kind since the last [`flush`](Self::flush). fjall may have flushed some of
    /// them automatically.
    pub(super) fn deletes(&self, kind: RowKind) -> u64 {
        self.deletes.get(&kind).map_or(0, |deletes| deletes.load(Ordering::Relaxed))
    }

    /// Records that fjall is poisoned. Returns `true` the first time.
    pub(super) fn note_poisoned(&self) -> bool {
        !self.is_poisoned.swap(true, Ordering::Relaxed)
    }

    /// Compacts all tables of a kind.
    pub(super) fn compact_keyspace(&self, kind: RowKind) -> EngineResult<()> {
        let keyspace = self.keyspace(&[kind as u8])?;
        self.release();
        keyspace.major_compact().map_err(read_error)?;
        // fjall deletes a journal only when each keyspace has a table at least as new as its writes in that journal. The
        // compaction may have dropped the newest rows, so the next flush needs something to write. That flush also deletes the
        // merged tables.
        self.commit(|| keyspace.remove(UNUSED_KEY)).map_err(write_error)
    }

    /// Fails if a write, flush or compaction has failed. fjall then poisons the database and refuses writes.
    pub(super) fn check(&self) -> fjall::Result<()> {
        self.database.persist(PersistMode::Buffer)
    }

    /// Lets the next flush or compaction delete obsolete tables.
    ///
    /// fjall keeps them for snapshots, and checks for open snapshots only once per 10,000 closed ones. Opening and
    /// closing that many takes 1 to 2 ms.
    pub(super) fn release(&self) {
        for _ in 0..SNAPSHOTS_UNTIL_RELEASE {
            drop(self.database.snapshot());
        }
    }

    /// Deletes the tables that became obsolete before the last write, unless a snapshot reads them.
    ///
    /// fjall does so only on a flush or a compaction. An idle store would keep the tables that were in use at the last one.
    pub(super) fn delete_obsolete_tables(&self) -> EngineResult<()> {
        self.release();
        let watermark = self.database.supervisor.snapshot_tracker.get_seqno_safe_to_gc();
        self.each_keyspace().try_for_each(|keyspace| {
            let mut versions = keyspace.tree.get_version_history_lock();
            versions.maintenance(keyspace.path(), watermark).map_err(EngineError::read)
        })
    }

    /// Compacts one keyspace after another while `proceed` returns true. Calls `check_space` first with the bytes to be
    /// written.
    pub(super) fn compact(
        &self,
        proceed: &dyn Fn() -> bool,
        check_space: impl Fn(u64) -> EngineResult<()>,
    ) -> EngineResult<()> {
        for keyspace in self.each_keyspace().take_while(|_| proceed()) {
            self.wait_for_compactions();
            check_space(keyspace.disk_space())?;
            keyspace.major_compact().map_err(read_error)?;
        }
        Ok(())
    }

    /// Waits for fjall's background compactions, which also need disk space.
    fn wait_for_compactions(&self) {
        while self.database.active_compactions() > 0 {
            std::thread::sleep(POLL);
        }
    }

    /// Returns the total size of the tables in bytes.
    pub(super) fn tables_bytes(&self) -> u64 {
        self.each_keyspace().map(Keyspace::disk_space).sum()
    }

    /// Returns whether a keyspace of `writes` has at least `sealed_max` sealed memtables, or too many level-0 runs. The
    /// lower limit of runs applies only during a compaction, because fjall starts one only after a flush.
    pub(super) fn is_behind(&self, writes: &WriteSet, sealed_max: usize) -> bool {
        let is_compacting = self.database.active_compactions() > 0;
        let runs_max = if is_compacting { L0_RUNS_MAX } else { L0_RUNS_HALT };
        let kinds: BTreeSet<_> = writes.iter().filter_map(|(key, _)| key.first()).collect();
        let mut written = self.keyspaces.iter().filter(|(kind, _)| kinds.contains(&(**kind as u8)));
        written.any(|(_, keyspace)| {
            keyspace.sealed_memtable_count() >= sealed_max
                || keyspace.tree.l0_run_count() >= runs_max
        })
    }

    /// Returns whether writers must wait for flushes and compactions.
    pub(super) fn is_stalled(&self) -> bool {
        self.each_keyspace().any(|keyspace| {
            keyspace.sealed_memtable_count() >= SEALED_MEMTABLES_MAX
                || keyspace.l0_table_count() >= L0_TABLES_MAX
        })
    }

    /// Returns fjall's statistics.
    pub(super) fn stats(&self) -> EngineStats {
        EngineStats {
            tables_bytes: Some(self.tables_bytes()),
            write_buffer_bytes: Some(self.database.write_buffer_size()),
            cache_bytes: Some(self.database.cache_size()),
            compactions_running: Some(self.database.active_compactions() as u64),
            is_stalled: Some(self.is_stalled()),
            ..EngineStats::default()
        }
    }

    fn each_keyspace(&self) -> impl Iterator<Item = &Keyspace> {
        self.keyspaces.values()
    }
}

/// Returns whether a file is corrupt, missing or on a bad sector.
pub(super) fn is_damage(error: &fjall::Error) -> bool {
    match error {
        fjall::Error::Io(error) | fjall::Error::Storage(fjall::LsmError::Io(error)) => {
            crate::data_dir::is_damage(error)
        }
        // The file has passed its checksum, so a newer release has written it.
        fjall::Error::Storage(fjall::LsmError::InvalidVersion(_)) => false,
        fjall::Error::Poisoned | fjall::Error::Locked | fjall::Error::KeyspaceDeleted => false,
        _ => true,
    }
}

pub(super) fn read_error(error: fjall::Error) -> EngineError {
    match is_damage(&error) {
        true => EngineError::read(error).into_damage(),
        false => EngineError::read(error),
    }
}

/// Converts a write error. `Poisoned` means that nothing was written, because fjall checks for it first.
pub(super) fn write_error(error: fjall::Error) -> EngineError {
    match error {
        fjall::Error::Poisoned => EngineError::read(error),
        error => EngineError::write(error),
    }
}

/// Truncates the journals of a closed, fully flushed database.
pub(super) fn empty_journals(data: &Path) -> io::Result<()> {
    journals(data)?.iter().try_for_each(|path| truncate_journal(path, 0))
}

/// Truncates a journal to `bytes` bytes.
pub(super) fn truncate_journal(path: &Path, bytes: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    file.set_len(bytes)?;
    file.sync_all()
}

/// Lists the journals, the active one last.
pub(super) fn journals(data: &Path) -> io::Result<Vec<PathBuf>> {
    let paths = fs::read_dir(data)?.map(|entry| Ok(entry?.path()));
    let paths = paths.filter(|path| path.as_ref().map_or(true, |path| is_journal(path)));
    let mut paths: Vec<_> = paths.collect::<io::Result<_>>()?;
    let number = |path: &Path| path.file_stem()?.to_str()?.parse::<u64>().ok();
    paths.sort_by_key(|path| number(path));
    Ok(paths)
}

fn is_journal(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "jnl")
}
