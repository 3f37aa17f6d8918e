//! What brings commands to their entities.

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{CallOptions, Dba, Result};

use crate::protocol::transaction::Unchanged;
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::OpenTransaction;

/// Entities that may be elsewhere: brings commands to their owners.
#[async_trait]
pub trait Entities: Send + Sync + 'static {
    /// Has the owner of the entity `name` [execute](crate::execute) a command, and gives the answer.
    ///
    /// # Errors
    /// Whatever kept the command from its owner, or the answer from coming back. That the command
    /// failed where it ran is an answer.
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer>;

    /// [`execute`](Self::execute) of a command that has no bytes yet. By default it gets them; who can run
    /// it in this process does without.
    ///
    /// # Errors
    /// Those of [`execute`](Self::execute).
    async fn run(
        &self,
        name: &Arc<[u8]>,
        command: Command,
        options: &CallOptions,
    ) -> Result<Answer> {
        self.execute(name, command.to_bytes()?, options).await
    }

    /// Has other nodes run commands of their entities, those of one node in one request. Gives the answers in the
    /// order of the commands; `None`, or nothing at the end, for those that are still to be [run](Self::run). This
    /// node may answer queries of its own entities meanwhile.
    async fn run_elsewhere(
        &self,
        _commands: &[(Arc<[u8]>, Command)],
        _options: &CallOptions,
    ) -> Vec<Option<Answer>> {
        Vec::new()
    }

    /// Begins a [transaction](crate::Executor::transaction) on entities of this process; `None` if they are elsewhere.
    ///
    /// # Errors
    /// Those of [`Executor::transaction_if`](crate::Executor::transaction_if).
    async fn begin(
        &self,
        _names: &BTreeSet<Arc<[u8]>>,
        _unchanged: &Unchanged,
        _options: &CallOptions,
    ) -> Result<Option<Arc<dyn OpenTransaction>>> {
        Ok(None)
    }

    /// The [ledgers](kvs_core::entity::ledger) of all parts of the store, if they are known here.
    fn ledgers(&self) -> Vec<Arc<[u8]>> {
        Vec::new()
    }

    /// The ledger of the part of the store that the entity `name` is in, if that is known here.
    fn ledger(&self, _name: &[u8]) -> Option<Arc<[u8]>> {
        None
    }

    /// The committed rows of all entities, if they are in this process: long lists are read straight from
    /// there.
    fn rows(&self) -> Option<Arc<dyn Dba>> {
        None
    }
}
