//! Refusing commands that write while somebody [saves](crate::layout::Saver) the ring.

use std::time::Duration;

use kvs_core::Result;
use tokio::time::sleep;

use crate::identity::NodeId;
use crate::log::driver::Driver;
use crate::log::{Logs, error};

/// How often it is looked whether commands have an outcome.
const PAUSE: Duration = Duration::from_millis(5);

impl Driver {
    /// Refuses if the ring takes no writes at present. To be asked under the lock of the bucket that is written to.
    pub(crate) fn check_writes(&self) -> Result<()> {
        let layout = self.layouts.current();
        match layout.as_ref().and_then(|layout| layout.saver()) {
            Some(saver) => Err(error::saved(saver)),
            None => Ok(()),
        }
    }

    /// Whether a node is to own nothing at present: it may not know that nothing is to be written.
    pub(crate) fn is_absent(&self, node: NodeId) -> bool {
        let layout = self.layouts.current();
        let saver = layout.as_ref().and_then(|layout| layout.saver());
        saver.is_some_and(|saver| saver.absent.contains(&node))
    }
}

impl Logs {
    /// Waits until it is known what came of the commands that this node was handed before.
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
