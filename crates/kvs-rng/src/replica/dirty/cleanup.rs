//! Bounds the number of dirty keys, and deletes the rows of those that were dropped.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::{Order, Result, StoredRow};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::{DirtyKeys, format};

/// The number of dirty keys beyond which a node gives them up. A key counts once for each change.
const DIRTY_KEYS_MAX: u64 = 10_000_000;
/// The interval between two checks.
const PERIOD: Duration = Duration::from_millis(500);
/// The number of rows in one deletion.
const PAGE_ROWS: usize = 4_096;

impl DirtyKeys {
    /// Enforces the limit and deletes dropped rows, until the future is dropped.
    pub(crate) async fn clean_up(self: Arc<Self>) {
        loop {
            self.until_needed().await;
            sleep(PERIOD).await;
            if let Err(error) = self.clean_up_once(DIRTY_KEYS_MAX).await {
                tracing::debug!(node = %self.node, %error, "could not clean up dirty keys; will retry");
            }
        }
    }

    pub(crate) async fn clean_up_once(&self, limit: u64) -> Result<()> {
        let chain = self.state.lock().chain;
        if let Some(chain) = chain
            && self.count() > limit
        {
            self.give_up(chain, "there are too many").await?;
        }
        let has_garbage = std::mem::take(&mut self.state.lock().has_garbage);
        if !has_garbage {
            return Ok(());
        }
        let deleted = self.delete_garbage().await;
        self.state.lock().has_garbage |= deleted.is_err();
        deleted
    }

    async fn delete_garbage(&self) -> Result<()> {
        let mut rest = format::everything();
        loop {
            let page = self.store.disk().remains(rest.clone(), Order::Ascending, PAGE_ROWS).await?;
            let Some(last) = page.last() else { return Ok(()) };
            rest.0 = Bound::Excluded(last.key.clone());
            let deletes = self.garbage_among(&page);
            self.store.raw().write_unsynced(deletes).await?;
            // Neither call has to wait.
            yield_now().await;
        }
    }

    /// Returns the deletes of those `rows` that are before their queues. A row after a queue is about to be published.
    fn garbage_among(&self, rows: &[StoredRow]) -> WriteSet {
        let (state, mut deletes) = (self.state.lock(), WriteSet::default());
        for row in rows {
            let is_dropped = format::position(&row.key).is_none_or(|(bucket, number)| {
                state.queues.get(&bucket).is_some_and(|queue| number < queue.rows.start)
            });
            // Until the queues are loaded, the ring ships no records.
            if is_dropped || !state.is_loaded {
                deletes.stored(&row.key, None);
            }
        }
        deletes
    }
}
