//! The headers of entities in use, in memory.

use std::hash::BuildHasher;

use quick_cache::sync::{Cache, EntryAction, EntryResult};
use quick_cache::{DefaultHashBuilder, Weighter};

/// What a header takes beside its bytes and its name, roughly.
const OVERHEAD_BYTES: usize = 96;
/// Buffers are multiples of this, so that a number in a header has room for more digits.
const STEP_BYTES: usize = 16;
/// How many headers the cache is told to expect. It takes more, but has fewer shards if it expects few.
const EXPECTED: usize = 1_024;

/// Headers by the names of their entities, those that were used lately: each command begins with one.
///
/// ```
/// use kvs_core::entity::HeaderCache;
///
/// let headers = HeaderCache::new(1 << 20, 8);
/// headers.keep(b"cup", Some(b"short"));
/// assert_eq!(headers.get(b"cup"), Some(Some(b"short".to_vec())));
/// headers.keep(b"cup", Some(b"too long to be kept"));
/// assert_eq!(headers.get(b"cup"), None);
/// ```
pub struct HeaderCache {
    /// By hashes of names. Of two names with the same one, the later is kept.
    kept: Cache<u64, Kept, ByBytes>,
    hasher: DefaultHashBuilder,
    longest: usize,
}

/// A header and then its entity's name, in one buffer that the next header is written into. Buffers that are freed all
/// over a large cache would be what the allocator gives to the next commands, which then wait for memory.
#[derive(Clone)]
struct Kept {
    bytes: Vec<u8>,
    /// `None` if there is no such entity.
    header_bytes: Option<usize>,
}

impl Kept {
    fn fill(&mut self, name: &[u8], header: Option<&[u8]>) {
        self.header_bytes = header.map(<[u8]>::len);
        self.bytes.clear();
        self.bytes.extend_from_slice(header.unwrap_or_default());
        self.bytes.extend_from_slice(name);
    }
}

#[derive(Clone)]
struct ByBytes;

impl Weighter<u64, Kept> for ByBytes {
    fn weight(&self, _hash: &u64, kept: &Kept) -> u64 {
        (kept.bytes.capacity() + OVERHEAD_BYTES) as u64
    }
}

impl HeaderCache {
    /// An empty one that takes about `bytes_max` at most, for headers of up to `longest` bytes.
    pub fn new(bytes_max: u64, longest: usize) -> Self {
        let kept = Cache::with_weighter(EXPECTED, bytes_max, ByBytes);
        Self { kept, hasher: DefaultHashBuilder::default(), longest }
    }

    /// The header of the entity `name`, whether that has ended or not; `Some(None)` if it is known that there is none.
    pub fn get(&self, name: &[u8]) -> Option<Option<Vec<u8>>> {
        let Kept { mut bytes, header_bytes } = self.kept.get(&self.hasher.hash_one(name))?;
        let length = header_bytes.unwrap_or(0);
        if bytes.get(length..) != Some(name) {
            return None;
        }
        bytes.truncate(length);
        Some(header_bytes.map(|_| bytes))
    }

    /// Notes the header of the entity `name`, or that there is none. The one before goes even if this one is too long.
    pub fn keep(&self, name: &[u8], header: Option<&[u8]>) {
        let length = header.map_or(0, <[u8]>::len);
        if length > self.longest {
            return self.forget(name);
        }
        let room = (length + name.len()).next_multiple_of(STEP_BYTES);
        let entry = self.kept.entry(&self.hasher.hash_one(name), None, |_, kept| {
            if !(room..=2 * room).contains(&kept.bytes.capacity()) {
                return EntryAction::ReplaceWithGuard;
            }
            kept.fill(name, header);
            EntryAction::Retain(())
        });
        if let EntryResult::Vacant(place) | EntryResult::Replaced(place, _) = entry {
            let mut kept = Kept { bytes: Vec::with_capacity(room), header_bytes: None };
            kept.fill(name, header);
            // The place is gone if the entity was forgotten meanwhile.
            let _ = place.insert(kept);
        }
    }

    /// Forgets what is known of the entity `name`.
    pub fn forget(&self, name: &[u8]) {
        self.kept.remove(&self.hasher.hash_one(name));
    }

    /// Forgets what is known of all entities.
    pub fn forget_all(&self) {
        self.kept.clear();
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
        let other = Kept { bytes: b"1b".to_vec(), header_bytes: Some(1) };
        headers.kept.insert(headers.hasher.hash_one(b"a".as_slice()), other);
        assert_eq!(headers.get(b"a"), None);
    }

    #[test]
    fn headers_that_grow_stay_within_the_limit() {
        let headers = HeaderCache::new(1 << 20, 4_000);
        for length in [1, 4_000] {
            for name in 0..2_000_u32 {
                headers.keep(&name.to_be_bytes(), Some(&vec![0; length]));
            }
            assert!(headers.kept.weight() <= 1 << 20);
        }
    }
}
