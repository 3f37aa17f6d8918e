//! The timer state of a bucket that has outstanding work.

use std::time::Duration;

use tokio::time::Instant;

/// What the node's sweep remembers between two visits of a bucket.
#[derive(Clone, Copy)]
pub(crate) struct Timer {
    /// The time of the next visit.
    pub(crate) due: Instant,
    /// The pause before that visit, without jitter.
    pub(crate) pause: Duration,
    /// The commit index, or `None` before the first visit.
    pub(crate) commit: Observed<Option<u64>>,
    /// The core's transfer progress counter.
    pub(crate) transfer: Observed<u64>,
    /// When the current take-over was first seen.
    pub(crate) trying_since: Option<Instant>,
}

impl Timer {
    pub(crate) fn new(now: Instant, pause: Duration) -> Self {
        let commit = Observed { value: None, since: now };
        let transfer = Observed { value: 0, since: now };
        Self { due: now, pause, commit, transfer, trying_since: None }
    }
}

/// A value, and when it was first seen.
#[derive(Clone, Copy)]
pub(crate) struct Observed<T> {
    value: T,
    since: Instant,
}

impl<T: PartialEq> Observed<T> {
    /// Records the current value, and returns for how long it has been unchanged.
    pub(crate) fn observe(&mut self, value: T, now: Instant) -> Duration {
        if self.value != value {
            *self = Self { value, since: now };
        }
        now.saturating_duration_since(self.since)
    }
}
