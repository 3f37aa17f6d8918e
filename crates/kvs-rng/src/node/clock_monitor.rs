//! Exchanges the time with other members, for the [`RingClock`], and reports skew.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::env::{Clock, TimeFloor};
use kvs_macros::boxed;
use metrics::gauge;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;

use super::layouts::LayoutManager;
use super::link::PeerClient;
use super::ring_clock::{CLOCKS_MAX, Reading, RingClock, Round, SKEW_MAX_MS, median_offset};
use super::{Node, methods};
use crate::identity::NodeId;
use crate::layout::{Layout, Member};
use crate::peers::Layouts;
use crate::transport::{Channel, Fault};
use crate::version::HybridClock;

/// The pause between two rounds of readings.
const PERIOD: Duration = Duration::from_secs(1);
/// The pause while commands wait for the time.
const AWAITED_PERIOD: Duration = Duration::from_millis(50);
/// Readings with a longer round trip are discarded. A reading's error is half its round trip.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// The limit while commands wait for the time, and for a reset. The error stays below [`SKEW_MAX_MS`].
const SLOW_ROUND_TRIP_MAX: Duration = Duration::from_secs(3);

/// The reply to [`methods::TIME`].
#[derive(Serialize, Deserialize)]
struct Time {
    system_ms: u64,
    resets: u64,
    floor_ms: u64,
    /// Whether the floor is the ring's current time.
    is_confirmed: bool,
}

/// Handles [`methods::TIME`].
pub(super) fn serve(clock: &RingClock, body: &[u8]) -> Result<Vec<u8>, Fault> {
    let resets = methods::decode(body)
        .map_err(|error| Fault::new(methods::faults::REFUSED, error.to_string()))?;
    clock.raise(TimeFloor { resets, time_ms: 0 });
    let is_confirmed = clock.steady.is_confirmed();
    let TimeFloor { resets, time_ms: floor_ms } = clock.steady.floor();
    methods::encode(&Time { system_ms: clock.system_ms(), resets, floor_ms, is_confirmed })
}

/// A member's reply, with its times as readings.
struct Reply {
    node: NodeId,
    system: Reading,
    floor: TimeFloor,
    ring_time: Option<Reading>,
}

/// Reads the clocks of other members and updates the [`RingClock`].
#[derive(Clone)]
pub(super) struct ClockMonitor {
    pub(super) id: NodeId,
    pub(super) clock: Arc<RingClock>,
    pub(super) hybrid: Arc<HybridClock>,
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
            let period = if self.is_awaited() { AWAITED_PERIOD } else { PERIOD };
            timeout(period, self.clock.was_reset.notified()).await.ok();
            if let Some(layout) = self.layouts.current() {
                self.round(&layout, false).await;
            }
        }
    }

    /// Returns whether commands have to wait for another round.
    fn is_awaited(&self) -> bool {
        let is_shipping = || self.layouts.current().is_some_and(|it| it.shipping().is_on);
        !self.clock.is_checked.load(Ordering::Acquire)
            || !self.clock.steady.is_confirmed() && is_shipping()
    }

    async fn round(&mut self, layout: &Layout, is_first: bool) {
        let began = self.clock.own_reading();
        // Each node asks its successors by id, which spreads the load in a large ring.
        let members = layout.members();
        let others = members.range(self.id..).chain(members.range(..self.id));
        let others = others.filter(|(id, _)| **id != self.id).map(|(_, member)| member);
        let asked = others.filter(|it| is_first || self.client.address(it.id).is_some());
        let limit =
            if is_first || !self.is_awaited() { ROUND_TRIP_MAX } else { SLOW_ROUND_TRIP_MAX };
        let replies = asked.take(CLOCKS_MAX - 1).map(|it| self.read(it, limit));
        let replies: Vec<Reply> = join_all(replies).await.into_iter().flatten().collect();

        replies.iter().for_each(|reply| self.clock.raise(reply.floor));
        let resets = self.clock.steady.floor().resets;
        let ring_time =
            replies.iter().filter(|it| it.floor.resets == resets).find_map(|it| it.ring_time);
        let readings = replies.iter().map(|reply| (reply.node, reply.system));
        let (nodes, readings): (Vec<_>, Vec<_>) =
            readings.chain([(self.id, self.clock.own_reading())]).unzip();
        let quorum = usize::from(layout.quorum().n).min(members.len()).min(CLOCKS_MAX) / 2 + 1;
        self.clock.update(&Round {
            readings: &readings,
            members: members.len(),
            quorum,
            ring_time,
            began,
            is_shipping: layout.shipping().is_on,
        });
        self.hybrid.rewind_if_ahead();

        gauge!("kvs_clock_lead_seconds").set(self.clock.steady.lead_ms() as f64 / 1_000.0);
        let median = median_offset(&readings);
        self.skewed.retain(|node| members.contains_key(node));
        for (node, reading) in nodes.into_iter().zip(&readings) {
            if let Some(member) = layout.member(node) {
                self.report(member, reading.offset_ms.saturating_sub(median), readings.len());
            }
        }
    }

    async fn read(&self, member: &Member, limit: Duration) -> Option<Reply> {
        let (clock, how) = (&self.clock.steady, (Channel::Control, methods::TIME));
        let asked = clock.since_boot();
        let request = methods::encode(&clock.floor().resets).ok()?;
        let reply = self.client.call(member.id, member.address, how, request, limit).await;
        let time: Time = methods::decode(&reply.ok()?).ok()?;
        let round_trip = clock.since_boot().saturating_sub(asked);
        (round_trip <= limit).then(|| Reply {
            node: member.id,
            system: Reading::new(time.system_ms, asked + round_trip / 2),
            // The floor gets no credit for the round trip, or members would push each other's time forward.
            floor: TimeFloor { resets: time.resets, time_ms: time.floor_ms },
            ring_time: time.is_confirmed.then(|| Reading::new(time.floor_ms, asked + round_trip)),
        })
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

impl Node {
    /// Lets the ring's time go back to that of the system clocks, after most of them were ahead and have been corrected.
    /// Keys that expired in between may return.
    ///
    /// Returns the number of members that were reached, including this one. The others follow once they hear from one of
    /// them.
    ///
    /// ```
    /// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
    /// # use kvs_rng::node::{Node, NodeConfig};
    /// # let config = NodeConfig::new("ada", "127.0.0.1:0".parse()?);
    /// let node = Node::start(&kvs_core::Store::memory(), config).await?;
    /// assert_eq!(node.reset_clock().await, 1);
    /// # Ok::<(), Box<dyn std::error::Error>>(()) }).unwrap();
    /// ```
    #[boxed]
    pub async fn reset_clock(&self) -> usize {
        let monitor = &self.clocks;
        monitor.clock.raise(monitor.clock.steady.floor().reset());
        let Some(layout) = self.layout() else { return 1 };
        let others = layout.members().values().filter(|member| member.id != self.id);
        let replies = others.map(|member| monitor.read(member, SLOW_ROUND_TRIP_MAX));
        1 + join_all(replies).await.iter().flatten().count()
    }

    /// Makes the node trust its system clock until a majority agrees on a time. The simulation uses it to show what goes
    /// wrong then.
    #[cfg(feature = "model")]
    pub fn trust_own_clock(&self) {
        self.clocks.clock.trust_own();
    }

    /// Continues from the time that an earlier run has reached. The simulation uses it in place of the file `CLOCK`.
    #[cfg(feature = "model")]
    pub fn resume_time(&self, time_ms: u64) {
        let clock = &self.clocks.clock.steady;
        clock.raise(TimeFloor { time_ms, ..clock.floor() });
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::ManualClock;

    use super::*;

    #[test]
    fn the_messages_are_pinned() {
        let clock = RingClock::new(Arc::new(ManualClock::new(300)), None);
        clock.raise(TimeFloor { resets: 2, time_ms: 7 });
        assert_eq!(serve(&clock, &[1, 0]).unwrap(), [1, 0xAC, 2, 2, 7, 0]);
        assert_eq!(serve(&clock, &[1, 3]).unwrap(), [1, 0xAC, 2, 3, 0, 0]);
        assert!(serve(&clock, &[]).is_err());
    }
}
