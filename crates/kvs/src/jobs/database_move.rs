//! The job that moves the keys of database 0 to the database that the Redis ports serve in its place.
//!
//! | phase | access | the step |
//! |---|---|---|
//! | draining | open | All ports finish their commands in database 0. If one doesn't confirm that, the move is cancelled. |
//! | draining | moving | The layout closes both databases to other clients. The move can no longer be cancelled. |
//! | moving | moving | The keys move. The ports pull those that they need first. |
//! | moving | moved | The layout opens the target. |
//!
//! Each step finishes with a compare-and-set of the [`StoredSettings`], and can be repeated, even by two nodes at once.

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt};
use kvs_consistency::internal::{StoredReplies, for_job, remaining_names};
use kvs_consistency::{Executor, MovePhase, RedisSettings};
use kvs_core::codec::Raw;
use kvs_core::internal::MOVE_JOB;
use kvs_core::{BoxStream, Database, DbaError, Result};
use kvs_macros::boxed;
use serde::{Deserialize, Serialize};

use super::singleton::{AttemptError, Singleton, Status};
use crate::internal::states::{self, Access, StoredSettings};
use crate::kvs::Kvs;

/// What a move needs from this node's Redis port.
#[async_trait]
pub trait MovePort: Send + Sync {
    /// Returns whether the port's copy of the settings has an unfinished move.
    fn is_moving(&self) -> bool;
    /// Makes all ports apply the stored settings, and returns whether they have.
    async fn refresh_all(&self) -> bool;
    /// Returns whether an unfinished import writes to database 0 or to `target`.
    async fn is_importing(&self, target: Database) -> Result<bool>;
    /// Moves `keys` to the database of `target`, with that executor. Fails if the port's settings no longer have this move.
    async fn pull(&self, target: &Executor, keys: BoxStream<'static, Vec<u8>>) -> Result<()>;
}

#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
struct MoveStatus {
    node: Option<String>,
    error: Option<String>,
}

impl AttemptError for DbaError {}

impl Status for MoveStatus {
    type Error = DbaError;
    const FAILURE: &str = "cannot move the keys of database 0";
    const SERVICE: &str = "jobs/move";

    fn node(&mut self) -> &mut Option<String> {
        &mut self.node
    }

    fn error(&mut self) -> &mut Option<String> {
        &mut self.error
    }
}

/// A node's part in the moves of database 0.
pub struct Mover {
    task: Singleton<MoveStatus>,
    port: Box<dyn MovePort>,
}

impl Mover {
    /// Creates the node's only mover.
    pub fn new(kvs: &Kvs, port: Box<dyn MovePort>) -> Self {
        Self { task: Singleton::new(kvs), port }
    }

    /// Runs the current move whenever no other node does, and returns when it is over. The ring must not be a standby.
    #[boxed]
    pub async fn run(&self) {
        self.task.run_while(|| self.port.is_moving(), || Box::pin(self.step())).await;
    }

    async fn step(&self) -> Result<()> {
        let kvs = &self.task.kvs;
        let stored = StoredSettings::read(kvs).await?;
        let RedisSettings { database, phase, .. } = stored.ports;
        if stored.access != Access::Open {
            self.enforce_access().await?;
        }
        let mut next = stored;
        match (phase, stored.access) {
            // Another node has finished the move, and this port hasn't heard of that.
            (MovePhase::Idle, _) => {}
            (MovePhase::Draining, Access::Open) if !self.drain(database).await? => {
                (next.ports.database, next.ports.phase) = (Database::ZERO, MovePhase::Idle);
            }
            // This includes a move that began before an upgrade.
            (_, Access::Open) => next.access = Access::Moving,
            (MovePhase::Draining, _) => next.ports.phase = MovePhase::Moving,
            (MovePhase::Moving, Access::Moved) => next.ports.phase = MovePhase::Idle,
            (MovePhase::Moving, _) => {
                self.move_keys(&for_job(&kvs.entities().database(database), MOVE_JOB)).await?;
                next.access = Access::Moved;
            }
        }
        if next != stored {
            let register = kvs.entities().all_databases().register::<Raw>(RedisSettings::NAME);
            let (from, to) = (stored.encode()?, next.encode()?);
            register.compare_and_set(Some(&from), Some(&to)).await?;
        }
        if next.access == stored.access {
            self.port.refresh_all().await;
        }
        self.task.update(|status| status.error = None);
        Ok(())
    }

    /// Waits until the live members enforce the stored access, even if another node has put it into the layout.
    async fn enforce_access(&self) -> Result<()> {
        states::apply_stored(&self.task.kvs).await?;
        let Some(node) = self.task.kvs.node() else { return Ok(()) };
        let Some(seen) = node.layout() else { return Ok(()) };
        node.set_states(&seen, seen.states().clone()).await
    }

    /// Returns whether no port and no import uses database 0 any more.
    async fn drain(&self, target: Database) -> Result<bool> {
        if self.port.is_importing(target).await? {
            tracing::warn!("an import has started, so the keys of database 0 are not moved");
            return Ok(false);
        }
        // A node that has just joined may have read the settings before the move began.
        let knows_members = match self.task.kvs.node() {
            Some(node) => node.catch_up_layout().await,
            None => true,
        };
        let is_drained = knows_members && self.port.refresh_all().await;
        if !is_drained {
            tracing::warn!(
                "a member doesn't respond, or is still running a pop, so the keys of database 0 are not moved"
            );
        }
        Ok(is_drained)
    }

    async fn move_keys(&self, target: &Executor) -> Result<()> {
        let source = self.task.kvs.entities();
        // The second pass finds the keys that a restore has brought back during the first.
        for _ in 0..2 {
            let keys = remaining_names(source, b"").map_ok(|it| it.name).boxed();
            self.port.pull(target, keys).await?;
        }
        if let Some(replies) = StoredReplies::of(source).await? {
            let keys = replies.names(Vec::new()).map_ok(|(_, it)| it.name).boxed();
            self.port.pull(target, keys).await?;
        }
        tracing::info!(database = %target.selected(), "moved the keys of database 0");
        Ok(())
    }
}
