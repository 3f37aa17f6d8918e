//! Briefly pausing writes on an empty replica.

use std::time::Duration;

use super::error::ReplicaError;
use super::handle::Replica;

impl Replica {
    /// Returns whether the replica is empty. If so, it assigns no versions for `time` or until
    /// [`release`](Self::release), so that no write slips into a layout change.
    pub async fn hold_if_empty(&self, time: Duration) -> Result<bool, ReplicaError> {
        let is_empty = async {
            self.inner().buckets.wait_for_all().await;
            self.is_empty().await
        };
        self.inner().freeze.begin_if(time, is_empty).await
    }

    /// Resumes writes.
    pub fn release(&self) {
        self.inner().freeze.end();
    }
}
