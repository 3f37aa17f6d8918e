//! The watch channel of `openraft`'s runtime.
//!
//! Tokio's channel wakes its receivers in random order, which would make simulations nondeterministic. So each receiver also waits
//! on a [`Notify`], which wakes them first, and in FIFO order.

use std::sync::Arc;

use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use tokio::sync::{Notify, watch};

pub(crate) struct FifoWatch;

pub(crate) struct Sender<T> {
    inner: watch::Sender<T>,
    waiters: Arc<Notify>,
}

pub(crate) struct Receiver<T> {
    inner: watch::Receiver<T>,
    waiters: Arc<Notify>,
}

impl Watch for FifoWatch {
    type Sender<T: Send + Sync> = Sender<T>;
    type Receiver<T: Send + Sync> = Receiver<T>;
    type Ref<'a, T: Send + 'a> = watch::Ref<'a, T>;

    fn channel<T: Send + Sync>(initial: T) -> (Sender<T>, Receiver<T>) {
        let sender = Sender { inner: watch::Sender::new(initial), waiters: Arc::default() };
        let receiver = sender.subscribe();
        (sender, receiver)
    }
}

impl<T: Send + Sync> WatchSender<FifoWatch, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        self.waiters.notify_waiters();
        self.inner.send(value).map_err(|error| SendError(error.0))
    }

    fn send_if_modified<F: FnOnce(&mut T) -> bool>(&self, modify: F) -> bool {
        self.inner.send_if_modified(|value| {
            let is_modified = modify(value);
            if is_modified {
                self.waiters.notify_waiters();
            }
            is_modified
        })
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn subscribe(&self) -> Receiver<T> {
        Receiver { inner: self.inner.subscribe(), waiters: self.waiters.clone() }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone(), waiters: self.waiters.clone() }
    }
}

impl<T> Drop for Sender<T> {
    /// The last sender closes the channel, which also wakes the receivers.
    fn drop(&mut self) {
        self.waiters.notify_waiters();
    }
}

impl<T: Send + Sync> WatchReceiver<FifoWatch, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            tokio::select! {
                biased;
                changed = self.inner.changed() => return changed.map_err(|_closed| RecvError(())),
                () = self.waiters.notified() => {}
            }
        }
    }

    fn borrow_watched(&self) -> watch::Ref<'_, T> {
        self.inner.borrow()
    }

    fn borrow_and_update(&mut self) -> watch::Ref<'_, T> {
        self.inner.borrow_and_update()
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone(), waiters: self.waiters.clone() }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::stream::FuturesUnordered;
    use futures_util::{FutureExt, StreamExt};

    use super::*;

    #[tokio::test]
    async fn receivers_wake_in_the_order_in_which_they_began_to_wait() {
        let (sender, receiver) = FifoWatch::channel(0);
        let wait = |number| {
            let mut receiver = receiver.clone();
            async move { receiver.changed().await.map(|()| number).ok() }
        };
        let mut waiting = FuturesUnordered::from_iter((0..20).map(wait));
        assert!(waiting.next().now_or_never().is_none());
        sender.send(1).unwrap();
        assert_eq!(waiting.collect::<Vec<_>>().await, Vec::from_iter((0..20).map(Some)));
    }
}
