//! Whether this node has left the ring or is cut off from it.

use std::sync::atomic::{AtomicBool, Ordering};

/// The result of the latest check.
#[derive(Default)]
pub(crate) struct Outage {
    has_left: AtomicBool,
    is_cut_off: AtomicBool,
}

impl Outage {
    pub(crate) fn set(&self, has_left: bool, is_cut_off: bool) {
        self.has_left.store(has_left, Ordering::Relaxed);
        self.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    pub(crate) fn has_left(&self) -> bool {
        self.has_left.load(Ordering::Relaxed)
    }

    /// Returns whether the node has left or is cut off.
    pub(crate) fn is_down(&self) -> bool {
        self.has_left() || self.is_cut_off.load(Ordering::Relaxed)
    }
}
