//! Opens the database, including after WAL corruption and on a full disk.
//!
//! # WAL corruption
//! The log is first read strictly. A torn tail may be the result of a power loss, so the store then opens with the
//! valid prefix, unless a synced write is missing. Log files are not recycled, because RocksDB can't distinguish
//! corruption in them from their old contents.
//!
//! There are several logs when column families are flushed at different times. If an older one is corrupt or missing,
//! tables hold newer writes than the lost ones, and there is no point in time to return to. Once the loss is accepted,
//! every readable record is recovered, and the data directory records the gap.
//!
//! # A full disk
//! RocksDB writes while it opens. On a full disk the database is therefore opened read-only, and opened for writing on
//! the first write that the store admits. The read-only handle is closed after its last reader, because it pins files
//! on disk and keeps the log's contents in memory.

use std::ops::Deref;
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use rocksdb::{
    ColumnFamilyDescriptor, CompactionDecision, DB, DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME,
    ErrorKind, Options,
};

use super::blobs::BlobState;
use super::{ffi, logs, manifest};
use crate::data_dir::Folder;
use crate::engine::file_check::reopen_error;
use crate::engine::{EngineError, EngineResult, ExpiryHorizon, Wait, expiry};
use crate::error::{Damage, DbaError, Result};
use crate::format::stored_key::RowKind;

/// An open database.
pub(super) struct Database {
    writable: OnceLock<Arc<DB>>,
    /// The read-only handle used on a full disk, until `writable` is set.
    readable: Mutex<Option<Arc<DB>>>,
    options: Options,
    pub(super) horizon: ExpiryHorizon,
    pub(super) blobs: Arc<BlobState>,
    /// Serializes opening for writing.
    opening: Mutex<()>,
}

/// A database handle for one read.
pub(super) enum ReadHandle<'a> {
    Writable(&'a DB),
    Readable(Arc<DB>),
}

impl Deref for ReadHandle<'_> {
    type Target = DB;

    fn deref(&self) -> &DB {
        match self {
            Self::Writable(db) => db,
            Self::Readable(db) => db,
        }
    }
}

impl Database {
    pub(super) fn open(options: Options, horizon: ExpiryHorizon, dir: &Folder) -> Result<Self> {
        let mut database = Self::closed(options, horizon);
        match database.open_to_write(dir) {
            Ok(db) => database.writable = Arc::new(db).into(),
            Err(DbaError::DiskFull { .. }) if !dir.is_new() => {
                let db = open_to_read(&mut database.options.clone(), dir)?;
                database.readable = Some(Arc::new(db)).into();
            }
            Err(error) => return Err(error),
        }
        Ok(database)
    }

    fn closed(options: Options, horizon: ExpiryHorizon) -> Self {
        Self {
            writable: OnceLock::new(),
            readable: Mutex::default(),
            options,
            horizon,
            blobs: Arc::default(),
            opening: Mutex::default(),
        }
    }

    fn open_to_write(&self, dir: &Folder) -> Result<DB> {
        open(self.options.clone(), dir, |options| families(options, &self.horizon, &self.blobs))
    }

    /// Returns the writable handle, or `None` while the database is read-only.
    pub(super) fn writable(&self) -> Option<&DB> {
        self.writable.get().map(Arc::as_ref)
    }

    /// Returns a writable handle that doesn't keep the database open.
    pub(super) fn downgrade(&self) -> Weak<DB> {
        self.writable.get().map(Arc::downgrade).unwrap_or_default()
    }

    /// Returns a handle for one read. The next call may return a different one.
    pub(super) fn to_read(&self) -> EngineResult<ReadHandle<'_>> {
        if let Some(db) = self.writable() {
            return Ok(ReadHandle::Writable(db));
        }
        let readable = self.readable.lock().clone();
        match readable {
            Some(db) => Ok(ReadHandle::Readable(db)),
            // The database was opened for writing concurrently.
            None => self.opened().map(ReadHandle::Writable),
        }
    }

    /// Returns the writable handle. Opens it if necessary, since an admitted write means that there is space again.
    pub(super) fn to_write(&self, wait: Wait, dir: &Folder) -> EngineResult<&DB> {
        if let Some(db) = self.writable() {
            return Ok(db);
        }
        wait.may_block()?;
        let _opening = self.opening.lock();
        if self.writable().is_none() {
            let db = self.open_to_write(dir).map_err(reopen_error)?;
            // Can't fail, because `opening` is held.
            let _ = self.writable.set(Arc::new(db));
            let readable = self.readable.lock().take();
            // Closing is slow, so do it outside the lock.
            drop(readable);
        }
        self.opened()
    }

    fn opened(&self) -> EngineResult<&DB> {
        self.writable().ok_or_else(|| EngineError::read("the database is not open"))
    }
}

/// Opens the database for writing, unless synced writes are missing.
fn open(
    mut options: Options,
    dir: &Folder,
    families: impl Fn(&Options) -> Vec<ColumnFamilyDescriptor>,
) -> Result<DB> {
    let problem = |error| cannot_open(dir, error);
    let data = dir.data();
    if !dir.is_new() {
        manifest::check(dir)?;
    }
    // Every existing database has a log, but RocksDB doesn't notice if it is gone.
    if data.join("CURRENT").exists() && logs::list(data).is_empty() {
        data.read_dir().map_err(|error| dir.problem("can't list the logs", error))?;
        dir.check_synced(None)?;
    }
    options.set_wal_recovery_mode(DBRecoveryMode::AbsoluteConsistency);
    options.set_track_and_verify_wals_in_manifest(true);
    let opened = match DB::open_cf_descriptors(&options, data, families(&options)) {
        Err(error) if lacks_logs(&error) => {
            skip_damage(&mut options, dir)?;
            options.set_track_and_verify_wals_in_manifest(false);
            DB::open_cf_descriptors(&options, data, families(&options))
        }
        Err(error) if error.kind() == ErrorKind::Corruption => {
            // Check read-only first, because opening for writing discards everything after the corruption.
            drop(open_to_read(&mut options, dir)?);
            // Older releases recycled logs, so stale data after the last record is normal there.
            if dir.knows_synced() {
                dir.breaks_off(&error);
            }
            DB::open_cf_descriptors(&options, data, families(&options))
        }
        opened => opened,
    };
    let db = opened.map_err(problem)?;
    dir.check_synced(Some(db.latest_sequence_number()))?;
    // Recovery has flushed the log to tables.
    dir.synced(db.latest_sequence_number());
    Ok(db)
}

/// Opens the database read-only, replaying the intact part of the write-ahead logs, and leaves the recovery mode that
/// worked in `options`.
fn open_to_read(options: &mut Options, dir: &Folder) -> Result<DB> {
    let open = |options: &Options| {
        let families = families(options, &ExpiryHorizon::opening(), &Arc::default());
        DB::open_cf_descriptors_read_only(options, dir.data(), families, false)
    };
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    let mut opened = open(options);
    if opened.as_ref().is_err_and(|error| error.kind() == ErrorKind::Corruption)
        && logs::is_closed_log_damaged(dir.data())
    {
        skip_damage(options, dir)?;
        opened = open(options);
    }
    let db = opened.map_err(|error| cannot_open(dir, error))?;
    dir.check_synced(Some(db.latest_sequence_number()))?;
    Ok(db)
}

/// Prepares to recover every batch that is still readable, if the loss of the others is accepted.
fn skip_damage(options: &mut Options, dir: &Folder) -> Result<()> {
    dir.check_gap()?;
    options.set_wal_recovery_mode(DBRecoveryMode::SkipAnyCorruptedRecord);
    logs::blank_unfinished_batches(dir.data())
        .map_err(|error| dir.problem("can't repair a corrupt log", error))
}

/// Returns a column family for each row kind, and the mandatory empty default one. With its own options, the default
/// family would make RocksDB wait for 64 MiB of free space before it resumes after a full disk.
fn families(
    options: &Options,
    horizon: &ExpiryHorizon,
    blobs: &Arc<BlobState>,
) -> Vec<ColumnFamilyDescriptor> {
    let names = RowKind::ALL.map(RowKind::name).into_iter().chain([DEFAULT_COLUMN_FAMILY_NAME]);
    let family = |name| {
        let mut options = options.clone();
        if name == RowKind::Log.name() {
            options = for_logs(&mut options).unwrap_or(options);
        }
        if expiry::KINDS.iter().any(|kind| kind.name() == name) {
            drop_expired_rows(&mut options, horizon.clone(), blobs.clone());
        }
        ColumnFamilyDescriptor::new(name, options)
    };
    names.map(family).collect()
}

fn drop_expired_rows(options: &mut Options, horizon: ExpiryHorizon, blobs: Arc<BlobState>) {
    ffi::set_filter_factory(options, move |is_manual| {
        let horizon = blobs.allows_filter(is_manual).then(|| horizon.clone())?;
        Some(move |_level, key: &[u8], value: &[u8]| match horizon.may_drop(key, value) {
            true => CompactionDecision::Remove,
            false => CompactionDecision::Keep,
        })
    });
}

/// Makes the memtable remember its last insert position for each bucket's log. The keys of a log share six bytes and
/// ascend, so an insert then needs no search of the skip list.
///
/// It also limits the range tombstones in a memtable, because the first read after each new one sorts them all. The bindings have
/// no setters for these options.
///
/// Entity rows get no hints. The rows of a ranking are far apart, so hints slow down batches of fewer than about 40 scores.
fn for_logs(options: &mut Options) -> Result<Options, rocksdb::Error> {
    options.get_options_from_string(
        "memtable_insert_with_hint_prefix_extractor=fixed:6;memtable_max_range_deletions=4096",
    )
}

fn cannot_open(dir: &Folder, error: rocksdb::Error) -> DbaError {
    const WHAT: &str = "RocksDB can't open its data";
    if is_unreadable(&error) {
        return dir.problem(WHAT, Damage::new(error));
    }
    dir.problem(WHAT, error)
}

/// Returns whether a file is corrupt, missing or on a bad sector.
pub(super) fn is_unreadable(error: &rocksdb::Error) -> bool {
    let causes = [
        "Input/output error",
        "Bad message",
        "Structure needs cleaning",
        "No such file",
        "Column family not found",
    ];
    error.kind() == ErrorKind::Corruption || causes.iter().any(|it| error.as_ref().contains(it))
}

/// Returns whether a write was refused because a compaction couldn't read a table or a blob. RocksDB repeats the compaction's error.
pub(super) fn blames_file(error: &rocksdb::Error) -> bool {
    is_unreadable(error) && [".sst", ".blob"].iter().any(|it| error.as_ref().contains(it))
}

/// Returns whether opening failed because a closed log is missing or shorter than its synced length, which RocksDB
/// records in the manifest.
fn lacks_logs(error: &rocksdb::Error) -> bool {
    let text = error.as_ref();
    text.contains("Missing WAL") || text.contains("Size mismatch: WAL")
}

#[cfg(test)]
mod tests {
    use super::super::{RocksDb, Tuning};
    use super::*;
    use crate::engine::tests::put;

    #[test]
    fn rocksdb_accepts_the_options_for_logs() {
        for_logs(&mut Tuning::default().options()).unwrap();
    }

    #[test]
    fn the_read_only_handle_is_closed_after_the_first_write() {
        let dir = tempfile::tempdir().unwrap();
        put(&RocksDb::open(dir.path(), Tuning::default()).unwrap(), b"\x01a", b"1").unwrap();
        let dir = Folder::open(dir.path(), "rocksdb").unwrap();
        let options = Tuning::default().options();
        // Simulates a full disk.
        let readable = open_to_read(&mut options.clone(), &dir).unwrap();
        let database = Database::closed(options, ExpiryHorizon::default());
        *database.readable.lock() = Some(Arc::new(readable));
        let ReadHandle::Readable(reading) = database.to_read().unwrap() else {
            panic!("already writable")
        };
        assert!(matches!(database.to_write(Wait::Never, &dir), Err(EngineError::WouldBlock)));
        database.to_write(Wait::Allowed, &dir).unwrap();
        assert!(matches!(database.to_read().unwrap(), ReadHandle::Writable(_)));
        assert_eq!(Arc::strong_count(&reading), 1, "the handle is still shared");
        let family = reading.cf_handle(RowKind::Plain.name()).unwrap();
        assert_eq!(reading.get_cf(family, b"\x01a").unwrap().unwrap(), b"1");
    }
}
