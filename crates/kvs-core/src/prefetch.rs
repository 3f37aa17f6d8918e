//! Tracks which entities are *cold*, so that their commands wait for the disk together.
//!
//! A command reads its rows one after another, and holds its entity's lock while it does. On a slow disk, all commands of an entity
//! would therefore share one read at a time. Prefetches and lock-free reads avoid that, but waste CPU time if the rows are cached.
//! So each read that has to wait earns its entity credit for a few of them, and an entity is cold while it has credit.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use tokio::sync::{Semaphore, SemaphorePermit};
use xxhash_rust::xxh3::xxh3_64;

/// An entity stays cold while at least one command in this many needs the disk. A forwarded command counts twice.
const CREDIT_PER_WAIT: u8 = 8;
/// The number of counters that the entities share. A collision only causes needless prefetches, or too few.
const COUNTERS: usize = 4_096;
/// The name under which every read that waits earns credit too. No entity has it.
pub(crate) const ANY_ENTITY: &[u8] = b"";

/// Tells which entities of a store are *cold*: their reads have recently waited for the disk, so prefetching their rows is worthwhile.
///
/// ```
/// use kvs_core::{Dba, RowKind, Store};
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Store::memory().rows(RowKind::Entity);
/// let prefetch = rows.prefetch().unwrap();
/// assert!(!prefetch.is_cold(b"cup"));
/// prefetch.observe(b"cup", tokio::task::yield_now()).await;
/// assert!(prefetch.try_spend(b"cup"));
/// let _slot = prefetch.slot().await;
/// # });
/// ```
pub struct Prefetch {
    credits: Box<[AtomicU8]>,
    slots: Semaphore,
}

impl Prefetch {
    /// Lets `slots` waiting commands prefetch at once.
    pub(crate) fn new(slots: usize) -> Self {
        let credits = (0..COUNTERS).map(|_| AtomicU8::new(0)).collect();
        Self { credits, slots: Semaphore::new(slots) }
    }

    /// Awaits a `read` of the entity `name`, which earns credit if it has to wait.
    pub async fn observe<T>(&self, name: &[u8], read: impl Future<Output = T>) -> T {
        let (mut read, mut is_first) = (pin!(read), true);
        poll_fn(|context| {
            let polled = read.as_mut().poll(context);
            if std::mem::take(&mut is_first) && polled.is_pending() {
                for name in [name, ANY_ENTITY] {
                    self.update(name, |credit| Some(credit.saturating_add(CREDIT_PER_WAIT)));
                }
            }
            polled
        })
        .await
    }

    /// Returns whether the entity has credit.
    pub fn is_cold(&self, name: &[u8]) -> bool {
        self.credit(name).is_some_and(|credit| credit.load(Relaxed) > 0)
    }

    /// Spends credit on one prefetch or lock-free read. Returns `false` if the entity has none.
    pub fn try_spend(&self, name: &[u8]) -> bool {
        self.update(name, |credit| credit.checked_sub(1))
    }

    /// Waits for one of the slots, which bound the memory of the commands that prefetch. They are granted in FIFO order, as locks are.
    pub async fn slot(&self) -> Option<SemaphorePermit<'_>> {
        self.slots.acquire().await.ok()
    }

    fn credit(&self, name: &[u8]) -> Option<&AtomicU8> {
        self.credits.get(xxh3_64(name) as usize % COUNTERS)
    }

    fn update(&self, name: &[u8], change: impl FnMut(u8) -> Option<u8>) -> bool {
        self.credit(name).is_some_and(|it| it.try_update(Relaxed, Relaxed, change).is_ok())
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::yield_now;

    use super::*;

    #[tokio::test]
    async fn only_reads_that_wait_make_their_entity_cold() {
        let prefetch = Prefetch::new(1);
        for (waits, earned) in [(0, 0), (1, CREDIT_PER_WAIT), (1_000, u8::MAX)] {
            prefetch.observe(b"cup", async {}).await;
            for _ in 0..waits {
                prefetch.observe(b"cup", yield_now()).await;
            }
            assert!(prefetch.is_cold(b"cup") == (waits > 0) && !prefetch.is_cold(b"league"));
            assert_eq!((0..=u8::MAX).find(|_| !prefetch.try_spend(b"cup")), Some(earned));
        }
    }
}
