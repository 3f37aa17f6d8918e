//! A clock that never goes back.
//!
//! If time went back, expired locks and sessions would return. If it stood still until the system clock has caught up,
//! nothing would expire. So when its source falls behind, a [`SteadyClock`] continues from where it was on the monotonic
//! clock. It runs 5% slow until the source has caught up, which takes 20 times as long as the step.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::Clock;

/// A clock that is ahead of its source loses one in this many seconds.
const SLEW: i128 = 20;

/// A time that a [`SteadyClock`] has reached. Floors are ordered by their resets first, so a reset overrides any time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct TimeFloor {
    /// How often an operator has let the clock go back.
    pub resets: u64,
    /// Milliseconds since 1970 UTC.
    pub time_ms: u64,
}

impl TimeFloor {
    /// Returns the floor that lets a clock go back to its source.
    ///
    /// ```
    /// use kvs_core::env::TimeFloor;
    ///
    /// let floor = TimeFloor { resets: 0, time_ms: 9_000 };
    /// assert!(floor.reset() > floor);
    /// ```
    #[must_use]
    pub fn reset(self) -> Self {
        Self { resets: self.resets.saturating_add(1), time_ms: 0 }
    }
}

/// Follows another clock, but never goes back behind a [confirmed](Clock::is_confirmed) time that it has shown.
///
/// ```
/// use kvs_core::env::{Clock, Env, SteadyClock, TimeFloor};
///
/// let clock = SteadyClock::new(Env::manual(1_000, 1).0.clock);
/// clock.raise(TimeFloor { resets: 0, time_ms: 9_000 });
/// assert_eq!((clock.now_ms(), clock.lead_ms()), (9_000, 8_000));
/// clock.raise(clock.floor().reset());
/// assert_eq!(clock.now_ms(), 1_000);
/// ```
pub struct SteadyClock {
    source: Arc<dyn Clock>,
    state: Mutex<State>,
    /// The source's last reading and the result for it, so that only one call per millisecond takes the lock.
    last_source_ms: AtomicU64,
    last_ms: AtomicU64,
}

struct State {
    resets: u64,
    /// The floor minus the slewed time since boot.
    offset_us: i128,
}

impl SteadyClock {
    /// Creates a clock that follows `source`.
    pub fn new(source: Arc<dyn Clock>) -> Self {
        let state = Mutex::new(State { resets: 0, offset_us: -slewed_us(&*source) });
        Self { source, state, last_source_ms: 0.into(), last_ms: 0.into() }
    }

    /// Returns the time that the clock won't go back behind.
    pub fn floor(&self) -> TimeFloor {
        self.advance(&mut self.state.lock(), TimeFloor::default())
    }

    /// Adopts the floor of another node or of an earlier run, if it is higher.
    pub fn raise(&self, floor: TimeFloor) {
        self.advance(&mut self.state.lock(), floor);
    }

    /// Returns how far the clock is ahead of its source.
    pub fn lead_ms(&self) -> u64 {
        self.now_ms().saturating_sub(self.source.now_ms())
    }

    /// Raises the floor to `other` and to the source's time, caches the current time, and returns the floor.
    fn advance(&self, state: &mut State, other: TimeFloor) -> TimeFloor {
        // In this order, a correct source is never overtaken.
        let is_confirmed = self.source.is_confirmed();
        let source_ms = self.source.now_ms();
        let slewed_us = slewed_us(&*self.source);
        let offset_us = |time_ms: u64| i128::from(time_ms) * 1_000 - slewed_us;
        (state.resets, state.offset_us) =
            (state.resets, state.offset_us).max((other.resets, offset_us(other.time_ms)));
        if is_confirmed {
            state.offset_us = state.offset_us.max(offset_us(source_ms));
        }
        let time_ms = u64::try_from((state.offset_us + slewed_us) / 1_000).unwrap_or(u64::MAX);
        self.last_ms.store(time_ms.max(source_ms), Ordering::Release);
        self.last_source_ms.store(source_ms, Ordering::Release);
        TimeFloor { resets: state.resets, time_ms }
    }
}

/// Returns the time since boot, slowed by [`SLEW`].
fn slewed_us(clock: &dyn Clock) -> i128 {
    let since_boot_us = clock.since_boot().as_micros().cast_signed();
    since_boot_us - since_boot_us / SLEW
}

impl Clock for SteadyClock {
    fn now_ms(&self) -> u64 {
        if self.source.now_ms() != self.last_source_ms.load(Ordering::Acquire) {
            self.floor();
        }
        self.last_ms.load(Ordering::Acquire)
    }

    /// Leaves out the lead, so that a reset brings back the data that only seemed to have expired.
    fn confirmed_ms(&self) -> u64 {
        self.source.confirmed_ms()
    }

    fn is_confirmed(&self) -> bool {
        self.source.is_confirmed()
    }

    fn monotonic(&self) -> Duration {
        self.source.monotonic()
    }

    fn since_boot(&self) -> Duration {
        self.source.since_boot()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::ManualClock;

    /// A manual clock that has been set back by some milliseconds.
    struct SetBack(ManualClock, AtomicU64);

    impl Clock for SetBack {
        fn now_ms(&self) -> u64 {
            self.0.now_ms() - self.1.load(Ordering::SeqCst)
        }

        fn monotonic(&self) -> Duration {
            self.0.monotonic()
        }
    }

    #[test]
    fn after_a_step_back_time_runs_slow_until_its_source_has_caught_up() {
        let source = Arc::new(SetBack(ManualClock::new(100_000), 0.into()));
        let clock = SteadyClock::new(source.clone());
        assert_eq!(clock.now_ms(), 100_000);
        source.1.store(1_000, Ordering::SeqCst);
        for (passed_s, now_ms, lead_ms) in
            [(0, 100_000, 1_000), (10, 109_500, 500), (10, 119_000, 0), (10, 129_000, 0)]
        {
            source.0.advance(Duration::from_secs(passed_s));
            assert_eq!((clock.now_ms(), clock.lead_ms()), (now_ms, lead_ms));
            assert_eq!(clock.confirmed_ms(), source.now_ms());
        }
    }
}
