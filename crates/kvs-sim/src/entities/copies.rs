//! Dumps whole entities, and restores them under other names.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_check::history::Outcome;
use kvs_check::model::{counter, feed, register};
use kvs_consistency::{Executor, RegisterError};
use kvs_core::entity::EntityName;
use kvs_core::{CallOptions, Result};

use super::run::run;
use super::{Answer, Command, ENTITIES, EntityClient, Kind};
use crate::backup::{Copied, copy_of};
use crate::retry::eventually;

/// The timeout for reading a copy.
const DEADLINE: Duration = Duration::from_secs(5);

/// A row's clustering key and value.
type Row = (Vec<u8>, Vec<u8>);

/// A snapshot of all entities that clients use.
#[derive(Debug, Default)]
pub(crate) struct SavedEntities {
    /// The rows of the entities that exist.
    rows: Vec<(&'static str, Vec<Row>)>,
    /// Each entity's contents, as read by a command.
    shown: Vec<(&'static str, Answer)>,
}

/// Returns the command that reads a whole entity.
fn read_all_command(kind: Kind) -> Command {
    match kind {
        Kind::Feed => Command::Feed(feed::Command::All { from: None, limit: None }),
        Kind::Counter => Command::Counter(counter::Command::Get),
        Kind::Register => Command::Register(register::Command::Get),
    }
}

/// Reads a whole entity, without recording the call.
pub(crate) async fn read_whole(
    entities: &Executor,
    name: &str,
    kind: Kind,
) -> Result<Answer, RegisterError> {
    run(entities, name, read_all_command(kind), CallOptions::default().deadline(DEADLINE)).await
}

impl EntityClient {
    /// Reads all entities both as rows and by command. Returns `None` if any read fails.
    pub(crate) async fn save(&self) -> Option<SavedEntities> {
        let mut saved = SavedEntities::default();
        let names: Vec<EntityName> = self.entities.names("").try_collect().await.ok()?;
        for (entity, kind) in ENTITIES {
            if names.iter().any(|found| found.name == entity.as_bytes()) {
                let pages: Vec<Vec<Row>> =
                    self.entities.rows_of(entity).try_collect().await.ok()?;
                saved.rows.push((entity, pages.concat()));
            }
            let Outcome::Ok(shown) = self.call(entity, read_all_command(kind), None, None).await
            else {
                return None;
            };
            saved.shown.push((entity, shown));
        }
        Some(saved)
    }

    /// Restores copies of the saved entities, replacing any with the same names.
    pub(crate) async fn load(&self, number: u64, saved: &SavedEntities) -> Result<()> {
        for (entity, rows) in &saved.rows {
            let mut copy = self.entities.load(copy_of(number, entity));
            for (clustering, value) in rows.iter().cloned() {
                copy.add(clustering, value).await?;
            }
            copy.finish().await?;
        }
        Ok(())
    }

    /// Reads each copy through this node, and records the result.
    pub(crate) async fn read_copies(&self) {
        for (number, saved) in self.world.backups.loaded() {
            for ((entity, kind), (_, saved)) in ENTITIES.into_iter().zip(&saved.shown) {
                let found = self.read_copy(&copy_of(number, entity), kind).await;
                let copied = Copied { node: self.node, entity, saved: saved.clone(), found };
                self.world.backups.shown(number, copied);
            }
        }
    }

    async fn read_copy(&self, name: &str, kind: Kind) -> Option<Answer> {
        eventually(|| read_whole(&self.entities, name, kind)).await.ok()
    }
}
