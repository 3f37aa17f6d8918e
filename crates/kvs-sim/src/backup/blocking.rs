//! Takes backups that block writes, and restores them under other names.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use kvs_core::RecordRow;
use kvs_rng::node::Node;
use tokio::time::sleep;

use super::{Backup, PERIOD};
use crate::client::Client;
use crate::entities::{EntityClient, SavedEntities};
use crate::world::{Machine, Phase, World};

/// The name that blocked writers see in their error.
const SAVER: &str = "a backup";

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

    /// No backup starts after the faults have stopped, so that it doesn't block the final checks.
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
