//! Rejects write commands while a [backup](crate::layout::Saver) blocks writes.

use std::time::Duration;

use kvs_core::Result;
use tokio::time::sleep;

use crate::identity::NodeId;
use crate::log::driver::Driver;
use crate::log::{Logs, error};

/// How often to poll for in-flight commands.
const PAUSE: Duration = Duration::from_millis(5);

impl Driver {
    /// Fails if a backup blocks writes. The caller must hold the lock of the bucket that it writes to.
    pub(crate) fn check_writes(&self) -> Result<()> {
        let layout = self.layouts.current();
        match layout.as_ref().and_then(|layout| layout.saver()) {
            Some(saver) => Err(error::writes_blocked(saver)),
            None => Ok(()),
        }
    }

    /// Returns whether a node must not own buckets, because it was down when the backup started and may not know of it.
    pub(crate) fn is_absent(&self, node: NodeId) -> bool {
        let layout = self.layouts.current();
        let saver = layout.as_ref().and_then(|layout| layout.saver());
        saver.is_some_and(|saver| saver.absent.contains(&node))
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
