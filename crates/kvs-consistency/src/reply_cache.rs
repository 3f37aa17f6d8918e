//! Replies for readers that accept a maximum age.

use std::collections::HashMap;
use std::mem;
use std::time::Duration;

use kvs_core::memory::Pool;
use kvs_core::shards::Shards;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use xxhash_rust::xxh3::xxh3_64;

/// A shard has at least this size, unless it is the only one.
const SHARD_BYTES_MIN: usize = 4 << 20;
/// The memory of an entry besides its key and reply.
const OVERHEAD_BYTES: usize = 256;
/// How long a reader waits for another reader's fetch, which may have stalled with its connection.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A cache of replies by request, for the front ends. One reader refreshes an entry, and the others wait for it.
///
/// An age counts from the start of the fetch, on the monotonic clock.
pub struct ReplyCache<V> {
    shards: Shards<Shard<V>>,
    /// The size limit of each of a shard's two generations, and so of an entry.
    generation_bytes: usize,
}

/// Replies, with the start of their fetches.
type Entries<V> = HashMap<Vec<u8>, (Instant, V)>;

/// Once the new entries reach their limit, they replace the old ones.
struct Shard<V> {
    new: Entries<V>,
    old: Entries<V>,
    /// The size of all entries that were added to `new`.
    bytes: usize,
    /// The running fetches. Each sends a value if it has cached its reply.
    fetches: HashMap<Vec<u8>, watch::Sender<()>>,
}

impl<V> Default for Shard<V> {
    fn default() -> Self {
        Self { new: HashMap::new(), old: HashMap::new(), bytes: 0, fetches: HashMap::new() }
    }
}

impl<V> Default for ReplyCache<V> {
    fn default() -> Self {
        Self::with_capacity(Pool::CachedReplies.bytes())
    }
}

/// The one fetch of a key that other readers wait for.
struct Refresh<'a, V>(&'a ReplyCache<V>, &'a [u8]);

impl<V> Drop for Refresh<'_, V> {
    fn drop(&mut self) {
        self.0.shard(self.1).fetches.remove(self.1);
    }
}

impl<V> ReplyCache<V> {
    fn with_capacity(bytes: usize) -> Self {
        let shards = Shards::new(bytes / SHARD_BYTES_MIN);
        Self { generation_bytes: bytes / shards.count() / 2, shards }
    }

    fn shard(&self, key: &[u8]) -> parking_lot::MutexGuard<'_, Shard<V>> {
        self.shards.lock_at(xxh3_64(key) as usize)
    }
}

impl<V: Clone> ReplyCache<V> {
    /// Returns the reply for `key` and its age. If the cached one is older than `max_age`, runs `fetch`, which returns a current
    /// reply and its size. An error is not cached.
    pub async fn get<E, F>(
        &self,
        key: &[u8],
        max_age: Duration,
        fetch: impl FnOnce() -> F,
    ) -> Result<(V, Duration), E>
    where
        F: Future<Output = Result<(V, usize), E>>,
    {
        let arrived = Instant::now();
        let _refresh = loop {
            let mut fetched = {
                let mut shard = self.shard(key);
                if let Some((started, reply)) = shard.new.get(key).or_else(|| shard.old.get(key))
                    && arrived - *started < max_age
                {
                    return Ok((reply.clone(), arrived - *started));
                }
                let Some(running) = shard.fetches.get(key) else {
                    shard.fetches.insert(key.to_vec(), watch::Sender::new(()));
                    break Some(Refresh(self, key));
                };
                running.subscribe()
            };
            if !matches!(timeout_at(arrived + WAIT_MAX, fetched.changed()).await, Ok(Ok(()))) {
                break None;
            }
        };
        let started = Instant::now();
        let (reply, bytes) = fetch().await?;
        self.insert(key, (started, &reply), key.len() + bytes + OVERHEAD_BYTES);
        Ok((reply, started.elapsed()))
    }

    fn insert(&self, key: &[u8], (started, reply): (Instant, &V), bytes: usize) {
        let mut shard = self.shard(key);
        if bytes > self.generation_bytes || shard.new.get(key).is_some_and(|(at, _)| *at > started)
        {
            return;
        }
        shard.bytes += bytes;
        if shard.bytes > self.generation_bytes {
            (shard.old, shard.bytes) = (mem::take(&mut shard.new), bytes);
        }
        shard.new.insert(key.to_vec(), (started, reply.clone()));
        if let Some(running) = shard.fetches.get(key) {
            running.send_replace(());
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::future::join_all;
    use tokio::time::sleep;

    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn one_reader_fetches_and_the_age_counts_from_its_start() {
        let (cache, fetches) = (ReplyCache::default(), Cell::new(0));
        let fetch = async || {
            fetches.set(fetches.get() + 1);
            sleep(SECOND / 2).await;
            Ok::<_, ()>((fetches.get(), 4))
        };
        let replies = join_all((0..100).map(|_| cache.get(b"top", SECOND, fetch))).await;
        assert!(replies.iter().all(|reply| matches!(reply, Ok((1, _)))), "{replies:?}");
        assert_eq!(cache.get(b"top", SECOND, fetch).await, Ok((1, SECOND / 2)));
        sleep(SECOND / 2).await;
        assert_eq!(cache.get(b"top", 2 * SECOND, fetch).await, Ok((1, SECOND)));
        assert_eq!(cache.get(b"top", SECOND, fetch).await, Ok((2, SECOND / 2)));
    }

    #[tokio::test(start_paused = true)]
    async fn readers_do_not_queue_behind_failures() {
        let (cache, started) = (ReplyCache::<()>::default(), Instant::now());
        let fail = async || {
            sleep(SECOND / 4).await;
            Err("down")
        };
        let replies = join_all((0..100).map(|_| cache.get(b"top", SECOND, fail))).await;
        assert_eq!((replies, started.elapsed()), (vec![Err("down"); 100], SECOND / 2));
    }

    #[tokio::test(start_paused = true)]
    async fn memory_is_bounded() {
        let cache = ReplyCache::with_capacity(100_000);
        for key in 0..1_000_u32 {
            cache.get(&key.to_be_bytes(), SECOND, async || Ok::<_, ()>(((), 1_000))).await.unwrap();
        }
        let shard = cache.shard(b"");
        assert!(
            (30..100).contains(&(shard.new.len() + shard.old.len())) && shard.fetches.is_empty()
        );
    }
}
