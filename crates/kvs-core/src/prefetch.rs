//! Decides when rows are worth reading before a command needs them.
//!
//! A command reads its rows one after another, and holds its entity's lock while it does. On a slow disk, all commands of an entity
//! would therefore share one read at a time. Prefetching reads those rows concurrently, but wastes CPU time if they are cached. So
//! each read that has to wait earns a few prefetches, and a store whose data is cached makes none.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use tokio::sync::{Semaphore, SemaphorePermit};

/// Prefetching continues while at least one command in this many needs the disk.
const CREDIT_PER_WAIT: u32 = 8;
/// Prefetching stops after this many commands that needed no disk.
const CREDIT_MAX: u32 = 256;

/// A store's allowance of prefetches.
pub struct Prefetch {
    credit: AtomicU32,
    slots: Semaphore,
}

impl Prefetch {
    /// Creates the allowance of a store that lets `slots` waiting commands prefetch at once.
    pub(crate) fn new(slots: usize) -> Self {
        Self { credit: AtomicU32::new(0), slots: Semaphore::new(slots) }
    }

    /// Records that a read has to wait for the disk.
    pub(crate) fn record_wait(&self) {
        let earn = |credit| (credit < CREDIT_MAX).then(|| CREDIT_MAX.min(credit + CREDIT_PER_WAIT));
        let _ = self.credit.fetch_update(Relaxed, Relaxed, earn);
    }

    /// Returns whether a prefetch is worthwhile now, and if so counts it.
    pub fn try_begin(&self) -> bool {
        self.credit.fetch_update(Relaxed, Relaxed, |credit| credit.checked_sub(1)).is_ok()
    }

    /// Waits for one of the slots, which bound the memory of the commands that prefetch. They are granted in FIFO order, as locks are.
    pub async fn slot(&self) -> Option<SemaphorePermit<'_>> {
        self.slots.acquire().await.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_reads_that_wait_earn_prefetches() {
        let prefetch = Prefetch::new(1);
        for (waits, earned) in [(0, 0), (1, CREDIT_PER_WAIT), (1_000, CREDIT_MAX)] {
            (0..waits).for_each(|_| prefetch.record_wait());
            assert_eq!((0..).find(|_| !prefetch.try_begin()), Some(earned));
        }
    }
}
