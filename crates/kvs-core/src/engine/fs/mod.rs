//! One file per row, for small stores that are inspected with other tools.
//!
//! ```text
//! data/
//! ├── 00/ … ff/
//! │   └── <62 hexadecimal digits>.row    a row: see [`row`]
//! └── journal                            a write in progress: see [`changes`]
//! ```
//!
//! A row's path is the BLAKE3 hash of its key, so rows spread evenly and any tool can find a key's file. A sorted index
//! of the keys is kept in memory.
//!
//! # Writing
//! A file system orders changes on disk only through syncs. Every write is therefore durable before it is acknowledged,
//! regardless of the configured durability: values are written under temporary names, synced, then renamed. A multi-row
//! write commits a journal before the first rename and removes it after the last, so a crash leaves all rows or none (a
//! redo log; Gray and Reuter, *Transaction Processing*, 1993, chapter 9). A write that fails before the journal is
//! committed has changed nothing. One that fails later may be partly applied. The engine then refuses all calls until
//! it is reopened, which completes the write.
//!
//! # Costs
//! - Opening reads and verifies every file. A corrupt or foreign file causes an error that names it.
//! - Every key is kept in memory.
//! - A write syncs each row and its directory once: about 1,000 rows per second on a good disk.
//! - Writes are serialized, and scans block them.
//! - A backup first copies all rows, if the disk has enough space. Writes are blocked only during the copy.
//!
//! # Caveats
//! - Other tools may read the files, but must not change them while the store is open. Removing a row's file while the
//!   store is closed is indistinguishable from deleting the row.
//! - Without space for a copy, writes are blocked until the backup has been read completely. A task that reads a backup
//!   must therefore not wait for a write of its own.
//! - Every file takes at least a block of the file system, and an inode.

mod changes;
mod checksum;
mod copy;
mod files;
mod row;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included};
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::{Engine, EngineError, EngineResult, ExpiryHorizon, Visit, Wait, WriteSet, expiry};
use crate::data_dir::Folder;
use crate::error::Result;
use crate::scan::{EVERYTHING, Order, Range, is_empty};
use changes::{Changes, kinds, last_of_each};
use copy::{CopyReader, CopyWriter};
use files::{FileError, Files};

/// The file-per-row engine.
pub struct Fs {
    files: Files,
    index: RwLock<Index>,
    horizon: ExpiryHorizon,
    // Dropped last, so that the directory lock is held until all writes are done.
    dir: Folder,
}

/// The in-memory index of the files.
struct Index {
    keys: BTreeSet<Vec<u8>>,
    /// The error after which the files may no longer match `keys`.
    failure: Option<String>,
}

impl Fs {
    /// Opens or creates the store in `path`.
    ///
    /// Reads every file. Fails with the file's name if one is corrupt or foreign.
    pub fn open(path: &Path) -> Result<Self> {
        let dir = Folder::open(path, "fs")?;
        let files = Files::new(dir.data());
        let keys = if dir.is_new() { files.create() } else { Ok(()) };
        let keys = keys
            .and_then(|()| files.load())
            .map_err(|error| dir.problem("can't load the row files", error))?;
        // This engine has no log, but a node takes a missing position for damage.
        dir.synced(0);
        dir.ready()?;
        let index = RwLock::new(Index { keys, failure: None });
        let engine = Self { files, index, horizon: ExpiryHorizon::opening(), dir };
        engine.horizon.opened(&engine);
        Ok(engine)
    }

    /// Locks the index for reading. Fails if a write was left partly applied.
    fn index(&self, wait: Wait) -> EngineResult<RwLockReadGuard<'_, Index>> {
        wait.may_block()?;
        let index = self.index.read().map_err(|error| EngineError::read(error.to_string()))?;
        index.check()?;
        Ok(index)
    }

    /// Locks the index for writing. Fails if a write was left partly applied.
    fn index_mut(&self) -> EngineResult<RwLockWriteGuard<'_, Index>> {
        let index = self.index.write().map_err(|error| EngineError::read(error.to_string()))?;
        index.check()?;
        Ok(index)
    }

    fn write_to(&self, index: &mut Index, writes: &WriteSet) -> EngineResult<()> {
        let changes = last_of_each(writes);
        // A failure here has changed nothing.
        self.files.stage(&changes).map_err(EngineError::read)?;
        if let Err(error) = self.apply(&changes) {
            index.failure = Some(error.to_string());
            return Err(EngineError::write(error));
        }
        for (key, is_put) in kinds(&changes) {
            if is_put {
                index.keys.insert(key.to_vec());
            } else {
                index.keys.remove(key);
            }
        }
        Ok(())
    }

    /// Visits the rows of `range`, which must not be an empty range.
    fn visit(
        &self,
        index: &Index,
        range: &Range,
        order: Order,
        visit: Visit<'_>,
    ) -> EngineResult<()> {
        let mut keys = index.keys.range(range.clone());
        let next = || match order {
            Order::Ascending => keys.next(),
            Order::Descending => keys.next_back(),
        };
        for key in std::iter::from_fn(next) {
            let mut flow = ControlFlow::Continue(());
            let read = self.files.read(key, |value| flow = visit(key, value));
            read.map_err(EngineError::read)?;
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }

    /// Copies all rows. Returns `None` if the copy would cut into the disk reserve, or on any error.
    fn copy(&self, index: &Index) -> Option<CopyReader> {
        let mut copy = CopyWriter::begin(self.dir.path()).ok()?;
        let mut is_complete = true;
        let visited = self.visit(index, &EVERYTHING, Order::Ascending, &mut |key, value| {
            is_complete = self.dir.has_spare_room() && copy.add(key, value).is_ok();
            if is_complete { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        });
        visited.ok().filter(|()| is_complete).and_then(|()| copy.finish().ok())
    }

    /// Commits and applies a staged write.
    fn apply(&self, changes: &Changes<'_>) -> std::result::Result<(), FileError> {
        if changes.len() == 1 {
            return self.files.apply(kinds(changes));
        }
        self.files.commit_journal()?;
        self.files.apply(kinds(changes))?;
        self.files.remove_journal()
    }
}

impl Index {
    fn check(&self) -> EngineResult<()> {
        match &self.failure {
            None => Ok(()),
            Some(failure) => Err(EngineError::read(format!(
                "a write failed, so the store must be reopened: {failure}"
            ))),
        }
    }
}

impl Engine for Fs {
    fn name(&self) -> &'static str {
        "fs"
    }

    fn folder(&self) -> Option<&Path> {
        Some(self.dir.path())
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        let index = self.index(wait)?;
        if !index.keys.contains(key) {
            return Ok(());
        }
        self.files.read(key, found).map_err(EngineError::read)
    }

    fn write(&self, writes: &WriteSet, _: bool, wait: Wait) -> EngineResult<()> {
        wait.may_block()?;
        if writes.is_empty() {
            return Ok(());
        }
        let mut index = self.index_mut()?;
        self.write_to(&mut index, writes)
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        let index = self.index(wait)?;
        if is_empty(range) {
            return Ok(());
        }
        self.visit(&index, range, order, visit)
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        let index = self.index(Wait::Allowed)?;
        match self.copy(&index) {
            Some(rows) => {
                // The consumer may be slow, so release the lock for writers.
                drop(index);
                rows.visit(visit).map_err(EngineError::read)
            }
            None => self.visit(&index, &EVERYTHING, Order::Ascending, visit),
        }
    }

    /// Does nothing, because every write is already durable.
    fn sync(&self, _: Wait) -> EngineResult<()> {
        Ok(())
    }

    fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        Some(&self.horizon)
    }

    /// Removes the files of expired rows.
    fn compact(&self) -> EngineResult<()> {
        let mut index = self.index_mut()?;
        let mut removed = WriteSet::default();
        for key in index.keys.range::<[u8], _>((Included(expiry::FIRST), Excluded(expiry::END))) {
            let mut look = |value: &[u8]| {
                if self.horizon.may_drop(key, value) {
                    removed.stored(key, None);
                }
            };
            self.files.read(key, &mut look).map_err(EngineError::read)?;
        }
        if removed.is_empty() { Ok(()) } else { self.write_to(&mut index, &removed) }
    }
}
