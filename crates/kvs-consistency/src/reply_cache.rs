//! Replies for readers that accept a maximum age.

use std::collections::HashMap;
use std::mem;
use std::time::Duration;

use kvs_core::internal::Shards;
use kvs_core::memory::Pool;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use xxhash_rust::xxh3::xxh3_64;

/// A shard has at least this size, unless it is the only one.
const SHARD_BYTES_MIN: usize = 4 << 20;
/// The memory of an entry besides its key and reply.
const OVERHEAD_BYTES: usize = 256;
/// How long a reader waits for another reader's fetch, which may have stalled with its connection.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// A cache of replies by request. One reader refreshes an entry, and the others wait for it.
///
/// An age counts from the start of the fetch, on the monotonic clock.
pub struct ReplyCache<V> {
    shards: Shards<Shard<V>>,
    /// The size limit of each of a shard's two generations, and so of an entry.
    generation_bytes: usize,
}

/// Replies, with the start of their fetches and their sizes.
type Entries<V> = HashMap<Vec<u8>, (Instant, V, usize)>;

/// Once the new entries reach their limit, they replace the old ones.
struct Shard<V> {
    new: Entries<V>,
    old: Entries<V>,
    /// The size of the entries in `new`.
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
struct Refresh<'a, V> {
    cache: &'a ReplyCache<V>,
    key: &'a [u8],
    is_cached: bool,
}

impl<V> Drop for Refresh<'_, V> {
    fn drop(&mut self) {
        let fetch = self.cache.shard(self.key).fetches.remove(self.key);
        if let Some(fetch) = fetch.filter(|_| self.is_cached) {
            fetch.send_replace(());
        }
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
    ///
    /// With a `max_age` of zero, the reply's fetch has started after this call. So concurrent readers share a linearizable reply.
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
        let mut refresh = loop {
            let mut fetched = {
                let mut shard = self.shard(key);
                if let Some((started, reply, _)) = shard.new.get(key).or_else(|| shard.old.get(key))
                    && (*started > arrived || arrived - *started < max_age)
                {
                    return Ok((reply.clone(), arrived - *started));
                }
                let Some(running) = shard.fetches.get(key) else {
                    shard.fetches.insert(key.to_vec(), watch::Sender::new(()));
                    break Some(Refresh { cache: self, key, is_cached: false });
                };
                running.subscribe()
            };
            if !matches!(timeout_at(arrived + WAIT_MAX, fetched.changed()).await, Ok(Ok(()))) {
                break None;
            }
        };
        let started = Instant::now();
        let (reply, bytes) = fetch().await?;
        let is_awaited = || self.shard(key).fetches.get(key).is_some_and(|it| !it.is_closed());
        let bytes = key.len() + bytes + OVERHEAD_BYTES;
        if bytes <= self.generation_bytes && (!max_age.is_zero() || is_awaited()) {
            self.insert(key, (started, &reply), bytes);
            if let Some(refresh) = &mut refresh {
                refresh.is_cached = true;
            }
        }
        Ok((reply, started.elapsed()))
    }

    fn insert(&self, key: &[u8], (started, reply): (Instant, &V), bytes: usize) {
        let mut shard = self.shard(key);
        if shard.new.get(key).is_some_and(|(at, ..)| *at > started) {
            return;
        }
        shard.bytes -= shard.new.remove(key).map_or(0, |(.., replaced)| replaced);
        shard.bytes += bytes;
        if shard.bytes > self.generation_bytes {
            (shard.old, shard.bytes) = (mem::take(&mut shard.new), bytes);
        }
        shard.new.insert(key.to_vec(), (started, reply.clone(), bytes));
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
    async fn without_an_age_readers_share_the_next_fetch() {
        let (cache, fetches) = (ReplyCache::default(), Cell::new(0));
        let fetch = async || {
            let number = fetches.replace(fetches.get() + 1);
            sleep(SECOND / 4).await;
            Ok::<_, ()>((number, 4))
        };
        let read = async |after_ms| {
            sleep(Duration::from_millis(after_ms)).await;
            cache.get(b"top", Duration::ZERO, fetch).await.unwrap().0
        };
        assert_eq!(join_all([0, 0, 10, 240, 260, 270, 900].map(read)).await, [0, 1, 1, 1, 2, 2, 3]);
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
    async fn refreshing_one_entry_evicts_no_other() {
        let cache = ReplyCache::with_capacity(100_000);
        let fetch = |reply| async move || Ok::<_, ()>((reply, 10_000));
        cache.get(b"calm", SECOND, fetch("first")).await.unwrap();
        for _ in 0..50 {
            cache.get(b"hot", SECOND, fetch("hot")).await.unwrap();
            sleep(SECOND).await;
        }
        assert_eq!(cache.get(b"calm", 60 * SECOND, fetch("second")).await.unwrap().0, "first");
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
