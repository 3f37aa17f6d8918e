//! The times with which log entries are stamped while the ring ships its logs.
//!
//! A restore to a time takes from each bucket the entries that are stamped up to that time. If stamps were plain clock readings,
//! that could keep the receipt of a board's closing, and lose the feed entry before it. So they come from a Lamport clock in
//! milliseconds: a node never stamps below a time that it has seen in an entry, in a forwarded command or in a reply. (See Lamport,
//! *Time, Clocks, and the Ordering of Events in a Distributed System*, 1978.)
//!
//! Only a confirmed time may date a write. A node that has just started refuses writes until it has one.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use kvs_core::Result;
use kvs_core::env::{Clock, SteadyClock, TimeFloor};
use kvs_core::internal::simulated::Safeguard;

use crate::log::{Logs, error};

/// The first byte of a message that starts with a stamp. Other messages start with their version, 1.
const STAMPED: u8 = 2;
/// A stamp that is further ahead of the ring's time comes from before a reset of that time.
const LEAD_MAX_MS: u64 = 60_000;

/// Returns the system time if it has jumped ahead, and the node can't tell yet whether the ring's time has too.
type Jump = Box<dyn Fn() -> Option<u64> + Send + Sync>;

/// A node's source of stamps.
pub(crate) struct Stamps {
    clock: Arc<dyn Clock>,
    /// On a node, the same clock.
    ring_time: OnceLock<Arc<SteadyClock>>,
    jump: OnceLock<Jump>,
    is_on: AtomicBool,
    /// The latest stamp that this node has issued or seen.
    latest_ms: AtomicU64,
}

impl Stamps {
    pub(crate) fn new(clock: Arc<dyn Clock>, is_on: bool) -> Self {
        let (ring_time, jump, latest_ms) = Default::default();
        Self { clock, ring_time, jump, is_on: is_on.into(), latest_ms }
    }

    /// Returns whether the ring ships its logs.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(SeqCst)
    }

    pub(crate) fn set_on(&self, is_on: bool) {
        self.is_on.store(is_on, SeqCst);
    }

    /// Fails if a write needs a stamp, and the node's time may be wrong. Call it before a write is accepted.
    pub(crate) fn check_time(&self) -> Result<()> {
        if !self.is_on() || self.trusts_clock() {
            return Ok(());
        }
        Err(error::unavailable(
            "the continuous backup needs the time of each write, and no majority of the nodes has agreed on the time \
             yet; if this lasts, correct the clocks or start the missing nodes",
        ))
    }

    fn trusts_clock(&self) -> bool {
        self.clock.is_confirmed() || !Safeguard::ConfirmedStamps.is_on()
    }

    /// Returns the stamp for an entry that is appended now. An unconfirmed clock doesn't advance it.
    pub(crate) fn next(&self) -> u64 {
        let latest_ms = self.latest();
        let now_ms = if self.trusts_clock() { self.clock.now_ms() } else { 0 };
        if now_ms <= latest_ms {
            return latest_ms;
        }
        self.latest_ms.fetch_max(now_ms, SeqCst).max(now_ms)
    }

    /// Returns the latest stamp. One from before a reset is dropped, because it would hide all newer ones.
    fn latest(&self) -> u64 {
        let latest_ms = self.latest_ms.load(SeqCst);
        if self.is_plausible(latest_ms) {
            return latest_ms;
        }
        let now_ms = self.clock.now_ms();
        match self.latest_ms.compare_exchange(latest_ms, now_ms, SeqCst, SeqCst) {
            Ok(_) => now_ms,
            Err(newer_ms) => newer_ms,
        }
    }

    /// Keeps later stamps at or above `stamp_ms`.
    pub(crate) fn observe(&self, stamp_ms: u64) {
        if stamp_ms > self.latest()
            && self.is_plausible(stamp_ms)
            && Safeguard::CausalStamps.is_on()
        {
            self.latest_ms.fetch_max(stamp_ms, SeqCst);
        }
    }

    /// Returns `false` if the ring's time has been reset to long before `stamp_ms`.
    pub(crate) fn is_plausible(&self, stamp_ms: u64) -> bool {
        self.is_near_ring_time(stamp_ms)
            || self.jump.get().and_then(|jump| jump()).is_some_and(|ms| is_near(stamp_ms, ms))
    }

    fn is_near_ring_time(&self, stamp_ms: u64) -> bool {
        is_near(stamp_ms, self.clock.now_ms()) || !self.clock.is_confirmed()
    }

    /// Puts the latest stamp and the floor of the ring's time in front of a message, if the ring ships its logs.
    pub(crate) fn attach(&self, mut message: Vec<u8>) -> Vec<u8> {
        if self.is_on() {
            let stamp_ms = self.latest();
            let floor = self.ring_time.get().map(|clock| clock.floor()).unwrap_or_default();
            let fields = [stamp_ms, floor.resets, floor.time_ms].map(u64::to_be_bytes);
            message.splice(..0, [STAMPED].iter().chain(fields.as_flattened()).copied());
        }
        message
    }

    /// Observes the stamp of a message if it has one, and returns the rest.
    pub(crate) fn receive<'a>(&self, message: &'a [u8]) -> &'a [u8] {
        let Some((stamp_ms, floor, rest)) = split(message) else { return message };
        // If all system clocks have jumped ahead, the sender may have noticed that first. Resets are left to the clock monitor.
        if !self.is_near_ring_time(stamp_ms)
            && let Some(clock) = self.ring_time.get().filter(|it| it.floor().resets == floor.resets)
        {
            clock.raise(floor);
        }
        self.observe(stamp_ms);
        rest
    }
}

fn is_near(stamp_ms: u64, now_ms: u64) -> bool {
    stamp_ms <= now_ms.saturating_add(LEAD_MAX_MS)
}

/// The inverse of [`Stamps::attach`].
fn split(message: &[u8]) -> Option<(u64, TimeFloor, &[u8])> {
    let mut rest = message.strip_prefix(&[STAMPED])?;
    let mut next = || rest.split_off(..size_of::<u64>())?.try_into().ok().map(u64::from_be_bytes);
    let (stamp_ms, floor) = (next()?, TimeFloor { resets: next()?, time_ms: next()? });
    Some((stamp_ms, floor, rest))
}

impl Logs {
    /// Lets stamped messages advance `clock`, which must be the clock of these logs.
    pub(crate) fn share_ring_time(&self, clock: Arc<SteadyClock>, jump: Jump) {
        let _ = self.driver.stamps.jump.set(jump);
        let _ = self.driver.stamps.ring_time.set(clock);
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::ManualClock;

    use super::*;

    fn stamps(floor: TimeFloor) -> Stamps {
        let clock = Arc::new(SteadyClock::new(Arc::new(ManualClock::new(1_000))));
        clock.raise(floor);
        Stamps { ring_time: clock.clone().into(), ..Stamps::new(clock, true) }
    }

    #[test]
    fn a_stamp_far_ahead_counts_unless_it_is_from_before_a_reset() {
        let sender = stamps(TimeFloor { resets: 0, time_ms: 10 * LEAD_MAX_MS });
        for (resets, expected) in [(0, sender.next()), (1, 1_000)] {
            let receiver = stamps(TimeFloor { resets, time_ms: 0 });
            assert_eq!(receiver.receive(&sender.attach(vec![1, 7])), [1, 7]);
            assert_eq!(receiver.next(), expected);
        }
    }
}
