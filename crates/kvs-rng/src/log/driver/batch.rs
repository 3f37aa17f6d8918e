//! Groups many steps, so that they share one disk write and one request per node.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::Driver;

/// The number of batches in progress.
///
/// Without batching, the first step would start a write and a request of its own, and all other steps would wait for
/// the second.
#[derive(Default)]
pub(crate) struct Batching(AtomicUsize);

impl Batching {
    /// Returns whether new work should wait for the end of a batch.
    pub(super) fn is_active(&self) -> bool {
        self.0.load(Ordering::SeqCst) > 0
    }
}

impl Driver {
    /// Runs `steps`, and then starts the writes and requests that they queued.
    pub(super) fn batch(self: &Arc<Self>, steps: impl FnOnce()) {
        self.batching.0.fetch_add(1, Ordering::SeqCst);
        let _guard = BatchGuard(self);
        steps();
    }
}

/// Ends a batch on drop, even if a step panics.
struct BatchGuard<'a>(&'a Arc<Driver>);

impl Drop for BatchGuard<'_> {
    fn drop(&mut self) {
        let Self(driver) = self;
        driver.batching.0.fetch_sub(1, Ordering::SeqCst);
        driver.start_writing();
        driver.start_sending();
    }
}
