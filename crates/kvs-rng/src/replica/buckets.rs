//! Bucket locks and cached leaves.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::store::StoredRows;
use kvs_core::{Order, Result};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::leaves::{LEAVES, Leaves};
use super::rows;
use crate::hash::Bucket;

/// The number of lock stripes.
const STRIPES: usize = 256;

/// Striped bucket locks, which also guard each bucket's cached leaves.
pub(super) struct Buckets {
    stripes: Vec<Stripe>,
}

type Stripe = Arc<Mutex<BTreeMap<Bucket, Known>>>;

/// The cached digests of a bucket.
#[derive(Default)]
enum Known {
    #[default]
    Nothing,
    /// Only the total, which is all that an idle bucket needs.
    Sum(u64),
    Leaves(Leaves),
}

/// An exclusive lock on a bucket.
pub(super) struct Locked {
    bucket: Bucket,
    stripe: OwnedMutexGuard<BTreeMap<Bucket, Known>>,
}

impl Buckets {
    pub(super) fn new() -> Self {
        Self { stripes: (0..STRIPES).map(|_| Stripe::default()).collect() }
    }

    /// Locks a bucket. Waiters are served in order.
    #[expect(clippy::indexing_slicing, reason = "the index is taken modulo the stripe count")]
    pub(super) async fn lock(&self, bucket: Bucket) -> Locked {
        let stripe = self.stripes[bucket.0 as usize % STRIPES].clone();
        Locked { bucket, stripe: stripe.lock_owned().await }
    }

    /// Waits until every lock that is currently held has been released.
    pub(super) async fn wait_for_all(&self) {
        for stripe in &self.stripes {
            drop(stripe.lock().await);
        }
    }
}

impl Locked {
    pub(super) fn bucket(&self) -> Bucket {
        self.bucket
    }

    /// Returns the sum of the bucket's leaves, without caching the leaves.
    pub(super) async fn sum(&mut self, raw: &StoredRows) -> Result<u64> {
        match self.stripe.get(&self.bucket) {
            Some(Known::Sum(sum)) => Ok(*sum),
            Some(Known::Leaves(leaves)) => Ok(leaves.total()),
            _ => {
                let sum = self.take_leaves(raw).await?.total();
                self.stripe.insert(self.bucket, Known::Sum(sum));
                Ok(sum)
            }
        }
    }

    /// Takes the bucket's leaves out of the cache, or reads them from the store. The caller [puts them
    /// back](Self::put_back) only if it knows their new value, so a failed write never leaves a wrong cache.
    pub(super) async fn take_leaves(&mut self, raw: &StoredRows) -> Result<Leaves> {
        let known = self.stripe.entry(self.bucket).or_default();
        if let Known::Leaves(leaves) = std::mem::take(known) {
            return Ok(leaves);
        }
        self.stored_leaves(raw).await
    }

    /// Reads the bucket's leaves from the store.
    pub(super) async fn stored_leaves(&self, raw: &StoredRows) -> Result<Leaves> {
        let range = rows::leaves_range(self.bucket);
        let rows = raw.scan(range, Order::Ascending, LEAVES, usize::MAX).await?;
        rows::read_leaves(&rows)
    }

    /// Drops the bucket's cached digests.
    pub(super) fn forget(&mut self) {
        self.stripe.remove(&self.bucket);
    }

    pub(super) fn put_back(&mut self, leaves: Leaves) {
        self.stripe.insert(self.bucket, Known::Leaves(leaves));
    }
}
