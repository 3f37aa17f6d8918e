//! A value whose changes tasks can await.
//!
//! This replaces tokio's `watch` channel, which wakes its waiters in random order and so would make simulations
//! nondeterministic.

use parking_lot::Mutex;
use tokio::sync::Notify;

/// A shared value that wakes its waiters in FIFO order when it changes.
#[derive(Debug, Default)]
pub(crate) struct WatchCell<T> {
    state: Mutex<State<T>>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State<T> {
    value: T,
    version: Version,
}

/// The number of updates to a [`WatchCell`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version(u64);

impl<T: Copy> WatchCell<T> {
    pub(crate) fn new(value: T) -> Self {
        let state = State { value, version: Version::default() };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }

    pub(crate) fn get(&self) -> T {
        self.state.lock().value
    }

    /// Returns the value, and the version to pass to [`changed`](Self::changed).
    pub(crate) fn seen(&self) -> (T, Version) {
        let state = self.state.lock();
        (state.value, state.version)
    }

    /// Updates the value and wakes all waiters.
    pub(crate) fn update(&self, change: impl FnOnce(&mut T)) {
        {
            let mut state = self.state.lock();
            change(&mut state.value);
            state.version.0 += 1;
        }
        self.changed.notify_waiters();
    }

    /// Waits for an update after version `seen`.
    pub(crate) async fn changed(&self, seen: Version) {
        self.wait(|state| state.version != seen).await;
    }

    /// Waits until the value satisfies `wanted`.
    pub(crate) async fn until(&self, wanted: impl Fn(T) -> bool) {
        self.wait(|state| wanted(state.value)).await;
    }

    async fn wait(&self, is_done: impl Fn(&State<T>) -> bool) {
        loop {
            // It sees every `notify_waiters` from its creation on, without being registered.
            let changed = self.changed.notified();
            if is_done(&self.state.lock()) {
                return;
            }
            changed.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use kvs_core::env::spawn;

    use super::*;

    #[tokio::test]
    async fn waiters_wake_in_fifo_order() {
        let (cell, order) = (Arc::new(WatchCell::new(0)), Arc::new(Mutex::new(Vec::new())));
        let waiters: Vec<_> = (0..32)
            .map(|n| {
                let (cell, order) = (cell.clone(), order.clone());
                spawn(async move {
                    cell.until(|value| value == 2).await;
                    order.lock().push(n);
                })
            })
            .collect();
        for value in 1..=2 {
            tokio::task::yield_now().await;
            assert!(order.lock().is_empty());
            cell.update(|it| *it = value);
        }
        for waiter in waiters {
            waiter.await.unwrap();
        }
        assert_eq!(*order.lock(), (0..32).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn restoring_the_old_value_counts_as_a_change() {
        let cell = WatchCell::new('a');
        let (value, seen) = cell.seen();
        cell.update(|it| *it = 'b');
        cell.update(|it| *it = 'a');
        cell.changed(seen).await;
        assert_eq!(cell.get(), value);
    }
}
