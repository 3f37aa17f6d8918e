//! The ring's time: what a majority of the system clocks has reached. It never goes back.
//!
//! A wrong clock would destroy data. An owner whose clock is ahead overwrites live keys as if they had expired and
//! closes periods early, one whose clock is behind writes keys that have already expired, and compaction drops rows
//! permanently. So each node [reads the clocks](super::clock_monitor) of other members once a second, and derives
//! three things from them:
//!
//! - **The majority's time** is the one that a majority of the clocks agree on. If they disagree, the last agreement
//!   holds, unless a majority has passed it. Between two readings it advances with the monotonic clock, so a jump of the
//!   system clock is noticed at once. While the system clock is at most [`SKEW_MAX_MS`] off, it stands in for that time.
//! - **The floor** is the latest such time that any member has shown. A [`SteadyClock`] keeps the ring's time at or
//!   above it, until an operator resets it.
//! - **The [expiry horizon](ExpiryHorizon)** is the earliest of the readings, if a majority has answered. Expired data is
//!   reclaimed only up to that time, and not at all before the first such round.
//!
//! A node that has just started goes through up to three stages:
//!
//! | stage | the node has heard from | its time | entity commands |
//! |---|---|---|---|
//! | unchecked | too few members | its system clock | wait |
//! | checked | as many as a bucket's majority has | the slowest of their clocks | run, but close no period |
//! | confirmed | a majority, or a confirmed member | the ring's | run |
//!
//! Only a confirmed time raises the floor, so one wrong clock can't drag the ring forward. The only member of a ring is
//! its own majority.
//!
//! The slowest clock is safe for expiry, but it would date writes too early for a restore. So while the ring ships its logs, a
//! checked node only serves reads, and a majority confirms the time only if its clocks agree.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use kvs_core::engine::ExpiryHorizon;
use kvs_core::env::{Clock, SteadyClock, TimeFloor};
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The maximum difference between two clocks that count as agreeing.
pub(super) const SKEW_MAX_MS: u64 = 2_000;
/// The maximum number of clocks per round, including this node's.
pub(super) const CLOCKS_MAX: usize = 7;
/// The offset of a node that follows its system clock.
const SYSTEM: i64 = i64::MIN;
/// The horizon of the only member of a ring.
const UNLIMITED: u64 = u64::MAX;

/// A reading of one clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    time_ms: u64,
    /// `time_ms` minus this node's time since boot when the reading was taken.
    pub(super) offset_ms: i64,
}

impl Reading {
    pub(super) fn new(time_ms: u64, since_boot: Duration) -> Self {
        let time = i64::try_from(time_ms).unwrap_or(i64::MAX);
        Self { time_ms, offset_ms: time.saturating_sub_unsigned(millis(since_boot)) }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn sorted_offsets(readings: &[Reading]) -> Vec<i64> {
    let mut offsets: Vec<i64> = readings.iter().map(|reading| reading.offset_ms).collect();
    offsets.sort_unstable();
    offsets
}

pub(super) fn median_offset(readings: &[Reading]) -> i64 {
    sorted_offsets(readings).get(readings.len() / 2).copied().unwrap_or(SYSTEM)
}

/// The result of one round of readings.
pub(super) struct Round<'a> {
    /// The system clocks, including this node's own.
    pub(super) readings: &'a [Reading],
    /// The number of members.
    pub(super) members: usize,
    /// The number of readings that make the node's time checked.
    pub(super) quorum: usize,
    /// The ring's time, if a confirmed member has answered.
    pub(super) ring_time: Option<Reading>,
    /// This node's system clock before it asked the others.
    pub(super) began: Reading,
    /// Whether the ring ships its logs.
    pub(super) is_shipping: bool,
}

impl Round<'_> {
    fn majority(&self) -> usize {
        self.members.min(CLOCKS_MAX) / 2 + 1
    }

    /// Returns how many of the clocks agree with their median.
    fn agreeing(&self) -> usize {
        let median = median_offset(self.readings);
        self.readings.iter().filter(|it| it.offset_ms.abs_diff(median) <= SKEW_MAX_MS).count()
    }
}

/// A node's view of the ring's time.
pub(super) struct RingClock {
    majority: Arc<MajorityClock>,
    /// The ring's time.
    pub(super) steady: Arc<SteadyClock>,
    /// Whether entity commands may run.
    pub(super) is_checked: Arc<AtomicBool>,
    /// Asks for the next round at once.
    pub(super) was_reset: Notify,
    /// The offset of the system clock when the time was confirmed, or when a majority last agreed on it.
    compared_ms: AtomicI64,
    /// Serializes rounds and resets.
    updating: Mutex<()>,
}

impl RingClock {
    /// Creates a clock with no readings. Until the first round, `engine` drops no expired rows.
    pub(super) fn new(system: Arc<dyn Clock>, engine: Option<ExpiryHorizon>) -> Self {
        let majority = Arc::new(MajorityClock {
            system,
            offset_ms: SYSTEM.into(),
            is_confirmed: false.into(),
            horizon_ms: 0.into(),
            engine,
        });
        majority.set_horizon(0);
        let steady = Arc::new(SteadyClock::new(majority.clone()));
        let (is_checked, was_reset, updating) = Default::default();
        Self { majority, steady, is_checked, was_reset, compared_ms: i64::MIN.into(), updating }
    }

    /// Returns the uncorrected system time.
    pub(super) fn system_ms(&self) -> u64 {
        self.majority.system.now_ms()
    }

    /// Reads the system clock.
    pub(super) fn own_reading(&self) -> Reading {
        Reading::new(self.system_ms(), self.majority.since_boot())
    }

    /// Returns the system time if it has jumped ahead since a majority last agreed. The ring's time may have jumped with it.
    pub(super) fn jumped_to_ms(&self) -> Option<u64> {
        let (own, compared_ms) = (self.own_reading(), self.compared_ms.load(Ordering::Acquire));
        (own.offset_ms > compared_ms.saturating_add_unsigned(SKEW_MAX_MS)).then_some(own.time_ms)
    }

    /// Adopts `floor` if it is higher. After a reset the node checks its clock again, as after a start.
    pub(super) fn raise(&self, floor: TimeFloor) {
        let _updating = self.updating.lock();
        if floor.resets > self.steady.floor().resets {
            tracing::warn!("the ring's time is reset to that of the system clocks");
            self.is_checked.store(false, Ordering::Release);
            self.majority.is_confirmed.store(false, Ordering::Release);
            self.majority.offset_ms.store(SYSTEM, Ordering::Release);
            self.majority.set_horizon(0);
            self.was_reset.notify_one();
        }
        self.steady.raise(floor);
    }

    /// Applies one round of readings.
    pub(super) fn update(&self, round: &Round<'_>) {
        let (clock, &Round { readings, members, quorum, .. }) = (&*self.majority, round);
        self.note_members(members);
        let _updating = self.updating.lock();
        let majority = round.majority();
        let confirmed = if members <= 1 { Some(SYSTEM) } else { self.offset(round) };
        if round.agreeing() >= majority || !clock.is_confirmed() {
            self.compared_ms.store(round.began.offset_ms, Ordering::Release);
        }
        let slowest = sorted_offsets(readings).first().copied();
        if let Some(offset_ms) = confirmed.or(slowest.filter(|_| readings.len() >= quorum)) {
            clock.offset_ms.store(offset_ms, Ordering::Release);
            clock.is_confirmed.store(confirmed.is_some(), Ordering::Release);
            self.is_checked.store(true, Ordering::Release);
        }
        if members <= 1 {
            clock.set_horizon(UNLIMITED);
        } else if readings.len() >= majority {
            clock.set_horizon(readings.iter().map(|reading| reading.time_ms).min().unwrap_or(0));
        }
    }

    /// Stops trusting the system clock when a one-node ring has grown. The current time becomes the last agreement.
    pub(super) fn note_members(&self, members: usize) {
        let _updating = self.updating.lock();
        if members > 1 && self.majority.horizon_ms.load(Ordering::Relaxed) == UNLIMITED {
            self.majority.offset_ms.store(self.own_reading().offset_ms, Ordering::Release);
            self.majority.set_horizon(0);
        }
    }

    /// Treats the system clock as the last agreement.
    #[cfg(feature = "model")]
    pub(super) fn trust_own(&self) {
        self.majority.offset_ms.store(self.own_reading().offset_ms, Ordering::Release);
        self.majority.is_confirmed.store(true, Ordering::Release);
        self.is_checked.store(true, Ordering::Release);
    }

    /// Returns the offset of the majority's time, if it is known.
    fn offset(&self, round: &Round<'_>) -> Option<i64> {
        if round.agreeing() >= round.majority() {
            return Some(median_offset(round.readings));
        }
        let clock = &*self.majority;
        let last = clock.is_confirmed().then(|| clock.offset_ms.load(Ordering::Acquire));
        let known = last.or(round.ring_time.map(|reading| reading.offset_ms));
        if known.is_none() && round.is_shipping {
            return None;
        }
        let reached = sorted_offsets(round.readings).into_iter().rev().nth(round.majority() - 1);
        known.max(reached)
    }
}

/// The system clock, or the majority's time while the two disagree.
struct MajorityClock {
    system: Arc<dyn Clock>,
    /// The majority's time minus the time since boot.
    offset_ms: AtomicI64,
    is_confirmed: AtomicBool,
    horizon_ms: AtomicU64,
    /// The storage engine's horizon, which is limited to `horizon_ms`.
    engine: Option<ExpiryHorizon>,
}

impl MajorityClock {
    fn set_horizon(&self, horizon_ms: u64) {
        self.horizon_ms.store(horizon_ms, Ordering::Relaxed);
        if let Some(engine) = &self.engine {
            engine.set_limit(Some(horizon_ms));
        }
    }
}

impl Clock for MajorityClock {
    fn now_ms(&self) -> u64 {
        let (system_ms, offset_ms) = (self.system.now_ms(), self.offset_ms.load(Ordering::Acquire));
        if offset_ms == SYSTEM {
            return system_ms;
        }
        let majority_ms = millis(self.since_boot()).saturating_add_signed(offset_ms);
        if system_ms.abs_diff(majority_ms) <= SKEW_MAX_MS { system_ms } else { majority_ms }
    }

    fn confirmed_ms(&self) -> u64 {
        self.now_ms().min(self.horizon_ms.load(Ordering::Relaxed))
    }

    fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }

    fn since_boot(&self) -> Duration {
        self.system.since_boot()
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::ManualClock;
    use kvs_core::testing::SkewedClock;

    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const DAY: u64 = 86_400_000;

    /// Returns the clock of a node whose system time is `own`, and its engine's horizon.
    fn clock(own: u64) -> (RingClock, ExpiryHorizon) {
        let system = Arc::new(ManualClock::new(own));
        let engine = ExpiryHorizon::new(system.clone());
        (RingClock::new(system, Some(engine.clone())), engine)
    }

    fn reading(time_ms: u64) -> Reading {
        Reading::new(time_ms, Duration::ZERO)
    }

    fn update(clock: &RingClock, times: &[u64], members: usize) {
        let readings: Vec<_> = times.iter().copied().map(reading).collect();
        clock.update(&round(&readings, members));
    }

    fn round(readings: &[Reading], members: usize) -> Round<'_> {
        let began = readings[0];
        Round { readings, members, quorum: 2, ring_time: None, began, is_shipping: false }
    }

    #[test]
    fn a_ring_that_ships_its_logs_does_not_guess_the_time() {
        for (times, members, is_confirmed) in [
            (&[NOW, NOW - 900][..], 3, true),
            (&[NOW, NOW - DAY, NOW], 3, true),
            (&[NOW, NOW - DAY], 3, false),
            (&[NOW, NOW - DAY], 2, false),
            (&[NOW - DAY, NOW - DAY], 5, false),
            (&[NOW, NOW - DAY, NOW - 2 * DAY], 3, false),
            (&[NOW, NOW, NOW - DAY, NOW - DAY], 4, false),
        ] {
            let (clock, _) = clock(times[0]);
            let readings = Vec::from_iter(times.iter().copied().map(reading));
            let unaided = Round { is_shipping: true, ..round(&readings, members) };
            clock.update(&unaided);
            assert!(clock.is_checked.load(Ordering::Acquire), "{times:?} of {members}");
            assert_eq!(clock.steady.is_confirmed(), is_confirmed, "{times:?} of {members}");

            // One confirmed member is enough, even if it stops afterwards.
            clock.update(&Round { ring_time: Some(reading(NOW)), ..unaided });
            clock.update(&unaided);
            assert_eq!(clock.steady.agreed_ms(), NOW, "{times:?} of {members}");
        }
    }

    #[test]
    fn a_clock_that_was_always_ahead_has_not_jumped() {
        let (clock, _) = clock(NOW + DAY);
        update(&clock, &[NOW + DAY, NOW], 3);
        assert_eq!(clock.jumped_to_ms(), None);
    }

    #[test]
    fn a_jump_of_the_system_clock_counts_until_a_majority_has_been_read() {
        let (clock, _) = clock(NOW + DAY);
        update(&clock, &[NOW, NOW, NOW], 3);
        update(&clock, &[NOW + DAY], 3);
        assert_eq!(clock.jumped_to_ms(), Some(NOW + DAY));
        update(&clock, &[NOW + DAY, NOW, NOW], 3);
        assert_eq!(clock.jumped_to_ms(), None);
    }

    #[test]
    fn a_majority_sets_the_time_and_the_slowest_clock_the_horizon() {
        // The first reading is the node's own.
        for (readings, members, now, horizon) in [
            (&[NOW][..], 1, NOW, NOW),
            (&[NOW + 900, NOW, NOW - 50], 3, NOW + 900, NOW - 50),
            (&[NOW + DAY, NOW, NOW], 3, NOW, NOW),
            (&[NOW - DAY, NOW, NOW], 3, NOW, NOW - DAY),
            (&[NOW, NOW + DAY], 3, NOW, NOW),
            (&[NOW + DAY, NOW], 3, NOW, NOW),
            (&[NOW + DAY, NOW, NOW - DAY], 3, NOW, NOW - DAY),
            (&[NOW + DAY, NOW, NOW, NOW, NOW], 100, NOW, NOW),
            (&[NOW, u64::MAX, NOW], 3, NOW, NOW),
        ] {
            let (clock, engine) = clock(readings[0]);
            assert_eq!(engine.time_ms(), 0);
            update(&clock, readings, members);
            let found = (clock.steady.agreed_ms(), clock.steady.confirmed_ms(), engine.time_ms());
            assert_eq!(found, (now, horizon, horizon), "{readings:?} of {members}");
        }
    }

    #[test]
    fn a_time_without_a_majority_is_neither_agreed_nor_kept() {
        for (readings, is_checked, now) in [
            (&[NOW + DAY][..], false, NOW + DAY),
            (&[NOW + DAY, NOW + DAY], true, NOW + DAY),
            (&[NOW + DAY, NOW], true, NOW),
        ] {
            let (clock, engine) = clock(NOW + DAY);
            update(&clock, readings, 5);
            assert_eq!(clock.is_checked.load(Ordering::Acquire), is_checked, "{readings:?}");
            let found = (clock.steady.now_ms(), clock.steady.agreed_ms(), engine.time_ms());
            assert_eq!(found, (now, 0, 0), "{readings:?}");
            update(&clock, &[NOW + DAY, NOW, NOW, NOW], 5);
            assert_eq!(clock.steady.agreed_ms(), NOW);
        }
    }

    #[test]
    fn one_confirmed_member_is_enough() {
        let (clock, _) = clock(NOW - DAY);
        let (readings, ring_time) = (&[NOW - DAY, NOW].map(reading), Some(reading(NOW)));
        clock.update(&Round { ring_time, ..round(readings, 5) });
        assert_eq!(clock.steady.agreed_ms(), NOW);
    }

    #[test]
    fn the_last_agreement_holds_without_a_majority() {
        let (clock, engine) = clock(NOW + DAY);
        update(&clock, &[NOW + DAY, NOW, NOW], 3);
        for readings in [&[NOW + DAY][..], &[NOW + DAY, NOW]] {
            update(&clock, readings, 3);
            assert_eq!((clock.steady.agreed_ms(), engine.time_ms()), (NOW, NOW), "{readings:?}");
        }
    }

    #[test]
    fn only_a_reset_lets_the_time_go_back() {
        let (clock, _) = clock(NOW);
        update(&clock, &[NOW, NOW + DAY, NOW + DAY], 3);
        let ahead = clock.steady.floor();
        update(&clock, &[NOW, NOW, NOW], 3);
        assert_eq!((clock.steady.now_ms(), clock.steady.confirmed_ms()), (NOW + DAY, NOW));
        clock.raise(ahead.reset());
        // A member that missed the reset.
        clock.raise(ahead);
        update(&clock, &[NOW, NOW, NOW], 3);
        assert_eq!(clock.steady.agreed_ms(), NOW);
    }

    #[test]
    fn a_ring_that_grows_from_one_node_waits_for_a_majority() {
        let (clock, engine) = clock(NOW);
        update(&clock, &[NOW], 1);
        update(&clock, &[NOW], 2);
        assert_eq!((clock.steady.agreed_ms(), engine.time_ms()), (NOW, 0));
    }

    #[test]
    fn a_ring_that_has_grown_ignores_a_jump_before_its_next_round() {
        let system = Arc::new(SkewedClock::new(ManualClock::new(NOW)));
        let clock = RingClock::new(system.clone(), None);
        update(&clock, &[NOW], 1);
        clock.note_members(3);
        system.skew(DAY.cast_signed());
        assert_eq!((clock.steady.agreed_ms(), clock.steady.confirmed_ms()), (NOW, 0));
    }
}
