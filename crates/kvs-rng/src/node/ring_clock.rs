//! The clock that a node uses for expiry: its system clock, checked against those of the other members.
//!
//! A wrong clock would destroy data. An owner whose clock is ahead overwrites live keys as if they had expired, one
//! whose clock is behind writes keys that have already expired, and compaction drops rows permanently. So each node
//! reads the system clocks of other members once a second, and derives two times from them:
//!
//! - **Ring time** is what a majority of the clocks agree on. Between two readings it advances with the monotonic clock, so
//!   a jump of the system clock is noticed at once. While the system clock is more than [`SKEW_MAX_MS`] off, the node uses
//!   ring time instead.
//! - **The [expiry horizon](ExpiryHorizon)** is the earliest of the readings, if a majority has answered. Expired data is
//!   reclaimed only up to that time, and not at all before the first such round.
//!
//! The only member of a ring uses its system clock for both.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::engine::ExpiryHorizon;
use kvs_core::env::Clock;
use metrics::gauge;
use tokio::time::sleep;

use super::gc_messages::{GcReply, GcRequest, GcResponse};
use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::methods;
use crate::identity::NodeId;
use crate::layout::{Layout, Level, Member};
use crate::peers::Layouts;
use crate::transport::Channel;

/// The maximum difference between two clocks that count as agreeing.
const SKEW_MAX_MS: u64 = 2_000;
/// The pause between two rounds of readings.
const PERIOD: Duration = Duration::from_secs(1);
/// The pause at the base level, where a reading is more expensive for the other node.
const BASE_PERIOD: Duration = Duration::from_secs(5);
/// Readings with a longer round trip are discarded. A reading's error is half its round trip.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// The maximum number of clocks per round, including this node's.
const CLOCKS_MAX: usize = 7;
/// The offset of ring time before a majority has agreed on one.
const UNKNOWN: i64 = i64::MIN;
/// The horizon of the only member of a ring.
const UNLIMITED: u64 = u64::MAX;

/// The system clock, or ring time while the two disagree.
pub(super) struct RingClock {
    system: Arc<dyn Clock>,
    /// Ring time minus the time since boot.
    offset_ms: AtomicI64,
    horizon_ms: AtomicU64,
    /// The storage engine's horizon, which is limited to `horizon_ms`.
    engine: Option<ExpiryHorizon>,
}

/// A reading of one system clock.
#[derive(Clone, Copy, Debug)]
struct Reading {
    time_ms: u64,
    /// `time_ms` minus this node's time since boot when the reading was taken.
    offset_ms: i64,
}

impl Reading {
    fn new(time_ms: u64, since_boot: Duration) -> Self {
        let time = i64::try_from(time_ms).unwrap_or(i64::MAX);
        Self { time_ms, offset_ms: time.saturating_sub_unsigned(millis(since_boot)) }
    }
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn median_offset(readings: &[Reading]) -> i64 {
    let mut offsets: Vec<i64> = readings.iter().map(|reading| reading.offset_ms).collect();
    offsets.sort_unstable();
    offsets.get(offsets.len() / 2).copied().unwrap_or(UNKNOWN)
}

impl RingClock {
    /// Creates a clock with no readings. Until the first round, `engine` drops no expired rows.
    pub(super) fn new(system: Arc<dyn Clock>, engine: Option<ExpiryHorizon>) -> Self {
        let clock = Self { system, offset_ms: UNKNOWN.into(), horizon_ms: 0.into(), engine };
        clock.set_horizon(0);
        clock
    }

    /// Returns the uncorrected system time.
    pub(super) fn system_ms(&self) -> u64 {
        self.system.now_ms()
    }

    /// Applies one round of readings, including this node's own, in a ring of `members` nodes.
    fn update(&self, readings: &[Reading], members: usize) {
        if members <= 1 {
            self.offset_ms.store(UNKNOWN, Ordering::Relaxed);
            return self.set_horizon(UNLIMITED);
        }
        let majority = members.min(CLOCKS_MAX) / 2 + 1;
        if readings.len() >= majority {
            self.set_horizon(readings.iter().map(|reading| reading.time_ms).min().unwrap_or(0));
        } else if self.horizon_ms.load(Ordering::Relaxed) == UNLIMITED {
            self.set_horizon(0);
        }
        let median = median_offset(readings);
        let agreeing = readings.iter().filter(|it| it.offset_ms.abs_diff(median) <= SKEW_MAX_MS);
        if agreeing.count() >= majority {
            self.offset_ms.store(median, Ordering::Relaxed);
        }
    }

    fn set_horizon(&self, horizon_ms: u64) {
        self.horizon_ms.store(horizon_ms, Ordering::Relaxed);
        if let Some(engine) = &self.engine {
            engine.set_limit(Some(horizon_ms));
        }
    }
}

impl Clock for RingClock {
    fn now_ms(&self) -> u64 {
        let (system_ms, offset_ms) = (self.system_ms(), self.offset_ms.load(Ordering::Relaxed));
        if offset_ms == UNKNOWN {
            return system_ms;
        }
        let ring_ms = millis(self.since_boot()).saturating_add_signed(offset_ms);
        if system_ms.abs_diff(ring_ms) <= SKEW_MAX_MS { system_ms } else { ring_ms }
    }

    fn confirmed_ms(&self) -> u64 {
        self.now_ms().min(self.horizon_ms.load(Ordering::Relaxed))
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }

    fn since_boot(&self) -> Duration {
        self.system.since_boot()
    }
}

/// Reads the clocks of other members, updates the [`RingClock`], and reports skew.
pub(super) struct ClockMonitor {
    pub(super) id: NodeId,
    pub(super) clock: Arc<RingClock>,
    pub(super) client: PeerClient,
    pub(super) layouts: Arc<LayoutManager>,
    /// The members whose skew has been logged.
    pub(super) skewed: BTreeSet<NodeId>,
}

impl ClockMonitor {
    /// Runs the first round, before the node serves. Gossip may not have seen any member yet, so this also asks members
    /// that appear to be down.
    pub(super) async fn start(&mut self, layout: &Layout) {
        self.round(layout, true).await;
    }

    /// Runs all later rounds.
    pub(super) async fn run(mut self) {
        loop {
            let is_base = self.layouts.current().is_some_and(|layout| layout.level() < Level::V2);
            sleep(if is_base { BASE_PERIOD } else { PERIOD }).await;
            if let Some(layout) = self.layouts.current() {
                self.round(&layout, false).await;
            }
        }
    }

    async fn round(&mut self, layout: &Layout, asks_down_members: bool) {
        // Each node asks its successors by id, which spreads the load in a large ring.
        let members = layout.members();
        let others = members.range(self.id..).chain(members.range(..self.id));
        let others = others.filter(|(id, _)| **id != self.id).map(|(_, member)| member);
        let asked = others.filter(|it| asks_down_members || self.client.address(it.id).is_some());
        let this = &*self;
        let answers = asked.take(CLOCKS_MAX - 1).map(|member| async move {
            Some((member.id, this.read(member, layout.level()).await?))
        });
        let answers = join_all(answers).await.into_iter().flatten();
        let own = Reading::new(self.clock.system_ms(), self.clock.since_boot());
        let (nodes, readings): (Vec<_>, Vec<_>) = answers.chain([(self.id, own)]).unzip();
        self.clock.update(&readings, members.len());

        let median = median_offset(&readings);
        self.skewed.retain(|node| members.contains_key(node));
        for (node, reading) in nodes.into_iter().zip(&readings) {
            if let Some(member) = layout.member(node) {
                self.report(member, reading.offset_ms.saturating_sub(median), readings.len());
            }
        }
    }

    async fn read(&self, member: &Member, level: Level) -> Option<Reading> {
        let call = |method, body| {
            let how = (Channel::Control, method);
            self.client.call(member.id, member.address, how, body, ROUND_TRIP_MAX)
        };
        let asked = self.clock.since_boot();
        let time_ms = if level >= Level::V2 {
            methods::decode(&call(methods::CLOCK, Vec::new()).await.ok()?).ok()?
        } else {
            // Older releases report their time only in this GC reply, which has no side effects.
            let answer = call(methods::COLLECTION, methods::encode(&GcRequest::Mark).ok()?).await;
            match methods::decode::<GcResponse>(&answer.ok()?).ok()?.reply {
                GcReply::Marked { now_ms, .. } => now_ms,
                _ => return None,
            }
        };
        let round_trip = self.clock.since_boot().saturating_sub(asked);
        (round_trip <= ROUND_TRIP_MAX).then(|| Reading::new(time_ms, asked + round_trip / 2))
    }

    /// Logs when a member's clock drifts from the median of `clocks` readings, and when it recovers.
    fn report(&mut self, member: &Member, skew_ms: i64, clocks: usize) {
        let (node, name, seconds) = (self.id, &member.name, skew_ms as f64 / 1_000.0);
        if member.id == node {
            gauge!("kvs_clock_skew_seconds").set(seconds);
        }
        if skew_ms.unsigned_abs() <= SKEW_MAX_MS {
            if self.skewed.remove(&member.id) {
                tracing::info!(%node, member = ?name, "the member's system clock is correct again");
            }
        } else if self.skewed.insert(member.id) {
            let (seconds, way) = (seconds.abs(), if skew_ms > 0 { "ahead of" } else { "behind" });
            tracing::warn!(
                %node, member = ?name,
                "clock skew: the member's system clock is {seconds:.1} s {way} the median of {clocks} nodes; check NTP"
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::ManualClock;

    use super::*;

    const NOW: u64 = 1_700_000_000_000;
    const DAY: u64 = 86_400_000;

    /// Returns the clock of a node whose system time is `own`, and its engine's horizon.
    fn clock(own: u64) -> (RingClock, ExpiryHorizon) {
        let system = Arc::new(ManualClock::new(own));
        let engine = ExpiryHorizon::new(system.clone());
        (RingClock::new(system, Some(engine.clone())), engine)
    }

    fn update(clock: &RingClock, times: &[u64], members: usize) {
        let readings: Vec<_> = times.iter().map(|ms| Reading::new(*ms, Duration::ZERO)).collect();
        clock.update(&readings, members);
    }

    #[test]
    fn a_majority_sets_the_time_and_the_slowest_clock_the_horizon() {
        // The first reading is the node's own.
        for (readings, members, now, horizon) in [
            (&[NOW][..], 1, NOW, NOW),
            (&[NOW + DAY], 3, NOW + DAY, 0),
            (&[NOW + 900, NOW, NOW - 50], 3, NOW + 900, NOW - 50),
            (&[NOW + DAY, NOW, NOW], 3, NOW, NOW),
            (&[NOW - DAY, NOW, NOW], 3, NOW, NOW - DAY),
            (&[NOW, NOW + DAY], 3, NOW, NOW),
            (&[NOW + DAY, NOW + DAY], 5, NOW + DAY, 0),
            (&[NOW + DAY, NOW, NOW, NOW, NOW], 100, NOW, NOW),
            (&[NOW, u64::MAX, NOW], 3, NOW, NOW),
        ] {
            let (clock, engine) = clock(readings[0]);
            assert_eq!(engine.time_ms(), 0);
            update(&clock, readings, members);
            let found = (clock.now_ms(), clock.confirmed_ms(), engine.time_ms());
            assert_eq!(found, (now, horizon, horizon), "{readings:?} of {members}");
        }
    }

    #[test]
    fn the_last_agreement_holds_without_a_majority() {
        let (clock, engine) = clock(NOW + DAY);
        update(&clock, &[NOW + DAY, NOW, NOW], 3);
        for readings in [&[NOW + DAY][..], &[NOW + DAY, NOW]] {
            update(&clock, readings, 3);
            assert_eq!((clock.now_ms(), engine.time_ms()), (NOW, NOW), "{readings:?}");
        }
    }

    #[test]
    fn a_ring_that_grows_from_one_node_waits_for_a_majority() {
        let (clock, engine) = clock(NOW);
        update(&clock, &[NOW], 1);
        update(&clock, &[NOW], 2);
        assert_eq!(engine.time_ms(), 0);
    }
}
