//! Per-name locks that serialize read-modify-write.

use std::collections::hash_map::Entry;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::task::coop::consume_budget;

use crate::error::{DbaError, Result};
use crate::lock_guard::Table;
use crate::options::CallOptions;
use crate::shards::Shards;

pub use crate::lock_guard::Held;

/// A table of fair async locks by name. An unlocked name takes no memory.
#[derive(Default)]
pub struct Locks {
    tables: Shards<Table>,
}

impl Locks {
    /// Locks `name`. Waiters are served in FIFO order.
    pub async fn lock(self: &Arc<Self>, name: &Arc<[u8]>) -> Held {
        // Yield occasionally, so that a loop of uncontended commands doesn't starve other tasks.
        consume_budget().await;
        loop {
            if let Some(held) = self.try_lock(name) {
                return held;
            }
            if let Some(handed_over) = self.queue_up(name)
                && let Ok(held) = handed_over.await
            {
                return held;
            }
        }
    }

    /// Locks `name` if it is free.
    ///
    /// ```
    /// use std::sync::Arc;
    /// use kvs_core::entity::Locks;
    ///
    /// let (locks, name) = (Arc::new(Locks::default()), Arc::from(*b"cup"));
    /// let held = locks.try_lock(&name);
    /// assert!(held.is_some() && locks.try_lock(&name).is_none());
    /// ```
    pub fn try_lock(self: &Arc<Self>, name: &Arc<[u8]>) -> Option<Held> {
        let shard = self.tables.of(name);
        let mut table = shard.lock();
        let Entry::Vacant(free) = table.entry(name.clone()) else { return None };
        free.insert(VecDeque::new());
        Some(Held::new(shard.clone(), name.clone()))
    }

    /// Like [`lock`](Self::lock), but fails at the deadline in `options`.
    pub async fn lock_with(
        self: &Arc<Self>,
        name: &Arc<[u8]>,
        options: &CallOptions,
    ) -> Result<Held> {
        within(options, self.lock(name)).await
    }

    /// Locks all `names` in sorted order, which prevents deadlocks.
    pub async fn lock_all(self: &Arc<Self>, names: &BTreeSet<Arc<[u8]>>) -> Vec<Held> {
        let mut held = Vec::with_capacity(names.len());
        for name in names {
            held.push(self.lock(name).await);
        }
        held
    }

    /// Waits until every lock that is currently held has been released.
    pub async fn settled(self: &Arc<Self>) {
        let mut names = BTreeSet::new();
        self.tables.lock_each().for_each(|table| names.extend(table.keys().cloned()));
        for name in names {
            drop(self.lock(&name).await);
        }
    }

    /// Joins the queue for `name`. Returns `None` if the lock has become free.
    fn queue_up(&self, name: &[u8]) -> Option<oneshot::Receiver<Held>> {
        let mut table = self.tables.lock(name);
        let waiters = table.get_mut(name)?;
        if waiters.len() == waiters.capacity() {
            // Drop cancelled waiters before the queue grows.
            waiters.retain(|waiter| !waiter.is_closed());
            waiters.reserve(waiters.len());
        }
        let (waiter, handed_over) = oneshot::channel();
        waiters.push_back(waiter);
        Some(handed_over)
    }
}

/// Awaits `locking` until the deadline in `options`.
pub(crate) async fn within<T>(
    options: &CallOptions,
    locking: impl Future<Output = T>,
) -> Result<T> {
    match options.deadline {
        None => Ok(locking.await),
        Some(deadline) => tokio::time::timeout(deadline, locking)
            .await
            .map_err(|_elapsed| DbaError::Deadline { operation: "command" }),
    }
}

#[cfg(test)]
mod tests {
    use std::task::Poll;

    use futures_util::FutureExt;
    use tokio::task::unconstrained;

    use super::*;

    fn name(number: usize) -> Arc<[u8]> {
        number.to_be_bytes().as_slice().into()
    }

    #[tokio::test]
    async fn a_lock_is_exclusive() {
        let locks = Arc::new(Locks::default());
        let (one, two) = (name(1), name(2));
        for _ in 0..2 {
            let first = locks.lock(&one).await;
            let _other = locks.lock(&two).await;
            let mut second = Box::pin(locks.lock(&one));
            let polled = std::future::poll_fn(|cx| Poll::Ready(second.as_mut().poll(cx))).await;
            assert!(polled.is_pending());
            drop(first);
            drop(second.await);
        }
    }

    #[tokio::test]
    async fn settled_waits_for_the_locks_held_at_the_call() {
        let locks = Arc::new(Locks::default());
        let (first, second) = (locks.lock(&name(1)).await, locks.lock(&name(2)).await);
        let mut settled = Box::pin(locks.settled());
        let mut is_settled = async || {
            std::future::poll_fn(|cx| Poll::Ready(settled.as_mut().poll(cx).is_ready())).await
        };
        assert!(!is_settled().await);
        drop(second);
        assert!(!is_settled().await);
        // Locks taken later are not waited for.
        let _third = locks.lock(&name(3)).await;
        drop(first);
        assert!(is_settled().await);
    }

    #[tokio::test]
    async fn waiters_are_served_in_order_despite_cancellations() {
        let (locks, name) = (Arc::new(Locks::default()), name(1));
        let held = locks.lock(&name).await;
        let mut waiters = [(); 4].map(|()| Box::pin(locks.lock(&name)));
        assert!(waiters.iter_mut().all(|waiter| waiter.now_or_never().is_none()));
        let [cancelled_early, cancelled_on_handover, third, mut last] = waiters;
        drop((cancelled_early, held, cancelled_on_handover));
        assert!(locks.try_lock(&name).is_none() && last.as_mut().now_or_never().is_none());
        drop(third.now_or_never().unwrap());
        drop(last.now_or_never().unwrap());
    }

    #[tokio::test]
    async fn cancelled_waiters_take_bounded_memory() {
        let (locks, name) = (Arc::new(Locks::default()), name(1));
        let held = locks.lock(&name).await;
        for _ in 0..1_000 {
            assert!(unconstrained(locks.lock(&name)).now_or_never().is_none());
        }
        assert!(locks.tables.lock(&name)[&name].len() < 10);
        drop(held);
        assert!(locks.tables.lock(&name).is_empty());
    }
}
