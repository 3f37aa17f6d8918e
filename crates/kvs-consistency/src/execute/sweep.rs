//! Deletes the rows that deleted and expired entities have left under a name, and the replies of old idempotency keys.

use std::sync::Arc;

use kvs_core::entity::{self, Rows, idempotency, lifecycle};
use kvs_core::{CallOptions, EntityStore, Result};
use tokio::task::yield_now;

use crate::registry::DataType;

/// Deletes the rows of earlier entities of this name. Returns whether there were any.
pub(crate) async fn sweep(store: &dyn EntityStore, name: &Arc<[u8]>) -> Result<bool> {
    let mut has_garbage = false;
    // The first pass deletes the rows, and the second one the marker.
    for _ in 0..2 {
        let (dry_run, rows) = Rows::new(store.rows(), name).buffered();
        lifecycle::sweep(&rows, DataType::layout_of, None).await?;
        if dry_run.take().is_empty() {
            break;
        }
        has_garbage = true;
        let (mut from, options) = (None, CallOptions::default());
        loop {
            let step = entity::run(store, name.clone(), &options, |scope| async move {
                lifecycle::sweep(&Rows::new(scope, name), DataType::layout_of, from).await
            });
            from = step.await?;
            if from.is_none() {
                break;
            }
            yield_now().await;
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
    let (mut has_more, options) = (has_garbage, CallOptions::default());
    while has_more {
        let step = entity::run(store, name.clone(), &options, |scope| async move {
            idempotency::reclaim(&Rows::new(scope, name), now_ms).await
        });
        has_more = step.await?;
        yield_now().await;
    }
    Ok(has_garbage)
}

/// Collects the garbage under `name` now, for a type that can't be created next to the rows of a deleted entity.
pub(super) async fn free_name(store: &dyn EntityStore, name: &Arc<[u8]>) -> Result<()> {
    if lifecycle::has_marker(&Rows::new(store.rows(), name)).await? {
        Box::pin(sweep(store, name)).await?;
    }
    Ok(())
}
