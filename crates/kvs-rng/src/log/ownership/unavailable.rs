//! Tracks buckets for which a command found no owner.
//!
//! Such buckets make the node unready, so a load balancer may stop sending it commands. The node therefore retries the
//! take-over without waiting for one.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::{DbaError, Result};
use tokio::time::Instant;

use crate::hash::Bucket;
use crate::layout::UPGRADING;
use crate::log::Logs;
use crate::log::bucket::BucketLog;
use crate::log::driver::Driver;
use crate::log::entry::Epoch;
use crate::log::error;
use crate::rare_cell::RareCell;

/// The maximum number of buckets per retry.
const RETRIED_MAX: usize = 64;

/// The buckets whose last take-over found no majority.
#[derive(Default)]
pub(crate) struct UnavailableBuckets(RareCell<BTreeSet<Bucket>>);

impl Driver {
    /// Like [`try_own`](Self::try_own), and records the bucket if it ends up without an owner.
    ///
    /// # Errors
    /// The same errors as `try_own`, and a retryable one until the ring of an older release has been upgraded.
    pub(crate) async fn own(
        self: &Arc<Self>,
        bucket: &mut Arc<BucketLog>,
        name: &[u8],
        until: Instant,
    ) -> Result<Epoch> {
        if !self.layouts.is_served() {
            return Err(error::unavailable(UPGRADING));
        }
        let id = bucket.id;
        let owned = match bucket
            .now()
            .accepting()
            .filter(|_| self.participation.check().is_ok() && !self.declines(id))
        {
            Some(epoch) => Ok(epoch),
            None => Box::pin(self.try_own(bucket, name, until)).await,
        };
        let unserved = &self.ownership.unserved.0;
        match &owned {
            Ok(_) | Err(DbaError::NotOwner { .. }) => {
                unserved.is_set() && unserved.lock().remove(&id)
            }
            Err(DbaError::Quorum { .. }) => unserved.lock().insert(id),
            Err(_) => false,
        };
        owned
    }
}

impl Logs {
    /// Returns the number of buckets that had no owner when this node last needed one.
    pub fn buckets_unserved(&self) -> usize {
        self.driver.ownership.unserved.0.lock().len()
    }

    /// Returns these buckets.
    pub(crate) fn unserved(&self) -> BTreeSet<Bucket> {
        self.driver.ownership.unserved.0.lock().clone()
    }

    /// Retries the take-over of a batch of these buckets.
    pub async fn retry_unserved(&self) {
        let buckets: Vec<Bucket> = {
            let mut known = self.driver.ownership.unserved.0.lock();
            if let Some(layout) = self.driver.layouts.current() {
                // Drop the buckets that have moved to other nodes.
                known.retain(|bucket| layout.is_holder(*bucket, self.driver.id));
            }
            known.iter().copied().take(RETRIED_MAX).collect()
        };
        if !buckets.is_empty() {
            self.driver.activate(&buckets).await;
        }
    }
}
