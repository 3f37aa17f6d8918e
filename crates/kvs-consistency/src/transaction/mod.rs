//! The owner's side of transactions.

mod branches;
mod growth;
mod leases;
mod local;
mod lock_set;
mod open;
mod step;
mod writes;

use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::{CallOptions, DbaError, EntityStore, Outcome, Result};

use crate::protocol::transaction::{Unchanged, Watched};
use crate::registry::Command;
use crate::reply::Answer;
pub(crate) use branches::{Branches, Reservation, TRY_MAX, may_span_buckets};
pub(crate) use leases::{Lease, Leases, lease_address};
pub(crate) use local::{Local, begin, failed};
pub use lock_set::LockSet;
use open::Open;
pub(crate) use open::{check_movable, is_copied};
pub(crate) use step::start;

/// The names of a transaction's entities, in lock order.
pub(crate) type Names = BTreeSet<Arc<[u8]>>;

/// An open transaction. Dropping it discards its writes.
#[async_trait]
pub trait OpenTransaction: Send + Sync + 'static {
    /// Runs a command on one of the transaction's entities. A refused command returns `Ok` with a failure reply. After
    /// an error, the transaction must fail to commit.
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer>;

    /// Adds the entity `name` to the transaction. Returns `false` if that isn't possible now, for example because its
    /// lock is taken. If the entity has expired since the time was frozen, the commit fails with a retryable error.
    async fn try_lock(&self, _name: &Arc<[u8]>) -> Result<bool> {
        Ok(false)
    }

    /// Makes all later commands see the current time, if they run in this process.
    async fn freeze_time(&self) {}

    /// Discards the writes so far, and keeps the transaction open.
    async fn discard_writes(&self) -> Result<()> {
        Err(refused("this transaction can't discard its writes"))
    }

    /// Applies the writes of all commands atomically.
    async fn commit(&self) -> Result<()>;

    /// Returns whether one of its commands has hit a [conflict](DbaError::is_conflict).
    async fn has_conflict(&self) -> bool {
        false
    }
}

/// Returns the watch token of an entity, for [`Command::Watch`].
pub(crate) async fn watch(
    store: &dyn EntityStore,
    name: Arc<[u8]>,
    options: &CallOptions,
) -> Result<Watched> {
    let opened = Open::begin(store, Names::from([name]), &Unchanged::new(), options).await?;
    let mut open = opened.into_open()?;
    let watched = open.watch(store).await?;
    if let Some(confirmed) = open.discard(store) {
        confirmed.await?;
    }
    let watched = watched.into_iter().next().map(|(_, watched)| watched);
    watched.ok_or_else(|| refused("there is no such entity"))
}

/// Creates the error for a command that the transaction can't run.
pub(crate) fn refused(reason: impl Into<String>) -> DbaError {
    DbaError::Ring {
        operation: "a command of a transaction",
        reason: reason.into(),
        outcome: Outcome::NotApplied,
        is_retryable: false,
    }
}

/// Creates the error for a command that follows the commit, or an error that has ended the transaction.
pub(crate) fn ended() -> DbaError {
    refused("the transaction has ended")
}

/// Creates the error of a transaction that has changed nothing, and may succeed later.
pub(crate) fn retryable(reason: impl Into<String>) -> DbaError {
    DbaError::Ring {
        operation: "a transaction",
        reason: reason.into(),
        outcome: Outcome::NotApplied,
        is_retryable: true,
    }
}

/// Records a step of a build, so that handoffs wait for the build and the garbage collector follows it.
pub(crate) fn record_build(store: &dyn EntityStore, name: &Arc<[u8]>) {
    if let Some(builds) = store.transactions().builds() {
        builds.record(name);
    }
}
