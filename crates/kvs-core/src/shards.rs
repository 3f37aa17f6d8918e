//! State that is split by name or number, so that threads rarely share a mutex or its cache line. This module is for
//! the other `kvs` crates, and is not a stable interface.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_64;

/// The default number of shards.
const SHARDS: usize = 64;

/// One `T` per shard. A name's shard depends only on its bytes, so the order of shards is deterministic.
///
/// ```
/// let counters = kvs_core::internal::Shards::<u32>::new(4);
/// *counters.lock_at(6) += 1;
/// assert!(counters.lock_each().map(|counter| *counter).eq([0, 0, 1, 0]));
/// ```
#[derive(Debug)]
pub struct Shards<T>(Box<[Arc<Shard<T>>]>);

/// A mutex on a cache line of its own.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(crate) struct Shard<T>(Mutex<T>);

impl<T> UnwindSafe for Shard<T> {}
impl<T> RefUnwindSafe for Shard<T> {}

impl<T: Default> Default for Shards<T> {
    fn default() -> Self {
        Self::new(SHARDS)
    }
}

impl<T: Default> Shards<T> {
    /// Creates `count` shards, and at least one.
    pub fn new(count: usize) -> Self {
        Self((0..count.max(1)).map(|_| Arc::<Shard<T>>::default()).collect())
    }
}

impl<T> Shards<T> {
    /// Returns the number of shards.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the index of the shard that `number` belongs to.
    pub fn index_of(&self, number: usize) -> usize {
        number % self.count()
    }

    /// Locks the shard of `number`.
    pub fn lock_at(&self, number: usize) -> MutexGuard<'_, T> {
        self.at(number).lock()
    }

    /// Locks one shard after the other.
    pub fn lock_each(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        self.0.iter().map(|shard| shard.lock())
    }

    /// Returns the shard of `name`.
    pub(crate) fn of(&self, name: &[u8]) -> &Arc<Shard<T>> {
        self.at(xxh3_64(name) as usize)
    }

    /// Locks the shard of `name`.
    pub(crate) fn lock(&self, name: &[u8]) -> MutexGuard<'_, T> {
        self.of(name).lock()
    }

    #[allow(clippy::indexing_slicing, reason = "the index is a remainder of the length")]
    fn at(&self, number: usize) -> &Arc<Shard<T>> {
        &self.0[self.index_of(number)]
    }
}

impl<T> Shard<T> {
    pub(crate) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_spread_over_all_shards() {
        let shards = Shards::<u32>::default();
        (0..6_400).for_each(|n| *shards.lock(format!("key:{n}").as_bytes()) += 1);
        assert!(shards.lock_each().all(|names| (50..150).contains(&*names)));
    }
}
