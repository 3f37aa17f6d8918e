//! Backups under load, and their record.
//!
//! A *blocking* backup is restored under other names. It reads and writes like any client, so its operations are part of
//! the history. A *snapshot* is saved to a real archive by [`kvs::Kvs::save`], and compared with the history after the run.

mod blocking;
mod contents;
mod snapshot;
mod transfers;
pub(crate) mod wallet;

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use crate::entities::{Answer, SavedEntities};
use crate::history::Event;

pub(crate) use blocking::Operator;
pub(crate) use contents::{Contents, read_files};
pub use snapshot::Snapshot;
pub(crate) use snapshot::{Archive, Saved, take_snapshot, take_snapshots};
pub(crate) use transfers::check_transfers;

/// The polling interval for backup requests, and the pause after a failed backup.
const PERIOD: Duration = Duration::from_millis(200);

/// A completed blocking backup.
#[derive(Clone, Debug)]
pub struct Backup {
    /// A unique id.
    pub number: u64,
    /// The interval during which the ring blocked writes.
    pub still: Range<Event>,
    /// The final contents of the restored entities.
    pub copies: Vec<Copied>,
    /// The saved entities and their contents at the time of the backup.
    entities: Arc<SavedEntities>,
    is_loaded: bool,
}

/// One node's read of a restored entity.
#[derive(Clone, Debug)]
pub struct Copied {
    /// The node.
    pub node: usize,
    /// The original entity's name.
    pub entity: &'static str,
    /// The original's contents at the time of the backup.
    pub saved: Answer,
    /// The copy's contents, if the node could read them.
    pub found: Option<Answer>,
}

#[cfg(test)]
impl Backup {
    /// Creates an empty backup that blocked writes during `still`.
    pub(crate) fn of(still: Range<Event>) -> Self {
        Self { number: 1, still, copies: Vec::new(), entities: Arc::default(), is_loaded: true }
    }
}

/// All backups of a simulation. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Backups {
    blocking: Arc<Mutex<Vec<Backup>>>,
    snapshots: Arc<Mutex<Vec<Snapshot>>>,
}

impl Backups {
    /// Returns the completed snapshots.
    pub fn snapshots(&self) -> Vec<Snapshot> {
        self.snapshots.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn add_snapshot(&self, snapshot: Snapshot) {
        self.snapshots.lock().unwrap_or_else(PoisonError::into_inner).push(snapshot);
    }

    /// Returns the blocking backups.
    pub fn all(&self) -> Vec<Backup> {
        self.lock().clone()
    }

    /// Returns the ids of the backups whose copies may exist.
    pub(crate) fn numbers(&self) -> Vec<u64> {
        self.lock().iter().map(|backup| backup.number).collect()
    }

    /// Returns the entities of the backups that were completely restored.
    pub(crate) fn loaded(&self) -> Vec<(u64, Arc<SavedEntities>)> {
        let backups = self.lock();
        let loaded = backups.iter().filter(|backup| backup.is_loaded);
        loaded.map(|backup| (backup.number, backup.entities.clone())).collect()
    }

    /// Records a node's read of a copy.
    pub(crate) fn shown(&self, number: u64, copied: Copied) {
        self.change(number, |backup| backup.copies.push(copied));
    }

    fn change(&self, number: u64, change: impl FnOnce(&mut Backup)) {
        let mut backups = self.lock();
        if let Some(backup) = backups.iter_mut().find(|backup| backup.number == number) {
            change(backup);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Backup>> {
        self.blocking.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the name of a restored copy.
pub(crate) fn copy_of(number: u64, name: &str) -> String {
    format!("copy {number} of {name}")
}
