//! The memory budget for the events of a hub.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use kvs_core::memory::Pool;
use tokio::time::sleep;

/// How often a waiting read checks the budget.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Counts the bytes of all events that a buffer or a reader still holds.
#[derive(Clone, Default)]
pub(super) struct Budget(Arc<AtomicUsize>);

/// A part of the budget, which is returned on drop.
#[derive(Debug)]
pub(super) struct Charge {
    used: Arc<AtomicUsize>,
    pub(super) bytes: usize,
}

impl Budget {
    pub(super) fn charge(&self, bytes: usize) -> Charge {
        self.0.fetch_add(bytes, Ordering::Relaxed);
        Charge { used: self.0.clone(), bytes }
    }

    pub(super) fn used(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Returns whether readers that catch up have to wait.
    pub(super) fn is_low(&self) -> bool {
        self.used() >= catch_up_bytes_max()
    }

    /// Waits until a topic may read. The reads in progress may exceed the budget by one page each.
    pub(super) async fn admit_live(&self) {
        self.below(Pool::Events.bytes()).await;
    }

    /// Waits until a reader may catch up.
    pub(super) async fn admit_catch_up(&self) {
        self.below(catch_up_bytes_max()).await;
    }

    async fn below(&self, limit: usize) {
        while self.used() >= limit {
            sleep(POLL_INTERVAL).await;
        }
    }
}

/// Readers that catch up get only half of the budget, so that they can't delay live events.
fn catch_up_bytes_max() -> usize {
    Pool::Events.bytes() / 2
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}
