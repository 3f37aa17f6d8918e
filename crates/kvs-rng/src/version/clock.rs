//! The hybrid logical clock.
//!
//! The crate `uhlc` takes its time source as a plain function, but the simulation needs one clock per node. So this
//! module has its own implementation.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::env::{Clock, Env};
use thiserror::Error;

use super::timestamp::Timestamp;

/// How far ahead of the system clock a timestamp may be by default.
pub const AHEAD_MAX: Duration = Duration::from_secs(60);

/// Issues monotonic timestamps that follow the system clock (Kulkarni et al., *Logical Physical Clocks*, OPODIS 2014).
///
/// # Clock skew
/// A node whose system clock is far ahead gives its writes future timestamps. Replicas must store those writes anyway,
/// in order to converge. The damage is limited:
/// - Other clocks don't follow. [`observe`](Self::observe) ignores timestamps that [`check`](Self::check) rejects, so a
///   node can always issue timestamps near its own system clock.
/// - A causally later write supersedes such a write, regardless of timestamps.
/// - Such a write wins against *concurrent* writes, until a write that has seen it supersedes it.
///
/// If a system clock is set back from far in the future, this clock stays ahead until time catches up or the process
/// restarts. `check` detects that. A node gives this clock the ring's time as its system clock, and rewinds it in that case.
pub struct HybridClock {
    clock: Arc<dyn Clock>,
    ahead_max: Duration,
    /// The bits of the latest timestamp issued or observed.
    latest: AtomicU64,
}

/// A timestamp is too far in the future. Nothing changed; retryable once time has caught up or the wrong clock is
/// corrected.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq)]
#[error(
    "the timestamp {stamp} is {ahead_ms} ms ahead of this node's system clock (the limit is {limit_ms} \
     ms); one of the two clocks is wrong"
)]
pub struct ClockAhead {
    /// The timestamp.
    pub stamp: Timestamp,
    /// How far it is ahead, in milliseconds.
    pub ahead_ms: u64,
    /// How far it may be ahead, in milliseconds.
    pub limit_ms: u64,
}

impl HybridClock {
    /// Creates a clock that accepts timestamps up to `ahead_max` ahead of the system clock of `env`. [`AHEAD_MAX`]
    /// suits machines that use NTP.
    pub fn new(env: &Env, ahead_max: Duration) -> Self {
        Self { clock: env.clock.clone(), ahead_max, latest: AtomicU64::new(0) }
    }

    /// Returns a timestamp that is later than all previous ones, and not before the system clock. Timestamps saturate
    /// in the year 10889.
    pub fn now(&self) -> Timestamp {
        let system = Timestamp::from_ms(self.clock.now_ms());
        let following = |latest| Timestamp::from_bits(latest).next().max(system);
        let mut latest = self.latest.load(Ordering::Relaxed);
        loop {
            let next = following(latest);
            let swapped = self.latest.compare_exchange_weak(
                latest,
                next.to_bits(),
                Ordering::Relaxed,
                Ordering::Relaxed,
            );
            match swapped {
                Ok(_) => return next,
                Err(newer) => latest = newer,
            }
        }
    }

    /// Records another node's timestamp, so that [`now`](Self::now) returns later ones.
    ///
    /// # Errors
    /// The timestamp is too far ahead, and is ignored.
    pub fn observe(&self, stamp: Timestamp) -> Result<(), ClockAhead> {
        self.check(stamp)?;
        self.latest.fetch_max(stamp.to_bits(), Ordering::Relaxed);
        Ok(())
    }

    /// Returns to the system clock if this clock is too far ahead of it to assign versions, as a restart would.
    pub(crate) fn rewind_if_ahead(&self) {
        let latest = self.latest.load(Ordering::Relaxed);
        if self.check(Timestamp::from_bits(latest)).is_err() {
            self.latest.store(0, Ordering::Relaxed);
        }
    }

    /// Rejects a timestamp that is too far ahead of the system clock.
    ///
    /// Use this only when assigning versions. Every replica must store a versioned write, or they would not converge.
    pub fn check(&self, stamp: Timestamp) -> Result<(), ClockAhead> {
        let ahead_ms = stamp.ms().saturating_sub(Timestamp::from_ms(self.clock.now_ms()).ms());
        let limit_ms = u64::try_from(self.ahead_max.as_millis()).unwrap_or(u64::MAX);
        if ahead_ms > limit_ms {
            return Err(ClockAhead { stamp, ahead_ms, limit_ms });
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A system clock that can be set forwards and backwards.
    struct Settable(AtomicU64);

    impl Clock for Settable {
        fn now_ms(&self) -> u64 {
            self.0.load(Ordering::SeqCst)
        }

        fn monotonic(&self) -> Duration {
            Duration::ZERO
        }
    }

    fn clock(now_ms: u64) -> (HybridClock, Arc<Settable>) {
        let system = Arc::new(Settable(AtomicU64::new(now_ms)));
        let env = Env { clock: system.clone(), ..Env::manual(0, 0).0 };
        (HybridClock::new(&env, AHEAD_MAX), system)
    }

    #[test]
    fn it_follows_the_system_clock_and_never_goes_back() {
        let (clock, system) = clock(1000);
        let mut before = clock.now();
        assert_eq!(before, Timestamp::from_ms(1000));
        for now_ms in [1000, 1000, 1001, 5, 2000, 0] {
            system.0.store(now_ms, Ordering::SeqCst);
            let now = clock.now();
            assert!(now > before && now >= Timestamp::from_ms(now_ms), "{now} after {before}");
            before = now;
        }
        assert_eq!(before, Timestamp::from_ms(2000).next());
    }

    #[test]
    fn a_crowded_millisecond_borrows_from_the_next() {
        let (clock, _) = clock(1000);
        let last = (0..=1 << 16).map(|_| clock.now()).last().unwrap();
        assert_eq!(last, Timestamp::from_ms(1001));
    }

    #[test]
    fn new_timestamps_follow_observed_ones() {
        let (clock, _) = clock(1000);
        let other = Timestamp::from_ms(3000);
        clock.observe(other).unwrap();
        clock.observe(Timestamp::from_ms(2000)).unwrap();
        assert_eq!(clock.now(), other.next());
    }

    #[test]
    fn far_future_timestamps_are_rejected_and_ignored() {
        let (clock, system) = clock(1000);
        assert_eq!(clock.check(Timestamp::from_ms(61_000)), Ok(()));
        let far = Timestamp::from_ms(61_001);
        let refused = ClockAhead { stamp: far, ahead_ms: 60_001, limit_ms: 60_000 };
        assert_eq!(clock.check(far), Err(refused));
        assert!(refused.to_string().contains("60001 ms ahead"));

        assert_eq!(clock.observe(far), Err(refused));
        assert!(clock.observe(Timestamp::from_bits(u64::MAX)).is_err());
        let now = clock.now();
        assert_eq!(now, Timestamp::from_ms(1000));
        assert_eq!(clock.check(now), Ok(()));

        system.0.store(1001, Ordering::SeqCst);
        clock.observe(far).unwrap();
        assert_eq!(clock.now(), far.next());
    }

    #[test]
    fn threads_never_share_a_timestamp() {
        let (clock, _) = clock(1000);
        let mut all: Vec<_> = std::thread::scope(|scope| {
            let threads: Vec<_> = (0..4)
                .map(|_| scope.spawn(|| (0..1000).map(|_| clock.now()).collect::<Vec<_>>()))
                .collect();
            threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
        });
        all.sort_unstable();
        all.dedup();
        assert_eq!(all.len(), 4000);
    }
}
