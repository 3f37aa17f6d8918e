//! Rate limiting for rejoins.

use std::time::Duration;

const PAUSE_MIN: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);

/// The backoff resets after this long without a rejoin.
const CALM: Duration = Duration::from_secs(30);

/// Limits how often a node rejoins after being declared down: immediately at first, then with exponential backoff.
/// Otherwise two processes that claim one node would displace each other forever.
#[derive(Debug, Default)]
pub(super) struct RejoinLimit {
    last: Option<Duration>,
    pause: Duration,
}

impl RejoinLimit {
    /// Returns when the node may rejoin if it is declared down now.
    pub(super) fn next(&self, now: Duration) -> Duration {
        self.last.map_or(now, |last| now.max(last.saturating_add(self.pause)))
    }

    /// Records a rejoin. Returns `true` if the backoff is at its maximum, which indicates a persistent problem.
    pub(super) fn renewed(&mut self, now: Duration) -> bool {
        let calm = self.last.is_none_or(|last| now.saturating_sub(last) > CALM);
        self.pause = if calm { PAUSE_MIN } else { (self.pause * 2).min(PAUSE_MAX) };
        self.last = Some(now);
        self.pause == PAUSE_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_grow_and_are_forgotten() {
        let mut rejoin_limit = RejoinLimit::default();
        let mut now = Duration::from_secs(1);
        assert_eq!(rejoin_limit.next(now), now);
        let mut warnings = 0;
        let mut last_pause = Duration::ZERO;
        for _ in 0..10 {
            warnings += u32::from(rejoin_limit.renewed(now));
            let pause = rejoin_limit.next(now) - now;
            assert!(pause > last_pause || pause == PAUSE_MAX);
            (last_pause, now) = (pause, now + pause);
        }
        assert_eq!(last_pause, PAUSE_MAX);
        assert!(warnings > 0);
        now += CALM;
        assert!(!rejoin_limit.renewed(now));
        assert_eq!(rejoin_limit.next(now), now + PAUSE_MIN);
        assert_eq!(rejoin_limit.next(now + CALM), now + CALM);
    }
}
