//! Updates the owner's rank counts together with a command's writes.

use std::cell::Cell;
use std::sync::Arc;

use kvs_core::Batch;
use kvs_core::entity::{Counts, CountsUpdate, header};

use super::tail::{TailRows, open_bucket};
use crate::log::bucket::BucketLog;
use crate::log::driver::Driver;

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

/// Returns the bucket's counts if `writes` might change them.
pub(super) fn counts_for(bucket: &BucketLog, writes: &Batch) -> Option<Arc<Counts>> {
    // Reads and `SET` end here.
    if writes.ops().iter().all(|op| *op.clustering() == header::CLUSTERING && op.value().is_some())
    {
        return None;
    }
    bucket.counts_to_update()
}

/// Prepares the count updates for writes to entities whose locks the caller holds. `bucket` is theirs, if they share one.
pub(super) async fn prepare_counts(
    driver: &Arc<Driver>,
    bucket: Option<&Arc<BucketLog>>,
    writes: &[(Arc<[u8]>, Batch)],
) -> PendingCounts {
    let mut updates = Vec::new();
    for (name, batch) in writes {
        let own = bucket.is_none().then(|| open_bucket(driver, name)).flatten();
        if let Some(bucket) = bucket.or(own.as_ref())
            && let Some(counts) = counts_for(bucket, batch)
        {
            let rows = TailRows::new(driver, Some(bucket.clone()));
            updates.extend(counts.prepare(&rows, name, batch).await);
        }
    }
    PendingCounts(Cell::new(updates))
}
