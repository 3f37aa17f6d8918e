//! Estimates how long a peer takes to reply to log messages.

use std::time::Duration;

use tokio::time::Instant;

/// Each sample contributes 1/`SMOOTHING` of the estimate.
const SMOOTHING: u32 = 8;
/// An estimate expires after this long without a sample, so that a peer which was slow gets another chance.
const LIFETIME: Duration = Duration::from_secs(5);

/// A moving average of round-trip times, and when it was last updated.
#[derive(Clone, Copy, Default)]
pub(super) struct RoundTrip(Option<(Duration, Instant)>);

impl RoundTrip {
    /// Returns the estimate, unless there is no recent one.
    pub(super) fn get(self, now: Instant) -> Option<Duration> {
        self.0.filter(|(_, at)| now.saturating_duration_since(*at) < LIFETIME).map(|(time, _)| time)
    }

    /// Adds the time of a reply.
    pub(super) fn record(&mut self, time: Duration, now: Instant) {
        let average = self.get(now).map_or(time, |old| (old * (SMOOTHING - 1) + time) / SMOOTHING);
        self.0 = Some((average, now));
    }

    /// Raises the estimate to `time`, for which a request has gone unanswered.
    pub(super) fn raise(&mut self, time: Duration, now: Instant) {
        self.0 = Some((self.get(now).unwrap_or_default().max(time), now));
    }
}
