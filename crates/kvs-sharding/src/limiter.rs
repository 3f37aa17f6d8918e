//! Per-key concurrency limits.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use kvs_core::internal::Shards;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

use crate::error::Cause;

/// A FIFO semaphore per key (an entity or a node). It provides the back-pressure on callers.
///
/// A key takes memory only while a caller holds or awaits its permits.
pub(crate) struct Limiter<K: Ord> {
    /// Each key's semaphore and number of callers.
    table: Shards<BTreeMap<K, (Arc<Semaphore>, usize)>>,
    /// The number of permits per key.
    capacity: usize,
    /// The unit of a permit, for error messages.
    unit: &'static str,
}

impl<K: Ord + Hash + Clone> Limiter<K> {
    pub(crate) fn new(capacity: usize, unit: &'static str) -> Self {
        Self { table: Shards::default(), capacity, unit }
    }

    /// Waits for `permits` of the key's permits. Fails at `deadline`.
    pub(crate) async fn acquire(
        self: &Arc<Self>,
        key: &K,
        permits: u32,
        deadline: Instant,
    ) -> Result<Permit<K>, Cause> {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let shard = hasher.finish() as usize;
        let semaphore = self.semaphore(shard, key);
        let registration = Registration { limiter: self.clone(), shard, key: key.clone() };
        let permit = match semaphore.clone().try_acquire_many_owned(permits) {
            Ok(permit) => Ok(permit),
            Err(_none_left) => {
                // The semaphore is never closed, so an error means a timeout.
                let permit = semaphore.acquire_many_owned(permits);
                timeout_at(deadline, permit).await.ok().and_then(Result::ok).ok_or(())
            }
        };
        let permit = permit.map_err(|()| Cause::Busy {
            reason: format!(
                "the deadline passed while this node was at its limit of {} {} in flight",
                self.capacity, self.unit
            ),
        })?;
        Ok(Permit { _permit: permit, _registration: registration })
    }

    fn semaphore(&self, shard: usize, key: &K) -> Arc<Semaphore> {
        let mut table = self.table.lock_at(shard);
        let new = || (Arc::new(Semaphore::new(self.capacity)), 0);
        let (semaphore, callers) = table.entry(key.clone()).or_insert_with(new);
        *callers += 1;
        semaphore.clone()
    }
}

/// The permits of one message in flight.
pub(crate) struct Permit<K: Ord> {
    // Dropped before the registration, which may remove the semaphore.
    _permit: OwnedSemaphorePermit,
    _registration: Registration<K>,
}

struct Registration<K: Ord> {
    limiter: Arc<Limiter<K>>,
    shard: usize,
    key: K,
}

impl<K: Ord> Drop for Registration<K> {
    fn drop(&mut self) {
        let mut table = self.limiter.table.lock_at(self.shard);
        let Some((_, callers)) = table.get_mut(&self.key) else { return };
        *callers -= 1;
        if *callers == 0 {
            table.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn limits_each_key_and_frees_unused_keys() {
        let limiter = Arc::new(Limiter::new(2, "messages"));
        let id: Arc<[u8]> = Arc::from(*b"a");
        let soon = || Instant::now() + Duration::from_millis(10);
        let first = limiter.acquire(&id, 1, soon()).await.unwrap();
        let _second = limiter.acquire(&id, 1, soon()).await.unwrap();
        assert!(matches!(limiter.acquire(&id, 1, soon()).await, Err(Cause::Busy { .. })));
        let other: Arc<[u8]> = Arc::from(*b"b");
        assert!(limiter.acquire(&other, 1, soon()).await.is_ok());
        drop(first);
        let third = limiter.acquire(&id, 1, soon()).await.unwrap();
        assert_eq!(limiter.table.lock_each().map(|it| it.len()).sum::<usize>(), 1);
        drop((_second, third));
        assert_eq!(limiter.table.lock_each().map(|it| it.len()).sum::<usize>(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_large_request_waits_for_enough_permits() {
        let limiter = Arc::new(Limiter::new(3, "KiB"));
        let soon = || Instant::now() + Duration::from_millis(10);
        let two = limiter.acquire(&(), 2, soon()).await.unwrap();
        let error = limiter.acquire(&(), 2, soon()).await.err().unwrap();
        assert!(error.to_string().contains("limit of 3 KiB in flight"), "{error}");
        assert!(limiter.acquire(&(), 1, soon()).await.is_ok());
        drop(two);
        assert!(limiter.acquire(&(), 3, soon()).await.is_ok());
    }
}
