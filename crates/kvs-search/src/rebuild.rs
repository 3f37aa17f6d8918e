//! Rebuilds an index with another version of the text analysis, while it serves searches and writes.
//!
//! The documents of a snapshot are indexed again in a scratch directory. The rebuild then catches up with the commits
//! that happened in the meantime. Writes wait only during the last catch-up and the upload. The new index replaces the
//! old one by compare-and-swap, so a failed rebuild changes nothing.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use kvs_core::DbaError;
use kvs_core::env::{after, blocking, spawn};
use kvs_macros::boxed;
use tantivy::{DocAddress, DocId, SegmentReader};

use crate::analysis::Analysis;
use crate::document::Change;
use crate::error::{Result, SearchError};
use crate::local::Local;
use crate::published::{Publisher, current};
use crate::replacement::ScratchDir;
use crate::shared::{Shared, TRIES_MAX, empty};
use crate::snapshot::{Snapshot, document};
use crate::source;
use crate::writer::{Indexer, Segments, analysis_of, changes_of, with_changes};

/// The maximum number of catch-ups before writes are paused.
const CATCH_UPS_MAX: usize = 5;
/// Writes are paused once a catch-up had at most this many documents.
const BACKLOG_MAX: usize = 1_000;
/// How long a forwarded request waits for the rebuild. The caller then asks again.
const WAIT: Duration = Duration::from_secs(10);

impl Shared {
    /// Returns the index's analysis, or `None` if it has no text fields.
    pub(crate) async fn analysis(&self) -> Result<Option<Analysis>> {
        analysis_of(&current(&self.files).await?.ok_or(SearchError::NoIndex)?.1)
    }

    /// Returns the newest analysis that all nodes can read.
    pub(crate) async fn newest_analysis(&self) -> Result<Analysis> {
        source::newest_analysis(self.source.as_deref(), &self.name).await
    }

    /// Moves the index to the newest analysis. Returns `false` if it already has it.
    pub(crate) async fn rebuild(self: &Arc<Self>) -> Result<bool> {
        if self.analysis().await? != Some(Analysis::V1) {
            return Ok(false);
        }
        if self.newest_analysis().await? == Analysis::V1 {
            let (operation, on) = (
                "rebuilding an index",
                "on a ring at feature level 1; upgrade all nodes, and then run `kvs ring upgrade`",
            );
            return Err(DbaError::Unsupported { operation, on }.into());
        }
        while self.analysis().await? == Some(Analysis::V1) {
            if !self.forward_rebuild().await? {
                self.reindex(Analysis::V2).await?;
            }
        }
        Ok(true)
    }

    /// Moves the index back to the old analysis if the ring has nodes that can't read the new one.
    pub(crate) async fn downgrade(self: &Arc<Self>) -> Result<()> {
        let (used, newest) = (self.analysis().await?, self.newest_analysis().await?);
        if used > Some(newest) { self.reindex(newest).await } else { Ok(()) }
    }

    /// Starts a rebuild in the background unless one is running, and waits for it for up to [`WAIT`]. Returns the index's
    /// change count.
    pub(crate) async fn continue_rebuild(self: &Arc<Self>) -> Result<u64> {
        let mut finished = pin!(async {
            let (mut task, this) = (self.rebuilding.lock().await, self.clone());
            let running = task.get_or_insert_with(|| spawn(this.reindex_owned()));
            let result = running.await;
            *task = None;
            result.map_err(std::io::Error::other)?
        });
        let mut waited = pin!(after(WAIT));
        poll_fn(|cx| match finished.as_mut().poll(cx) {
            Poll::Pending => waited.as_mut().poll(cx).map_err(SearchError::from),
            ready => ready,
        })
        .await?;
        changes_of(&current(&self.files).await?.ok_or(SearchError::NoIndex)?.1)
    }

    /// Boxed, so that the futures of all other requests stay small.
    fn reindex_owned(self: Arc<Self>) -> Pin<Box<dyn Future<Output = Result<()>> + Send>> {
        Box::pin(async move { self.reindex(Analysis::V2).await })
    }

    /// Replaces the index with a copy that uses `analysis`.
    #[boxed]
    async fn reindex(self: &Arc<Self>, analysis: Analysis) -> Result<()> {
        let scratch = ScratchDir::lock(self).await?;
        let snapshot = self.latest().await?;
        if snapshot.analysis == analysis {
            return Ok(());
        }
        let (fields, local) = (snapshot.fields.clone(), &scratch.local);
        let (about, meta) = empty(&fields, analysis, 0)?;
        let indexer = Indexer::open(&self.name, local, &fields, &meta).await?;
        let (copy, _) = IndexCopy { indexer, of: None }.update(snapshot).await?;
        // Finish the large merges while writes continue.
        let Segments { meta, .. } = copy.indexer.commit().await?.0.finish().await?;
        let indexer = Indexer::open(&self.name, local, &fields, &meta).await?;
        let mut copy = IndexCopy { indexer, of: copy.of };
        for _ in 0..CATCH_UPS_MAX {
            let backlog;
            (copy, backlog) = copy.update(self.latest().await?).await?;
            if backlog <= BACKLOG_MAX {
                break;
            }
        }
        let indexer = self.swap(copy, about, local).await?;
        // The merge threads must stop before the scratch directory is cleared. Their result is no longer needed.
        drop(indexer.finish().await);
        Ok(())
    }

    /// Pauses this process's writes, brings `copy` up to date, and publishes it.
    async fn swap(&self, mut copy: IndexCopy, about: String, local: &Local) -> Result<Indexer> {
        let mut writer = self.writer.lock().await;
        let open = writer.take();
        blocking(move || drop(open)).await;
        self.local.disown_all();
        let (before, mut tries) = (self.changed.mark(), 0);
        loop {
            tries += 1;
            let snapshot = self.latest().await?;
            (copy, _) = copy.update(snapshot.clone()).await?;
            let (indexer, Segments { meta, names }) = copy.indexer.commit().await?;
            let (meta, changes) = with_changes(&meta, snapshot.changes + 1)?;
            let (files, env, id) = (&self.files, &self.env, snapshot.id);
            let mut publisher = Publisher::replacing(files, env, id, about.clone(), meta.clone());
            publisher.set_followed(snapshot.followed.clone());
            match publisher.publish(meta, names, local).await {
                // Another process wrote to the index.
                Err(error) if error.is_overtaken() && tries < TRIES_MAX => {
                    copy = IndexCopy { indexer, of: copy.of };
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    self.changed.raise(before, changes);
                    return Ok(indexer);
                }
            }
        }
    }
}

/// An unpublished index with the same documents as a snapshot.
struct IndexCopy {
    indexer: Indexer,
    of: Option<Arc<Snapshot>>,
}

impl IndexCopy {
    /// Applies the differences between the copied snapshot and `next`. Returns the number of documents that it indexed.
    async fn update(self, next: Arc<Snapshot>) -> Result<(Self, usize)> {
        blocking(move || {
            let Self { indexer, of } = self;
            if let Some(old) = &of {
                if old.fields != next.fields {
                    return Err(SearchError::Changed);
                }
                for address in difference(old, Some(&next)) {
                    indexer.apply(&Change::Delete { key: document(old, address)?.0 }, None)?;
                }
            }
            let mut count = 0;
            for address in difference(&next, of.as_deref()) {
                let (key, record) = document(&next, address)?;
                indexer.apply(&Change::Put { key, record }, next.followed.as_ref())?;
                count += 1;
            }
            Ok((Self { indexer, of: Some(next) }, count))
        })
        .await
    }
}

/// Returns the live documents of `snapshot` that aren't live in the same segment of `other`.
fn difference<'a>(
    snapshot: &'a Snapshot,
    other: Option<&'a Snapshot>,
) -> impl Iterator<Item = DocAddress> + 'a {
    let others = other.map(|other| other.searcher.segment_readers()).unwrap_or_default();
    (0..).zip(snapshot.searcher.segment_readers()).flat_map(move |(ordinal, segment)| {
        let same = others.iter().find(|it| it.segment_id() == segment.segment_id());
        let is_missing = move |id: &DocId| same.is_none_or(|it: &SegmentReader| it.is_deleted(*id));
        segment.doc_ids_alive().filter(is_missing).map(move |id| DocAddress::new(ordinal, id))
    })
}
