//! The headers of entities in use, as the logs leave them.
//!
//! Each command begins with the header of its entity, and who reads a register wants nothing else. So they are kept
//! in memory, those that were used lately. Nothing in a log writes to an entity after what is kept of it: whoever
//! appends such an entry [forgets](Headers::forget) the header first, under the lock of the bucket, and it is only kept
//! under that lock.

use std::sync::Arc;

use quick_cache::Weighter;
use quick_cache::sync::Cache;

/// Bytes of headers that a node keeps, with their names.
const BYTES_MAX: u64 = 32 << 20;
/// Longer headers are not kept.
const LONGEST: usize = 4 << 10;
/// What a header takes beside its bytes, roughly.
const OVERHEAD: usize = 128;

/// Headers by the names of their entities; `None` where there is no entity.
pub(crate) struct Headers(Cache<Arc<[u8]>, Option<Vec<u8>>, ByBytes>);

#[derive(Clone)]
struct ByBytes;

impl Weighter<Arc<[u8]>, Option<Vec<u8>>> for ByBytes {
    fn weight(&self, name: &Arc<[u8]>, header: &Option<Vec<u8>>) -> u64 {
        (name.len() + header.as_ref().map_or(0, Vec::len) + OVERHEAD) as u64
    }
}

impl Default for Headers {
    fn default() -> Self {
        Self(Cache::with_weighter(0, BYTES_MAX, ByBytes))
    }
}

impl Headers {
    /// What is kept of an entity, whether it has ended or not.
    pub(crate) fn get(&self, name: &[u8]) -> Option<Option<Vec<u8>>> {
        self.0.get(name)
    }

    /// Keeps a committed header that nothing in the log replaces.
    pub(crate) fn keep(&self, name: Arc<[u8]>, header: Option<Vec<u8>>) {
        if header.as_ref().is_none_or(|header| header.len() <= LONGEST) {
            self.0.insert(name, header);
        } else {
            self.forget(&name);
        }
    }

    /// An entry is about to write to the entity.
    pub(crate) fn forget(&self, name: &[u8]) {
        self.0.remove(name);
    }

    /// Rows have changed without entries.
    pub(crate) fn forget_all(&self) {
        self.0.clear();
    }
}
