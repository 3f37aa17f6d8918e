//! Rate-limited warnings about clock skew.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::identity::NodeId;
use crate::version::ClockAhead;

/// The minimum interval between warnings.
const PAUSE: Duration = Duration::from_secs(60);

/// Logs at most one warning per minute.
#[derive(Default)]
pub(super) struct ClockWarnings(Mutex<Option<Instant>>);

impl ClockWarnings {
    /// Reports a write from node `writer` whose timestamp is too far in the future.
    pub(super) fn about(&self, us: NodeId, writer: NodeId, ahead: &ClockAhead) {
        if self.is_due() {
            tracing::warn!(node = %us, %writer, "stored a write with a timestamp from the future: {ahead}");
        }
    }

    fn is_due(&self) -> bool {
        let mut last = self.0.lock();
        let is_due = last.is_none_or(|last| last.elapsed() >= PAUSE);
        if is_due {
            *last = Some(Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn warnings_are_rate_limited() {
        let clocks = ClockWarnings::default();
        assert!(clocks.is_due() && !clocks.is_due());
        tokio::time::advance(PAUSE).await;
        assert!(clocks.is_due() && !clocks.is_due());
    }
}
