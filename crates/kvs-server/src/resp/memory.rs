//! The memory budget for the requests and replies of all connections.
//!
//! Each connection has a small reserve, which is enough for most requests and replies, so those never wait. Anything
//! larger takes a share of a common pool. Read-ahead requests ([`inbox`](super::inbox)) have a separate pool, so that
//! clients that don't read their replies can't starve the others.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Bytes that a connection may always hold.
pub(crate) const RESERVED_BYTES: usize = 64 << 10;
/// Size of the common pool.
const COMMON_BYTES: usize = 512 << 20;
/// Size of the read-ahead pool.
pub(crate) const AHEAD_BYTES: usize = 256 << 20;
/// Size of the subscription pool, enough for about 500,000 short names.
const SUBSCRIPTION_BYTES: usize = 256 << 20;

/// The error that replaces a reply for which there is no memory.
const NO_MEMORY: &[u8] =
    b"-UNKNOWN it may have been applied: not enough memory for the reply; other replies are still waiting \
    to be read\r\n";

/// Returns `reply` if it fits the budget or is no longer than the out-of-memory error, and that error otherwise.
pub(crate) fn reply_or_oom(reply: Vec<u8>, fits: bool) -> Vec<u8> {
    if fits || reply.len() <= NO_MEMORY.len() { reply } else { NO_MEMORY.to_vec() }
}

/// The shared pools, with one semaphore permit per byte.
#[derive(Debug)]
pub(crate) struct Memory {
    /// The pool for requests and replies.
    pub(crate) common: Arc<Semaphore>,
    /// The pool for read-ahead requests.
    pub(crate) ahead: Arc<Semaphore>,
    /// The pool for the names of `ENTITY.WAIT` and of pub/sub subscriptions.
    pub(crate) subscriptions: Arc<Semaphore>,
}

impl Memory {
    /// Creates pools of these sizes in bytes.
    pub(crate) fn new(common: usize, ahead: usize, subscriptions: usize) -> Self {
        let pool = |bytes| Arc::new(Semaphore::new(bytes));
        Self { common: pool(common), ahead: pool(ahead), subscriptions: pool(subscriptions) }
    }
}

impl Default for Memory {
    fn default() -> Self {
        Self::new(COMMON_BYTES, AHEAD_BYTES, SUBSCRIPTION_BYTES)
    }
}

/// A connection's share of a pool, released on drop.
#[derive(Debug)]
pub(crate) struct Share {
    common: Arc<Semaphore>,
    permits: Option<OwnedSemaphorePermit>,
}

impl Share {
    /// Creates an empty share of the pool `common`.
    pub(crate) fn new(common: Arc<Semaphore>) -> Self {
        Self { common, permits: None }
    }

    /// Waits until the share covers `bytes`. Keeps its current permits while it waits.
    pub(crate) async fn grow(&mut self, bytes: usize) {
        let more = self.missing(bytes);
        if more > 0 {
            let permit = self.common.clone().acquire_many_owned(more).await;
            self.add(permit.ok());
        }
    }

    /// Grows the share to cover `bytes` without waiting. Returns whether that succeeded.
    pub(crate) fn try_grow(&mut self, bytes: usize) -> bool {
        let more = self.missing(bytes);
        if more > 0 {
            let permit = self.common.clone().try_acquire_many_owned(more).ok();
            let has_more = permit.is_some();
            self.add(permit);
            return has_more;
        }
        true
    }

    /// Releases the permits that aren't needed to cover `bytes`.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        if let Some(permits) = &mut self.permits {
            let needed = bytes.saturating_sub(RESERVED_BYTES);
            drop(permits.split(permits.num_permits().saturating_sub(needed)));
        }
    }

    fn missing(&self, bytes: usize) -> u32 {
        let permits = self.permits.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        // Requests and replies are far smaller than `u32::MAX` bytes.
        u32::try_from(bytes.saturating_sub(RESERVED_BYTES).saturating_sub(permits))
            .unwrap_or(u32::MAX)
    }

    fn add(&mut self, permit: Option<OwnedSemaphorePermit>) {
        match (&mut self.permits, permit) {
            (Some(permits), Some(permit)) => permits.merge(permit),
            (permits @ None, permit) => *permits = permit,
            (Some(_), None) => {}
        }
    }
}
