//! How fast rows go from one replica to another, so that clients have room beside them: at most so many in a second, and
//! fewer where a node is so busy that it takes long to store them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until};

/// Bytes that move in a second unless it is said.
pub const TRANSFER_RATE: u64 = 64 << 20;

/// For each moment that it takes to store some, a node rests so many.
const REST_TIMES: u32 = 5;
/// The longest rest.
const REST_MAX: Duration = Duration::from_secs(5);

/// Spreads bytes over time, whoever moves them.
pub(crate) struct Throttle {
    /// Bytes a second; 0 for as many as there are.
    rate: AtomicU64,
    /// When all that has moved is paid for.
    paid: Mutex<Option<Instant>>,
}

impl Default for Throttle {
    fn default() -> Self {
        Self { rate: AtomicU64::new(TRANSFER_RATE), paid: Mutex::default() }
    }
}

impl Throttle {
    pub(crate) fn set(&self, rate: u64) {
        self.rate.store(rate, Ordering::Relaxed);
    }

    /// Waits until there is time for more than these bytes.
    pub(crate) async fn keep(&self, bytes: usize) {
        if let Some(until) = self.pay(bytes) {
            sleep_until(until).await;
        }
    }

    /// Says from when on there is time for more than these bytes, for others to wait; `None` without a limit.
    pub(crate) fn pay(&self, bytes: usize) -> Option<Instant> {
        let rate = self.rate.load(Ordering::Relaxed);
        if rate == 0 {
            return None;
        }
        let time = Duration::from_secs_f64(bytes as f64 / rate as f64);
        let mut paid = self.paid.lock().unwrap_or_else(PoisonError::into_inner);
        let until = paid.map_or_else(Instant::now, |paid| paid.max(Instant::now())) + time;
        *paid = Some(until);
        Some(until)
    }

    /// Rests after something was stored, which took so long.
    pub(crate) async fn rest(&self, worked: Duration) {
        if self.rate.load(Ordering::Relaxed) > 0 {
            sleep((worked * REST_TIMES).min(REST_MAX)).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bytes_take_their_time_together() {
        let (pace, began) = (Throttle::default(), Instant::now());
        pace.set(1_000);
        tokio::join!(pace.keep(500), pace.keep(1_500));
        assert_eq!(began.elapsed().as_secs(), 2);
        pace.rest(Duration::from_millis(400)).await;
        assert_eq!(began.elapsed().as_secs(), 4);
        pace.rest(Duration::from_secs(3600)).await;
        assert_eq!(began.elapsed().as_secs(), 9);
        pace.set(0);
        pace.keep(usize::MAX).await;
        pace.rest(Duration::from_secs(1)).await;
        assert_eq!(began.elapsed().as_secs(), 9);
    }
}
