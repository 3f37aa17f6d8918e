//! The idempotency keys of administrative requests, in the memory of one node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use xxhash_rust::xxh3::{xxh3_64, xxh3_128};

use super::claim::{End, State};
use crate::response::ApiResult;

/// The size limit of a table. Beyond it, the oldest keys are evicted before they expire.
const BYTES_MAX: usize = 4 << 20;
/// The memory that a key takes, apart from the body of its response.
const ENTRY_BYTES: usize = 256;

/// A table of keys. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct MemoryKeys(Arc<Mutex<Table>>);

#[derive(Default)]
struct Table {
    entries: BTreeMap<SlotId, Entry>,
    by_expiry: BTreeSet<(Instant, SlotId)>,
    bytes: usize,
}

/// The hash of a key.
type SlotId = u128;

struct Entry {
    /// The digest of the request that has used the key.
    digest: u64,
    state: State,
    expiry: Instant,
}

/// The slot of one request's key in a table.
pub(crate) struct Slot {
    keys: MemoryKeys,
    id: SlotId,
    digest: u64,
    window: Duration,
}

impl MemoryKeys {
    /// Returns the slot of `key`, for a request with these `arguments`.
    pub(super) fn slot(&self, key: &[u8], arguments: &[u8], window: Duration) -> Slot {
        let id = xxh3_128(key);
        Slot { keys: self.clone(), id, digest: xxh3_64(arguments), window }
    }
}

impl Slot {
    /// Stores `new`, unless the key has a state that `may_replace` rejects. Returns that state.
    ///
    /// # Errors
    /// Fails with 422 if the key was used for a different request.
    pub(super) fn store_if(
        &self,
        may_replace: impl FnOnce(&State) -> bool,
        new: State,
    ) -> ApiResult<Option<State>> {
        let mut table = self.keys.0.lock();
        table.evict();
        if let Some(found) = table.entries.get(&self.id) {
            if found.digest != self.digest {
                return Err(super::reused());
            }
            if !may_replace(&found.state) {
                return Ok(Some(found.state.clone()));
            }
        }
        let expiry = Instant::now() + self.window;
        table.insert(self.id, Entry { digest: self.digest, state: new, expiry });
        Ok(None)
    }
}

impl Table {
    fn insert(&mut self, id: SlotId, entry: Entry) {
        self.remove(id);
        self.bytes += entry.bytes();
        self.by_expiry.insert((entry.expiry, id));
        self.entries.insert(id, entry);
        self.evict();
    }

    fn remove(&mut self, id: SlotId) {
        if let Some(entry) = self.entries.remove(&id) {
            self.by_expiry.remove(&(entry.expiry, id));
            self.bytes -= entry.bytes();
        }
    }

    /// Removes the keys that have expired, and the oldest ones beyond the size limit.
    fn evict(&mut self) {
        let now = Instant::now();
        while let Some((expiry, id)) = self.by_expiry.first().copied()
            && (expiry < now || self.bytes > BYTES_MAX)
        {
            self.remove(id);
        }
    }
}

impl Entry {
    fn bytes(&self) -> usize {
        match &self.state {
            State::Ended(End::Done(response)) => ENTRY_BYTES + response.body.0.len(),
            _ => ENTRY_BYTES,
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs::entities::Bytes;
    use tokio::time::advance;

    use super::*;
    use crate::stored_response::StoredResponse;

    const WINDOW: Duration = Duration::from_secs(60);

    fn is_stored(slot: &Slot) -> bool {
        let mut table = slot.keys.0.lock();
        table.evict();
        table.entries.contains_key(&slot.id)
    }

    #[tokio::test(start_paused = true)]
    async fn keys_expire_and_the_oldest_are_evicted_first() {
        let keys = MemoryKeys::default();
        let slots = [b"a", b"b", b"c"].map(|key| keys.slot(key, b"", WINDOW));
        for slot in &slots {
            advance(Duration::from_secs(1)).await;
            let body = Bytes(vec![0; BYTES_MAX / 3]);
            let done = End::Done(StoredResponse { status: 200, body, request_digest: None });
            assert_eq!(slot.store_if(|_| false, State::Ended(done)).unwrap(), None);
        }
        assert_eq!(slots.each_ref().map(is_stored), [false, true, true]);

        advance(WINDOW).await;
        assert_eq!(slots.each_ref().map(is_stored), [false, false, true]);
    }
}
