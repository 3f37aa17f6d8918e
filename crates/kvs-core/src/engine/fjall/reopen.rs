//! Reopens the database to recover from a full disk and to reclaim space.
//!
//! fjall keeps files that it no longer needs: flushed journals, compacted tables, and the output of a compaction that
//! hit a full disk. Reopening the database deletes them. After a full disk fjall refuses writes, so it must be reopened
//! anyway.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::Ordering;

use parking_lot::RwLockWriteGuard;

use super::database::{self, Database, POLL};
use super::{Fjall, open_database};
use crate::engine::{Engine, EngineError, EngineResult, Wait};

/// The maximum number of reopens after unexplained failures, until a write buffer's worth of data is written. Without a
/// limit, a corrupt table would cause endless reopens.
pub(super) const REOPENED_MAX: u32 = 3;
/// Attempts to get exclusive access to the database: half a second in total.
const LOCK_ATTEMPTS_MAX: u32 = 100;

impl Fjall {
    /// Reopens the database after it hit a full disk.
    pub(super) fn recover_from_full_disk(&self) -> EngineResult<()> {
        let Some(mut database) = self.exclusive() else {
            let problem = "the database hit a full disk and can't be reopened during a read";
            return Err(EngineError::read(problem));
        };
        if self.is_full.load(Ordering::Acquire) {
            self.reopen(&mut database)?;
            self.reopened.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Closes and reopens the database, which deletes obsolete tables.
    fn reopen(&self, database: &mut Option<Database>) -> EngineResult<()> {
        self.is_full.store(true, Ordering::Release);
        *database = None;
        let (opened, next) =
            open_database(&self.dir, &self.tuning, &self.horizon).map_err(EngineError::read)?;
        self.load.measure(&opened);
        self.load.unreleased_bytes.store(0, Ordering::Relaxed);
        *database = Some(opened);
        self.written.store(next, Ordering::Relaxed);
        self.is_full.store(false, Ordering::Release);
        Ok(())
    }

    /// Fails unless the disk has space for `bytes` plus a write buffer.
    pub(super) fn check_space(&self, bytes: u64) -> EngineResult<()> {
        let needed = bytes + self.tuning.write_buffer_bytes;
        self.dir.check_free(needed).map_err(EngineError::read)
    }

    /// Returns whether a write or sync failed on a full disk, and if so marks the database for reopening.
    pub(super) fn is_disk_full_error(&self, error: &EngineError) -> bool {
        let EngineError::Failed { source, .. } = error else { return false };
        let is_full = match source.downcast_ref() {
            Some(fjall::Error::Io(error)) if error.kind() == ErrorKind::StorageFull => {
                self.reopened.store(0, Ordering::Relaxed);
                true
            }
            // After any other I/O error, a retry can't guarantee durability.
            Some(fjall::Error::Io(_)) => {
                self.reopened.store(REOPENED_MAX, Ordering::Relaxed);
                false
            }
            // Poisoned by an earlier write, or by a flush or compaction that may have written as much as all tables.
            // fjall doesn't report their errors, and space may have been freed since.
            Some(fjall::Error::Poisoned) => {
                self.reopened.load(Ordering::Relaxed) < REOPENED_MAX
                    || self.check_space(self.working_bytes()).is_err()
            }
            _ => false,
        };
        self.is_full.fetch_or(is_full, Ordering::AcqRel) || is_full
    }

    /// Deletes obsolete files if they exceed `missing` bytes and the database is not in use.
    pub(super) fn free_space(&self, missing: u64) -> EngineResult<()> {
        let _guard = self.freeing_space.lock();
        let spare = self.with(Wait::Allowed, |database| {
            let bytes = disk_bytes(self.dir.data()).map_err(EngineError::read)?;
            Ok(bytes.saturating_sub(database.tables_bytes()))
        });
        // A smaller gain would be used up again by a few writes.
        let least = missing + 2 * self.tuning.write_buffer_bytes;
        if spare.is_ok_and(|spare| spare < least) {
            return Ok(());
        }
        let Some(mut database) = self.exclusive() else { return Ok(()) };
        self.reset_journal(&mut database).or_else(|_full| {
            self.reopen(&mut database)?;
            self.reset_journal(&mut database)
        })
    }

    /// Flushes, then resets the journal unless the database is in use.
    pub(super) fn try_reset_journal(&self) -> EngineResult<()> {
        self.with(Wait::Allowed, |database| database.flush().map_err(EngineError::write))?;
        self.exclusive().map_or(Ok(()), |mut database| self.reset_journal(&mut database))
    }

    /// Flushes the database and reopens it with an empty journal.
    fn reset_journal(&self, database: &mut Option<Database>) -> EngineResult<()> {
        let Some(open) = database else { return Err(EngineError::read("the database is closed")) };
        open.flush().map_err(EngineError::write)?;
        self.dir.forget_synced().map_err(EngineError::read)?;
        // If reopening fails, the next write retries.
        self.is_full.store(true, Ordering::Release);
        *database = None;
        self.written.store(0, Ordering::Relaxed);
        let emptied = database::empty_journals(self.dir.data());
        let opened = Database::open(self.dir.data(), &self.tuning, &self.horizon)
            .map_err(EngineError::write)?;
        self.load.measure(&opened);
        *database = Some(opened);
        self.is_full.store(false, Ordering::Release);
        emptied.map_err(EngineError::write)
    }

    /// Waits for exclusive access. Gives up after a timeout, because a reader may be waiting for the caller.
    /// Polls, because a queued writer would block new readers.
    fn exclusive(&self) -> Option<RwLockWriteGuard<'_, Option<Database>>> {
        (0..LOCK_ATTEMPTS_MAX).find_map(|_| {
            let database = self.database.try_write();
            if database.is_none() {
                std::thread::sleep(POLL);
            }
            database
        })
    }
}

/// Returns the disk usage of a directory tree.
fn disk_bytes(dir: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        bytes += match entry.metadata() {
            Ok(file) if file.is_dir() => disk_bytes(&entry.path())?,
            Ok(file) => 512 * file.blocks(),
            // A concurrent compaction deleted the file.
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
    }
    Ok(bytes)
}
