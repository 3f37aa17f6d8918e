//! A clock that is wrong.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::env::{Clock, SystemClock};

/// Adds an offset to another clock's wall time.
#[derive(Default)]
pub struct SkewedClock<C = SystemClock> {
    /// The correct clock.
    pub source: C,
    offset_ms: AtomicI64,
}

impl<C> SkewedClock<C> {
    /// Wraps `source`, with an offset of zero.
    pub fn new(source: C) -> Self {
        Self { source, offset_ms: AtomicI64::new(0) }
    }

    /// Sets the offset.
    pub fn skew(&self, offset_ms: i64) {
        self.offset_ms.store(offset_ms, Ordering::SeqCst);
    }
}

impl<C: Clock> Clock for SkewedClock<C> {
    fn now_ms(&self) -> u64 {
        self.source.now_ms().saturating_add_signed(self.offset_ms.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Duration {
        self.source.monotonic()
    }
}
