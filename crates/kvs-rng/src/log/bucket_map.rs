//! A map by bucket that is sharded, so that commands on different buckets rarely share a lock.

use std::collections::BTreeMap;

use kvs_core::shards::Shards;
use parking_lot::MutexGuard;

use crate::hash::Bucket;

const SHARDS: usize = 128;

/// A value for each of some buckets.
pub(crate) struct BucketMap<T>(Shards<BTreeMap<Bucket, T>>);

impl<T> Default for BucketMap<T> {
    fn default() -> Self {
        Self(Shards::new(SHARDS))
    }
}

impl<T> BucketMap<T> {
    /// Locks the shard of `bucket`.
    pub(crate) fn of(&self, bucket: Bucket) -> MutexGuard<'_, BTreeMap<Bucket, T>> {
        self.0.lock_at(bucket.0 as usize)
    }

    /// Locks one shard after the other.
    pub(crate) fn each(&self) -> impl Iterator<Item = MutexGuard<'_, BTreeMap<Bucket, T>>> {
        self.0.lock_each()
    }
}
