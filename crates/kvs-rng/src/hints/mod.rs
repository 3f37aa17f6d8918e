//! Hints: the keys that unreachable replicas have missed.
//!
//! When a coordinating replica can't deliver a write to another replica, it stores a *hint*. A hint contains only the
//! key, because this node is a replica itself and can send the key's current state, however often it is overwritten.
//! When the other node is back, the hints are [replayed](crate::coordinator::Coordinator::replay_to) (hinted handoff,
//! DeCandia et al., *Dynamo*, SOSP 2007).
//!
//! **No guarantee relies on hints.** At most [`HINTS_MAX`] are kept per node. Further ones are dropped and counted, and
//! read repair and anti-entropy cover those keys.
//!
//! ```text
//!  key    ┌───────────┬──────────────┬─────────────┬─────────────────────────┐
//!         │ kind 0x08 │ node: 16     │ bucket: u32 │ stored key (plain)      │
//!         └───────────┴──────────────┴─────────────┴─────────────────────────┘
//!  value  version 0x01 │ mark: u64
//! ```
//!
//! The mark changes each time the key is missed. A replayed hint is removed only if its mark is unchanged, because
//! otherwise the key was missed again during the replay.

mod format;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Key, Order, Result, Store};
use tokio::sync::Mutex;

use crate::hash::Bucket;
use crate::identity::NodeId;

/// The maximum number of hints per node.
pub const HINTS_MAX: u64 = 100_000;
/// The page size for counting hints.
const COUNTED: usize = 1_000;
/// The byte limit of a page of hints.
const PAGE_BYTES: usize = 1 << 20;

/// The hints that this node keeps for others. Clones share state. Open only one per store.
#[derive(Clone)]
pub struct Hints {
    raw: StoredRows,
    /// The mark of the last hint. Its lock serializes writes.
    mark: Arc<Mutex<u64>>,
    /// These have their own lock, so that a status doesn't wait for the disk.
    counts: Arc<parking_lot::Mutex<Counts>>,
    max: u64,
}

#[derive(Default)]
struct Counts {
    /// The number of hints per node. Never 0.
    by_node: BTreeMap<NodeId, u64>,
    dropped: u64,
}

/// A key that a node has missed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hint {
    /// The key's bucket.
    pub bucket: Bucket,
    /// The key.
    pub key: Key,
    /// Changes when the key is missed again.
    mark: u64,
}

impl Hints {
    /// Opens the hints in `store`, and scans them once to count them.
    pub async fn open(store: &Store) -> Result<Self> {
        let mark = Arc::new(Mutex::new(store.env().random.next_u64()));
        let hints = Self { raw: store.raw(), mark, counts: Arc::default(), max: HINTS_MAX };
        hints.recount().await?;
        Ok(hints)
    }

    /// Counts the stored hints, some of which a repair of the store may have dropped.
    pub(crate) async fn recount(&self) -> Result<()> {
        let (_writing, mut counts) = (self.mark.lock().await, BTreeMap::new());
        let mut range = format::everything();
        loop {
            let rows = self.raw.scan(range.clone(), Order::Ascending, COUNTED, PAGE_BYTES).await?;
            let Some(last) = rows.last() else { break };
            range = format::behind(&last.key);
            for row in &rows {
                *counts.entry(format::target(&row.key)?).or_default() += 1;
            }
        }
        self.counts.lock().by_node = counts;
        Ok(())
    }

    /// Keeps at most `max` hints for a node instead of [`HINTS_MAX`].
    #[must_use]
    pub fn with_max(self, max: u64) -> Self {
        Self { max, ..self }
    }

    /// Records that `node` has missed `keys` of `bucket`. Hints beyond the limit are dropped.
    pub async fn add(&self, node: NodeId, bucket: Bucket, keys: &[&Key]) -> Result<()> {
        let mut mark = self.mark.lock().await;
        let mut count = self.counts.lock().by_node.get(&node).copied().unwrap_or(0);
        let mut writes = WriteSet::default();
        for key in keys {
            let stored = format::key(node, bucket, key);
            if self.raw.get(stored.clone()).await?.is_none() {
                if count >= self.max {
                    self.counts.lock().dropped += 1;
                    continue;
                }
                count += 1;
            }
            *mark = mark.wrapping_add(1);
            writes.stored(&stored, Some(&format::value(*mark)));
        }
        // Don't sync, because other writers are waiting for the lock.
        self.raw.write_unsynced(writes).await?;
        if count > 0 {
            self.counts.lock().by_node.insert(node, count);
        }
        Ok(())
    }

    /// Returns the number of hints per node.
    pub async fn counts(&self) -> BTreeMap<NodeId, u64> {
        self.counts.lock().by_node.clone()
    }

    /// Returns the number of hints dropped at the limit since startup.
    pub async fn dropped(&self) -> u64 {
        self.counts.lock().dropped
    }

    /// Returns the first `rows` hints for `node`, in key order.
    pub async fn page(&self, node: NodeId, rows: usize) -> Result<Vec<Hint>> {
        self.page_after(node, None, rows).await
    }

    /// Like [`page`](Self::page), but starts after a hint, so that a replay doesn't rescan the hints that it has
    /// deleted.
    pub(crate) async fn page_after(
        &self,
        node: NodeId,
        after: Option<&Hint>,
        rows: usize,
    ) -> Result<Vec<Hint>> {
        let mut range = format::range(node);
        if let Some(hint) = after {
            range.0 = format::behind(&format::key(node, hint.bucket, &hint.key)).0;
        }
        let rows = self.raw.scan(range, Order::Ascending, rows, PAGE_BYTES).await?;
        rows.iter().map(|row| format::read(&row.key, &row.value)).collect()
    }

    /// Removes replayed hints for `node`, except those whose keys were missed again after they were read. Returns the
    /// number removed.
    pub async fn remove(&self, node: NodeId, hints: &[Hint]) -> Result<u64> {
        let _writing = self.mark.lock().await;
        let mut writes = WriteSet::default();
        for hint in hints {
            let stored = format::key(node, hint.bucket, &hint.key);
            let held = self.raw.get(stored.clone()).await?;
            if held.as_deref() == Some(&format::value(hint.mark)) {
                writes.stored(&stored, None);
            }
        }
        let removed = writes.len() as u64;
        self.raw.write_unsynced(writes).await?;
        let counts = &mut self.counts.lock().by_node;
        if let Some(count) = counts.get_mut(&node) {
            *count = count.saturating_sub(removed);
            if *count == 0 {
                counts.remove(&node);
            }
        }
        Ok(removed)
    }

    /// Removes all hints for `node`, which has left the ring. Returns the number removed.
    pub async fn forget(&self, node: NodeId) -> Result<u64> {
        let _writing = self.mark.lock().await;
        let removed = self.raw.delete_range(format::range(node)).await?;
        self.counts.lock().by_node.remove(&node);
        Ok(removed)
    }
}
