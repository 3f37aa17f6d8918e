//! Retry limits and exponential backoff.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::{Backoff, Random};
use tokio::time::{Instant, sleep_until};

/// The maximum number of attempts per message. With backoff, they take longer than the default deadline.
pub const TRIES_MAX: usize = 32;

/// How long a message is retried while its entity has no quorum, or the owner hasn't started the region.
pub const PATIENCE: Duration = Duration::from_secs(1);

const BACKOFF: Backoff = Backoff::from_millis(5, 320);

/// Exponential backoff with jitter, so that callers don't all retry at once.
pub(super) struct Retries {
    random: Arc<dyn Random>,
    backoff: Backoff,
    tries: usize,
    deadline: Instant,
    /// Whether the last attempt followed a redirect without a delay.
    was_redirected: bool,
}

impl Retries {
    pub(super) fn new(random: Arc<dyn Random>, deadline: Instant) -> Self {
        Self { random, backoff: BACKOFF, tries: 1, deadline, was_redirected: false }
    }

    /// Follows a redirect immediately, unless the last attempt was also a redirect: two nodes may name each other.
    /// Returns whether another attempt is allowed.
    pub(super) async fn redirect(&mut self) -> bool {
        if self.was_redirected {
            return self.pause().await;
        }
        self.was_redirected = true;
        self.again()
    }

    fn again(&mut self) -> bool {
        self.tries += 1;
        self.tries <= TRIES_MAX && Instant::now() < self.deadline
    }

    /// Sleeps, then returns whether another attempt is allowed.
    pub(super) async fn pause(&mut self) -> bool {
        if self.tries >= TRIES_MAX {
            return false;
        }
        self.was_redirected = false;
        let half = self.backoff.next_delay() / 2;
        let half_us = u64::try_from(half.as_micros()).unwrap_or(u64::MAX).max(1);
        let pause = half + Duration::from_micros(self.random.next_u64() % half_us);
        sleep_until((Instant::now() + pause).min(self.deadline)).await;
        self.again()
    }
}
