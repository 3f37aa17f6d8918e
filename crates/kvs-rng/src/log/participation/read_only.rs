//! Rejects write commands while a [backup or restore](crate::layout::Saver) blocks writes.

use std::time::Duration;

use kvs_core::Result;
use kvs_core::entity::capability::Usage;
use tokio::time::sleep;

use crate::log::Logs;
use crate::log::driver::Driver;

/// How often to poll for in-flight commands.
const PAUSE: Duration = Duration::from_millis(5);

impl Driver {
    /// Fails if writes are blocked. The caller must hold the lock of the bucket that it writes to.
    pub(crate) fn check_writes(&self) -> Result<()> {
        self.check_writer(None)
    }

    /// Like [`check_writes`](Self::check_writes), for a write that may belong to a restore.
    pub(crate) fn check_writer(&self, restore: Option<u64>) -> Result<()> {
        self.layouts.admit(&[], Usage::Write, restore)
    }
}

impl Logs {
    /// Waits until all commands that were submitted on this node have an outcome.
    pub(crate) async fn outcomes_known(&self) {
        for bucket in self.driver.buckets.all() {
            let next = bucket.lock().next_ticket;
            let waits = || bucket.lock().waiting.keys().next().is_some_and(|ticket| *ticket < next);
            while waits() && !bucket.is_dead() {
                sleep(PAUSE).await;
            }
        }
    }
}
