//! An on-disk "clean" marker that proves that all writes are synced.
//!
//! A store that doesn't sync every write can't tell after a power loss whether it lost any. The marker tells it: once
//! the store has been idle for a while, it syncs and writes a marker row. The next write first deletes that row, with a
//! sync. This works like a file system's dirty bit or a RAID write-intent bitmap. Only the first write after an idle
//! period pays for a sync.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::{Priority, Store};
use crate::engine::{Engine, Io, WriteSet};
use crate::env::uncancelled;
use crate::error::Result;
use crate::options::CallOptions;

/// The marker row and its state.
pub(super) struct SyncMarker {
    key: Vec<u8>,
    value: Vec<u8>,
    /// Whether the marker is on disk. Writers hold a read lock during their write.
    is_set: RwLock<bool>,
    /// The number of writes started.
    begun: AtomicU64,
    /// The value of `begun` at the last idle check.
    seen: AtomicU64,
}

/// The guard held during a write.
pub(super) type Writing<'a> = RwLockReadGuard<'a, bool>;

impl SyncMarker {
    /// Clears the marker if it is set. Call it before an unsynced write, and hold the guard until the write is done.
    pub(super) async fn begin(&self, store: &Store) -> Result<Writing<'_>> {
        let mut writing = self.is_set.read().await;
        if *writing {
            drop(writing);
            let mut is_set = self.is_set.write().await;
            if *is_set {
                self.put(store, None).await?;
                *is_set = false;
            }
            writing = RwLockWriteGuard::downgrade(is_set);
        }
        self.begun.fetch_add(1, Ordering::Relaxed);
        Ok(writing)
    }

    /// Like `begin`, without waiting. Returns `None` if the marker is set or being set.
    pub(super) fn try_begin(&self) -> Option<Writing<'_>> {
        let writing = self.is_set.try_read().ok().filter(|is_set| !**is_set)?;
        self.begun.fetch_add(1, Ordering::Relaxed);
        Some(writing)
    }

    async fn put(&self, store: &Store, value: Option<&[u8]>) -> Result<()> {
        let mut writes = WriteSet::default();
        writes.stored(&self.key, value);
        store.poison.check()?;
        store.check_space(writes.bytes(), Priority::Freeing).await?;
        let write = move |engine: &dyn Engine, wait| engine.write(&writes, true, wait);
        store.run_as(Io::Sync, "write", &CallOptions::default(), write).await
    }

    /// Sets the marker, unless more than `begun` writes have started.
    async fn set(&self, store: &Store, begun: u64) -> Result<()> {
        // A write is in progress, so try again later.
        let Ok(mut is_set) = self.is_set.try_write() else { return Ok(()) };
        if *is_set || self.begun.load(Ordering::Relaxed) != begun {
            return Ok(());
        }
        // Also sync what an earlier process wrote.
        store.syncs.written();
        store.syncs.wait().await?;
        // Set the flag first, because a failed write may still reach the disk.
        *is_set = true;
        self.put(store, Some(&self.value)).await
    }
}

impl Store {
    /// Returns a handle with a [sync marker](Self::mark_if_synced): the stored key `key` holds `value` only while all
    /// writes through this handle and its clones are synced.
    #[must_use]
    pub fn with_synced_mark(&self, key: Vec<u8>, value: Vec<u8>) -> Self {
        let mark = SyncMarker {
            key,
            value,
            is_set: RwLock::new(false),
            begun: AtomicU64::new(0),
            seen: AtomicU64::new(0),
        };
        Self { mark: Some(Arc::new(mark)), ..self.clone() }
    }

    /// Syncs the store and sets its marker, if it has one and nothing was written since the last call. Call it
    /// periodically: the interval is how long the store must be idle before it is marked.
    ///
    /// # Errors
    /// The marker is not set. After a failed sync the store refuses all writes.
    pub async fn mark_if_synced(&self) -> Result<()> {
        let Some(mark) = &self.mark else { return Ok(()) };
        let begun = mark.begun.load(Ordering::Relaxed);
        if mark.seen.swap(begun, Ordering::Relaxed) != begun {
            return Ok(());
        }
        // Run to completion, because no write may start until the marker's state is known.
        let (store, mark) = (self.clone(), mark.clone());
        uncancelled(async move { mark.set(&store, begun).await }).await
    }
}
