//! A value that tasks wait for.
//!
//! Not a `watch` channel of tokio: that wakes its waiters in random order, and a simulation could not
//! be replayed.

use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::Notify;

/// A value that changes, and those who wait for that; they wake in the order in which they came.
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

/// Counts the changes of a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Version(u64);

impl<T: Copy> WatchCell<T> {
    pub(crate) fn new(value: T) -> Self {
        let state = State { value, version: Version::default() };
        Self { state: Mutex::new(state), changed: Notify::new() }
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn get(&self) -> T {
        self.state().value
    }

    /// The value, and what to wait for the next one [with](Self::changed).
    pub(crate) fn seen(&self) -> (T, Version) {
        let state = self.state();
        (state.value, state.version)
    }

    /// Changes the value, and wakes all who wait.
    pub(crate) fn update(&self, change: impl FnOnce(&mut T)) {
        {
            let mut state = self.state();
            change(&mut state.value);
            state.version.0 += 1;
        }
        self.changed.notify_waiters();
    }

    /// Waits until the value has changed since it was `seen`.
    pub(crate) async fn changed(&self, seen: Version) {
        self.wait(|state| state.version != seen).await;
    }

    /// Waits until the value is one that is `wanted`.
    pub(crate) async fn until(&self, wanted: impl Fn(T) -> bool) {
        self.wait(|state| wanted(state.value)).await;
    }

    async fn wait(&self, is_over: impl Fn(&State<T>) -> bool) {
        loop {
            let mut changed = std::pin::pin!(self.changed.notified());
            changed.as_mut().enable();
            if is_over(&self.state()) {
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
    async fn waiters_wake_in_the_order_in_which_they_came() {
        let (watched, order) = (Arc::new(WatchCell::new(0)), Arc::new(Mutex::new(Vec::new())));
        let waiters: Vec<_> = (0..32)
            .map(|n| {
                let (watched, order) = (watched.clone(), order.clone());
                spawn(async move {
                    watched.until(|value| value == 2).await;
                    order.lock().unwrap().push(n);
                })
            })
            .collect();
        for value in 1..=2 {
            tokio::task::yield_now().await;
            assert!(order.lock().unwrap().is_empty());
            watched.update(|it| *it = value);
        }
        for waiter in waiters {
            waiter.await.unwrap();
        }
        assert_eq!(*order.lock().unwrap(), (0..32).collect::<Vec<_>>());
    }

    #[tokio::test]
    async fn a_change_back_is_a_change() {
        let watched = WatchCell::new('a');
        let (value, seen) = watched.seen();
        watched.update(|it| *it = 'b');
        watched.update(|it| *it = 'a');
        watched.changed(seen).await;
        assert_eq!(watched.get(), value);
    }
}
