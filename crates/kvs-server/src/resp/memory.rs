//! What requests and replies of all clients may hold of the server's memory.
//!
//! Each connection has a little of its own, which is enough for most requests and replies: they never
//! wait for anybody. What is larger needs a share of what all have in common. Requests that are read ahead
//! ([`inbox`](super::inbox)) have memory of their own, so that clients which take no replies leave others
//! theirs.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// What a connection may always hold, in bytes.
pub(crate) const RESERVED_BYTES: usize = 64 << 10;
/// What all connections together may hold beyond that, in bytes.
const COMMON_BYTES: usize = 512 << 20;
/// The same for requests that are read ahead.
pub(crate) const AHEAD_BYTES: usize = 256 << 20;

/// What a client is told if its reply has no room.
const NO_MEMORY: &[u8] =
    b"-UNKNOWN it may have been applied: there is no memory for the answer, as others that wait to be \
    taken hold it\r\n";

/// A reply, or if it has no room the error for that. One that is no longer than the error is kept.
pub(crate) fn reply_or_oom(reply: Vec<u8>, has_room: bool) -> Vec<u8> {
    if has_room || reply.len() <= NO_MEMORY.len() { reply } else { NO_MEMORY.to_vec() }
}

/// The memory that all connections share: a permit for each byte.
#[derive(Debug)]
pub(crate) struct Memory {
    /// For requests and replies.
    pub(crate) common: Arc<Semaphore>,
    /// For requests that are read ahead.
    pub(crate) ahead: Arc<Semaphore>,
}

impl Memory {
    /// So much for requests and replies, and for requests that are read ahead.
    pub(crate) fn new(common: usize, ahead: usize) -> Self {
        Self { common: Arc::new(Semaphore::new(common)), ahead: Arc::new(Semaphore::new(ahead)) }
    }
}

impl Default for Memory {
    fn default() -> Self {
        Self::new(COMMON_BYTES, AHEAD_BYTES)
    }
}

/// A connection's share of the common memory, which it gives back when this is dropped.
#[derive(Debug)]
pub(crate) struct Share {
    common: Arc<Semaphore>,
    held: Option<OwnedSemaphorePermit>,
}

impl Share {
    /// No share yet of `common`, which has a permit for each byte.
    pub(crate) fn new(common: Arc<Semaphore>) -> Self {
        Self { common, held: None }
    }

    /// Waits until this connection may hold so many bytes. What it holds already it keeps.
    pub(crate) async fn grow(&mut self, bytes: usize) {
        let more = self.missing(bytes);
        if more > 0 {
            let permit = self.common.clone().acquire_many_owned(more).await;
            self.add(permit.ok());
        }
    }

    /// Whether this connection may hold so many bytes, at once.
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

    /// Gives back what is held beyond so many bytes.
    pub(crate) fn shrink(&mut self, bytes: usize) {
        if let Some(held) = &mut self.held {
            let needed = bytes.saturating_sub(RESERVED_BYTES);
            drop(held.split(held.num_permits().saturating_sub(needed)));
        }
    }

    fn missing(&self, bytes: usize) -> u32 {
        let held = self.held.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        // Neither a request nor replies have as many bytes as this can't count.
        u32::try_from(bytes.saturating_sub(RESERVED_BYTES).saturating_sub(held)).unwrap_or(u32::MAX)
    }

    fn add(&mut self, permit: Option<OwnedSemaphorePermit>) {
        match (&mut self.held, permit) {
            (Some(held), Some(permit)) => held.merge(permit),
            (held @ None, permit) => *held = permit,
            (Some(_), None) => {}
        }
    }
}
