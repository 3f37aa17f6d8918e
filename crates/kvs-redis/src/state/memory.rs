//! The memory budget for the requests and replies of all connections.
//!
//! Each connection has a small reserve, which is enough for most requests and replies, so those never wait. Anything
//! larger takes a share of a pool. Read-ahead requests have a separate pool, so that
//! clients that don't read their replies can't starve the others.

use std::sync::Arc;
use std::time::Duration;

use kvs::memory::Pool;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use crate::wire::{CommandResult, ErrorReply, RESERVED_BYTES, Response};

/// How long a large read waits for earlier replies to be sent.
const REPLIES_WAIT_MAX: Duration = Duration::from_secs(2);
/// How often it checks. Queueing on the pool would take memory away from the replies that are ready.
const REPLIES_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The cause of the error that replaces a reply for which there is no memory.
const NO_MEMORY: &str =
    "not enough memory for the reply; other replies are still waiting to be read";

/// Returns `reply` if it fits the budget or is no longer than the out-of-memory error, and that error otherwise.
pub(crate) fn reply_or_oom(reply: Response, fits: bool) -> Response {
    if fits {
        return reply;
    }
    let error = Response::from(ErrorReply::unknown(NO_MEMORY));
    if reply.len() <= error.len() { reply } else { error }
}

/// The shared pools, with one semaphore permit per byte.
#[derive(Debug)]
pub(crate) struct Memory {
    /// The pool for incoming requests, which wait for it.
    pub(crate) requests: Arc<Semaphore>,
    /// Lets one request at a time exceed that pool. Otherwise a request could be larger than the pool, or several partly
    /// received ones could wait for each other.
    pub(crate) overdraft: Arc<Semaphore>,
    /// The pool for replies and queued transactions, which are refused if it is empty.
    pub(crate) replies: Arc<Semaphore>,
    replies_bytes: usize,
    /// The pool for read-ahead requests.
    pub(crate) ahead: Arc<Semaphore>,
    /// The pool behind each [`Account`].
    subscriptions: Arc<Semaphore>,
}

impl Memory {
    /// Creates pools with the sizes that `bytes` returns, and this many `overdrafts`.
    pub(crate) fn new(bytes: impl Fn(Pool) -> usize, overdrafts: usize) -> Self {
        let pool = |pool| Arc::new(Semaphore::new(bytes(pool)));
        Self {
            requests: pool(Pool::Requests),
            overdraft: Arc::new(Semaphore::new(overdrafts)),
            replies: pool(Pool::Replies),
            replies_bytes: bytes(Pool::Replies),
            ahead: pool(Pool::ReadAhead),
            subscriptions: pool(Pool::Subscriptions),
        }
    }

    /// Waits briefly until a reply of `bytes` fits, and so do those of all other running reads, which take up to half of the
    /// pool.
    pub(crate) async fn wait_for_replies(&self, bytes: usize) {
        let needed = bytes.clamp(self.replies_bytes / 2, self.replies_bytes);
        let until = Instant::now() + REPLIES_WAIT_MAX;
        while self.replies.available_permits() < needed && Instant::now() < until {
            sleep(REPLIES_POLL_INTERVAL).await;
        }
    }
}

impl Default for Memory {
    fn default() -> Self {
        Self::new(Pool::bytes, 1)
    }
}

/// A connection's share of a pool, released on drop.
#[derive(Debug)]
pub(crate) struct Share {
    common: Arc<Semaphore>,
    permits: Option<OwnedSemaphorePermit>,
    /// While the share holds this, it covers any size.
    overdraft: Option<OwnedSemaphorePermit>,
}

impl Share {
    /// Creates an empty share of the pool `common`.
    pub(crate) fn new(common: Arc<Semaphore>) -> Self {
        Self { common, permits: None, overdraft: None }
    }

    /// Waits until the share covers `bytes`, or gets the `overdraft`. Keeps its current permits while it waits.
    pub(crate) async fn grow(&mut self, bytes: usize, overdraft: &Arc<Semaphore>) {
        let more = self.missing(bytes);
        if more > 0 && self.overdraft.is_none() {
            tokio::select! {
                biased;
                permit = self.common.clone().acquire_many_owned(more) => self.add(permit.ok()),
                permit = overdraft.clone().acquire_owned() => self.overdraft = permit.ok(),
            }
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
        if self.overdraft.is_some() && self.missing(bytes) == 0 {
            self.overdraft = None;
        }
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

/// The memory of what a connection keeps between its requests: subscriptions, watched keys, tracked prefixes and unsent
/// invalidations. Whatever a client can make grow must hold an [`Allocation`].
#[derive(Clone, Debug)]
pub(crate) struct Account(Arc<Mutex<(Share, usize)>>);

impl Account {
    pub(crate) fn new(memory: &Memory) -> Self {
        Self(Arc::new(Mutex::new((Share::new(memory.subscriptions.clone()), 0))))
    }

    /// Returns an empty allocation.
    pub(crate) fn allocation(&self) -> Allocation {
        Allocation { account: self.clone(), bytes: 0 }
    }
}

/// A part of an [`Account`], released on drop.
#[derive(Debug)]
pub(crate) struct Allocation {
    account: Account,
    bytes: usize,
}

impl Allocation {
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds `bytes`, or fails and changes nothing if the pool is used up.
    pub(crate) fn grow(&mut self, bytes: usize) -> CommandResult {
        let (share, total) = &mut *self.account.0.lock();
        if !share.try_grow(*total + bytes) {
            return Err(ErrorReply::unavailable(
                "this node's memory for subscriptions, watched keys and tracked prefixes is used up; release some, or use \
                 another node",
            ));
        }
        (*total, self.bytes) = (*total + bytes, self.bytes + bytes);
        Ok(())
    }

    /// Releases up to `bytes`.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        let ((share, total), bytes) = (&mut *self.account.0.lock(), bytes.min(self.bytes));
        (*total, self.bytes) = (*total - bytes, self.bytes - bytes);
        share.shrink(*total);
    }
}

impl Drop for Allocation {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test]
    async fn one_request_at_a_time_may_exceed_the_pool() {
        let Memory { requests, overdraft, .. } = Memory::new(|_| 1_000, 1);
        let (mut first, mut second) = (Share::new(requests.clone()), Share::new(requests));
        assert!(first.grow(1 << 20, &overdraft).now_or_never().is_some());
        assert!(first.grow(2 << 20, &overdraft).now_or_never().is_some());
        assert!(second.grow(1 << 20, &overdraft).now_or_never().is_none());
        first.shrink(0);
        assert!(second.grow(1 << 20, &overdraft).now_or_never().is_some());
    }
}
