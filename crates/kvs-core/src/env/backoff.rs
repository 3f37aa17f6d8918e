//! Exponential backoff.

use std::time::Duration;

use tokio::time::Instant;

/// A delay between attempts that doubles up to a maximum. Callers that need jitter apply it to
/// [`next_delay`](Self::next_delay).
///
/// ```
/// # use kvs_core::env::Backoff;
/// let mut backoff = Backoff::from_millis(20, 50);
/// assert_eq!([(); 4].map(|()| backoff.next_delay().as_millis()), [20, 40, 50, 50]);
/// backoff.reset();
/// assert_eq!(backoff.delay().as_millis(), 20);
/// ```
#[derive(Clone, Debug)]
pub struct Backoff {
    delay: Duration,
    min: Duration,
    max: Duration,
}

impl Backoff {
    /// Starts at `min`.
    pub const fn new(min: Duration, max: Duration) -> Self {
        Self { delay: min, min, max }
    }

    /// Like [`new`](Self::new), in milliseconds.
    pub const fn from_millis(min: u64, max: u64) -> Self {
        Self::new(Duration::from_millis(min), Duration::from_millis(max))
    }

    /// Returns the current delay.
    pub fn delay(&self) -> Duration {
        self.delay
    }

    /// Returns the current delay, and doubles it.
    pub fn next_delay(&mut self) -> Duration {
        let doubled = self.delay.saturating_mul(2).min(self.max);
        std::mem::replace(&mut self.delay, doubled)
    }

    /// Sleeps for the current delay, and then doubles it. Needs the runtime's timers.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.delay).await;
        self.next_delay();
    }

    /// [Waits](Self::wait) and returns `true`, unless `limit` has passed since `start`. Then it returns `false` at once.
    pub async fn wait_within(&mut self, start: Instant, limit: Duration) -> bool {
        let has_time = start.elapsed() < limit;
        if has_time {
            self.wait().await;
        }
        has_time
    }

    /// Returns to the first delay.
    pub fn reset(&mut self) {
        self.delay = self.min;
    }
}
