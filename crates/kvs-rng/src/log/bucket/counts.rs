//! The rank counts that a bucket's owner keeps in memory.
//!
//! The owner updates them when it appends an entry, so they describe the end of its log, uncommitted entries included.
//! They are therefore valid for one [role](super::Role) only. Losing the bucket, a failed disk write and a flush all
//! change the role, and the next owner starts from the stored counts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::entity::{Counts, RankCache};
use parking_lot::Mutex;

use super::BucketLog;

/// The counts of the current role, created by its first rank query.
#[derive(Default)]
pub(super) struct OwnerCounts {
    counts: Mutex<Option<Arc<Counts>>>,
    /// Spares the writes of all other buckets the mutex.
    exists: AtomicBool,
}

impl OwnerCounts {
    /// Drops the counts. Call it after the role has changed.
    pub(super) fn clear(&self) {
        let mut counts = self.counts.lock();
        self.exists.store(false, Ordering::Release);
        *counts = None;
    }
}

impl BucketLog {
    /// Returns the counts for a query, or `None` unless this node serves the bucket.
    pub(crate) fn counts_to_query(&self, cache: &Arc<RankCache>) -> Option<Arc<Counts>> {
        let mut counts = self.counts.counts.lock();
        self.now().serving()?;
        self.counts.exists.store(true, Ordering::Release);
        Some(counts.get_or_insert_with(|| Counts::new(cache.clone())).clone())
    }

    /// Returns the counts that a write must update, if there are any.
    pub(crate) fn counts_to_update(&self) -> Option<Arc<Counts>> {
        self.counts.exists.load(Ordering::Acquire).then(|| self.counts.counts.lock().clone())?
    }
}
