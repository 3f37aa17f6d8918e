//! The state that all handles to an index share within a process, including its cached snapshot.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::DbaError;
use kvs_core::env::{Background, Env, blocking, spawn};
use kvs_core::file::{FileError, Files};
use kvs_macros::{SendSync, boxed};
use parking_lot::Mutex;
use tantivy::ReloadPolicy;
use tokio::runtime::Handle;
use tokio::sync::{Mutex as AsyncMutex, Semaphore};
use tokio::task::JoinHandle;

use crate::analysis::Analysis;
use crate::batch::PendingBatch;
use crate::directory::View;
use crate::document::FieldHandles;
use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::follow_state::FollowState;
use crate::local::Local;
use crate::published::{current, fetch, newest};
use crate::request::Remote;
use crate::skipped;
use crate::snapshot::Snapshot;
use crate::sort::ByKey;
use crate::source::Source;
use crate::watermark::{Watermark, WriteTracker};
use crate::writer::{Writer, changes_of, fields_of, open};

/// How far a search may lag behind other processes' commits.
const LAG: Duration = Duration::from_secs(1);
/// The age at which a snapshot is refreshed in the background, so that searches don't have to wait.
const REFRESH_AGE: Duration = Duration::from_millis(500);
/// The maximum number of attempts when losing to concurrent writers.
pub(crate) const TRIES_MAX: usize = 20;
/// The maximum number of concurrent searches in one process. Further searches wait.
pub(crate) const SEARCHES_MAX: usize = 16;

/// The per-process state of an index.
#[derive(SendSync)]
pub(crate) struct Shared {
    pub(crate) name: String,
    /// Where requests are forwarded, if anywhere.
    pub(crate) remote: Option<Arc<dyn Remote>>,
    pub(crate) source: Option<Arc<dyn Source>>,
    pub(crate) files: Files,
    pub(crate) env: Env,
    pub(crate) local: Local,
    pub(crate) searches: Arc<Semaphore>,
    /// The open writer, locked for each commit.
    pub(crate) writer: AsyncMutex<Option<Writer>>,
    /// Batches queued for the next commit.
    pub(crate) pending: Mutex<VecDeque<PendingBatch>>,
    /// How long the writer stays open without writes, before `closer` closes it.
    pub(crate) idle: Duration,
    /// The minimum interval between commits. `committed` is the time of the last one.
    pub(crate) pause: Duration,
    pub(crate) committed: Mutex<Option<Duration>>,
    pub(crate) closer: Mutex<Option<Background>>,
    pub(crate) changed: WriteTracker,
    /// Held while downloading or deleting local files.
    pub(crate) copying: AsyncMutex<()>,
    /// Held while a replacement is being built.
    pub(crate) replacing: Arc<AsyncMutex<()>>,
    /// The rebuild that another process asked for, until that process learns the result.
    pub(crate) rebuilding: AsyncMutex<Option<JoinHandle<Result<()>>>>,
    /// Held while indexing the source's changes. Stores the time at which the last catch-up started.
    pub(crate) following: AsyncMutex<Option<Duration>>,
    pub(crate) snapshot: Mutex<Option<CachedSnapshot>>,
}

/// The cached snapshot, and when it was last known to be current.
pub(crate) struct CachedSnapshot {
    checked_at: Duration,
    /// This process's write watermark at that time.
    mark: Watermark,
    snapshot: Arc<Snapshot>,
    /// The background refresh, if one was started.
    refreshing: Option<JoinHandle<()>>,
}

impl Shared {
    /// Returns a snapshot that is at most [`LAG`] old, includes this process's writes, and has at least `changes`
    /// changes. While the store is unavailable, the age limit doesn't apply.
    pub(crate) async fn load(self: &Arc<Self>, changes: u64) -> Result<Arc<Snapshot>> {
        if let Some(snapshot) = self.cached(changes) {
            return Ok(snapshot);
        }
        let _copying = self.copying.lock().await;
        match self.cached(changes) {
            Some(snapshot) => Ok(snapshot),
            None => self.refresh(changes).await,
        }
    }

    /// Returns a snapshot with every commit that any process has finished. Fails while the store is unavailable.
    pub(crate) async fn latest(&self) -> Result<Arc<Snapshot>> {
        let _copying = self.copying.lock().await;
        // No cached snapshot has this many changes, so none is used as a fallback.
        self.refresh(u64::MAX).await
    }

    /// Returns whether the index exists, with the same staleness rules as [`load`](Self::load).
    pub(crate) async fn exists(self: &Arc<Self>) -> Result<bool> {
        if self.cached(0).is_some() {
            return Ok(true);
        }
        match newest(&self.files).await {
            Err(error) => self.fall_back(0, error.into()).map(|_| true),
            Ok(newest) => Ok(newest.is_some()),
        }
    }

    /// Returns the cached snapshot if it is recent enough. With a commit interval, also refreshes it in the background
    /// before it gets too old, so that a steady stream of searches never waits for other nodes.
    fn cached(self: &Arc<Self>, changes: u64) -> Option<Arc<Snapshot>> {
        let mut cache = self.snapshot.lock();
        let cache = cache.as_mut().filter(|cache| self.is_fresh_enough(cache, changes))?;
        let age = self.env.clock.monotonic().saturating_sub(cache.checked_at);
        let is_refreshing =
            cache.refreshing.as_ref().is_some_and(|refreshing| !refreshing.is_finished());
        if age >= LAG && !is_refreshing {
            return None;
        }
        let may_refresh = !self.pause.is_zero() && Handle::try_current().is_ok();
        if age >= REFRESH_AGE && !is_refreshing && may_refresh {
            let this = self.clone();
            cache.refreshing = Some(spawn(async move {
                let _copying = this.copying.lock().await;
                if let Err(error) = this.refresh(0).await {
                    tracing::debug!(%error, "background index refresh failed; the next search will retry");
                }
            }));
        }
        Some(cache.snapshot.clone())
    }

    /// Returns whether the snapshot has at least `changes` changes and all of this process's writes.
    fn is_fresh_enough(&self, cache: &CachedSnapshot, changes: u64) -> bool {
        self.changed.is_at(cache.mark) && cache.snapshot.changes >= changes
    }

    /// Checks the manifest, and loads a new snapshot if it changed. The caller holds `copying`.
    #[boxed]
    async fn refresh(&self, changes: u64) -> Result<Arc<Snapshot>> {
        let mut tries = 0;
        loop {
            tries += 1;
            let (checked_at, mark) = (self.env.clock.monotonic(), self.changed.mark());
            let known = self.snapshot.lock().as_ref().map(|cache| cache.snapshot.clone());
            let snapshot = match self.published(known).await {
                Ok(snapshot) => snapshot,
                // The index changed during the download.
                Err(error) if error.is_overtaken() && tries < TRIES_MAX => continue,
                Err(SearchError::NoIndex) => {
                    self.unload();
                    return Err(SearchError::NoIndex);
                }
                Err(error) => return self.fall_back(changes, error),
            };
            let mut cache = self.snapshot.lock();
            // If this process wrote in the meantime, the snapshot is only good for the current caller.
            if self.changed.is_at(mark) {
                *cache = Some(CachedSnapshot {
                    checked_at,
                    mark,
                    snapshot: snapshot.clone(),
                    refreshing: None,
                });
            }
            return Ok(snapshot);
        }
    }

    /// Returns the published snapshot, reusing `known` if it is still current.
    async fn published(&self, known: Option<Arc<Snapshot>>) -> Result<Arc<Snapshot>> {
        if let Some(known) = known
            && newest(&self.files).await? == Some(known.id)
        {
            return Ok(known);
        }
        self.read().await
    }

    /// Falls back to the cached snapshot if the store is temporarily unavailable and the snapshot has enough changes.
    /// Local failures such as a full disk may persist, so they are returned to the caller.
    fn fall_back(&self, changes: u64, error: SearchError) -> Result<Arc<Snapshot>> {
        let is_unavailable = match &error {
            SearchError::File(FileError::Dba(DbaError::DiskFull { .. })) => false,
            SearchError::File(error) => error.is_retryable(),
            _ => false,
        };
        let mut cache = self.snapshot.lock();
        match cache.as_mut() {
            Some(cache) if is_unavailable && self.is_fresh_enough(cache, changes) => {
                tracing::debug!(%error, "the store is unavailable; searching a cached snapshot of the index");
                cache.checked_at = self.env.clock.monotonic();
                Ok(cache.snapshot.clone())
            }
            _ => Err(error),
        }
    }

    /// Drops the cached snapshot, so that the next search loads the index again.
    pub(crate) fn unload(&self) {
        let mut cache = self.snapshot.lock();
        self.changed.invalidate();
        *cache = None;
    }

    /// Discards all cached state, because the index was dropped or recreated.
    pub(crate) async fn reset_cache(&self) {
        self.unload();
        self.changed.forget();
        *self.following.lock().await = None;
    }

    /// Deletes the local copy of a dropped index.
    pub(crate) async fn forget(&self) -> Result<()> {
        let (writer, local) = (self.writer.lock().await.take(), self.local.clone());
        self.reset_cache().await;
        blocking(move || {
            drop(writer);
            local.clear()
        })
        .await
    }

    async fn read(&self) -> Result<Arc<Snapshot>> {
        let (id, manifest) = current(&self.files).await?.ok_or(SearchError::NoIndex)?;
        fetch(&self.files, &manifest, &self.local).await?;
        let (fields, changes, local) =
            (fields_of(&manifest)?, changes_of(&manifest)?, self.local.clone());
        blocking(move || {
            let index = open(View::new(&local, &manifest.meta)?)?;
            let reader = index.reader_builder().reload_policy(ReloadPolicy::Manual).try_into()?;
            local.clean(|name| manifest.files.contains_key(name))?;
            let (handles, searcher) =
                (FieldHandles::new(&fields, &index.schema())?, reader.searcher());
            let followed = manifest.followed;
            let hashes = followed.as_ref().and_then(FollowState::hashes).transpose()?;
            let markers = match followed {
                Some(_) => skipped::markers(&handles).count(&searcher)? as u64,
                None => 0,
            };
            let bytes: u64 = manifest.files.values().map(|part| part.bytes).sum();
            Ok(Arc::new(Snapshot {
                id,
                changes,
                analysis: Analysis::of(searcher.schema()).unwrap_or(Analysis::V1),
                fields,
                followed,
                hashes,
                handles,
                document_bytes: bytes / searcher.num_docs().max(1),
                keys: ByKey::new(&searcher)?,
                markers,
                searcher,
            }))
        })
        .await
    }
}

/// Returns the field list and tantivy's `meta.json` for an empty index with `opstamp` changes.
pub(crate) fn empty(fields: &Fields, analysis: Analysis, opstamp: u64) -> Result<(String, String)> {
    let failed = |error: serde_json::Error| SearchError::Io(error.into());
    let mut meta = tantivy::IndexMeta::with_schema(fields.schema(analysis)?);
    meta.opstamp = opstamp;
    let about = serde_json::to_string(fields).map_err(failed)?;
    Ok((about, serde_json::to_string(&meta).map_err(failed)?))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use tokio::sync::oneshot;
    use tokio::time::timeout;

    use super::*;
    use crate::Index;
    use crate::test_support::{Fault, TestStore};

    /// Any nonzero commit interval enables background refreshes.
    const PAUSE: Duration = Duration::from_nanos(1);
    /// A timeout that only a hang can reach.
    const SOON: Duration = Duration::from_secs(60);

    async fn put(index: &Index<Value>, name: &str) {
        index.put([(name, json!({ "name": name }))]).await.unwrap();
    }

    async fn total(index: &Index<Value>) -> u64 {
        let found = timeout(SOON, index.search("*")).await;
        found.expect("the search blocked on the store").unwrap().total
    }

    #[tokio::test]
    async fn searches_work_while_the_store_is_unavailable() {
        let (world, clock) = TestStore::with_clock();
        let (process, indexes) = (world.process(), world.indexes().pause(PAUSE));
        put(&world.index(&process).await, "saka").await;
        let open = || indexes.open::<Value>("test", world.files(&process), None);
        assert_eq!(total(&open().await.unwrap()).await, 1);
        process.inject(1, Fault::Crash { happens: false });
        for age in [REFRESH_AGE, LAG, 60 * LAG, Duration::ZERO] {
            clock.advance(age);
            assert_eq!(total(&open().await.unwrap()).await, 1, "{age:?}");
        }
        let full = DbaError::DiskFull { path: "copies".into(), free: 0, reserve: 1 };
        assert!(open().await.unwrap().shared.fall_back(0, full.into()).is_err());
    }

    #[tokio::test]
    async fn snapshots_refresh_in_the_background() {
        let (world, clock) = TestStore::with_clock();
        let (process, indexes) = (world.process(), world.indexes().pause(PAUSE));
        let elsewhere = world.index(&world.process()).await;
        put(&elsewhere, "saka").await;
        let index = indexes.open("test", world.files(&process), None).await.unwrap();
        assert_eq!(total(&index).await, 1);
        let (answer, answered) = oneshot::channel::<()>();
        let waits = async move { answered.await.unwrap_or_default() };
        process.inject(1, Fault::Pause(Box::pin(waits)));
        put(&elsewhere, "rice").await;
        for age in [REFRESH_AGE, 60 * LAG] {
            clock.advance(age);
            assert_eq!(total(&index).await, 1, "{age:?}");
        }
        answer.send(()).unwrap();
        while total(&index).await < 2 {
            tokio::task::yield_now().await;
        }
    }

    #[tokio::test]
    async fn an_index_recreated_by_another_process_is_cached_normally() {
        let (world, clock) = TestStore::with_clock();
        let process = world.process();
        let index = world.index(&process).await;
        for name in ["saka", "rice", "white"] {
            put(&index, name).await;
        }
        assert_eq!(total(&index).await, 3);
        assert!(world.indexes().remove("test", &world.files(&world.process())).await.unwrap());
        put(&world.index(&world.process()).await, "havertz").await;
        put(&index, "saliba").await;
        assert_eq!(total(&index).await, 2);
        clock.advance(LAG);
        assert_eq!(total(&index).await, 2);
        let checked_at = process.commands();
        assert_eq!((total(&index).await, process.commands()), (2, checked_at));
    }
}
