//! The times with which log entries are stamped while the ring ships its logs.
//!
//! A restore to a time takes from each bucket the entries that are stamped up to that time. If stamps were plain clock readings,
//! that could keep the receipt of a board's closing, and lose the feed entry before it. So they come from a Lamport clock in
//! milliseconds: a node never stamps below a time that it has seen in an entry or in a message. (See Lamport, *Time, Clocks, and the
//! Ordering of Events in a Distributed System*, 1978.)
//!
//! Only a confirmed time may date a write. A node that has just started refuses writes until it has one.
//!
//! A stamp far ahead of a node's time is either from before a reset, and must be ignored, or from after a jump of the ring's time
//! that the node hasn't noticed yet. An entry doesn't say which, but a [`Header`] does. No entry travels
//! without one: it is in front of each batch of log messages, and in each write of the logs to disk.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};

use kvs_core::env::{Clock, SteadyClock, TimeFloor};
use kvs_core::internal::simulated::Safeguard;
use kvs_core::{Order, Result};

use crate::layout::Layout;
use crate::log::disk::format;
use crate::log::{Logs, error};

/// The first byte of a [`Header`]. Other messages start with their version, 1.
const STAMPED: u8 = 2;
/// A stamp that is further ahead of the ring's time comes from before a reset of that time.
const LEAD_MAX_MS: u64 = 60_000;

/// Returns the system time if it has jumped ahead, and the node can't tell yet whether the ring's time has too.
type Jump = Box<dyn Fn() -> Option<u64> + Send + Sync>;

/// A node's latest stamp, with the floor of the ring's time that justifies it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    stamp_ms: u64,
    floor: TimeFloor,
}

impl Header {
    pub(crate) fn to_bytes(self) -> Vec<u8> {
        let fields = [self.stamp_ms, self.floor.resets, self.floor.time_ms].map(u64::to_be_bytes);
        [[STAMPED].as_slice(), fields.as_flattened()].concat()
    }

    /// Returns the header at the start of `bytes` if there is one, and the rest.
    fn split(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let mut rest = bytes.strip_prefix(&[STAMPED])?;
        let mut next =
            || rest.split_off(..size_of::<u64>())?.try_into().ok().map(u64::from_be_bytes);
        let (stamp_ms, floor) = (next()?, TimeFloor { resets: next()?, time_ms: next()? });
        Some((Self { stamp_ms, floor }, rest))
    }
}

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
    /// Creates a source that is off until it [follows](Self::follow) a layout.
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        let (ring_time, jump, is_on, latest_ms) = Default::default();
        Self { clock, ring_time, jump, is_on, latest_ms }
    }

    /// Returns a source for a ring without a backup.
    #[cfg(test)]
    pub(crate) fn off() -> Arc<Self> {
        Arc::new(Self::new(Arc::new(kvs_core::env::ManualClock::new(0))))
    }

    /// Returns whether the ring ships its logs.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(SeqCst)
    }

    /// Switches stamps on or off, as `layout` requires.
    pub(crate) fn follow(&self, layout: &Layout) {
        self.is_on.store(layout.shipping().is_on, SeqCst);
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
        is_near(stamp_ms, self.clock.now_ms())
            || !self.clock.is_confirmed()
            || self.jump.get().and_then(|jump| jump()).is_some_and(|ms| is_near(stamp_ms, ms))
    }

    fn header(&self) -> Header {
        // In this order, the floor is at least the one that made the stamp plausible.
        let stamp_ms = self.latest();
        let floor = self.ring_time.get().map(|clock| clock.floor()).unwrap_or_default();
        Header { stamp_ms, floor }
    }

    /// Puts a header in front of a message, if the ring ships its logs.
    pub(crate) fn attach(&self, mut message: Vec<u8>) -> Vec<u8> {
        if self.is_on() {
            message.splice(..0, self.header().to_bytes());
        }
        message
    }

    /// Like [`attach`](Self::attach), for a batch of log messages.
    pub(crate) fn attach_to_log(&self, messages: Vec<u8>) -> Vec<u8> {
        if self.is_on() { self.attach(messages) } else { messages }
    }

    /// Returns the header for a write of the logs to disk. There is none before the stored ones [are read](Logs::share_ring_time).
    pub(crate) fn header_to_store(&self) -> Option<Header> {
        (self.is_on() && self.ring_time.get().is_some()).then(|| self.header())
    }

    /// Observes the header of a message if it has one, and returns the rest.
    pub(crate) fn receive<'a>(&self, message: &'a [u8]) -> &'a [u8] {
        let Some((Header { stamp_ms, floor }, rest)) = Header::split(message) else {
            return message;
        };
        // An unconfirmed time may still go back to the floor.
        if !(self.clock.is_confirmed() && is_near(stamp_ms, self.clock.now_ms()))
            && let Some(clock) = self.ring_time.get()
        {
            // If the ring's time has jumped ahead, the sender has noticed that first. Resets are left to the clock monitor.
            let resets = clock.floor().resets;
            if floor.resets == resets {
                clock.raise(floor);
            } else if floor.resets < resets {
                return rest;
            }
        }
        self.observe(stamp_ms);
        rest
    }
}

fn is_near(stamp_ms: u64, now_ms: u64) -> bool {
    stamp_ms <= now_ms.saturating_add(LEAD_MAX_MS)
}

impl Logs {
    /// Returns `false` while writes are refused because their stamps might be wrong.
    pub(crate) fn can_stamp(&self) -> bool {
        self.driver.stamps.check_time().is_ok()
    }

    /// Lets headers advance `clock`, which must be the clock of these logs. It starts with those that the last run has stored.
    pub(crate) async fn share_ring_time(&self, clock: Arc<SteadyClock>, jump: Jump) -> Result<()> {
        let stamps = &self.driver.stamps;
        if stamps.is_on() {
            for Header { stamp_ms, floor } in self.stored_headers().await? {
                clock.raise(floor);
                if floor.resets == clock.floor().resets {
                    stamps.observe(stamp_ms);
                }
            }
        }
        let _ = stamps.jump.set(jump);
        let _ = stamps.ring_time.set(clock);
        Ok(())
    }

    /// Reads the header that each lane has written last.
    async fn stored_headers(&self) -> Result<Vec<Header>> {
        let all = format::all_stamps();
        let rows = match self.driver.rows.scan(all, Order::Ascending, usize::MAX, usize::MAX).await
        {
            // The other members still know the time.
            Err(error) if error.is_damage() => Vec::new(),
            rows => rows?,
        };
        Ok(rows.iter().filter_map(|row| Some(Header::split(&row.value)?.0)).collect())
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::env::ManualClock;

    use super::*;

    fn stamps(floor: TimeFloor) -> Stamps {
        let clock = Arc::new(SteadyClock::new(Arc::new(ManualClock::new(1_000))));
        clock.raise(floor);
        Stamps { ring_time: clock.clone().into(), is_on: true.into(), ..Stamps::new(clock) }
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

    #[test]
    fn a_stamp_from_before_a_reset_hides_no_newer_one() {
        let stamps = stamps(TimeFloor { resets: 0, time_ms: 10 * LEAD_MAX_MS });
        assert_eq!(stamps.next(), 10 * LEAD_MAX_MS);
        stamps.ring_time.get().unwrap().raise(TimeFloor { resets: 1, time_ms: 0 });
        stamps.observe(1_500);
        assert_eq!(stamps.next(), 1_500);
    }

    #[test]
    fn the_format_is_stable() {
        let header = Header { stamp_ms: 0x104, floor: TimeFloor { resets: 2, time_ms: 0x103 } };
        let bytes = b"\x02\0\0\0\0\0\0\x01\x04\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\x01\x03";
        assert_eq!(header.to_bytes(), bytes);
        assert_eq!(Header::split(bytes), Some((header, [].as_slice())));
        assert_eq!(Header::split(&bytes[..24]), None);
        assert_eq!(format::stamp_key(1), [kvs_core::RowKind::Log as u8, 3, 1]);
    }
}
