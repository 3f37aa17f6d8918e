//! Updates the owner's rank counts together with a command's writes.

use std::cell::Cell;
use std::sync::Arc;

use kvs_core::Batch;
use kvs_core::entity::{Counts, CountsUpdate, header};

use super::Entities;
use crate::log::bucket::BucketLog;

/// The count updates of one command. Dropping them invalidates the counts of its entities.
#[derive(Default)]
pub(super) struct PendingCounts(Cell<Vec<CountsUpdate>>);

impl PendingCounts {
    /// Applies the updates. Call it under the bucket's lock that made the writes visible, so that no reader finds the
    /// rows and the counts in different states.
    pub(super) fn apply(&self) {
        self.0.take().into_iter().for_each(CountsUpdate::apply);
    }

    /// Discards the updates of a command that was refused before its append.
    pub(super) fn cancel(&self) {
        self.0.take().into_iter().for_each(CountsUpdate::cancel);
    }
}

/// Returns the bucket's counts if `writes` to the entity `name` change them.
pub(super) fn changed_by(bucket: &BucketLog, name: &[u8], writes: &Batch) -> Option<Arc<Counts>> {
    // Reads and `SET` end here.
    if writes.ops().iter().all(|op| *op.clustering() == header::CLUSTERING && op.value().is_some())
    {
        return None;
    }
    bucket.counts_to_update().filter(|counts| counts.is_changed_by(name, writes))
}

impl Entities {
    /// Prepares the count updates for writes to entities whose locks the caller holds.
    pub(super) async fn prepare_counts(&self, writes: &[(Arc<[u8]>, Batch)]) -> PendingCounts {
        let mut updates = Vec::new();
        for (name, batch) in writes {
            let rows = self.tail();
            let bucket = rows.open_bucket(name);
            if let Some(counts) = bucket.and_then(|bucket| changed_by(&bucket, name, batch)) {
                updates.extend(counts.prepare(&rows, name, batch).await);
            }
        }
        PendingCounts(Cell::new(updates))
    }
}

impl From<Option<CountsUpdate>> for PendingCounts {
    fn from(update: Option<CountsUpdate>) -> Self {
        Self(Cell::new(Vec::from_iter(update)))
    }
}
