//! Tracks whether reads are fast enough to run on the caller's thread.
//!
//! A store that has outgrown its block cache often still fits the operating system's page cache. Reading a block from there
//! costs less than a trip to the blocking pool. No engine can tell in advance where a block is, so recent reads decide.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use super::{EngineError, EngineResult};
use crate::env::{Clock, SystemClock};

/// The number of reads in one measurement window. It is small, because the reads of the first window all pay for the blocking pool,
/// and make their entities cold.
pub(super) const WINDOW_READS: u64 = 256;
/// The time that one window may take: 50 µs a read, which is less than a disk needs.
const WINDOW_MICROS_MAX: u64 = 50 * WINDOW_READS;

/// The latency of recent point reads. It counts as high until a whole window of reads was fast, and again as soon as a
/// window has used up its time. Concurrent updates may lose a few counts, which does no harm.
#[derive(Default)]
pub(super) struct ReadLatency {
    reads: AtomicU64,
    micros: AtomicU64,
    is_low: AtomicBool,
}

impl ReadLatency {
    /// Returns whether a point read may access files on the caller's thread.
    pub(super) fn is_low(&self) -> bool {
        self.is_low.load(Ordering::Relaxed)
    }

    /// Runs a point read and records its time, unless the read returned early because it would block.
    pub(super) fn measure<T>(&self, read: impl FnOnce() -> EngineResult<T>) -> EngineResult<T> {
        let clock = SystemClock::default();
        let result = read();
        if !matches!(result, Err(EngineError::WouldBlock)) {
            self.record(clock.monotonic());
        }
        result
    }

    pub(super) fn record(&self, took: Duration) {
        let micros = took.as_micros() as u64;
        let is_slow = self.micros.fetch_add(micros, Ordering::Relaxed) + micros > WINDOW_MICROS_MAX;
        if is_slow || self.reads.fetch_add(1, Ordering::Relaxed) + 1 >= WINDOW_READS {
            self.reads.store(0, Ordering::Relaxed);
            self.micros.store(0, Ordering::Relaxed);
            self.is_low.store(!is_slow, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_whole_fast_window_lowers_it_and_a_few_slow_reads_raise_it() {
        let latency = ReadLatency::default();
        let (page_cache, disk) = (Duration::from_micros(10), Duration::from_millis(1));
        for (reads, took, is_low) in [
            (WINDOW_READS - 1, page_cache, false),
            (1, page_cache, true),
            (12, disk, true),
            (1, disk, false),
            (WINDOW_READS - 1, page_cache, false),
            (1, page_cache, true),
        ] {
            (0..reads).for_each(|_| latency.record(took));
            assert_eq!(latency.is_low(), is_low, "after {reads} reads of {took:?}");
        }
    }
}
