//! Reopens the database to recover from a full disk and to reclaim space.
//!
//! fjall keeps files that it no longer needs: flushed journals, compacted tables, and the output of a compaction that
//! hit a full disk. Reopening the database deletes them. After a full disk fjall refuses writes, so it must be reopened
//! anyway.
//!
//! fjall also refuses writes after a compaction has met damage. It then stays open, because it might not open again, and a
//! repair needs the rows that are still readable.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::Ordering;

use parking_lot::RwLockWriteGuard;

use super::database::{self, Database, POLL};
use super::files::{self, Depth};
use super::{Fjall, recovery};
use crate::data_dir::is_damage;
use crate::engine::file_check::reopen_error;
use crate::engine::{Engine, EngineError, EngineResult, Wait};
use crate::error::{Damage, DbaError};

/// The maximum number of reopens after unexplained failures, until a write buffer's worth of data is written. Without a
/// limit, a failing disk would cause endless reopens.
pub(super) const REOPENED_MAX: u32 = 3;
/// Attempts to get exclusive access to the database: half a second in total.
const LOCK_ATTEMPTS_MAX: u32 = 100;

impl Fjall {
    /// Counts a failed flush or compaction, which fjall reveals only by refusing writes. If damage is the cause, it returns an
    /// error that says so, and otherwise `error`.
    pub(super) fn diagnose(
        &self,
        database: &Database,
        error: EngineError,
        wait: Wait,
    ) -> EngineError {
        let EngineError::Failed { source, .. } = &error else { return error };
        if !matches!(source.downcast_ref(), Some(fjall::Error::Poisoned)) {
            if source.is::<fjall::Error>() || source.is::<io::Error>() {
                // The journal itself has failed, and no damaged table may excuse that in a later sync.
                database.damage.get_or_init(|| None);
            }
            return error;
        }
        if database.note_poisoned() {
            self.load.count_failure();
        }
        if wait == Wait::Never && database.damage.get().is_none() {
            return EngineError::WouldBlock;
        }
        let damage = database.damage.get_or_init(|| self.find_damage()).as_deref();
        damage.map_or(error, |cause| EngineError::read(cause).into_damage())
    }

    /// Looks for a damaged file. It reads all tables of a large store only after a repeated failure, although there is
    /// space. Successful writes in between prove nothing, because a compaction may take long to reach the damage.
    fn find_damage(&self) -> Option<String> {
        let is_suspect = self.load.failures.load(Ordering::Relaxed) > 1
            && self.check_space(self.working_bytes()).is_ok();
        let depth =
            if is_suspect || !self.exceeds_cache() { Depth::Everything } else { Depth::Metadata };
        files::verify(self.dir.data(), depth).err().filter(is_damage).map(|it| it.to_string())
    }

    /// Returns the error for a call to a database that couldn't be reopened.
    pub(super) fn closed(&self) -> EngineError {
        match self.closed_by.lock().as_deref() {
            Some(cause) => EngineError::read(cause).into_damage(),
            None => EngineError::read(
                "the database was closed to reclaim disk space and could not be reopened; the next write retries",
            ),
        }
    }

    /// Converts the error of a reopening, and remembers any damage for [`closed`](Self::closed).
    fn stays_closed(&self, error: DbaError) -> EngineError {
        let error = reopen_error(error);
        if let EngineError::Failed { source, .. } = &error {
            *self.closed_by.lock() = source.downcast_ref::<Damage>().map(|it| it.cause.clone());
        }
        error
    }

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
        recovery::check_files(&self.dir).map_err(reopen_error)?;
        self.is_full.store(true, Ordering::Release);
        *database = None;
        let (opened, next) = recovery::open(&self.dir, &self.tuning, &self.horizon)
            .map_err(|it| self.stays_closed(it))?;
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
        self.with(Wait::Allowed, |database| {
            let flushed = database.flush().map_err(EngineError::write);
            flushed.map_err(|error| self.diagnose(database, error, Wait::Allowed))
        })?;
        self.exclusive().map_or(Ok(()), |mut database| self.reset_journal(&mut database))
    }

    /// Flushes the database and reopens it with an empty journal.
    fn reset_journal(&self, database: &mut Option<Database>) -> EngineResult<()> {
        let Some(open) = database else { return Err(self.closed()) };
        recovery::check_files(&self.dir).map_err(reopen_error)?;
        open.flush().map_err(|it| self.diagnose(open, EngineError::write(it), Wait::Allowed))?;
        self.dir.forget_synced().map_err(EngineError::read)?;
        // If reopening fails, the next write retries.
        self.is_full.store(true, Ordering::Release);
        *database = None;
        self.written.store(0, Ordering::Relaxed);
        let emptied = database::empty_journals(self.dir.data());
        let opened = recovery::open_unchecked(&self.dir, &self.tuning, &self.horizon)
            .map_err(|it| self.stays_closed(it))?;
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
