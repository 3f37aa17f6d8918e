//! State that is divided by bucket, so that commands on different buckets rarely share a lock.

use std::collections::BTreeMap;

use parking_lot::{Mutex, MutexGuard};

use crate::hash::Bucket;

/// The number of shards of a [`BucketMap`].
const MAP_SHARDS: usize = 128;

/// A fixed number of separately locked values. Each bucket belongs to one of them.
pub(crate) struct Shards<T>(Box<[Shard<T>]>);

/// Aligned, so that two locks never share a cache line.
#[derive(Default)]
#[repr(align(64))]
struct Shard<T>(Mutex<T>);

/// A value for each of some buckets.
pub(crate) type BucketMap<T> = Shards<BTreeMap<Bucket, T>>;

impl<T> Default for BucketMap<T> {
    fn default() -> Self {
        Self::new(MAP_SHARDS)
    }
}

impl<T: Default> Shards<T> {
    /// Creates `count` shards, and at least one.
    pub(crate) fn new(count: usize) -> Self {
        Self((0..count.max(1)).map(|_| Shard::default()).collect())
    }
}

impl<T> Shards<T> {
    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn index_of(&self, bucket: Bucket) -> usize {
        bucket.0 as usize % self.count()
    }

    /// Locks the shard of `bucket`.
    pub(crate) fn of(&self, bucket: Bucket) -> MutexGuard<'_, T> {
        self.lock(bucket.0 as usize)
    }

    /// Locks the shard `index`, modulo their number.
    #[expect(clippy::indexing_slicing, reason = "the index is reduced to the length")]
    pub(crate) fn lock(&self, index: usize) -> MutexGuard<'_, T> {
        self.0[index % self.count()].0.lock()
    }

    /// Locks each shard in turn.
    pub(crate) fn each(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        self.0.iter().map(|shard| shard.0.lock())
    }
}
