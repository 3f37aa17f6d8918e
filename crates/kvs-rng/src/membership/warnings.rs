//! Rate-limited warnings about dropped datagrams.

use std::net::SocketAddr;
use std::time::Duration;

use super::drop_reason::Dropped;

/// The minimum interval between warnings.
const PAUSE: Duration = Duration::from_secs(5);

/// Logs at most one warning every five seconds.
#[derive(Debug, Default)]
pub(super) struct DropWarnings {
    /// When the next warning may be logged.
    next: Duration,
    held_back: u64,
}

impl DropWarnings {
    /// Reports a dropped datagram.
    pub(super) fn about(&mut self, now: Duration, from: SocketAddr, dropped: &Dropped) {
        if let Some(held_back) = self.due(now) {
            tracing::warn!(%from, held_back, "dropped a gossip datagram: {dropped}");
        }
    }

    /// If a warning is due, returns how many were suppressed since the last one.
    fn due(&mut self, now: Duration) -> Option<u64> {
        if now < self.next {
            self.held_back += 1;
            return None;
        }
        self.next = now.saturating_add(PAUSE);
        Some(std::mem::take(&mut self.held_back))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_are_rate_limited_and_counted() {
        let mut warnings = DropWarnings::default();
        let at = Duration::from_secs;
        assert_eq!(warnings.due(at(1)), Some(0));
        assert_eq!(warnings.due(at(2)), None);
        assert_eq!(warnings.due(at(5)), None);
        assert_eq!(warnings.due(at(6)), Some(2));
        assert_eq!(warnings.due(at(20)), Some(0));
    }
}
