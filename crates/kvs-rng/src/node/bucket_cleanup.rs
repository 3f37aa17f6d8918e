//! Buckets that have left this node: what it holds of them goes.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::layouts::Published;
use crate::bucket_store::{BucketStoreError, BucketStores};
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::peers::Layouts;

/// How often it is looked whether there are any.
const PERIOD: Duration = Duration::from_secs(2);

/// Removes what has left, for ever.
pub(super) async fn remove(node: NodeId, layouts: Arc<Published>, bucket_stores: BucketStores) {
    let mut looked_at = 0;
    loop {
        sleep(PERIOD).await;
        // Who is no member any more keeps all that it has.
        let Some(layout) =
            layouts.current().filter(|it| it.has_moved() && it.member(node).is_some())
        else {
            continue;
        };
        if layout.version() == looked_at {
            continue;
        }
        match remove_once(node, &layouts, &layout, &bucket_stores).await {
            Ok(true) => looked_at = layout.version(),
            Ok(false) => {}
            Err(error) => {
                tracing::warn!(%node, %error, "buckets that have left this node can't be removed yet");
            }
        }
    }
}

/// Says whether nothing is left to be removed under this layout.
async fn remove_once(
    node: NodeId,
    layouts: &Published,
    layout: &Layout,
    bucket_stores: &BucketStores,
) -> Result<bool, BucketStoreError> {
    for bucket_store in bucket_stores.iter() {
        let held = bucket_store.buckets_held().await?;
        let gone = held.into_iter().filter(|bucket| !layout.is_holder(*bucket, node));
        for bucket in gone {
            loop {
                // No layout is entered meanwhile in which it comes back.
                let _unchanged = layouts.unchanged().await;
                if layouts.current().is_none_or(|now| now.version() != layout.version()) {
                    return Ok(false);
                }
                if bucket_store.forget(bucket, layout).await? {
                    break;
                }
            }
            tracing::debug!(%node, %bucket, "a bucket that has left this node is removed");
        }
    }
    Ok(true)
}
