//! An upper bound on the epochs that this node has promised, in all its buckets.
//!
//! A damaged disk can forget a promise, and the node would then accept entries from an owner that it has helped to depose.
//! Promises are too frequent to be stored twice, but their bound is a vital row, which survives such damage. After a loss, the
//! node rejects every epoch up to that bound.

use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Result, Store};
use serde::{Deserialize, Serialize};
use tokio::sync::Mutex;

use super::format;

const WHAT: &str = "bounds of promised epochs";
/// The number of take-overs of a bucket for which one write raises the bound.
const RESERVED: u64 = 1 << 10;

/// Two counters of epochs. Version 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Bounds {
    /// Higher than every promise that may have been lost.
    lost: u64,
    /// Higher than every promise.
    promised: u64,
}

pub(crate) struct EpochBounds {
    vital: StoredRows,
    /// At most the stored bound on all promises.
    promised: AtomicU64,
    writing: Mutex<()>,
}

impl EpochBounds {
    pub(crate) fn new(store: &Store) -> Self {
        Self { vital: store.vital().raw(), promised: AtomicU64::new(0), writing: Mutex::default() }
    }

    /// Raises the bound above `counter`. Call it before an epoch with that counter is promised.
    pub(crate) async fn reserve(&self, counter: u64) -> Result<()> {
        if counter < self.promised.load(Ordering::Acquire) {
            return Ok(());
        }
        let wanted = counter.saturating_add(RESERVED);
        Box::pin(self.update(|bounds| bounds.promised = bounds.promised.max(wanted))).await
    }

    /// Records that any promise so far may have been lost.
    pub(crate) async fn lose_promises(&self) -> Result<()> {
        self.update(|bounds| bounds.lost = bounds.promised).await
    }

    /// Returns a counter that is higher than that of every promise that may have been lost, or 0 if there is none.
    pub(crate) async fn lost(&self) -> Result<u64> {
        Ok(self.read().await?.lost)
    }

    async fn read(&self) -> Result<Bounds> {
        let stored = self.vital.get(format::epochs_key()).await?;
        stored.map_or(Ok(Bounds::default()), |bytes| format::decode(WHAT, &bytes))
    }

    async fn update(&self, change: impl FnOnce(&mut Bounds)) -> Result<()> {
        let _writing = self.writing.lock().await;
        let (mut bounds, mut writes) = (self.read().await?, WriteSet::default());
        change(&mut bounds);
        writes.stored(&format::epochs_key(), Some(&format::encode(WHAT, &bounds)?));
        self.vital.write(writes).await?;
        self.promised.store(bounds.promised, Ordering::Release);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_loss_covers_every_earlier_promise() {
        let store = Store::memory();
        for promised in [7, 5_000, 6_500] {
            EpochBounds::new(&store).reserve(promised).await.unwrap();
            let restarted = EpochBounds::new(&store);
            assert!(restarted.lost().await.unwrap() < promised);
            restarted.lose_promises().await.unwrap();
            assert!(restarted.lost().await.unwrap() > promised);
        }
    }

    #[test]
    fn the_format_is_stable() {
        let bounds = Bounds { lost: 2, promised: 300 };
        assert_eq!(format::encode(WHAT, &bounds).unwrap(), [1, 2, 0xAC, 2]);
    }
}
