//! Caches the owners that other nodes have reported.

use std::time::Duration;

use tokio::time::Instant;

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket_map::BucketMap;

/// How long an entry is valid.
const AGE_MAX: Duration = Duration::from_secs(30);

/// The last reported owner of each bucket, with the time of the report.
#[derive(Default)]
pub(crate) struct OwnerCache(BucketMap<Option<(NodeId, Instant)>>);

impl OwnerCache {
    /// Records a bucket's owner; `None` removes the entry.
    pub(crate) fn note(&self, bucket: Bucket, owner: Option<NodeId>) {
        self.0.set(bucket, owner.map(|owner| (owner, Instant::now())));
    }

    pub(crate) fn of(&self, bucket: Bucket) -> Option<NodeId> {
        let (owner, at) = (*self.0.of(bucket)?)?;
        (at.elapsed() < AGE_MAX).then_some(owner)
    }
}
