//! Limits on forwarded messages, at the sender and at the owner.

use std::sync::Arc;

use kvs_rng::identity::NodeId;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::config::Config;
use crate::error::Cause;
use crate::limiter::{Limiter, Permit};

/// Messages up to this size don't count against the byte limit, so they never wait behind large ones.
const SMALL_BYTES_MAX: usize = 64 << 10;
/// With many calls that size is lower, so that the small messages to one node stay within this total.
const SMALL_TOTAL_BYTES_MAX: usize = 8 << 20;

/// Converts bytes to KiB, rounding up.
fn kib(bytes: usize) -> usize {
    bytes.div_ceil(1 << 10)
}

/// Returns the permits that a message of this size needs: one per KiB.
fn permits(bytes: usize) -> u32 {
    u32::try_from(kib(bytes)).unwrap_or(u32::MAX)
}

/// Per-node limits on the messages in flight, shared by all regions.
pub(super) struct OutboundLimits {
    calls_max: usize,
    messages: Arc<Limiter<NodeId>>,
    /// Limits the total size of large messages.
    kib: Arc<Limiter<NodeId>>,
}

impl OutboundLimits {
    pub(super) fn new(config: &Config) -> Self {
        let messages = Arc::new(Limiter::new(config.calls_max, "messages"));
        let kib = Limiter::new(kib(config.calls_bytes_max), "KiB of large messages");
        Self { calls_max: config.calls_max, messages, kib: Arc::new(kib) }
    }

    /// Waits until a message of `length` bytes may be sent to `node`, which accepts `accepted` calls at once. Fails at
    /// `deadline`.
    pub(super) async fn acquire(
        &self,
        node: &NodeId,
        accepted: usize,
        length: usize,
        deadline: Instant,
    ) -> Result<(Permit<NodeId>, Option<Permit<NodeId>>), Cause> {
        let small_bytes_max = SMALL_BYTES_MAX.min(SMALL_TOTAL_BYTES_MAX / self.calls_max);
        // Reserve the bytes first, so that a waiting large message doesn't occupy a call slot.
        let large = match length > small_bytes_max {
            true => Some(self.kib.acquire(node, permits(length), deadline).await?),
            false => None,
        };
        let slots = u32::try_from(self.calls_max.div_ceil(accepted.max(1))).unwrap_or(u32::MAX);
        Ok((self.messages.acquire(node, slots, deadline).await?, large))
    }
}

/// The memory budget for messages from other nodes, shared by all regions.
pub(super) struct InboundBudget {
    kib: Semaphore,
    kib_max: usize,
}

impl InboundBudget {
    pub(super) fn new(config: &Config) -> Self {
        let kib_max = kib(config.held_bytes_max);
        Self { kib: Semaphore::new(kib_max), kib_max }
    }

    /// Reserves `length` bytes, or fails immediately so that the message waits at its sender.
    pub(super) fn try_acquire(&self, length: usize) -> Result<SemaphorePermit<'_>, Cause> {
        self.kib.try_acquire_many(permits(length)).map_err(|_none_left| Cause::Busy {
            reason: format!(
                "the owner is at its limit of {} KiB of forwarded messages",
                self.kib_max
            ),
        })
    }
}
