//! Deletes the rows that deleted and expired entities have left under a name, and the replies of old idempotency keys.

use std::sync::Arc;

use kvs_core::entity::{self, Begun, Rows, Scope, idempotency, lifecycle};
use kvs_core::env::Env;
use kvs_core::internal::staging;
use kvs_core::{CallOptions, EntityStore, Result, Value};
use tokio::task::yield_now;

use crate::registry::DataType;

/// Runs one step under the entity's lock. Its writes don't count as a change of the entity.
async fn step<T: Value + Default, F>(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    run: impl FnOnce(Rows) -> F,
) -> Result<T>
where
    F: Future<Output = Result<T>>,
{
    let Begun::Turn(turn) = store.begin(name.clone(), &CallOptions::default()).await? else {
        return Ok(T::default());
    };
    let scope = Arc::new(Scope::new(name.clone(), store.rows_of(&turn)));
    let output = run(Rows::new(scope.clone(), name)).await?;
    let (output, submitted) =
        entity::submit(store, turn, output, scope.take().invisible(), Vec::new())?;
    if let Some(submitted) = submitted {
        submitted.await?;
    }
    yield_now().await;
    Ok(output)
}

/// Deletes the rows of earlier entities of this name, and of builds that are abandoned at `now_ms`. Returns whether there were any.
pub(crate) async fn sweep(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    now_ms: impl Fn() -> u64 + Copy + Send + Sync,
) -> Result<bool> {
    let reclaim = |rows| async move { staging::reclaim(&rows, now_ms()).await };
    let mut has_garbage = reclaim(Rows::new(store.rows(), name).buffered().1).await?;
    while has_garbage && step(store, name, reclaim).await? {}
    // The first pass deletes the rows, and the second one the marker.
    for _ in 0..2 {
        let (dry_run, rows) = Rows::new(store.rows(), name).buffered();
        lifecycle::sweep(&rows, DataType::layout_of, None).await?;
        if dry_run.take().is_empty() {
            break;
        }
        has_garbage = true;
        let mut from = None;
        loop {
            from = step(store, name, |rows| async move {
                lifecycle::sweep(&rows, DataType::layout_of, from).await
            })
            .await?;
            if from.is_none() {
                break;
            }
        }
    }
    Ok(has_garbage)
}

/// Deletes the replies of the idempotency keys whose windows had passed before `now_ms`. Returns whether there were any.
pub(crate) async fn reclaim_replies(
    store: &dyn EntityStore,
    name: &Arc<[u8]>,
    now_ms: u64,
) -> Result<bool> {
    let has_garbage = idempotency::has_expired(&Rows::new(store.rows(), name), now_ms).await?;
    let reclaim = |rows| async move { idempotency::reclaim(&rows, now_ms).await };
    while has_garbage && step(store, name, reclaim).await? {}
    Ok(has_garbage)
}

/// Collects the garbage under `name` now, for a type that can't be created next to the rows of a deleted entity.
pub(super) async fn free_name(store: &dyn EntityStore, name: &Arc<[u8]>, env: &Env) -> Result<()> {
    if lifecycle::has_marker(&Rows::new(store.rows(), name)).await? {
        // A build under this name ends too, unless the name has an entity and the write will be refused anyway.
        let is_free = Rows::new(store.rows(), name).header().await?.is_none();
        Box::pin(sweep(store, name, || if is_free { u64::MAX } else { env.clock.now_ms() }))
            .await?;
    }
    Ok(())
}
