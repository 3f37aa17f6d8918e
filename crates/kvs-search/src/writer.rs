//! The index writer: builds segments with tantivy and publishes them.

use std::collections::BTreeSet;
use std::sync::Arc;

use kvs_core::env::{Env, blocking};
use kvs_core::file::{FileId, Files};
use kvs_core::memory::Pool;
use kvs_macros::boxed;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Json};
use tantivy::index::SegmentMeta;
use tantivy::indexer::{IndexWriterOptions, LogMergePolicy};
use tantivy::query::AllQuery;
use tantivy::schema::Schema;
use tantivy::{FutureResult, Index, IndexWriter, TantivyDocument, Term};

use crate::analysis::{Analysis, FOR_DOCUMENTS};
use crate::batch::Batch;
use crate::directory::View;
use crate::document::{Change, FieldHandles};
use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::follow_state::FollowState;
use crate::local::Local;
use crate::published::{Manifest, Publisher, fetch};
use crate::skipped::marker_key;

/// The fraction of deleted documents at which a segment is rewritten.
const DELETED_MAX: f32 = 0.3;

/// A tantivy writer, which builds segments and merges them in the background.
pub(crate) struct Indexer {
    /// The index's name, for log messages.
    name: String,
    view: View,
    handles: FieldHandles,
    index: IndexWriter,
}

/// A change that is ready to be written.
struct Prepared {
    old: Term,
    /// The marker that an earlier version of the record has left, if that was [skipped](crate::skipped).
    old_marker: Option<Term>,
    new: Option<TantivyDocument>,
}

/// The segments of an index: tantivy's `meta.json` and the names of the files.
pub(crate) struct Segments {
    pub(crate) meta: String,
    pub(crate) names: BTreeSet<String>,
}

impl Indexer {
    /// Opens a writer on the segments that `meta` lists, which must be in `local`.
    #[boxed]
    pub(crate) async fn open(
        name: &str,
        local: &Local,
        fields: &Fields,
        meta: &str,
    ) -> Result<Self> {
        let view = View::new(local, meta)?;
        let opened = view.clone();
        let index: IndexWriter = blocking(move || {
            let options = IndexWriterOptions::builder()
                .memory_budget_per_thread(Pool::SearchWriter.bytes())
                .num_worker_threads(1)
                .num_merge_threads(1)
                .build();
            let writer = open(opened)?.writer_with_options(options)?;
            let mut policy = LogMergePolicy::default();
            policy.set_del_docs_ratio_before_merge(DELETED_MAX);
            writer.set_merge_policy(Box::new(policy));
            Ok::<_, SearchError>(writer)
        })
        .await?;
        let handles = FieldHandles::new(fields, &index.index().schema())?;
        Ok(Self { name: name.to_owned(), view, handles, index })
    }

    /// Adds the batches, each entirely or not at all. Returns an error for each rejected batch, and the new position in
    /// the followed source.
    pub(crate) async fn add(
        self,
        batches: Vec<Arc<Batch>>,
        mut followed: Option<FollowState>,
    ) -> Result<(Self, Vec<Option<SearchError>>, Option<FollowState>)> {
        blocking(move || {
            let mut refused = Vec::with_capacity(batches.len());
            for batch in batches {
                match batch.check(&mut followed) {
                    Ok(false) => {}
                    Ok(true) => drop(self.index.delete_query(Box::new(AllQuery))?),
                    Err(error) => {
                        refused.push(Some(error));
                        continue;
                    }
                }
                let ready =
                    batch.changes.iter().map(|change| self.prepare(change, followed.as_ref()));
                refused.push(match ready.collect::<Result<Vec<_>>>() {
                    Ok(ready) => {
                        ready.into_iter().try_for_each(|ready| self.write(ready))?;
                        None
                    }
                    Err(error) => Some(error),
                });
            }
            Ok((self, refused, followed))
        })
        .await
    }

    /// Applies one change to an index that follows `followed`, or nothing. Blocks.
    pub(crate) fn apply(&self, change: &Change, followed: Option<&FollowState>) -> Result<()> {
        self.write(self.prepare(change, followed)?)
    }

    /// Returns the terms to delete and the document to add. An index that follows a source can't reject a change.
    fn prepare(&self, change: &Change, followed: Option<&FollowState>) -> Result<Prepared> {
        let (old, new) = match followed {
            None => change.apply(&self.handles)?,
            Some(followed) => change.apply_lenient(&self.handles, &self.name, followed.table())?,
        };
        let marker = |_| Term::from_field_text(self.handles.key, &marker_key(change.key()));
        Ok(Prepared { old, old_marker: followed.map(marker), new })
    }

    fn write(&self, Prepared { old, old_marker, new }: Prepared) -> Result<()> {
        for term in old_marker.into_iter().chain([old]) {
            self.index.delete_term(term);
        }
        if let Some(document) = new {
            self.index.add_document(document)?;
        }
        Ok(())
    }

    /// Flushes all added documents to segments.
    #[boxed]
    pub(crate) async fn commit(mut self) -> Result<(Self, Segments)> {
        blocking(move || {
            self.index.commit()?;
            let segments = segments(&self.view, self.index.index())?;
            Ok((self, segments))
        })
        .await
    }

    /// Waits for all merges to finish.
    pub(crate) async fn finish(self) -> Result<Segments> {
        blocking(move || {
            let index = self.index.index().clone();
            self.index.wait_merging_threads()?;
            segments(&self.view, &index)
        })
        .await
    }
}

/// Returns the current segments. Retries if a concurrent merge changes them.
fn segments(view: &View, index: &Index) -> Result<Segments> {
    loop {
        let meta = view.meta();
        let names = index.load_metas()?.list_segment_files().into_iter();
        let names = names.map(|path| path.to_string_lossy().into_owned()).collect();
        view.publishing(&names);
        // The files are now protected: a later merge can't delete them before they are published.
        if view.meta() == meta {
            let names = names.into_iter().filter(|name| view.has(name)).collect();
            return Ok(Segments { meta, names });
        }
    }
}

/// The exclusive writer of an index, until another process takes over.
pub(crate) struct Writer {
    publisher: Publisher,
    indexer: Indexer,
}

impl Writer {
    /// Takes over the index `name`. The caller must keep others from downloading to `local` or opening its files.
    pub(crate) async fn take(name: &str, files: &Files, env: &Env, local: &Local) -> Result<Self> {
        let publisher = Publisher::take(files, env, None).await?;
        let manifest = publisher.manifest().1;
        fetch(files, manifest, local).await?;
        // Delete an earlier writer's unpublished files, because this writer may reuse their names.
        let (own, named) = (local.clone(), manifest.files.clone());
        blocking(move || own.clean(|name| named.contains_key(name))).await?;
        let indexer = Indexer::open(name, local, &fields_of(manifest)?, &manifest.meta).await?;
        Ok(Self { publisher, indexer })
    }

    /// Applies and publishes the batches, and returns an error for each rejected one. A failure consumes the writer,
    /// and leaves the published index unchanged unless the error's outcome is unknown.
    pub(crate) async fn write(
        self,
        batches: Vec<Arc<Batch>>,
        local: &Local,
    ) -> Result<(Self, Vec<Option<SearchError>>)> {
        let Self { mut publisher, indexer } = self;
        let followed = publisher.manifest().1.followed.clone();
        let (mut indexer, refused, followed) = indexer.add(batches, followed).await?;
        if refused.iter().any(Option::is_none) {
            let segments;
            (indexer, segments) = indexer.commit().await?;
            publisher.set_followed(followed);
            publisher.publish(segments.meta, segments.names, local).await?;
            local.publishing(BTreeSet::new());
        }
        Ok((Self { publisher, indexer }, refused))
    }

    /// Starts to rewrite each segment that has deleted documents.
    pub(crate) fn merge_deletes(&mut self) -> Result<Vec<FutureResult<Option<SegmentMeta>>>> {
        let writer = &mut self.indexer.index;
        let segments = writer.index().searchable_segment_metas()?;
        Ok(segments
            .iter()
            .filter(|it| it.has_deletes())
            .map(|it| writer.merge(&[it.id()]))
            .collect())
    }

    /// Returns whether segments are being merged.
    pub(crate) fn is_busy(&self) -> bool {
        self.indexer.view.is_busy()
    }

    /// Waits for merges and publishes their result.
    pub(crate) async fn close(self, local: &Local) -> Result<()> {
        let Self { mut publisher, indexer } = self;
        let segments = indexer.finish().await?;
        if segments.meta != publisher.manifest().1.meta {
            publisher.publish(segments.meta, segments.names, local).await?;
            local.publishing(BTreeSet::new());
        }
        Ok(())
    }

    /// Returns the manifest that this writer last published.
    pub(crate) fn manifest(&self) -> (FileId, &Manifest) {
        self.publisher.manifest()
    }
}

/// Opens a tantivy index on `view`, with our analyzers.
pub(crate) fn open(view: View) -> tantivy::Result<Index> {
    let mut index = Index::open(view)?;
    index.set_tokenizers(FOR_DOCUMENTS.clone());
    index.set_fast_field_tokenizers(FOR_DOCUMENTS.clone());
    Ok(index)
}

/// Decodes the fields in a manifest.
pub(crate) fn fields_of(manifest: &Manifest) -> Result<Fields> {
    serde_json::from_str(&manifest.about)
        .map_err(|error| kvs_core::DbaError::decode("index fields", error).into())
}

/// Returns the index's change count. Merges don't increase it.
pub(crate) fn changes_of(manifest: &Manifest) -> Result<u64> {
    #[derive(Deserialize)]
    struct Meta {
        opstamp: u64,
    }
    Ok(decode_meta::<Meta>(&manifest.meta)?.opstamp)
}

/// Raises the change count in `meta` to at least `changes`. Returns the new `meta` and its count.
pub(crate) fn with_changes(meta: &str, changes: u64) -> Result<(String, u64)> {
    let mut meta: Map<String, Json> = decode_meta(meta)?;
    let changes = meta.get("opstamp").and_then(Json::as_u64).unwrap_or(0).max(changes);
    meta.insert("opstamp".to_owned(), changes.into());
    Ok((Json::Object(meta).to_string(), changes))
}

/// Returns the index's text analysis, or `None` if it has no text fields.
pub(crate) fn analysis_of(manifest: &Manifest) -> Result<Option<Analysis>> {
    #[derive(Deserialize)]
    struct Meta {
        schema: Schema,
    }
    Ok(Analysis::of(&decode_meta::<Meta>(&manifest.meta)?.schema))
}

fn decode_meta<T: DeserializeOwned>(meta: &str) -> Result<T> {
    serde_json::from_str(meta)
        .map_err(|error| kvs_core::DbaError::decode("index segment list", error).into())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::shared::Shared;
    use crate::test_support::TestStore;

    fn named(name: &str) -> Value {
        json!({ "name": name })
    }

    /// Creates ten documents, then simulates a writer that crashes after committing an update locally but before
    /// publishing it.
    async fn interrupted(world: &TestStore) -> crate::Index<Value> {
        let index = world.index(&world.process()).await;
        index.put((0..10).map(|key| (key.to_string(), named("old")))).await.unwrap();
        let Shared { name, files, env, local, .. } = &*index.shared;
        let Writer { indexer, .. } = Writer::take(name, files, env, local).await.unwrap();
        let batch = vec![Change::put("3".to_owned(), &named("lost")).unwrap()].into();
        let (indexer, _, _) = indexer.add(vec![Arc::new(batch)], None).await.unwrap();
        indexer.commit().await.unwrap();
        index
    }

    async fn totals(index: &crate::Index<Value>) -> [u64; 3] {
        let mut totals = [0; 3];
        for (total, name) in totals.iter_mut().zip(["old", "lost", "new"]) {
            *total = index.search(name).await.unwrap().total;
        }
        totals
    }

    #[tokio::test]
    async fn an_unpublished_commit_does_not_block_writers() {
        let index = interrupted(&TestStore::new()).await;
        index.put([("3", named("new"))]).await.unwrap();
        assert_eq!(totals(&index).await, [9, 0, 1]);
    }

    #[tokio::test]
    async fn unpublished_files_are_not_mistaken_for_published_ones() {
        let world = TestStore::new();
        let index = interrupted(&world).await;
        world.index(&world.process()).await.put([("4", named("new"))]).await.unwrap();
        assert_eq!(totals(&index).await, [9, 0, 1]);
        let old = index.search("old").await.unwrap();
        assert!(old.hits.iter().all(|hit| hit.key != "4"), "{old:?}");
    }
}
