//! A mark on disk that all is synced.
//!
//! A store that doesn't sync each write may have lost its last ones after a loss of power, and can't tell
//! whether there were any. Here it can: when nothing has been written for a while, all is synced, and a row
//! says so. The next write takes the row away, synced, before it is made. (Dirty bits of file systems and
//! write-intent bitmaps of disk arrays work so.) So the first write after a pause costs a sync, and those
//! that follow it nothing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::{RwLock, RwLockReadGuard, RwLockWriteGuard};

use super::Store;
use crate::engine::{Engine, WriteSet};
use crate::env::uncancelled;
use crate::error::Result;
use crate::options::CallOptions;

/// The mark, and who writes.
pub(super) struct SyncedMark {
    key: Vec<u8>,
    value: Vec<u8>,
    /// Whether it is on disk. Writers hold this for as long as they write.
    is_set: RwLock<bool>,
    /// How many writes have begun.
    begun: AtomicU64,
    /// How many that were at the last look.
    seen: AtomicU64,
}

/// A write that is under way.
pub(super) type Writing<'a> = RwLockReadGuard<'a, bool>;

impl SyncedMark {
    /// To be called before a write that isn't synced at once, and held until that is made.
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

    /// The same without waiting; `None` if the mark is there, or is being set.
    pub(super) fn try_begin(&self) -> Option<Writing<'_>> {
        let writing = self.is_set.try_read().ok().filter(|is_set| !**is_set)?;
        self.begun.fetch_add(1, Ordering::Relaxed);
        Some(writing)
    }

    async fn put(&self, store: &Store, value: Option<&[u8]>) -> Result<()> {
        let mut writes = WriteSet::default();
        writes.stored(&self.key, value);
        store.failure.check()?;
        store.check_room(writes.bytes(), true).await?;
        let write = move |engine: &dyn Engine, wait| engine.write(&writes, true, wait);
        store.run("write", &CallOptions::default(), write).await
    }

    /// Sets the mark, unless more than `begun` writes have begun by now.
    async fn set(&self, store: &Store, begun: u64) -> Result<()> {
        // Whoever writes just now is in the way, and it is tried again later.
        let Ok(mut is_set) = self.is_set.try_write() else { return Ok(()) };
        if *is_set || self.begun.load(Ordering::Relaxed) != begun {
            return Ok(());
        }
        // Also what an earlier process has written.
        store.syncs.written();
        store.syncs.wait().await?;
        // Before it is there: if this fails it may be there all the same.
        *is_set = true;
        self.put(store, Some(&self.value)).await
    }
}

impl Store {
    /// The same store, with a [mark](Self::mark_if_synced) on disk: the row `key`, a stored key, is `value`
    /// only while all that was written through this handle and its clones is synced.
    #[must_use]
    pub fn with_synced_mark(&self, key: Vec<u8>, value: Vec<u8>) -> Self {
        let mark = SyncedMark {
            key,
            value,
            is_set: RwLock::new(false),
            begun: AtomicU64::new(0),
            seen: AtomicU64::new(0),
        };
        Self { mark: Some(Arc::new(mark)), ..self.clone() }
    }

    /// Syncs everything and sets the store's mark, if it has one and nothing was written since the last
    /// call. To be called now and then; the pause between two calls is how long a store is at rest before
    /// it is marked.
    ///
    /// # Errors
    /// The mark is not set. If a sync failed the store takes no writes any more.
    pub async fn mark_if_synced(&self) -> Result<()> {
        let Some(mark) = &self.mark else { return Ok(()) };
        let begun = mark.begun.load(Ordering::Relaxed);
        if mark.seen.swap(begun, Ordering::Relaxed) != begun {
            return Ok(());
        }
        // To its end: nobody may write before it is known whether the mark is there.
        let (store, mark) = (self.clone(), mark.clone());
        uncancelled(async move { mark.set(&store, begun).await }).await
    }
}
