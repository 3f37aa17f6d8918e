//! Incoming and outgoing buckets.
//!
//! An incoming bucket starts empty, because leftover rows may since have been deleted and garbage-collected elsewhere.
//! The node assigns no versions in it until it has pulled from enough replicas. Otherwise its writes would appear to
//! supersede versions that it can't see.
//!
//! When a bucket returns to a node, it contains that node's own earlier writes, which the node has dropped. To avoid
//! mistaking that for data loss, the node records the counter up to which it has dropped writes.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Order, Result, RowKind};
use parking_lot::Mutex;

use super::error::ReplicaError;
use super::handle::Replica;
use super::rows;
use crate::hash::Bucket;

const WHAT: &str = "counter of dropped writes";
const NAME: &[u8] = b"replica/forgotten";
const REPLACEMENT: &[u8] = b"replica/replacement";

/// The incoming buckets, and the counter up to which writes were dropped.
pub(super) struct Joining {
    /// A store handle that syncs every write.
    pub(super) raw: StoredRows,
    buckets: Mutex<BTreeSet<Bucket>>,
    /// Some of this node's writes up to this counter were dropped by a rebalance or GC, or lost.
    forgotten: AtomicU64,
    /// Whether this node replaces one that lost its disk, and is still recovering.
    is_replacement: AtomicBool,
}

impl Joining {
    /// If the node may have `lost` its writes up to a counter, it adds that to `writes`. A recovery doesn't bring back all that
    /// were never acknowledged, so their absence proves nothing, even after the next restart.
    pub(super) async fn open(
        raw: StoredRows,
        lost: Option<u64>,
        writes: &mut WriteSet,
    ) -> Result<Self> {
        let mut forgotten = match raw.get(key()).await? {
            Some(value) => rows::read_number(WHAT, &value)?,
            None => 0,
        };
        if let Some(lost) = lost.filter(|lost| *lost > forgotten) {
            forgotten = lost;
            writes.stored(&key(), Some(&rows::number(lost)));
        }
        let is_replacement = lost.is_some() && raw.get(replacement_key()).await?.is_some();
        let (forgotten, is_replacement) = (forgotten.into(), is_replacement.into());
        Ok(Self { raw, buckets: Mutex::default(), forgotten, is_replacement })
    }

    /// Durably records whether this node is a replacement that is still recovering.
    pub(super) async fn set_replacement(&self, is_replacement: bool) -> Result<()> {
        if self.is_replacement.load(Ordering::Relaxed) != is_replacement {
            let mut writes = WriteSet::default();
            writes.stored(&replacement_key(), is_replacement.then_some(&rows::number(1)[..]));
            self.raw.write(writes).await?;
            self.is_replacement.store(is_replacement, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns whether this node must still pull a bucket.
    pub(super) fn is_on(&self, bucket: Bucket) -> bool {
        self.buckets.lock().contains(&bucket)
    }

    /// Returns whether this node knows that it may lack its own write `counter`.
    pub(super) fn may_lack(&self, counter: u64) -> bool {
        counter <= self.forgotten.load(Ordering::Acquire)
    }

    /// Records that writes up to `counter` may have been dropped.
    pub(super) async fn forget(&self, counter: u64) -> Result<()> {
        if !self.may_lack(counter) {
            let mut writes = WriteSet::default();
            writes.stored(&key(), Some(&rows::number(counter)));
            self.raw.write(writes).await?;
            self.forgotten.fetch_max(counter, Ordering::AcqRel);
        }
        Ok(())
    }
}

impl Replica {
    /// Sets the incoming buckets that this node must still [pull](Self::joined).
    pub fn set_joining(&self, buckets: BTreeSet<Bucket>) {
        *self.inner().joining.buckets.lock() = buckets;
    }

    /// Marks an incoming bucket as having every acknowledged write, so that this node may assign versions in it.
    pub fn joined(&self, bucket: Bucket) {
        self.inner().joining.buckets.lock().remove(&bucket);
    }

    /// Returns the buckets that have any rows, including tombstones.
    pub async fn buckets_held(&self) -> Result<BTreeSet<Bucket>, ReplicaError> {
        let mut held = BTreeSet::new();
        let (mut start, end) = rows::everything();
        loop {
            let range = (start, end.clone());
            let found = self.inner().store.disk().remains(range, Order::Ascending, 1).await?;
            let Some(bucket) = found.first().and_then(|row| rows::bucket_of(&row.key)) else {
                return Ok(held);
            };
            held.insert(bucket);
            start = match rows::bucket_range(bucket, None).1 {
                Bound::Excluded(next) => Bound::Included(next),
                _ => return Ok(held),
            };
        }
    }

    /// Deletes part of a bucket, which must not be accessed concurrently. Returns `true` once all of it is deleted and
    /// synced.
    pub async fn forget(&self, bucket: Bucket) -> Result<bool, ReplicaError> {
        let inner = self.inner();
        inner.joining.forget(inner.dots.given()).await?;
        let mut locked = inner.buckets.lock(bucket).await;
        locked.forget();
        // Delete the leaves first, because the remaining rows are what marks the bucket for cleanup.
        inner.raw.delete_range(rows::leaves_range(bucket)).await?;
        if inner.removal.step(&inner.raw, rows::bucket_range(bucket, None)).await? {
            return Ok(false);
        }
        drop(locked);
        self.sync_all().await?;
        Ok(true)
    }

    /// Syncs all earlier writes, regardless of the configured durability.
    pub async fn sync_all(&self) -> Result<(), ReplicaError> {
        Ok(self.inner().joining.raw.synced().await?)
    }

    /// Returns whether this node must still pull a bucket.
    pub fn is_joining(&self, bucket: Bucket) -> bool {
        self.inner().joining.is_on(bucket)
    }

    /// Returns whether this node is pulling all of a bucket, because the bucket is new here or the disk is.
    pub(crate) fn is_filling(&self, bucket: Bucket) -> bool {
        self.is_joining(bucket)
            || self.inner().joining.is_replacement.load(Ordering::Relaxed) && !self.is_whole(bucket)
    }
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

fn replacement_key() -> Vec<u8> {
    [&[RowKind::Meta as u8], REPLACEMENT].concat()
}
