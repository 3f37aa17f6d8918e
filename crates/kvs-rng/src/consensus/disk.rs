//! Raft's disk writes, which wait out a full disk.
//!
//! `openraft` shuts down at the first failed write, which would take this node out of the Raft group until it restarts.
//! A full disk is usually temporary, so writes are retried until space is available. To its peers, the node looks
//! stalled during that time.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Store};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::watch_cell::WatchCell;

/// The delay before a failed write is retried.
const PAUSE: Duration = Duration::from_millis(500);
/// The default time for which other engine errors are retried. An engine needs a few seconds to recover from a full
/// disk after space is freed.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// Raft's stored rows. Clones share state.
#[derive(Clone)]
pub(crate) struct Disk {
    /// Synced, and the last writes to be rejected on a full disk, because they are few and small.
    raw: StoredRows,
    store: Store,
    patience: Duration,
    waiting: Arc<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// The error that a write is currently retrying, if any.
    why: Mutex<Option<String>>,
    is_over: WatchCell<bool>,
}

impl Disk {
    pub(crate) fn new(store: &Store) -> Self {
        Self {
            raw: store.vital().raw(),
            store: store.clone(),
            patience: PATIENCE,
            waiting: Arc::default(),
        }
    }

    /// Sets how long engine errors other than a full disk are retried.
    pub(crate) fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Returns the rows for reading.
    pub(crate) fn raw(&self) -> &StoredRows {
        &self.raw
    }

    /// Applies the writes atomically and syncs them. Waits indefinitely for disk space, and for the repair of a damaged store.
    ///
    /// # Errors
    /// The store failed for another reason, or the disk was [closed](Self::close).
    pub(crate) async fn write(&self, writes: WriteSet) -> Result<(), DbaError> {
        let began = Instant::now();
        loop {
            let Err(error) = self.raw.write(writes.clone()).await else {
                if self.note(None).is_some() {
                    tracing::info!("layout consensus can write to disk again");
                }
                return Ok(());
            };
            let may_pass = match &error {
                DbaError::DiskFull { .. } | DbaError::MemoryFull { .. } => true,
                // Retrying is safe even if the write was applied, because it writes the same rows.
                DbaError::Engine { .. } => {
                    began.elapsed() < self.patience || self.store.disk().is_damaged()
                }
                _ => false,
            };
            if !may_pass || self.waiting.is_over.get() {
                return Err(error);
            }
            if self.note(Some(error.to_string())).is_none() {
                tracing::error!(%error, "layout consensus can't write to disk, so this node does not take part in \
                    it; free up disk space");
            }
            tokio::select! {
                biased;
                () = self.waiting.is_over.until(|is_over| is_over) => return Err(error),
                () = sleep(PAUSE) => {}
            }
        }
    }

    /// Returns the error that a write is currently retrying, if any.
    pub(crate) fn waits(&self) -> Option<String> {
        self.waiting.why.lock().clone()
    }

    /// Stops retrying failed writes.
    pub(crate) fn close(&self) {
        self.waiting.is_over.update(|is_over| *is_over = true);
    }

    fn note(&self, why: Option<String>) -> Option<String> {
        std::mem::replace(&mut *self.waiting.why.lock(), why)
    }
}

/// Closes a disk on drop, so that the tasks of `openraft` don't retry forever.
pub(crate) struct CloseOnDrop(pub(crate) Disk);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}
