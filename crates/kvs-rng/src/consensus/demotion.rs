//! Demotes voters before a change removes them from the layout.
//!
//! A node may be stopped as soon as it is no longer a member. If it still voted, the others could lose their majority
//! for good, and with it the means to demote the node.

use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use crate::layout::Layout;

/// How long a demotion may hold up other changes.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// The proposer's request that only the members of the `next` layout vote. It applies until it is dropped.
pub(crate) struct Demotion {
    pub(crate) next: Layout,
    pub(crate) started: Instant,
    pub(crate) done: Notify,
}

/// Passes a [`Demotion`] from the proposer to the voter reconciler. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct Demotions(Arc<Mutex<Weak<Demotion>>>);

impl Demotions {
    /// Waits until only the members of `next` vote, or returns `None` after a timeout.
    pub(crate) async fn request(&self, next: Layout) -> Option<Arc<Demotion>> {
        let demotion = Arc::new(Demotion { next, started: Instant::now(), done: Notify::new() });
        *self.0.lock() = Arc::downgrade(&demotion);
        timeout(WAIT_MAX, demotion.done.notified()).await.ok()?;
        Some(demotion)
    }

    pub(crate) fn current(&self) -> Option<Arc<Demotion>> {
        self.0.lock().upgrade()
    }
}
