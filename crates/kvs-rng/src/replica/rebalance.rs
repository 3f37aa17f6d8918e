//! Buckets that come to this node, and that leave it.
//!
//! Whoever comes to hold a bucket begins with nothing of it: what the node held before may have been deleted since, and
//! the others may have forgotten the delete. Until it has read enough of the other replicas it doesn't mint there, or it
//! would seem to replace what it can't see.
//!
//! A node that held a bucket before finds writes of its own there again, which it lacks. To say that it has lost them
//! would be wrong; so it remembers up to which of its writes that is no wonder.

use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Order, Result, RowKind};

use super::error::ReplicaError;
use super::handle::Replica;
use super::rows;
use crate::hash::Bucket;

const WHAT: &str = "counter of dropped writes";
const NAME: &[u8] = b"replica/forgotten";

/// Which buckets come to this node, and what it has forgotten.
pub(super) struct Joining {
    /// Its writes are synced.
    pub(super) raw: StoredRows,
    buckets: Mutex<BTreeSet<Bucket>>,
    /// Of its own writes up to this one some are gone, with buckets that have left or because they were collected.
    forgotten: AtomicU64,
}

impl Joining {
    pub(super) async fn open(raw: StoredRows) -> Result<Self> {
        let forgotten = match raw.get(key()).await? {
            Some(value) => rows::read_number(WHAT, &value)?,
            None => 0,
        };
        Ok(Self { raw, buckets: Mutex::default(), forgotten: AtomicU64::new(forgotten) })
    }

    fn buckets(&self) -> MutexGuard<'_, BTreeSet<Bucket>> {
        self.buckets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this node has yet to read what the others hold of a bucket.
    pub(super) fn is_on(&self, bucket: Bucket) -> bool {
        self.buckets().contains(&bucket)
    }

    /// Whether it is no wonder that this node lacks its own write `counter`.
    pub(super) fn may_lack(&self, counter: u64) -> bool {
        counter <= self.forgotten.load(Ordering::Acquire)
    }

    /// Up to `counter` it is.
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
    /// Says which buckets come to this node. Of those that are new it has to [read](Self::joined) what others hold.
    pub fn set_joining(&self, buckets: BTreeSet<Bucket>) {
        *self.inner().joining.buckets() = buckets;
    }

    /// Says that this node holds all that the others have acknowledged in a bucket: from here on it mints there.
    pub fn joined(&self, bucket: Bucket) {
        self.inner().joining.buckets().remove(&bucket);
    }

    /// The buckets of which anything is held, also tombstones.
    pub async fn buckets_held(&self) -> Result<BTreeSet<Bucket>, ReplicaError> {
        let mut held = BTreeSet::new();
        let (mut start, end) = rows::everything();
        loop {
            let range = (start, end.clone());
            let found = self.inner().raw.scan(range, Order::Ascending, 1, 1).await?;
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

    /// Removes some of what is held of a bucket, which nobody must ask for meanwhile. Says whether nothing is left, and
    /// has synced that then.
    pub async fn forget(&self, bucket: Bucket) -> Result<bool, ReplicaError> {
        let inner = self.inner();
        inner.joining.forget(inner.dots.given()).await?;
        let mut locked = inner.buckets.lock(bucket).await;
        locked.forget();
        // The leaves first: while there are rows, the bucket is known to be held.
        inner.raw.delete_range(rows::leaves_range(bucket)).await?;
        if inner.removal.step(&inner.raw, rows::bucket_range(bucket, None)).await? {
            return Ok(false);
        }
        drop(locked);
        self.sync_all().await?;
        Ok(true)
    }

    /// Returns once all that was written here before would survive a loss of power.
    pub async fn sync_all(&self) -> Result<(), ReplicaError> {
        Ok(self.inner().joining.raw.synced().await?)
    }

    /// Whether this node has yet to read what the others hold of a bucket.
    pub fn is_joining(&self, bucket: Bucket) -> bool {
        self.inner().joining.is_on(bucket)
    }
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}
