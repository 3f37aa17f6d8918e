//! Commands on several entities in one step, where these are.

mod leases;
mod local;
mod open;
mod step;

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{CallOptions, DbaError, EntityStore, Outcome, Result};

use crate::protocol::transaction::{Unchanged, Watched};
use crate::registry::Command;
use crate::reply::Answer;
pub(crate) use leases::Leases;
pub(crate) use local::{begin, failed};
pub(crate) use open::check_movable;
use open::{Open, Opened};
pub(crate) use step::start;

/// The names of a transaction's entities, in the order in which it waits for them.
pub(crate) type Names = BTreeSet<Arc<[u8]>>;

/// A transaction that has begun. Dropping it changes nothing.
#[async_trait]
pub trait OpenTransaction: Send + Sync + 'static {
    /// Runs a command on one of its entities. That it was refused is an answer.
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer>;

    /// Applies all that its commands have written, in one step.
    async fn commit(&self) -> Result<()>;

    /// Whether one of its commands has met a [conflict](DbaError::is_conflict).
    async fn has_conflict(&self) -> bool {
        false
    }
}

/// What is there of an entity, for [`Watch`](Command::Watch).
pub(crate) async fn watch(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    options: &CallOptions,
) -> Result<Watched> {
    let opened = Open::begin(store, Names::from([name]), &Unchanged::new(), options).await?;
    let Opened::Open(mut open) = opened else {
        return Err(refused("the transaction was already applied"));
    };
    let watched = open.watch(store).await?;
    if let Some(confirmed) = open.forget(store) {
        confirmed.await?;
    }
    let watched = watched.into_iter().next().map(|(_, watched)| watched);
    watched.ok_or_else(|| refused("there is no such entity"))
}

/// The error for what can't be a part of a transaction.
pub(crate) fn refused(reason: impl Into<String>) -> DbaError {
    DbaError::Ring {
        operation: "a command of a transaction",
        reason: reason.into(),
        outcome: Outcome::NotApplied,
        is_retryable: false,
    }
}
