//! The database: its keyspaces, its files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::Duration;

use fjall::{AbstractTree, Keyspace, PersistMode, Snapshot};

use super::{Tuning, filter};
use crate::engine::{EngineError, EngineResult, EngineStats, ExpiryHorizon, WriteSet};
use crate::format::stored_key::RowKind;

/// Writers wait from this many sealed memtables of a keyspace on; with one more, fjall has them wait.
pub(super) const SEALED_MEMTABLES_MAX: usize = 3;
/// fjall holds writers back from this many tables on the first level of a keyspace on.
const FIRST_TABLES_MAX: usize = 20;
/// Writers wait from this many runs of them on, while something is merged; with five more, fjall has them wait.
const FIRST_RUNS_MAX: usize = 25;
/// fjall looks which snapshots are open each time it has closed so many.
const SNAPSHOTS_UNTIL_RELEASE: usize = 10_000;
/// A key that no row has, since no kind is numbered 0.
const UNUSED_KEY: &[u8] = &[0];
/// How long to wait before looking again whether fjall is done.
pub(super) const POLL: Duration = Duration::from_millis(5);

/// An open database with a keyspace for each kind.
pub(super) struct Database {
    /// Held during a commit.
    commit_lock: Mutex<()>,
    /// During a commit, the rows as they were before it.
    before_commit: RwLock<Option<Snapshot>>,
    /// Deletes of each kind since the last [`flush`](Self::flush).
    deletes: BTreeMap<RowKind, AtomicU64>,
    /// Whether it was seen to be poisoned.
    is_poisoned: AtomicBool,
    // Before the database, which is closed when the last of its handles goes.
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
            keyspaces,
            database,
        })
    }

    /// The keyspace of a stored key.
    pub(super) fn keyspace(&self, key: &[u8]) -> EngineResult<&Keyspace> {
        let kind = RowKind::of(key).map_err(EngineError::read)?;
        let keyspace = self.keyspaces.get(&kind);
        keyspace.ok_or_else(|| EngineError::read(format!("no keyspace {}", kind.name())))
    }

    /// The rows of all commits that have finished, and none of a commit in progress.
    pub(super) fn snapshot(&self) -> Snapshot {
        // The lock keeps a commit from starting while fjall takes the snapshot.
        let before_commit = self.before_commit.read().unwrap_or_else(PoisonError::into_inner);
        before_commit.as_ref().map_or_else(|| self.database.snapshot(), Snapshot::clone)
    }

    /// Runs a commit, and publishes its rows when it has finished.
    ///
    /// fjall's own snapshots can see a part of a batch: a flush or a compaction that finishes during the commit raises the
    /// visible sequence number above the batch's. So readers share a snapshot from before the commit, which also keeps
    /// fjall's garbage collection away from the versions they read.
    fn commit(&self, commit: impl FnOnce() -> fjall::Result<()>) -> fjall::Result<()> {
        let _lock = self.commit_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let publish = |snapshot| {
            *self.before_commit.write().unwrap_or_else(PoisonError::into_inner) = snapshot;
        };
        publish(Some(self.database.snapshot()));
        let result = commit();
        publish(None);
        result
    }

    /// No batch that was written has this number or a greater one.
    pub(super) fn next(&self) -> u64 {
        self.database.seqno()
    }

    /// Whether it holds a write with this sequence number or a greater one.
    pub(super) fn has_writes_from(&self, number: u64) -> bool {
        self.each_keyspace().any(|keyspace| keyspace.tree.get_highest_seqno() >= Some(number))
    }

    /// Applies all writes or none; they are then as safe as `mode` says.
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

    /// Brings the journal to the disk.
    pub(super) fn sync(&self) -> EngineResult<()> {
        self.database.persist(PersistMode::SyncAll).map_err(|error| match error {
            // Not one of fjall's, which may mean a write that found no room: here something is lost.
            fjall::Error::Io(error) => EngineError::write(error),
            error => EngineError::write(error),
        })
    }

    /// Writes what is only in the journal and in memory to tables.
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

    /// Deletes of a kind since the last [`flush`](Self::flush). fjall may have flushed some of them by itself.
    pub(super) fn deletes(&self, kind: RowKind) -> u64 {
        self.deletes.get(&kind).map_or(0, |deletes| deletes.load(Ordering::Relaxed))
    }

    /// Records that fjall has poisoned it. Returns whether that is news.
    pub(super) fn note_poisoned(&self) -> bool {
        !self.is_poisoned.swap(true, Ordering::Relaxed)
    }

    /// Merges all tables of a kind.
    pub(super) fn compact_keyspace(&self, kind: RowKind) -> EngineResult<()> {
        let keyspace = self.keyspace(&[kind as u8])?;
        self.release();
        keyspace.major_compact().map_err(EngineError::read)?;
        // fjall deletes a journal only when each keyspace has a table at least as new as its writes in that journal. The
        // compaction may have dropped the newest rows, so the next flush needs something to write. That flush also deletes the
        // merged tables.
        self.commit(|| keyspace.remove(UNUSED_KEY)).map_err(write_error)
    }

    /// An error if a write, a flush or a merge has failed: fjall has poisoned the database then, and takes no writes.
    pub(super) fn check(&self) -> fjall::Result<()> {
        self.database.persist(PersistMode::Buffer)
    }

    /// Lets go of tables that were merged, at the next flush or merge.
    ///
    /// fjall keeps them for snapshots, and looks which of these are still open when it closes the next
    /// ten thousandth: takes a millisecond or two.
    pub(super) fn release(&self) {
        for _ in 0..SNAPSHOTS_UNTIL_RELEASE {
            drop(self.database.snapshot());
        }
    }

    /// Merges all tables, one keyspace after the other for as long as it `proceed`. `check_room` is asked before so many
    /// bytes are written.
    pub(super) fn compact(
        &self,
        proceed: &dyn Fn() -> bool,
        check_room: impl Fn(u64) -> EngineResult<()>,
    ) -> EngineResult<()> {
        for keyspace in self.each_keyspace().take_while(|_| proceed()) {
            self.settle();
            check_room(keyspace.disk_space())?;
            keyspace.major_compact().map_err(EngineError::write)?;
        }
        Ok(())
    }

    /// Waits until fjall merges nothing by itself, which takes room too.
    fn settle(&self) {
        while self.database.active_compactions() > 0 {
            std::thread::sleep(POLL);
        }
    }

    /// Bytes of all tables.
    pub(super) fn tables_bytes(&self) -> u64 {
        self.each_keyspace().map(Keyspace::disk_space).sum()
    }

    /// Whether a keyspace of `writes` has so many memtables that are sealed and not flushed yet, or too many runs of
    /// tables on its first level. The latter only while something is merged: fjall begins that after a flush.
    pub(super) fn is_behind(&self, writes: &WriteSet, sealed_max: usize) -> bool {
        let is_merging = self.database.active_compactions() > 0;
        let kinds: BTreeSet<_> = writes.iter().filter_map(|(key, _)| key.first()).collect();
        let mut written = self.keyspaces.iter().filter(|(kind, _)| kinds.contains(&(**kind as u8)));
        written.any(|(_, keyspace)| {
            keyspace.sealed_memtable_count() >= sealed_max
                || (is_merging && keyspace.tree.l0_run_count() >= FIRST_RUNS_MAX)
        })
    }

    /// Whether writers have to wait for flushes and compactions.
    pub(super) fn holds_writers_back(&self) -> bool {
        self.each_keyspace().any(|keyspace| {
            keyspace.sealed_memtable_count() >= SEALED_MEMTABLES_MAX
                || keyspace.l0_table_count() >= FIRST_TABLES_MAX
        })
    }

    /// What fjall tells of itself.
    pub(super) fn stats(&self) -> EngineStats {
        EngineStats {
            tables_bytes: Some(self.tables_bytes()),
            write_buffer_bytes: Some(self.database.write_buffer_size()),
            cache_bytes: Some(self.database.cache_size()),
            compactions_running: Some(self.database.active_compactions() as u64),
            is_stalled: Some(self.holds_writers_back()),
            ..EngineStats::default()
        }
    }

    fn each_keyspace(&self) -> impl Iterator<Item = &Keyspace> {
        self.keyspaces.values()
    }
}

/// A failed write. fjall looks whether it is poisoned before it writes anything.
pub(super) fn write_error(error: fjall::Error) -> EngineError {
    match error {
        fjall::Error::Poisoned => EngineError::read(error),
        error => EngineError::write(error),
    }
}

/// A file without which fjall would begin anew, in part or wholly, where there should be a database.
pub(super) fn missing_file(data: &Path) -> Option<String> {
    // fjall numbers keyspaces in the order of their creation, after one of its own.
    let keyspaces = (0..=RowKind::ALL.len())
        .map(|number| data.join("keyspaces").join(number.to_string()).join("current"));
    let missing =
        std::iter::once(data.join("version")).chain(keyspaces).find(|path| !path.exists());
    match missing {
        Some(path) => Some(path.display().to_string()),
        None if journals(data).is_ok_and(|paths| paths.is_empty()) => {
            Some("the journal".to_owned())
        }
        None => None,
    }
}

/// Empties the journals of a database that is closed and has no use for them.
pub(super) fn empty_journals(data: &Path) -> io::Result<()> {
    journals(data)?.iter().try_for_each(|path| cut_journal(path, 0))
}

/// Leaves the first `bytes` bytes of a journal.
pub(super) fn cut_journal(path: &Path, bytes: u64) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    file.set_len(bytes)?;
    file.sync_all()
}

/// The journals, the active one last.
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
