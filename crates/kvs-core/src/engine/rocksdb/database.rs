//! The database, opened as far as its log and its disk let it.
//!
//! # A damaged log
//! The log is first read strictly. Where it breaks off there may have been a loss of power: then the store
//! opens with what is before that place, if no synced write is missing. Files of the log are not recycled,
//! as RocksDB can't tell damage in them from what they held before.
//!
//! There are several logs when column families are flushed at different times. If an older one is damaged or missing,
//! tables hold newer writes than the lost ones, and there is no point in time to return to. Once the loss is accepted, every
//! record that can still be read is recovered, and the folder records the gap.
//!
//! # A full disk
//! RocksDB writes as it opens. Where there is no room for that, the database is opened to read only, and to
//! write with the first write that the store lets through. The one to read is closed then, once nobody reads
//! there any more: it keeps the files that it has open on the disk, and what was in the log in memory.

use std::ops::Deref;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use rocksdb::{
    ColumnFamilyDescriptor, CompactionDecision, DB, DBRecoveryMode, DEFAULT_COLUMN_FAMILY_NAME,
    ErrorKind, Options,
};

use super::logs;
use crate::data_dir::Folder;
use crate::engine::{EngineError, EngineResult, ExpiryHorizon, Wait, expiry};
use crate::error::{DbaError, Result};
use crate::format::stored_key::RowKind;

/// An open database.
pub(super) struct Database {
    writable: OnceLock<DB>,
    /// The same as it was when the disk was full, until it is open to write.
    readable: Mutex<Option<Arc<DB>>>,
    options: Options,
    pub(super) horizon: ExpiryHorizon,
    /// Held by who opens it to write.
    opening: Mutex<()>,
}

/// The database for one read.
pub(super) enum ToRead<'a> {
    Writable(&'a DB),
    Readable(Arc<DB>),
}

impl Deref for ToRead<'_> {
    type Target = DB;

    fn deref(&self) -> &DB {
        match self {
            Self::Writable(db) => db,
            Self::Readable(db) => db,
        }
    }
}

impl Database {
    pub(super) fn open(options: Options, horizon: ExpiryHorizon, folder: &Folder) -> Result<Self> {
        match open(options.clone(), &horizon, folder) {
            Ok(db) => Ok(Self::new(Some(db), None, options, horizon)),
            Err(DbaError::DiskFull { .. }) if !folder.is_new() => {
                let db = open_to_read(&mut options.clone(), folder)?;
                Ok(Self::new(None, Some(db), options, horizon))
            }
            Err(error) => Err(error),
        }
    }

    fn new(
        writable: Option<DB>,
        readable: Option<DB>,
        options: Options,
        horizon: ExpiryHorizon,
    ) -> Self {
        Self {
            writable: writable.map_or_else(OnceLock::new, OnceLock::from),
            readable: Mutex::new(readable.map(Arc::new)),
            options,
            horizon,
            opening: Mutex::default(),
        }
    }

    /// The database, unless it can only be read.
    pub(super) fn writable(&self) -> Option<&DB> {
        self.writable.get()
    }

    /// The database for one read: the next one may get another.
    pub(super) fn to_read(&self) -> EngineResult<ToRead<'_>> {
        if let Some(db) = self.writable() {
            return Ok(ToRead::Writable(db));
        }
        let readable = self.readable.lock().unwrap_or_else(PoisonError::into_inner).clone();
        match readable {
            Some(db) => Ok(ToRead::Readable(db)),
            // It was opened to write meanwhile.
            None => self.opened().map(ToRead::Writable),
        }
    }

    /// The database for a write. If it can only be read so far, there is room again.
    pub(super) fn to_write(&self, wait: Wait, folder: &Folder) -> EngineResult<&DB> {
        if let Some(db) = self.writable() {
            return Ok(db);
        }
        if wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        let _opening = self.opening.lock().unwrap_or_else(PoisonError::into_inner);
        if self.writable().is_none() {
            let db =
                open(self.options.clone(), &self.horizon, folder).map_err(EngineError::read)?;
            // Nobody else sets it.
            let _ = self.writable.set(db);
            let readable = self.readable.lock().unwrap_or_else(PoisonError::into_inner).take();
            // Closing it takes a while, in which nobody else is to wait.
            drop(readable);
        }
        self.opened()
    }

    fn opened(&self) -> EngineResult<&DB> {
        self.writable().ok_or_else(|| EngineError::read("it is not open"))
    }
}

/// Opens the database to write, if it has all that was synced.
fn open(mut options: Options, horizon: &ExpiryHorizon, folder: &Folder) -> Result<DB> {
    let problem = |error| folder.problem("RocksDB can't open its data", error);
    let data = folder.data();
    // Every database that was ever opened has a log, but RocksDB would not miss it.
    if data.join("CURRENT").exists() && logs::list(data).is_empty() {
        folder.check_synced(None)?;
    }
    options.set_wal_recovery_mode(DBRecoveryMode::AbsoluteConsistency);
    options.set_track_and_verify_wals_in_manifest(true);
    let opened = match DB::open_cf_descriptors(&options, data, families(&options, horizon)) {
        Err(error) if lacks_logs(&error) => {
            skip_damage(&mut options, folder)?;
            options.set_track_and_verify_wals_in_manifest(false);
            DB::open_cf_descriptors(&options, data, families(&options, horizon))
        }
        Err(error) if error.kind() == ErrorKind::Corruption => {
            // Opened to write, it would remove what follows.
            drop(open_to_read(&mut options, folder)?);
            // Older releases recycled logs: a new one ends where the rest of an old one begins.
            if folder.knows_synced() {
                folder.breaks_off(&error);
            }
            DB::open_cf_descriptors(&options, data, families(&options, horizon))
        }
        opened => opened,
    };
    let db = opened.map_err(problem)?;
    folder.check_synced(Some(db.latest_sequence_number()))?;
    // What was in the log has become tables.
    folder.synced(db.latest_sequence_number());
    Ok(db)
}

/// Opens what is left of the logs, read-only, and leaves the recovery mode that worked in `options`.
fn open_to_read(options: &mut Options, folder: &Folder) -> Result<DB> {
    let open = |options: &Options| {
        let families = families(options, &ExpiryHorizon::opening());
        DB::open_cf_descriptors_read_only(options, folder.data(), families, false)
    };
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    let mut opened = open(options);
    if opened.as_ref().is_err_and(|error| error.kind() == ErrorKind::Corruption)
        && logs::is_closed_log_damaged(folder.data())
    {
        skip_damage(options, folder)?;
        opened = open(options);
    }
    let db = opened.map_err(|error| folder.problem("RocksDB can't open its data", error))?;
    folder.check_synced(Some(db.latest_sequence_number()))?;
    Ok(db)
}

/// Prepares to recover every batch that is still readable, if the loss of the others is accepted.
fn skip_damage(options: &mut Options, folder: &Folder) -> Result<()> {
    folder.check_gap()?;
    options.set_wal_recovery_mode(DBRecoveryMode::SkipAnyCorruptedRecord);
    logs::blank_unfinished_batches(folder.data())
        .map_err(|error| folder.problem("a damaged log can't be repaired", error))
}

/// A column family for each kind of rows. The default one is always there, and empty. With its own options
/// RocksDB would wait for room for its usual write buffer, 64 MiB, before it goes on after a full disk.
fn families(options: &Options, horizon: &ExpiryHorizon) -> Vec<ColumnFamilyDescriptor> {
    let names = RowKind::ALL.map(RowKind::name).into_iter().chain([DEFAULT_COLUMN_FAMILY_NAME]);
    let family = |name| {
        let mut options = options.clone();
        if expiry::KINDS.iter().any(|kind| kind.name() == name) {
            let horizon = horizon.clone();
            options.set_compaction_filter("expired", move |_level, key: &[u8], value: &[u8]| {
                match horizon.may_drop(key, value) {
                    true => CompactionDecision::Remove,
                    false => CompactionDecision::Keep,
                }
            });
        }
        ColumnFamilyDescriptor::new(name, options)
    };
    names.map(family).collect()
}

/// Whether a database was not opened because one of several logs is gone, or shorter than it was when it was
/// synced: RocksDB notes how long those are that are no longer written.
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
    fn what_was_opened_to_read_is_closed_once_it_is_open_to_write() {
        let folder = tempfile::tempdir().unwrap();
        put(&RocksDb::open(folder.path(), Tuning::default()).unwrap(), b"\x01a", b"1").unwrap();
        let folder = Folder::open(folder.path(), "rocksdb").unwrap();
        let options = Tuning::default().options();
        // As on a full disk.
        let readable = open_to_read(&mut options.clone(), &folder).unwrap();
        let database = Database::new(None, Some(readable), options, ExpiryHorizon::default());
        let ToRead::Readable(reading) = database.to_read().unwrap() else { panic!("it is open") };
        assert!(matches!(database.to_write(Wait::Never, &folder), Err(EngineError::WouldBlock)));
        database.to_write(Wait::Allowed, &folder).unwrap();
        assert!(matches!(database.to_read().unwrap(), ToRead::Writable(_)));
        assert_eq!(Arc::strong_count(&reading), 1, "somebody else holds it");
        let family = reading.cf_handle(RowKind::Plain.name()).unwrap();
        assert_eq!(reading.get_cf(family, b"\x01a").unwrap().unwrap(), b"1");
    }
}
