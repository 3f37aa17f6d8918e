//! Rebuilds an index with the newest version of the text analysis, while it serves searches and writes.
//!
//! The documents of a snapshot are indexed again in a scratch directory. The rebuild then catches up with the commits
//! that happened in the meantime. Writes wait only during the last catch-up and the upload. The new index replaces the
//! old one by compare-and-swap, so a failed rebuild changes nothing.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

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

    /// Moves the index to the newest analysis. Returns `false` if it already has it.
    pub(crate) async fn rebuild(self: &Arc<Self>) -> Result<bool> {
        if self.analysis().await? != Some(Analysis::V1) {
            return Ok(false);
        }
        while self.analysis().await? == Some(Analysis::V1) {
            if !self.forward_rebuild().await? {
                self.reindex().await?;
            }
        }
        Ok(true)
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
        Box::pin(async move { self.reindex().await })
    }

    /// Replaces the index with a copy that uses the newest analysis.
    #[boxed]
    async fn reindex(self: &Arc<Self>) -> Result<()> {
        let scratch = ScratchDir::lock(self).await?;
        let snapshot = self.latest().await?;
        if snapshot.analysis == Analysis::V2 {
            return Ok(());
        }
        let (fields, local) = (snapshot.fields.clone(), &scratch.local);
        let (about, meta) = empty(&fields, Analysis::V2, 0)?;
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

#[cfg(test)]
mod tests {
    use kvs_core::engine::fs::Fs;
    use kvs_core::entity::LocalEntities;
    use kvs_core::env::Env;
    use kvs_core::file::Files;
    use kvs_core::{Durability, RowKind, Store};
    use serde_json::{Value, json};

    use super::*;
    use crate::{Fields, Index, Indexes, Search};

    async fn keys(search: Search<Value>) -> String {
        Vec::from_iter(search.await.unwrap().hits.into_iter().map(|hit| hit.key)).join("|")
    }

    /// Creates an index with the first version of the analysis.
    async fn old_index(store: &Store) -> Index<Value> {
        let entities = Arc::new(LocalEntities::new(Arc::new(store.rows(RowKind::Entity))));
        let (chunks, env) = (Arc::new(store.rows(RowKind::Chunk)), store.env());
        let files = Files::new(entities, chunks, Indexes::directory("any"), env.clone());
        let fields = Fields::new().text("title");
        let (about, meta) = empty(&fields, Analysis::V1, 0).unwrap();
        Publisher::take(&files, env, Some((&about, &meta))).await.unwrap();
        Indexes::new(store.copies(), env.clone()).open("any", files, Some(&fields)).await.unwrap()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_rebuild_keeps_concurrent_writes() {
        let temp = tempfile::tempdir().unwrap();
        let store = Store::new(Fs::open(temp.path()).unwrap(), Durability::Os, Env::system());
        let index = old_index(&store).await;
        let titled = |title: &str| (title.to_owned(), json!({ "title": title }));
        index.put(["FC東京", "Spider-Man"].map(titled)).await.unwrap();
        index.put((0..500).map(|n| titled(&format!("old {n}")))).await.unwrap();
        assert_eq!(index.analysis().await.unwrap(), Some(1));
        assert_eq!(keys(index.search("東京")).await, "");
        assert_eq!(keys(index.search_text("spiderman")).await, "Spider-Man");

        let rebuilt = index.clone();
        let (rebuild, mut writes) = (spawn(async move { rebuilt.rebuild().await }), 0);
        while writes < 500 && (writes == 0 || !rebuild.is_finished()) {
            index.put([titled(&format!("new {writes}"))]).await.unwrap();
            index.delete([format!("old {writes}")]).await.unwrap();
            writes += 1;
            assert_eq!(index.search("new").await.unwrap().total, writes);
        }
        assert!(rebuild.await.unwrap().unwrap() && !index.rebuild().await.unwrap());
        assert_eq!(index.analysis().await.unwrap(), Some(2));
        assert_eq!(keys(index.search("東京")).await, "FC東京");
        assert_eq!(index.search("new").await.unwrap().total, writes);
        assert_eq!(index.search("old").await.unwrap().total, 500 - writes);
        index.put([titled("東京都")]).await.unwrap();
        assert_eq!(index.verify().await.unwrap().documents, 503);
    }
}
