//! Simulated time and skewed clocks.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::env::Clock;
use parking_lot::Mutex;

/// The time zone in which a month ends during every simulation.
pub(crate) const ZONE: &str = "America/Asuncion";
/// The start of October 2023 in [`ZONE`], where daylight saving time skipped that midnight.
const MONTH_END_MS: u64 = 1_696_132_800_000;
/// The start time of every simulation, in milliseconds since 1970 UTC. The month ends while clients work.
const EPOCH_MS: u64 = MONTH_END_MS - 13_000;
/// The largest difference between two clocks that a ring counts as agreeing.
pub(crate) const SKEW_MAX_MS: u64 = 2_000;

/// A simulation's true time, in milliseconds since its start. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Time(Arc<AtomicU64>);

impl Time {
    /// Returns the milliseconds since the simulation started.
    pub fn ms(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }

    /// Sets the elapsed time.
    pub fn set(&self, elapsed: Duration) {
        self.0.store(u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX), Ordering::SeqCst);
    }
}

/// A node's system clock: the true time plus an offset that may jump. Clones share it.
#[derive(Clone, Debug)]
pub struct SimClock {
    time: Time,
    /// Every adjustment in order, starting with the initial state.
    settings: Arc<Mutex<Vec<Setting>>>,
}

/// A clock's state from one point in time on.
#[derive(Clone, Copy, Debug, Default)]
struct Setting {
    from_ms: u64,
    /// The sum of the steps that all clocks have made together: forward for a suspend, and back for a correction.
    stepped_ms: i64,
    /// The clock's skew.
    ahead_ms: i64,
}

impl Setting {
    /// Returns the clock's reading at the true time `ms`.
    fn shows(&self, ms: u64) -> u64 {
        (EPOCH_MS + ms).saturating_add_signed(self.stepped_ms + self.ahead_ms)
    }
}

impl SimClock {
    /// Creates an accurate clock.
    pub fn new(time: Time) -> Self {
        Self { time, settings: Arc::new(Mutex::new(vec![Setting::default()])) }
    }

    /// Sets the clock `offset_ms` ahead of the true time, or behind it if negative.
    pub fn set_offset(&self, offset_ms: i64) {
        self.change(|setting| setting.ahead_ms = offset_ms);
    }

    /// Simulates a suspend of `ms`, which only the system clock notices.
    pub fn sleep(&self, ms: u64) {
        self.change(|setting| setting.stepped_ms += ms.cast_signed());
    }

    /// Sets the clock back by `ms`, independently of its [offset](Self::set_offset).
    pub fn set_back(&self, ms: u64) {
        self.change(|setting| setting.stepped_ms -= ms.cast_signed());
    }

    /// Returns the highest time that the clock would show now, had it kept any of its settings.
    pub(crate) fn highest_ms(&self) -> u64 {
        self.settings.lock().iter().map(|setting| setting.shows(self.time.ms())).max().unwrap_or(0)
    }

    /// Returns the lowest and highest readings since the true time `since_ms`.
    pub fn shown(&self, since_ms: u64) -> RangeInclusive<u64> {
        let (now_ms, settings) = (self.time.ms(), self.settings.lock());
        let mut shown = self.now_of(&settings)..=self.now_of(&settings);
        let ends = settings.iter().skip(1).map(|next| next.from_ms).chain([now_ms]);
        for (setting, end_ms) in settings.iter().zip(ends) {
            if end_ms >= since_ms {
                let first = setting.shows(setting.from_ms.max(since_ms));
                shown = first.min(*shown.start())..=setting.shows(end_ms).max(*shown.end());
            }
        }
        shown
    }

    fn change(&self, change: impl FnOnce(&mut Setting)) {
        let mut settings = self.settings.lock();
        let mut setting = settings.last().copied().unwrap_or_default();
        setting.from_ms = self.time.ms();
        change(&mut setting);
        settings.push(setting);
    }

    fn now_of(&self, settings: &[Setting]) -> u64 {
        settings.last().copied().unwrap_or_default().shows(self.time.ms())
    }
}

impl Clock for SimClock {
    fn now_ms(&self) -> u64 {
        self.now_of(&self.settings.lock())
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.time.ms())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_clock_jumps_and_the_monotonic_one_does_not() {
        let time = Time::default();
        let clock = SimClock::new(time.clone());
        time.set(Duration::from_secs(5));
        assert_eq!(clock.now_ms(), EPOCH_MS + 5000);
        clock.set_offset(-6000);
        assert_eq!(clock.now_ms(), EPOCH_MS - 1000);
        clock.sleep(60_000);
        assert_eq!(clock.now_ms(), EPOCH_MS + 59_000);
        clock.set_back(9_000);
        clock.set_offset(0);
        assert_eq!((clock.now_ms(), clock.highest_ms()), (EPOCH_MS + 56_000, EPOCH_MS + 59_000));
        assert_eq!(clock.monotonic(), Duration::from_secs(5));
    }

    #[test]
    fn past_readings_are_tracked() {
        let time = Time::default();
        let clock = SimClock::new(time.clone());
        let at = |ms| time.set(Duration::from_millis(ms));
        let shown = |since_ms| {
            let shown = clock.shown(since_ms);
            (shown.start() - EPOCH_MS, shown.end() - EPOCH_MS)
        };
        at(10);
        assert_eq!(shown(4), (4, 10));
        clock.set_offset(500);
        at(20);
        clock.set_offset(0);
        at(30);
        assert_eq!(shown(15), (20, 520));
        assert_eq!(shown(25), (25, 30));
        clock.sleep(1000);
        at(40);
        assert_eq!(shown(35), (1035, 1040));
        assert_eq!(shown(0), (0, 1040));
    }
}
