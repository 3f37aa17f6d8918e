//! Disks that are full.
//!
//! Much of what fjall keeps can be spared: the journal, once its writes are in tables, tables that were
//! merged, and what a merge has written that met the full disk. Closing the database and opening it again
//! gives that back. fjall takes no writes after it has met a full disk, so that it has to be opened again
//! anyway.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{PoisonError, RwLockWriteGuard, TryLockError};

use super::database::{self, Database, POLL};
use super::{Fjall, open_database};
use crate::engine::{Engine, EngineError, EngineResult, Wait};

/// How many times the database is opened again after failures that nobody explains, until a write buffer is written. A
/// damaged table would have it opened for ever.
pub(super) const REOPENED_MAX: u32 = 3;
/// How many times it is looked whether nobody uses the database: for half a second.
const LOOKS_MAX: u32 = 100;

impl Fjall {
    /// Opens the database again after it has met a full disk.
    pub(super) fn open_again(&self) -> EngineResult<()> {
        let Some(mut database) = self.alone() else {
            let problem = "it has met a full disk, and can't be opened again while somebody reads";
            return Err(EngineError::read(problem));
        };
        if self.is_full.load(Ordering::Acquire) {
            self.renew(&mut database)?;
            self.reopened.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Closes the database and opens it: that removes tables which nobody needs.
    fn renew(&self, database: &mut Option<Database>) -> EngineResult<()> {
        self.is_full.store(true, Ordering::Release);
        *database = None;
        let (opened, next) =
            open_database(&self.folder, &self.tuning, &self.horizon).map_err(EngineError::read)?;
        self.load.measure(&opened);
        self.load.unreleased_bytes.store(0, Ordering::Relaxed);
        *database = Some(opened);
        self.written.store(next, Ordering::Relaxed);
        self.is_full.store(false, Ordering::Release);
        Ok(())
    }

    /// An error, unless there is room for `bytes` more and a write buffer.
    pub(super) fn check_room(&self, bytes: u64) -> EngineResult<()> {
        let needed = bytes + self.tuning.write_buffer_bytes;
        self.folder.check_free(needed).map_err(EngineError::read)
    }

    /// Whether a write or sync failed because the disk is full: then the database is to be opened again.
    pub(super) fn has_met_full_disk(&self, error: &EngineError) -> bool {
        let EngineError::Failed { source, .. } = error else { return false };
        let is_full = match source.downcast_ref() {
            Some(fjall::Error::Io(error)) if error.kind() == ErrorKind::StorageFull => {
                self.reopened.store(0, Ordering::Relaxed);
                true
            }
            // What the disk refused for another reason can't be promised by asking again.
            Some(fjall::Error::Io(_)) => {
                self.reopened.store(REOPENED_MAX, Ordering::Relaxed);
                false
            }
            // By an earlier write, or by a flush or a merge, which may have written as much as all tables. These tell
            // nobody why they failed, and there may be room again by now.
            Some(fjall::Error::Poisoned) => {
                self.reopened.load(Ordering::Relaxed) < REOPENED_MAX
                    || self.check_room(self.working_bytes()).is_err()
            }
            _ => false,
        };
        self.is_full.fetch_or(is_full, Ordering::AcqRel) || is_full
    }

    /// Gives back what can be spared, if that is more than `missing` bytes and nobody uses the database.
    pub(super) fn give_back(&self, missing: u64) -> EngineResult<()> {
        let _alone = self.making_room.lock().unwrap_or_else(PoisonError::into_inner);
        let spare = self.with(Wait::Allowed, |database| {
            let bytes = disk_bytes(self.folder.data()).map_err(EngineError::read)?;
            Ok(bytes.saturating_sub(database.tables_bytes()))
        });
        // Less than this would be there again after a few writes.
        let least = missing + 2 * self.tuning.write_buffer_bytes;
        if spare.is_ok_and(|spare| spare < least) {
            return Ok(());
        }
        let Some(mut database) = self.alone() else { return Ok(()) };
        self.begin_anew(&mut database).or_else(|_full| {
            self.renew(&mut database)?;
            self.begin_anew(&mut database)
        })
    }

    /// Begins the journal anew, unless somebody uses the database.
    pub(super) fn reopen(&self) -> EngineResult<()> {
        self.with(Wait::Allowed, |database| database.flush().map_err(EngineError::write))?;
        self.alone().map_or(Ok(()), |mut database| self.begin_anew(&mut database))
    }

    /// Flushes the database and opens it with an empty journal.
    fn begin_anew(&self, database: &mut Option<Database>) -> EngineResult<()> {
        let Some(open) = database else { return Err(EngineError::read("it is closed")) };
        open.flush().map_err(EngineError::write)?;
        self.folder.forget_synced().map_err(EngineError::read)?;
        // Should it not open, the next write tries again.
        self.is_full.store(true, Ordering::Release);
        *database = None;
        self.written.store(0, Ordering::Relaxed);
        let emptied = database::empty_journals(self.folder.data());
        let opened = Database::open(self.folder.data(), &self.tuning, &self.horizon)
            .map_err(EngineError::write)?;
        self.load.measure(&opened);
        *database = Some(opened);
        self.is_full.store(false, Ordering::Release);
        emptied.map_err(EngineError::write)
    }

    /// The database, once nobody uses it. `None` if that takes too long: who reads it may wait for the caller.
    fn alone(&self) -> Option<RwLockWriteGuard<'_, Option<Database>>> {
        (0..LOOKS_MAX).find_map(|_| match self.database.try_write() {
            Ok(database) => Some(database),
            Err(TryLockError::Poisoned(database)) => Some(database.into_inner()),
            Err(TryLockError::WouldBlock) => {
                std::thread::sleep(POLL);
                None
            }
        })
    }
}

/// What the files in a folder take of the disk.
fn disk_bytes(folder: &Path) -> io::Result<u64> {
    let mut bytes = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        bytes += match entry.metadata() {
            Ok(file) if file.is_dir() => disk_bytes(&entry.path())?,
            Ok(file) => 512 * file.blocks(),
            // It was merged meanwhile.
            Err(error) if error.kind() == ErrorKind::NotFound => 0,
            Err(error) => return Err(error),
        };
    }
    Ok(bytes)
}
