//! A table that is split by name, so that threads rarely share a mutex or its cache line.

use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use xxhash_rust::xxh3::xxh3_64;

const SHARDS: usize = 64;

/// One `T` per shard. A name's shard depends only on its bytes, so the order of shards is deterministic.
#[derive(Debug)]
pub(crate) struct Shards<T>(Box<[Arc<Shard<T>>; SHARDS]>);

/// A mutex on a cache line of its own.
#[derive(Debug, Default)]
#[repr(align(64))]
pub(crate) struct Shard<T>(Mutex<T>);

impl<T> UnwindSafe for Shard<T> {}
impl<T> RefUnwindSafe for Shard<T> {}

impl<T: Default> Default for Shards<T> {
    fn default() -> Self {
        Self(Box::new(std::array::from_fn(|_| Arc::default())))
    }
}

impl<T> Shards<T> {
    /// Returns the shard of `name`.
    #[allow(clippy::indexing_slicing, reason = "the index is a remainder of the length")]
    pub(crate) fn of(&self, name: &[u8]) -> &Arc<Shard<T>> {
        &self.0[xxh3_64(name) as usize % SHARDS]
    }

    /// Locks the shard of `name`.
    pub(crate) fn lock(&self, name: &[u8]) -> MutexGuard<'_, T> {
        self.of(name).lock()
    }

    /// Locks one shard after the other.
    pub(crate) fn lock_each(&self) -> impl Iterator<Item = MutexGuard<'_, T>> {
        self.0.iter().map(|shard| shard.lock())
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
