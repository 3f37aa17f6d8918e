//! An in-memory cache of entity headers.

use std::hash::BuildHasher;

use quick_cache::sync::{Cache, EntryAction, EntryResult};
use quick_cache::{DefaultHashBuilder, Weighter};

/// The approximate memory of an entry besides its header and name.
const OVERHEAD_BYTES: usize = 96;
/// Buffer sizes are rounded up to this, so that a counter in a header can grow without reallocating.
const STEP_BYTES: usize = 16;
/// The cache's estimated item count. It can hold more, but a low estimate means fewer shards.
const EXPECTED: usize = 1_024;

/// A cache of recently used headers by entity name. Every command starts by reading its entity's header.
///
/// ```
/// use kvs_core::entity::HeaderCache;
///
/// let headers = HeaderCache::new(1 << 20, 8);
/// headers.keep(b"cup", Some(b"short"));
/// assert_eq!(headers.get(b"cup"), Some(Some(b"short".to_vec())));
/// headers.keep(b"cup", Some(b"too long to cache"));
/// assert_eq!(headers.get(b"cup"), None);
/// ```
pub struct HeaderCache {
    /// Keyed by the name's hash. On a collision the later entry wins.
    entries: Cache<u64, Entry, ByBytes>,
    hasher: DefaultHashBuilder,
    longest: usize,
}

/// A header followed by its entity's name, in one buffer that is reused for the next header. Freeing buffers all over a
/// large cache would hand cold memory to the next commands' allocations.
#[derive(Clone)]
struct Entry {
    bytes: Vec<u8>,
    /// The header's length, or `None` if the entity doesn't exist.
    header_bytes: Option<usize>,
}

impl Entry {
    fn fill(&mut self, name: &[u8], header: Option<&[u8]>) {
        self.header_bytes = header.map(<[u8]>::len);
        self.bytes.clear();
        self.bytes.extend_from_slice(header.unwrap_or_default());
        self.bytes.extend_from_slice(name);
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<u64, Entry> for ByBytes {
    fn weight(&self, _hash: &u64, entry: &Entry) -> u64 {
        (entry.bytes.capacity() + OVERHEAD_BYTES) as u64
    }
}

impl HeaderCache {
    /// Creates a cache of about `bytes_max` bytes, for headers of up to `longest` bytes.
    pub fn new(bytes_max: u64, longest: usize) -> Self {
        let entries = Cache::with_weighter(EXPECTED, bytes_max, ByBytes);
        Self { entries, hasher: DefaultHashBuilder::default(), longest }
    }

    /// Returns the cached header of `name`, even if it has expired. `Some(None)` means that the entity is known not to
    /// exist.
    pub fn get(&self, name: &[u8]) -> Option<Option<Vec<u8>>> {
        let Entry { mut bytes, header_bytes } = self.entries.get(&self.hasher.hash_one(name))?;
        let length = header_bytes.unwrap_or(0);
        if bytes.get(length..) != Some(name) {
            return None;
        }
        bytes.truncate(length);
        Some(header_bytes.map(|_| bytes))
    }

    /// Caches the header of `name`, or its absence. A header that is too long only evicts the previous one.
    pub fn keep(&self, name: &[u8], header: Option<&[u8]>) {
        let length = header.map_or(0, <[u8]>::len);
        if length > self.longest {
            return self.forget(name);
        }
        let capacity = (length + name.len()).next_multiple_of(STEP_BYTES);
        let entry = self.entries.entry(&self.hasher.hash_one(name), None, |_, cached| {
            if !(capacity..=2 * capacity).contains(&cached.bytes.capacity()) {
                return EntryAction::ReplaceWithGuard;
            }
            cached.fill(name, header);
            EntryAction::Retain(())
        });
        if let EntryResult::Vacant(slot) | EntryResult::Replaced(slot, _) = entry {
            let mut cached = Entry { bytes: Vec::with_capacity(capacity), header_bytes: None };
            cached.fill(name, header);
            // Fails if the entry was invalidated concurrently.
            let _ = slot.insert(cached);
        }
    }

    /// Invalidates the entry for `name`.
    pub fn forget(&self, name: &[u8]) {
        self.entries.remove(&self.hasher.hash_one(name));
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
        let headers = HeaderCache::new(1 << 20, 100);
        let lengths = [Some(3), Some(4), None, Some(0), Some(100), Some(70), Some(1), None];
        for (byte, length) in (0..).zip(lengths) {
            let header = length.map(|length| vec![byte; length]);
            headers.keep(b"a", header.as_deref());
            assert_eq!(headers.get(b"a"), Some(header));
        }
    }

    #[test]
    fn a_name_with_the_hash_of_another_finds_nothing() {
        let headers = HeaderCache::new(1 << 20, 100);
        let other = Entry { bytes: b"1b".to_vec(), header_bytes: Some(1) };
        headers.entries.insert(headers.hasher.hash_one(b"a".as_slice()), other);
        assert_eq!(headers.get(b"a"), None);
    }

    #[test]
    fn headers_that_grow_stay_within_the_limit() {
        let headers = HeaderCache::new(1 << 20, 4_000);
        for length in [1, 4_000] {
            for name in 0..2_000_u32 {
                headers.keep(&name.to_be_bytes(), Some(&vec![0; length]));
            }
            assert!(headers.entries.weight() <= 1 << 20);
        }
    }
}
