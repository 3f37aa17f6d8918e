//! What the consensus writes, and what it does when the disk is full.
//!
//! `openraft` ends for good at the first write that fails, and with it this node's part in the consensus,
//! until the node is started again. A full disk passes; so its writes wait for room. Until then the node
//! is to the others as one that stands still.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Store};
use tokio::time::{Instant, sleep};

use crate::watch_cell::WatchCell;

/// The pause before a write that found no room is tried again.
const PAUSE: Duration = Duration::from_millis(500);
/// How long the engine may fail otherwise, if nothing else is said: one that has met a full disk takes some
/// seconds to recover once there is room.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);

/// The rows of the consensus. Clones are handles of the same.
#[derive(Clone)]
pub(crate) struct Disk {
    /// Its writes are synced, and are refused last on a full disk: there are few, and they are small.
    raw: StoredRows,
    patience: Duration,
    waiting: Arc<Waiting>,
}

#[derive(Default)]
struct Waiting {
    /// Why a write waits, if one does.
    why: Mutex<Option<String>>,
    is_over: WatchCell<bool>,
}

impl Disk {
    pub(crate) fn new(store: &Store) -> Self {
        Self { raw: store.vital().raw(), patience: PATIENCE, waiting: Arc::default() }
    }

    /// The same for an engine that may fail as long as that, for another reason than a full disk.
    pub(crate) fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// The rows, for reading.
    pub(crate) fn raw(&self) -> &StoredRows {
        &self.raw
    }

    /// Applies all writes or none, and syncs them. Waits for room as long as that takes.
    ///
    /// # Errors
    /// The store failed for another reason, or nobody [waits](Self::close) any more.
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
                DbaError::DiskFull { .. } => true,
                // Whether it was applied or not: the same rows are written again.
                DbaError::Engine { .. } => began.elapsed() < self.patience,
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

    /// Why a write waits at present, if one does.
    pub(crate) fn waits(&self) -> Option<String> {
        self.waiting.why.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// No write waits from now on.
    pub(crate) fn close(&self) {
        self.waiting.is_over.update(|is_over| *is_over = true);
    }

    fn note(&self, why: Option<String>) -> Option<String> {
        std::mem::replace(
            &mut *self.waiting.why.lock().unwrap_or_else(PoisonError::into_inner),
            why,
        )
    }
}

/// Closes a disk when it is dropped: the tasks of `openraft` would go on waiting.
pub(crate) struct CloseOnDrop(pub(crate) Disk);

impl Drop for CloseOnDrop {
    fn drop(&mut self) {
        self.0.close();
    }
}
