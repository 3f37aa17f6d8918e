//! Counts the bytes of every Redis reply and JSON response while it is built.
//!
//! A short request can ask for a huge reply, so its size can't be checked afterwards. A [`ReplyBuffer`] charges one budget
//! for the whole process as it grows. Once it passes its own limit or finds that budget used up, it frees its bytes and drops
//! all further ones. Writers therefore need no checks of their own, except to end a long loop early.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, mem};

use kvs::memory::Pool;

/// A buffer grows in steps of this size. The first one is free, so a small reply is never refused.
const STEP_BYTES: usize = 64 << 10;
/// The budget as a multiple of the pool for unsent replies, so that several of the largest replies can be built at once.
const BUDGET_POOLS: usize = 4;

static REPLIES: Budget = Budget::new(|| Pool::Replies.bytes().saturating_mul(BUDGET_POOLS));
static UNLIMITED: Budget = Budget::new(|| usize::MAX);

#[derive(Debug)]
struct Budget {
    used: AtomicUsize,
    capacity: fn() -> usize,
}

impl Budget {
    const fn new(capacity: fn() -> usize) -> Self {
        Self { used: AtomicUsize::new(0), capacity }
    }
}

/// A share of the budget, released on drop.
#[derive(Debug)]
pub struct Charge {
    budget: &'static Budget,
    bytes: usize,
}

impl Charge {
    /// Charges the budget for a finished reply of `bytes`. Returns `None` if that doesn't fit.
    pub fn of(bytes: usize) -> Option<Self> {
        let mut charge = Self { budget: &REPLIES, bytes: 0 };
        charge.try_grow(bytes).then_some(charge)
    }

    /// Grows the share to cover a buffer of `length` bytes. Returns whether that succeeded.
    fn try_grow(&mut self, length: usize) -> bool {
        let more = length.next_multiple_of(STEP_BYTES).saturating_sub(STEP_BYTES + self.bytes);
        let capacity = (self.budget.capacity)();
        let add = |used: usize| used.checked_add(more).filter(|used| *used <= capacity);
        let fits = self.budget.used.try_update(Ordering::Relaxed, Ordering::Relaxed, add).is_ok();
        self.bytes += if fits { more } else { 0 };
        fits
    }

    fn release(&mut self) {
        if self.bytes > 0 {
            self.budget.used.fetch_sub(mem::take(&mut self.bytes), Ordering::Relaxed);
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.release();
    }
}

/// The reason why a reply was dropped. Its request has run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Overflow {
    /// A retry would fail too.
    #[error(
        "the reply would exceed {limit} bytes, the limit for this node's memory budget (kvs serve --memory); ask for less at a time"
    )]
    TooLarge { limit: usize },
    /// A retry may succeed.
    #[error("not enough memory for the reply; other large replies are using it")]
    NoMemory,
}

/// The bytes of one reply.
#[derive(Debug)]
pub struct ReplyBuffer {
    bytes: Vec<u8>,
    limit: usize,
    charge: Charge,
    /// Once the reply has been dropped: the reason, and the size that it would have by now.
    dropped: Option<(Overflow, usize)>,
}

impl ReplyBuffer {
    /// Creates a buffer for a reply of up to `limit` bytes.
    pub fn new(limit: usize) -> Self {
        Self::charged_to(&REPLIES, limit)
    }

    /// Creates a buffer that never overflows, for bytes whose size is already limited.
    pub fn unlimited() -> Self {
        Self::charged_to(&UNLIMITED, usize::MAX)
    }

    fn charged_to(budget: &'static Budget, limit: usize) -> Self {
        Self { bytes: Vec::new(), limit, charge: Charge { budget, bytes: 0 }, dropped: None }
    }

    /// Returns the bytes, to which the caller may append up to `more`, or `None` if the reply has been dropped.
    #[inline]
    pub fn reserve(&mut self, more: usize) -> Option<&mut Vec<u8>> {
        if self.dropped.is_some() || self.bytes.len() + more > STEP_BYTES + self.charge.bytes {
            self.grow(more)?;
        }
        self.bytes.reserve(more);
        Some(&mut self.bytes)
    }

    #[cold]
    fn grow(&mut self, more: usize) -> Option<()> {
        let length = self.len().saturating_add(more);
        let limit = self.limit.min((self.charge.budget.capacity)());
        let reason = match self.dropped {
            Some((reason, _)) => reason,
            None if length > limit => Overflow::TooLarge { limit },
            None if self.charge.try_grow(length) => return Some(()),
            None => Overflow::NoMemory,
        };
        drop(self.take());
        self.dropped = Some((reason, length));
        None
    }

    /// Returns the number of bytes written, including those that were dropped.
    pub fn len(&self) -> usize {
        self.dropped.map_or(self.bytes.len(), |(_, length)| length)
    }

    /// Fails if the reply has been dropped.
    pub fn check(&self) -> Result<(), Overflow> {
        self.dropped.map_or(Ok(()), |(reason, _)| Err(reason))
    }

    /// Returns the bytes, and resets the buffer for the next reply.
    pub fn take(&mut self) -> Vec<u8> {
        self.charge.release();
        self.dropped = None;
        mem::take(&mut self.bytes)
    }
}

impl io::Write for ReplyBuffer {
    #[inline]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.reserve(bytes.len()).ok_or(io::ErrorKind::OutOfMemory)?.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsRef<[u8]> for ReplyBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;

    fn write(buffer: &mut ReplyBuffer, steps: usize) -> Result<(), Overflow> {
        (0..steps).for_each(|_| drop(buffer.write(&[7; STEP_BYTES])));
        buffer.check()
    }

    #[test]
    fn a_reply_is_dropped_at_its_limit_and_the_next_one_is_not() {
        let limit = 3 * STEP_BYTES;
        let buffer = &mut ReplyBuffer::charged_to(&UNLIMITED, limit);
        assert_eq!(write(buffer, 3), Ok(()));
        assert_eq!(write(buffer, 2), Err(Overflow::TooLarge { limit }));
        assert_eq!((buffer.len(), buffer.take().capacity()), (5 * STEP_BYTES, 0));
        assert_eq!((write(buffer, 3), buffer.take().len()), (Ok(()), limit));
    }

    #[test]
    fn concurrent_replies_share_the_budget() {
        static BUDGET: Budget = Budget::new(|| 4 * STEP_BYTES);
        let [mut one, mut other, mut small, mut late] =
            [(); 4].map(|()| ReplyBuffer::charged_to(&BUDGET, usize::MAX));
        assert_eq!((write(&mut one, 4), write(&mut other, 2)), (Ok(()), Ok(())));
        assert_eq!((write(&mut small, 1), write(&mut other, 1)), (Ok(()), Err(Overflow::NoMemory)));
        drop(one);
        assert_eq!(write(&mut late, 4), Ok(()));
        late.take();
        assert_eq!(BUDGET.used.load(Ordering::Relaxed), 0);
    }
}
