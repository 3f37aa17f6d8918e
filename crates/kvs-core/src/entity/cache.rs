//! An in-memory cache of entity headers and other small rows.

use std::hash::BuildHasher;

use quick_cache::sync::{Cache, EntryAction};
use quick_cache::{DefaultHashBuilder, Weighter};

use super::{header, idempotency};

/// The approximate memory of an entry besides its value and key.
const OVERHEAD_BYTES: usize = 104;
/// Buffer sizes are rounded up to this, so that a counter in a header can grow without reallocating.
const STEP_BYTES: usize = 16;
/// The cache's estimated item count. It can hold more, but a low estimate means fewer shards.
const EXPECTED: usize = 1_024;

/// A cache of recently used rows. Every command starts by reading its entity's header, so headers have methods of their own.
///
/// ```
/// use kvs_core::entity::{RowCache, RowKey};
///
/// let cache = RowCache::new(1 << 20, 8);
/// cache.keep(b"cup", Some(b"short"));
/// assert_eq!(cache.get(b"cup"), Some(Some(b"short".to_vec())));
/// cache.keep(b"cup", Some(b"too long to cache"));
/// assert_eq!(cache.get(b"cup"), None);
///
/// let row = RowKey::new(1, b"cup", b"final");
/// cache.keep_row(row, Some(b"2:1"));
/// cache.wrote_row(row, Some(b"2:2"));
/// assert_eq!(cache.get_row(row), Some(Some(b"2:2".to_vec())));
/// assert_eq!(cache.get_row(RowKey::new(2, b"cup", b"final")), None);
/// ```
pub struct RowCache {
    /// Keyed by the key's hash. On a collision the later entry wins.
    entries: Cache<u64, Entry, ByBytes>,
    hasher: DefaultHashBuilder,
    longest: usize,
}

/// A [`RowCache`] that holds only headers.
pub type HeaderCache = RowCache;

/// The key of a row in a [`RowCache`].
#[derive(Clone, Copy, Debug, Hash)]
pub struct RowKey<'a> {
    epoch: u64,
    name: &'a [u8],
    clustering: &'a [u8],
}

impl<'a> RowKey<'a> {
    /// Returns the key of a row of the entity `name`. A writer that may have missed writes continues with a new `epoch`, in
    /// which no row is cached. Headers belong to no epoch: they are [invalidated](RowCache::forget) individually.
    pub fn new(epoch: u64, name: &'a [u8], clustering: &'a [u8]) -> Self {
        let key = Self { epoch, name, clustering };
        if key.is_header() { Self::header(name) } else { key }
    }

    fn header(name: &'a [u8]) -> Self {
        Self { epoch: 0, name, clustering: &header::CLUSTERING }
    }

    fn is_header(self) -> bool {
        *self.clustering == header::CLUSTERING
    }
}

/// A value followed by its entity's name and its clustering key, in one buffer that is reused for the next value. Freeing
/// buffers all over a large cache would hand cold memory to the next commands' allocations.
#[derive(Clone, Default)]
struct Entry {
    bytes: Vec<u8>,
    epoch: u64,
    name_bytes: usize,
    exists: bool,
}

impl Entry {
    fn fill(&mut self, key: RowKey<'_>, value: Option<&[u8]>) {
        (self.epoch, self.name_bytes, self.exists) = (key.epoch, key.name.len(), value.is_some());
        self.bytes.clear();
        for part in [value.unwrap_or_default(), key.name, key.clustering] {
            self.bytes.extend_from_slice(part);
        }
    }

    /// Returns the value if this is the entry of `key`.
    fn into_value(mut self, key: RowKey<'_>) -> Option<Option<Vec<u8>>> {
        let length = self.bytes.strip_suffix(key.clustering)?.strip_suffix(key.name)?.len();
        self.bytes.truncate(length);
        let is_same = (self.epoch, self.name_bytes) == (key.epoch, key.name.len());
        is_same.then(|| self.exists.then_some(self.bytes))
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<u64, Entry> for ByBytes {
    fn weight(&self, _hash: &u64, entry: &Entry) -> u64 {
        (entry.bytes.capacity() + OVERHEAD_BYTES) as u64
    }
}

impl RowCache {
    /// Creates a cache of about `bytes_max` bytes, for values of up to `longest` bytes.
    pub fn new(bytes_max: u64, longest: usize) -> Self {
        let entries = Cache::with_weighter(EXPECTED, bytes_max, ByBytes);
        Self { entries, hasher: DefaultHashBuilder::default(), longest }
    }

    /// Returns the cached header of `name`, even if it has expired. `Some(None)` means that the entity is known not to
    /// exist.
    pub fn get(&self, name: &[u8]) -> Option<Option<Vec<u8>>> {
        self.get_row(RowKey::header(name))
    }

    /// Returns a cached row. `Some(None)` means that it is known not to exist.
    pub fn get_row(&self, key: RowKey<'_>) -> Option<Option<Vec<u8>>> {
        self.entries.get(&self.hasher.hash_one(key))?.into_value(key)
    }

    /// Caches the header of `name`, or its absence. A header that is too long only evicts the previous one.
    pub fn keep(&self, name: &[u8], header: Option<&[u8]>) {
        self.keep_row(RowKey::header(name), header);
    }

    /// Caches a row, or its absence. A value that is too long only evicts the previous one.
    ///
    /// The reply to an idempotency key isn't cached. Each write with a key looks for one, and only a retry reads it again.
    pub fn keep_row(&self, key: RowKey<'_>, value: Option<&[u8]>) {
        if idempotency::is_reply(key.clustering) {
            return;
        }
        let (hash, length) = (self.hasher.hash_one(key), value.map_or(0, <[u8]>::len));
        if length > self.longest {
            self.entries.remove(&hash);
            return;
        }
        let capacity = length + key.name.len() + key.clustering.len();
        let capacity = capacity.next_multiple_of(STEP_BYTES);
        let mut is_reused = false;
        if self.entries.contains_key(&hash) {
            self.entries.entry(&hash, None, |_, cached| {
                is_reused = (capacity..=2 * capacity).contains(&cached.bytes.capacity());
                if is_reused {
                    cached.fill(key, value);
                }
                EntryAction::Retain(())
            });
        }
        if !is_reused {
            let mut cached = Entry { bytes: Vec::with_capacity(capacity), ..Entry::default() };
            cached.fill(key, value);
            self.entries.insert(hash, cached);
        }
    }

    /// Updates the cache after a write; `None` is a delete. Only a header is added, since most other rows that are written
    /// are read by scans, or not at all.
    pub fn wrote_row(&self, key: RowKey<'_>, value: Option<&[u8]>) {
        if key.is_header() {
            return self.keep_row(key, value);
        }
        let hash = self.hasher.hash_one(key);
        if value.is_none() {
            self.entries.remove(&hash);
        } else if self.entries.contains_key(&hash) {
            self.keep_row(key, value);
        }
    }

    /// Invalidates the header of `name`.
    pub fn forget(&self, name: &[u8]) {
        self.entries.remove(&self.hasher.hash_one(RowKey::header(name)));
    }

    /// Invalidates all entries.
    pub fn forget_all(&self) {
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_header_is_found_whatever_its_length() {
        let headers = RowCache::new(1 << 20, 100);
        let lengths = [Some(3), Some(4), None, Some(0), Some(100), Some(70), Some(1), None];
        for (byte, length) in (0..).zip(lengths) {
            let header = length.map(|length| vec![byte; length]);
            headers.keep(b"a", header.as_deref());
            assert_eq!(headers.get(b"a"), Some(header));
        }
    }

    #[test]
    fn a_key_with_the_hash_of_another_finds_nothing() {
        let (cache, key) = (RowCache::new(1 << 20, 100), RowKey::new(1, b"ab", b"c"));
        for (epoch, name, clustering) in [(2, "ab", "c"), (1, "a", "bc"), (1, "b", "c")] {
            let mut other = Entry::default();
            other.fill(RowKey::new(epoch, name.as_bytes(), clustering.as_bytes()), Some(b"a"));
            cache.entries.insert(cache.hasher.hash_one(key), other);
            assert_eq!(cache.get_row(key), None);
        }
    }

    #[test]
    fn an_idempotency_key_takes_no_memory() {
        let request = idempotency::IdempotencyKey::new("k").unwrap().request(b"");
        let (cache, writes) =
            (RowCache::new(1 << 20, 100), idempotency::writes(&request, b"ok", 0));
        let reply = writes.unwrap().ops()[0].clone();
        let key = RowKey::new(1, b"a", reply.clustering());
        cache.keep_row(key, None);
        cache.wrote_row(key, reply.value());
        assert_eq!(cache.entries.len(), 0);
    }

    #[test]
    fn a_write_adds_only_headers() {
        let (cache, row) = (RowCache::new(1 << 20, 100), RowKey::new(1, b"a", b"row"));
        cache.wrote_row(row, Some(b"1"));
        cache.wrote_row(RowKey::new(1, b"a", &header::CLUSTERING), Some(b"2"));
        assert_eq!((cache.get_row(row), cache.get(b"a")), (None, Some(Some(b"2".to_vec()))));
        for written in [None, Some([0; 101].as_slice())] {
            cache.keep_row(row, Some(b"1"));
            cache.wrote_row(row, written);
            assert_eq!(cache.get_row(row), None);
        }
    }

    #[test]
    fn headers_that_grow_stay_within_the_limit() {
        let headers = RowCache::new(1 << 20, 4_000);
        for length in [1, 4_000] {
            for name in 0..2_000_u32 {
                headers.keep(&name.to_be_bytes(), Some(&vec![0; length]));
            }
            assert!(headers.entries.weight() <= 1 << 20);
        }
    }
}
