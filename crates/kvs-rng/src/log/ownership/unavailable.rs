//! Buckets that somebody wanted to use, and nobody could be made to own.
//!
//! Whoever looks after the node is told of them, and may send no commands here any more because of that.
//! So it is tried again without any.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::{DbaError, Result};
use tokio::time::Instant;

use crate::hash::Bucket;
use crate::log::Logs;
use crate::log::bucket::BucketLog;
use crate::log::driver::Driver;
use crate::log::entry::Epoch;

/// Most that are tried at a time.
const RETRIED_MAX: usize = 64;

/// Those that this node knows of.
#[derive(Default)]
pub(crate) struct Unserved(Mutex<BTreeSet<Bucket>>);

impl Unserved {
    fn known(&self) -> MutexGuard<'_, BTreeSet<Bucket>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Driver {
    /// [Owns](Self::try_own) the bucket, and takes note if nobody does.
    ///
    /// # Errors
    /// The same.
    pub(crate) async fn own(
        self: &Arc<Self>,
        bucket: &mut Arc<BucketLog>,
        name: &[u8],
        until: Instant,
    ) -> Result<Epoch> {
        let id = bucket.id;
        let owned = match bucket.now().serving().filter(|_| self.participation.check().is_ok()) {
            Some(epoch) => Ok(epoch),
            None => Box::pin(self.try_own(bucket, name, until)).await,
        };
        match &owned {
            Ok(_) | Err(DbaError::NotOwner { .. }) => self.ownership.unserved.known().remove(&id),
            Err(DbaError::Quorum { .. }) => self.ownership.unserved.known().insert(id),
            Err(_) => false,
        };
        owned
    }
}

impl Logs {
    /// How many buckets nobody owned when they were last wanted here.
    pub fn buckets_unserved(&self) -> usize {
        self.driver.ownership.unserved.known().len()
    }

    /// Tries to have these owned, some of them at a time.
    pub async fn retry_unserved(&self) {
        let buckets: Vec<Bucket> = {
            let mut known = self.driver.ownership.unserved.known();
            if let Some(layout) = self.driver.layouts.current() {
                // Those that have moved away are for others to look after.
                known.retain(|bucket| layout.is_holder(*bucket, self.driver.id));
            }
            known.iter().copied().take(RETRIED_MAX).collect()
        };
        if !buckets.is_empty() {
            self.driver.settle(&buckets).await;
        }
    }
}
