//! The times with which log entries are stamped while the ring ships its logs.
//!
//! A restore to a time takes from each bucket the entries that are stamped up to that time. If stamps were plain clock readings,
//! that could keep the receipt of a board's closing, and lose the feed entry before it. So they come from a Lamport clock in
//! milliseconds: a node never stamps below a time that it has seen in an entry, in a forwarded command or in a reply. (See Lamport,
//! *Time, Clocks, and the Ordering of Events in a Distributed System*, 1978.)

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

use kvs_core::env::Clock;
use kvs_core::internal::simulated::Safeguard;

/// The first byte of a message that starts with a stamp. Other messages start with their version, 1.
const STAMPED: u8 = 2;
/// A stamp that is further ahead of the ring's time comes from before a reset of that time.
const LEAD_MAX_MS: u64 = 60_000;

/// A node's source of stamps.
pub(crate) struct Stamps {
    clock: Arc<dyn Clock>,
    is_on: AtomicBool,
    /// The latest stamp that this node has issued or seen.
    latest_ms: AtomicU64,
}

impl Stamps {
    pub(crate) fn new(clock: Arc<dyn Clock>, is_on: bool) -> Self {
        Self { clock, is_on: is_on.into(), latest_ms: 0.into() }
    }

    /// Returns whether the ring ships its logs.
    pub(crate) fn is_on(&self) -> bool {
        self.is_on.load(SeqCst)
    }

    pub(crate) fn set_on(&self, is_on: bool) {
        self.is_on.store(is_on, SeqCst);
    }

    /// Returns the stamp for an entry that is appended now.
    pub(crate) fn next(&self) -> u64 {
        let (now_ms, latest_ms) = (self.clock.now_ms(), self.latest_ms.load(SeqCst));
        if now_ms > latest_ms {
            return self.latest_ms.fetch_max(now_ms, SeqCst).max(now_ms);
        }
        if now_ms == latest_ms || self.is_plausible(latest_ms) {
            return latest_ms;
        }
        self.latest_ms.store(now_ms, SeqCst);
        now_ms
    }

    /// Keeps later stamps at or above `stamp_ms`.
    pub(crate) fn observe(&self, stamp_ms: u64) {
        if stamp_ms > self.latest_ms.load(SeqCst)
            && self.is_plausible(stamp_ms)
            && Safeguard::CausalStamps.is_on()
        {
            self.latest_ms.fetch_max(stamp_ms, SeqCst);
        }
    }

    /// Returns `false` if the ring's time has been reset to long before `stamp_ms`.
    pub(crate) fn is_plausible(&self, stamp_ms: u64) -> bool {
        stamp_ms <= self.clock.now_ms().saturating_add(LEAD_MAX_MS) || !self.clock.is_confirmed()
    }

    /// Puts the latest stamp in front of a message, if the ring ships its logs.
    pub(crate) fn attach(&self, mut message: Vec<u8>) -> Vec<u8> {
        if self.is_on() {
            message.splice(
                ..0,
                [STAMPED].into_iter().chain(self.latest_ms.load(SeqCst).to_be_bytes()),
            );
        }
        message
    }

    /// Observes the stamp of a message if it has one, and returns the rest.
    pub(crate) fn receive<'a>(&self, message: &'a [u8]) -> &'a [u8] {
        let stamped = message.strip_prefix(&[STAMPED]).and_then(<[u8]>::split_first_chunk);
        let Some((stamp, rest)) = stamped else { return message };
        self.observe(u64::from_be_bytes(*stamp));
        rest
    }
}
