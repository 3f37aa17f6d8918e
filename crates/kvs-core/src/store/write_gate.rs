//! Briefly pauses all writes to a store.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

use tokio::sync::Notify;

use super::Store;

/// Every write to the engine passes this gate.
#[derive(Default)]
pub(super) struct WriteGate {
    writes: AtomicUsize,
    pauses: AtomicUsize,
    drained: Notify,
    resumed: Notify,
}

/// A write that has passed the gate. It counts as running until this is dropped.
pub(super) struct Admitted(Arc<WriteGate>);

/// Makes writes to a store wait until it is dropped; see [`Store::pause_writes`].
#[must_use = "writes resume when this is dropped"]
pub struct WritePause(Arc<WriteGate>);

impl WriteGate {
    /// Admits a write unless writes are paused.
    pub(super) fn try_admit(self: &Arc<Self>) -> Option<Admitted> {
        // Count first and check second. A pause does the opposite, so one of the two sees the other.
        self.writes.fetch_add(1, SeqCst);
        let admitted = Admitted(self.clone());
        (self.pauses.load(SeqCst) == 0).then_some(admitted)
    }

    /// Admits a write as soon as writes are not paused.
    pub(super) async fn admit(self: &Arc<Self>) -> Admitted {
        loop {
            let resumed = self.resumed.notified();
            match self.try_admit() {
                Some(admitted) => return admitted,
                None => resumed.await,
            }
        }
    }

    async fn pause(self: &Arc<Self>) -> WritePause {
        self.pauses.fetch_add(1, SeqCst);
        let pause = WritePause(self.clone());
        loop {
            let drained = self.drained.notified();
            if self.writes.load(SeqCst) == 0 {
                return pause;
            }
            drained.await;
        }
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        if self.0.writes.fetch_sub(1, SeqCst) == 1 && self.0.pauses.load(SeqCst) > 0 {
            self.0.drained.notify_waiters();
        }
    }
}

impl Drop for WritePause {
    fn drop(&mut self) {
        if self.0.pauses.fetch_sub(1, SeqCst) == 1 {
            self.0.resumed.notify_waiters();
        }
    }
}

impl Store {
    /// Makes new writes wait, and returns when the running ones have finished. The store then doesn't change until the
    /// guard is dropped. Reads continue, and pauses may overlap.
    ///
    /// ```
    /// use kvs_core::{Batch, Dba, RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let store = Store::memory();
    /// let (rows, batch) = (store.rows(RowKind::Plain), Batch::new().put("final", "2:1"));
    /// let pause = store.pause_writes().await;
    /// assert!(rows.try_write(b"cup", &batch).is_none());
    /// drop(pause);
    /// assert!(rows.try_write(b"cup", &batch).is_some());
    /// # });
    /// ```
    pub async fn pause_writes(&self) -> WritePause {
        self.gate.pause().await
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures_util::FutureExt;

    use super::*;
    use crate::dba::Dba;
    use crate::format::stored_key::RowKind;
    use crate::key::Key;

    #[tokio::test]
    async fn a_pause_starts_when_running_writes_have_finished() {
        let gate = Arc::new(WriteGate::default());
        let running = gate.admit().await;
        let mut pause = pin!(gate.pause());
        assert!(pause.as_mut().now_or_never().is_none());
        assert!(gate.try_admit().is_none());
        drop(running);
        drop(pause.await);
        assert!(gate.try_admit().is_some());
    }

    #[tokio::test]
    async fn a_write_waits_for_the_last_pause() {
        let store = Store::memory();
        let (rows, key) = (store.rows(RowKind::Plain), Key::from("cup"));
        let pauses = [store.pause_writes().await, store.pause_writes().await];
        let mut put = rows.put(&key, b"2:1".to_vec());
        for pause in pauses {
            assert!(put.as_mut().now_or_never().is_none());
            assert_eq!(rows.get(&key).await.unwrap(), None);
            drop(pause);
        }
        put.await.unwrap();
        assert!(rows.get(&key).await.unwrap().is_some());
    }
}
