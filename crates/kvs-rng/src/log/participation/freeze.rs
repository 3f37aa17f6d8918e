//! Holding commands back for a moment, at a node that has no entities yet.
//!
//! The replicas of a bucket may change abruptly only while its log is empty everywhere: then nothing was
//! ever committed, and whoever has a majority afterwards has all there is.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::{Order, Range, Result};

use crate::log::Logs;
use crate::log::bucket::BucketLog;
use crate::log::disk::{format, rows};
use crate::log::driver::Driver;

impl Logs {
    /// Whether this node has no entry and no row of any entity; if so, it takes no commands and no
    /// messages of logs for `time`, or until [`release`](Self::release). Promises that it has made don't
    /// count. For changes of the layout that commands must not slip into.
    ///
    /// Costs a read for each thousand buckets that were ever used.
    pub async fn hold_if_empty(&self, time: Duration) -> Result<bool> {
        self.driver.participation.freeze.begin_if(time, self.driver.is_empty()).await
    }

    /// Whether commands are [held back](Self::hold_if_empty) at present.
    pub(crate) fn is_held(&self) -> bool {
        self.driver.participation.freeze.is_on()
    }

    /// Lets commands go on.
    pub fn release(&self) {
        self.driver.participation.freeze.end();
    }
}

impl Driver {
    /// Whether no bucket has an entry or a row. Those in memory that have none end, as in a crash, so
    /// that nothing comes of what is under way there.
    async fn is_empty(&self) -> Result<bool> {
        for bucket in self.buckets.all() {
            if !self.ends_if_empty(&bucket) {
                return Ok(false);
            }
        }
        Ok(!self.has_any(rows::everything()).await?
            && !self.has_any(format::all_entries()).await?
            && format::heads(&self.rows).await?.iter().all(|(_, head)| head.is_empty()))
    }

    fn ends_if_empty(&self, bucket: &Arc<BucketLog>) -> bool {
        let mut state = bucket.lock();
        let is_empty = state.core.log().is_empty();
        if is_empty {
            self.give_up_locked(bucket, &mut state);
        }
        is_empty
    }

    async fn has_any(&self, range: Range) -> Result<bool> {
        Ok(!self.rows.scan(range, Order::Ascending, 1, 1).await?.is_empty())
    }
}
