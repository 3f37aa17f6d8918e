//! Rate limiting for background transfers between replicas, so that they leave capacity for clients.
//!
//! A transfer is limited to a fixed rate, and slows down further if the receiving node is slow to store it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until};

/// The default transfer rate, in bytes per second.
pub const TRANSFER_RATE: u64 = 64 << 20;

/// After storing a page, a node pauses this many times as long as the write took.
const PAUSE_FACTOR: u32 = 5;
/// The upper limit for that pause.
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A rate limiter that concurrent transfers share.
pub(crate) struct Throttle {
    /// Bytes per second; 0 means unlimited.
    rate: AtomicU64,
    /// The time at which all bytes so far are within the rate.
    next_start: Mutex<Option<Instant>>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { rate: AtomicU64::new(TRANSFER_RATE), next_start: Mutex::default() }
    }
}

impl Throttle {
    pub(crate) fn set(&self, rate: u64) {
        self.rate.store(rate, Ordering::Relaxed);
    }

    /// Accounts for `bytes`, and waits until the next transfer may start.
    pub(crate) async fn acquire(&self, bytes: usize) {
        if let Some(until) = self.reserve(bytes) {
            sleep_until(until).await;
        }
    }

    /// Accounts for `bytes`, and returns when the next transfer may start, or `None` if there is no limit.
    pub(crate) fn reserve(&self, bytes: usize) -> Option<Instant> {
        let rate = self.rate.load(Ordering::Relaxed);
        if rate == 0 {
            return None;
        }
        let time = Duration::from_secs_f64(bytes as f64 / rate as f64);
        let mut next_start = self.next_start.lock();
        let until = next_start
            .map_or_else(Instant::now, |next_start| next_start.max(Instant::now()))
            + time;
        *next_start = Some(until);
        Some(until)
    }

    /// Pauses in proportion to the time that a write took.
    pub(crate) async fn back_off(&self, worked: Duration) {
        if self.rate.load(Ordering::Relaxed) > 0 {
            sleep((worked * PAUSE_FACTOR).min(PAUSE_MAX)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn concurrent_transfers_share_the_rate() {
        let (throttle, began) = (Throttle::default(), Instant::now());
        throttle.set(1_000);
        tokio::join!(throttle.acquire(500), throttle.acquire(1_500));
        assert_eq!(began.elapsed().as_secs(), 2);
        throttle.back_off(Duration::from_millis(400)).await;
        assert_eq!(began.elapsed().as_secs(), 4);
        throttle.back_off(Duration::from_secs(3600)).await;
        assert_eq!(began.elapsed().as_secs(), 9);
        throttle.set(0);
        throttle.acquire(usize::MAX).await;
        throttle.back_off(Duration::from_secs(1)).await;
        assert_eq!(began.elapsed().as_secs(), 9);
    }
}
