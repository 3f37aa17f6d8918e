//! Backups: a point-in-time copy of the whole ring, restored under other names.
//!
//! A backup reads and writes like any client, so its operations are part of the history.

use std::ops::Range;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::RecordRow;
use kvs_rng::node::Node;
use tokio::time::sleep;

use crate::client::Client;
use crate::entities::{Answer, EntityClient, SavedEntities};
use crate::history::Event;
use crate::world::{Machine, Phase, World};

/// The polling interval for backup requests, and the pause after a failed backup.
const PERIOD: Duration = Duration::from_millis(200);
/// The name that blocked writers see in their error.
const SAVER: &str = "a backup";

/// A completed backup.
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
pub struct Backups(Arc<Mutex<Vec<Backup>>>);

impl Backups {
    /// Returns all backups.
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
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the name of a restored copy.
pub(crate) fn copy_of(number: u64, name: &str) -> String {
    format!("copy {number} of {name}")
}

/// An operator that takes backups through one node.
pub(crate) struct Operator<'a> {
    pub(crate) world: World,
    pub(crate) machine: Machine,
    pub(crate) node: &'a Node,
    pub(crate) client: Client,
    pub(crate) entities: EntityClient,
}

impl Operator<'_> {
    /// Takes and restores a backup whenever one is requested. Never returns.
    pub(crate) async fn work(self) {
        loop {
            sleep(PERIOD).await;
            if !self.is_wanted() {
                continue;
            }
            if let Some((records, backup)) = self.save().await {
                self.machine.saves.store(false, Ordering::SeqCst);
                self.load(&records, backup).await;
            }
        }
    }

    /// No backup starts after the faults have ended, so that it doesn't block the final checks.
    fn is_wanted(&self) -> bool {
        self.machine.saves.load(Ordering::SeqCst) && self.world.phase() == Phase::Working
    }

    async fn save(&self) -> Option<(Vec<RecordRow>, Backup)> {
        let number = self.world.next_id();
        self.node.stop_writes(number, SAVER).await.ok()?;
        let start = self.world.history.event();
        let read = self.read(number).await;
        let still = start..self.world.history.event();
        // Confirm that writes stayed blocked throughout.
        let is_sure = self.node.keep_stopped(number).await.is_ok();
        // If this fails, writes resume after a timeout.
        let _ = self.node.resume_writes(number).await;
        let (records, entities) = read.filter(|_| is_sure)?;
        let (entities, copies) = (Arc::new(entities), Vec::new());
        Some((records, Backup { number, still, copies, entities, is_loaded: false }))
    }

    async fn read(&self, number: u64) -> Option<(Vec<RecordRow>, SavedEntities)> {
        let records = self.client.save().await?;
        self.node.keep_stopped(number).await.ok()?;
        Some((records, self.entities.save().await?))
    }

    async fn load(&self, records: &[RecordRow], backup: Backup) {
        let (number, entities) = (backup.number, backup.entities.clone());
        self.world.backups.lock().push(backup);
        self.client.load(number, records).await;
        // Repeating an interrupted restore completes it.
        while self.entities.load(number, &entities).await.is_err() {
            if self.world.phase() != Phase::Working {
                return;
            }
            sleep(PERIOD).await;
        }
        self.world.backups.change(number, |backup| backup.is_loaded = true);
    }
}
