//! Briefly blocks commands on a node that has no entities yet.
//!
//! A bucket's replicas may change in one step only while its log is empty everywhere. Nothing has been committed then,
//! so any later majority has the complete state.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Order, Range, Result};

use crate::log::Logs;
use crate::log::bucket::BucketLog;
use crate::log::disk::{format, rows};
use crate::log::driver::Driver;

impl Logs {
    /// Returns whether this node has no log entries and no entity rows; promises don't count. If so, it rejects
    /// commands and log messages for `time` or until [`release`](Self::release), so that none slips in before a layout
    /// change.
    ///
    /// This costs one read per thousand buckets that were ever used.
    pub async fn hold_if_empty(&self, time: Duration) -> Result<bool> {
        self.driver.participation.freeze.begin_if(time, self.driver.is_empty()).await
    }

    /// Returns whether commands are currently [blocked](Self::hold_if_empty).
    pub(crate) fn is_held(&self) -> bool {
        self.driver.participation.freeze.is_on()
    }

    /// Unblocks commands.
    pub fn release(&self) {
        self.driver.participation.freeze.end();
    }
}

impl Driver {
    /// Returns whether no bucket has an entry or a row. Discards the empty in-memory logs, as a crash would, so that
    /// their in-flight operations can't complete.
    async fn is_empty(&self) -> Result<bool> {
        for bucket in self.buckets.all() {
            if !self.discard_if_empty(&bucket) {
                return Ok(false);
            }
        }
        Ok(!self.has_any(rows::everything()).await?
            && !self.has_any(format::all_entries()).await?
            && format::heads(&self.rows).await?.iter().all(|(_, head)| head.is_empty()))
    }

    fn discard_if_empty(&self, bucket: &Arc<BucketLog>) -> bool {
        let mut state = bucket.lock();
        let is_empty = state.core.log().is_empty();
        if is_empty {
            self.discard_locked(bucket, &mut state);
        }
        is_empty
    }

    async fn has_any(&self, range: Range) -> Result<bool> {
        Ok(!self.rows.scan(range, Order::Ascending, 1, 1).await?.is_empty())
    }
}
