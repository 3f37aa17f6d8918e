//! Runs queries without their entity's lock.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::entity::{Started, Validity};
use kvs_core::env::Env;
use kvs_core::{Batch, CallOptions, Consistency, EntityStore, Result};
use tokio::time::timeout;

use crate::registry::{Command, Failure};
use crate::reply::{Answer, StoredReply};

/// The number of attempts to serve a query without a lock while writes keep changing its entity.
const VIEWS_MAX: usize = 3;
/// After this time, an owner's query waits for the lock instead. If the disk hangs, that wait ends at the deadline or at a failover.
const OWNER_VIEW_MAX: Duration = Duration::from_millis(500);

/// Serves a query from the local replica, if that is fresh enough for `options`. Returns `None` if the query needs the lock.
pub(crate) async fn query_replica(
    store: &dyn EntityStore,
    name: &[u8],
    query: &Command,
    options: &CallOptions,
    env: &Env,
) -> Result<Option<Answer>> {
    query_view(store, name, query, options, options.consistency.is_linearizable(), env).await
}

/// Serves a query from a view that is fresh enough for `options`. An owner's query is linearizable even with an eventual view,
/// because a majority confirms it afterwards.
async fn query_view(
    store: &dyn EntityStore,
    name: &[u8],
    query: &Command,
    options: &CallOptions,
    is_linearizable: bool,
    env: &Env,
) -> Result<Option<Answer>> {
    for _ in 0..VIEWS_MAX {
        let Some(view) = store.snapshots().view(name, options).await? else { return Ok(None) };
        let (rows, defaults) = (view.rows(), CallOptions::default());
        let applied = query.clone().apply(rows, name, &defaults, env).await;
        match view.validate() {
            Validity::Changed => continue,
            Validity::Expired if is_linearizable => return Ok(None),
            Validity::Valid | Validity::Expired => {}
        }
        return Ok(match applied {
            Err(failure) if failure.is_retryable() => None,
            applied => Some(applied.unwrap_or_else(Answer::from)),
        });
    }
    Ok(None)
}

/// Returns whether the owner should serve `command` without the lock, because it is a query that may wait for the disk. For cached
/// rows, the lock costs no more than a view.
pub(super) fn is_preferred(
    store: &dyn EntityStore,
    name: &[u8],
    command: &Command,
    options: &CallOptions,
) -> bool {
    command.is_query()
        && !command.is_header_only()
        && store.confirms_reads()
        && store.prefetch().is_some_and(|it| it.is_cold(name))
        // A view doesn't show a pipeline's uncommitted writes.
        && !options.pending.as_ref().is_some_and(|it| it.is_behind())
}

/// Serves a query from the owner's replica, and submits it, so that a majority confirms the ownership. Returns `None` if the query
/// needs the lock.
pub(super) async fn query_owner(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    query: &Command,
    options: &CallOptions,
    env: &Env,
) -> Result<Option<Started<Answer>>, Failure> {
    let has_credit = store.prefetch().is_some_and(|it| it.try_spend(name));
    let turn = has_credit.then(|| store.snapshots().begin_query(name, options));
    let Some(turn) = turn.flatten() else { return Ok(None) };
    let mut local = options.clone();
    (local.consistency, local.session) = (Consistency::Eventual, None);
    let patience = OWNER_VIEW_MAX.min(options.deadline.unwrap_or(Duration::MAX) / 4);
    let read = query_view(store, name, query, &local, true, env);
    let Some(answer) = timeout(patience, read).await.unwrap_or(Ok(None))? else { return Ok(None) };
    Ok(Some(super::submit(store, turn, StoredReply::new(0, answer), Batch::new(), Vec::new())?))
}
