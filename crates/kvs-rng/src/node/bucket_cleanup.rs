//! Deletes the local data of buckets that have moved to other nodes.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::layouts::LayoutManager;
use crate::bucket_store::{BucketStoreError, BucketStores};
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::log::Logs;
use crate::peers::Layouts;

/// How often to check for such buckets.
const PERIOD: Duration = Duration::from_secs(2);
/// How long the buckets stay while a continuous backup may need their entries, which the new replicas lack.
const UNSHIPPED_MAX: Duration = Duration::from_secs(600);

/// Runs the cleanup until the node stops.
pub(super) async fn remove(
    node: NodeId,
    layouts: Arc<LayoutManager>,
    bucket_stores: BucketStores,
    logs: Logs,
) {
    let mut cleaned_version = 0;
    loop {
        sleep(PERIOD).await;
        // A node that has left the ring keeps its data.
        let Some(layout) =
            layouts.current().filter(|it| it.has_moved() && it.member(node).is_some())
        else {
            continue;
        };
        if layout.version() == cleaned_version {
            continue;
        }
        let _ = timeout(UNSHIPPED_MAX, logs.until_shipped()).await;
        match remove_once(node, &layouts, &layout, &bucket_stores).await {
            Ok(true) => cleaned_version = layout.version(),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%node, %error, "could not delete the buckets that moved away; retrying");
            }
        }
    }
}

/// Returns whether the cleanup for this layout is complete.
async fn remove_once(
    node: NodeId,
    layouts: &LayoutManager,
    layout: &Layout,
    bucket_stores: &BucketStores,
) -> Result<bool, BucketStoreError> {
    for bucket_store in bucket_stores.iter() {
        let stored = bucket_store.buckets_held().await?;
        let gone = stored.into_iter().filter(|bucket| !layout.is_holder(*bucket, node));
        for bucket in gone {
            loop {
                // Block layout changes, since a new layout could return the bucket to this node.
                let _unchanged = layouts.unchanged().await;
                if layouts.current().is_none_or(|now| now.version() != layout.version()) {
                    return Ok(false);
                }
                if bucket_store.forget(bucket, layout).await? {
                    break;
                }
            }
            tracing::debug!(%node, %bucket, "deleted a bucket that moved away");
        }
    }
    Ok(true)
}
