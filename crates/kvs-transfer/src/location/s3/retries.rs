//! The pauses between attempts: exponential backoff with jitter, for a limited time.

use std::time::Duration;

use kvs::env::{Backoff, Env};
use tokio::time::{Instant, sleep};

const FIRST_PAUSE: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// The longest pause for a segment, because it adds to the lag of a continuous backup after an outage.
const SEGMENT_PAUSE_MAX: Duration = Duration::from_secs(2);
/// How long an outage may last. It starts at the first failure, because the first attempt may itself take longer.
const RETRY_WINDOW: Duration = Duration::from_secs(45);

/// The state of one request's retries. Each request starts from a copy of its client's.
#[derive(Clone, Debug)]
pub(super) struct Retries {
    backoff: Backoff,
    window: Duration,
    first_failure: Option<Instant>,
}

impl Default for Retries {
    fn default() -> Self {
        Self::new(FIRST_PAUSE, RETRY_WINDOW)
    }
}

impl Retries {
    pub(super) fn new(first_pause: Duration, window: Duration) -> Self {
        Self { backoff: Backoff::new(first_pause, PAUSE_MAX), window, first_failure: None }
    }

    pub(super) fn for_segments() -> Self {
        Self { backoff: Backoff::new(FIRST_PAUSE, SEGMENT_PAUSE_MAX), ..Self::default() }
    }

    /// Returns how long a request is retried.
    pub(super) fn window(&self) -> Duration {
        self.window
    }

    /// Waits until the next attempt may start. Returns `false` at once if the window has passed.
    pub(super) async fn wait(&mut self) -> bool {
        if self.first_failure.get_or_insert_with(Instant::now).elapsed() >= self.window {
            return false;
        }
        let percent = 50 + (Env::system().random.next_u64() % 51) as u32;
        sleep(self.backoff.next_delay() * percent / 100).await;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn retries_span_the_window_from_the_first_failure() {
        let (mut backoff, mut retries) = (Retries::default(), 0);
        sleep(RETRY_WINDOW * 2).await;
        let first_failure = Instant::now();
        while backoff.wait().await {
            retries += 1;
        }
        assert!((RETRY_WINDOW..=RETRY_WINDOW + PAUSE_MAX * 2).contains(&first_failure.elapsed()));
        assert!((10..25).contains(&retries), "{retries}");
    }
}
