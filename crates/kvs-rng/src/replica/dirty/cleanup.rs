//! Bounds the number of dirty keys, and deletes the rows of those that were dropped.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::{Order, Result, StoredRow};
use tokio::task::yield_now;
use tokio::time::sleep;

use super::{DirtyKeys, format};
use crate::replica::rows;

/// The interval between two checks.
const PERIOD: Duration = Duration::from_millis(500);
/// The number of rows in one deletion.
const PAGE_ROWS: usize = 4_096;

impl DirtyKeys {
    /// Sets the number of dirty keys beyond which they are given up.
    pub(crate) fn set_limit(&self, limit: u64) {
        self.limit.store(limit, Ordering::Relaxed);
    }

    /// Returns whether this replica has all its dirty keys of `chain`, or `None` if it doesn't track that chain.
    pub(crate) fn is_complete(&self, chain: u64) -> Option<bool> {
        let state = self.state.lock();
        (state.chain == Some(chain)).then_some(state.given_up != Some(chain))
    }

    /// Durably records that `chain` can't be continued, and drops all dirty keys.
    pub(crate) async fn give_up(&self, chain: u64, reason: &str) -> Result<()> {
        let mut writes = WriteSet::default();
        writes.stored(&format::given_up_key(), Some(&rows::number(chain)));
        self.store.vital().raw().write(writes).await?;
        tracing::error!(node = %self.node, reason, "gave up the records that wait for the continuous backup");
        let mut state = self.state.lock();
        state.given_up = state.given_up.max(Some(chain));
        // The keys of a later chain must stay.
        if state.chain == Some(chain) {
            state.discard(|_| true);
        }
        Ok(())
    }

    /// Enforces the limit and deletes dropped rows, until the future is dropped.
    pub(crate) async fn clean_up(self: Arc<Self>) {
        loop {
            sleep(PERIOD).await;
            if let Err(error) = self.clean_up_once().await {
                tracing::debug!(node = %self.node, %error, "could not clean up dirty keys; will retry");
            }
        }
    }

    pub(crate) async fn clean_up_once(&self) -> Result<()> {
        let chain = self.state.lock().chain;
        if let Some(chain) = chain
            && self.count() > self.limit.load(Ordering::Relaxed)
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
