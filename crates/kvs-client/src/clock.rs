//! A clock that follows the servers' time.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::env::Clock;
use parking_lot::Mutex;

/// How often the clock is synchronized, because this machine may be suspended and the server's clock may be adjusted.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);

/// The local clock, corrected by a server's time once one has been reached. Command ids take their timestamps from it:
/// an entity keeps only the results of recent ids, so it can't deduplicate an id that looks too old.
pub(crate) struct ServerClock {
    own: Arc<dyn Clock>,
    /// The time [since boot](Clock::since_boot) of the last synchronization, and the server's time then.
    set: Mutex<Option<(Duration, u64)>>,
}

impl ServerClock {
    pub(crate) fn new(own: Arc<dyn Clock>) -> Self {
        Self { own, set: Mutex::default() }
    }

    fn last(&self) -> Option<(Duration, u64)> {
        *self.set.lock()
    }

    /// Returns whether the clock was ever synchronized.
    pub(crate) fn is_set(&self) -> bool {
        self.last().is_some()
    }

    /// Returns whether the clock was synchronized recently.
    pub(crate) fn is_fresh(&self) -> bool {
        let passed = |(sent_at, _)| self.own.since_boot().saturating_sub(sent_at);
        self.last().is_some_and(|set| passed(set) < SYNC_INTERVAL)
    }

    /// Sets the clock from a request that was sent at `sent_at` ([since boot](Clock::since_boot)). The request's
    /// latency makes the clock run ahead, which is safer than running behind.
    pub(crate) fn set(&self, sent_at: Duration, now_ms: u64) {
        *self.set.lock() = Some((sent_at, now_ms));
    }
}

impl Clock for ServerClock {
    fn now_ms(&self) -> u64 {
        let Some((sent_at, now_ms)) = self.last() else { return self.own.now_ms() };
        let passed = self.own.since_boot().saturating_sub(sent_at).as_millis();
        now_ms.saturating_add(u64::try_from(passed).unwrap_or(u64::MAX))
    }

    fn monotonic(&self) -> Duration {
        self.own.monotonic()
    }

    fn since_boot(&self) -> Duration {
        self.own.since_boot()
    }
}
