//! Allocation of unique dots.
//!
//! A dot only has to be unique, so a node has one counter for all its buckets. One synced reservation then covers
//! writes to any of them.

use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Result, RowKind};
use tokio::sync::Mutex;

use super::rows;
use crate::identity::NodeId;
use crate::version::Dot;

/// The number of dots reserved by one synced write.
pub const DOTS_RESERVED: u64 = 1 << 16;

const WHAT: &str = "write counter";
const NAME: &[u8] = b"replica/counter";

/// This node's write counter.
pub(super) struct Dots {
    node: NodeId,
    /// A store handle that syncs every write.
    raw: StoredRows,
    last: Mutex<u64>,
    /// A copy of `last` for lock-free reads. Updated under its lock.
    given: AtomicU64,
    /// The end of the reserved block. Updated under the lock of `last`.
    reserved: AtomicU64,
}

impl Dots {
    /// Resumes after the last reserved block, and adds the next reservation to `writes`. The caller must commit
    /// `writes` before taking dots.
    pub(super) async fn open(node: NodeId, raw: StoredRows, writes: &mut WriteSet) -> Result<Self> {
        let last = match raw.get(key()).await? {
            Some(value) => rows::read_number(WHAT, &value)?,
            None => 0,
        };
        let reserved = reserve(last, writes)?;
        Ok(Self {
            node,
            raw,
            last: Mutex::new(last),
            given: AtomicU64::new(last),
            reserved: AtomicU64::new(reserved),
        })
    }

    /// Allocates the next `count` dots in ascending order. Syncs a new reservation if they exceed the block.
    pub(super) async fn take(&self, count: usize) -> Result<impl Iterator<Item = Dot> + use<>> {
        let mut last = self.last.lock().await;
        let before = *last;
        let after = before.saturating_add(count as u64);
        while after > self.reserved() {
            let mut writes = WriteSet::default();
            let reserved = reserve(self.reserved(), &mut writes)?;
            self.raw.write(writes).await?;
            self.reserved.store(reserved, Ordering::Release);
        }
        *last = after;
        self.given.store(after, Ordering::Release);
        let node = self.node;
        Ok((before..after).map(move |counter| Dot::new(node, counter + 1)))
    }

    /// Returns an upper bound for the dots ever allocated from this data directory. Up to a block below it may be
    /// unused.
    pub(super) fn given(&self) -> u64 {
        self.given.load(Ordering::Acquire)
    }

    pub(super) fn reserved(&self) -> u64 {
        self.reserved.load(Ordering::Acquire)
    }
}

/// Adds a reservation of the block after `reserved` to `writes`, and returns its end.
fn reserve(reserved: u64, writes: &mut WriteSet) -> Result<u64> {
    let end = reserved.checked_add(DOTS_RESERVED);
    let end = end.ok_or_else(|| DbaError::decode(WHAT, "the counter is exhausted"))?;
    writes.stored(&key(), Some(&rows::number(end)));
    Ok(end)
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}
