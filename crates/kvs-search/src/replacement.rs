//! Atomic replacement of an index's contents.

use std::borrow::Borrow;
use std::marker::PhantomData;
use std::sync::Arc;

use serde::Serialize;
use tokio::sync::OwnedMutexGuard;

use crate::analysis::Analysis;
use crate::batch::Batch;
use crate::document::changes;
use crate::error::{Result, SearchError};
use crate::fields::Fields;
use crate::local::Local;
use crate::published::{Publisher, current};
use crate::shared::{Shared, TRIES_MAX, empty};
use crate::writer::{Indexer, Segments, changes_of};

/// A new set of documents that will replace an index's contents. See [`Index::replacement`](crate::Index::replacement).
///
/// The documents are invisible until [`publish`](Self::publish). Dropping the replacement leaves the index unchanged.
#[must_use = "a replacement has no effect until it is published"]
pub struct Replacement<T> {
    shared: Arc<Shared>,
    about: String,
    /// The index's change count when the replacement started.
    changed: u64,
    indexer: Indexer,
    scratch: ScratchDir,
    documents: PhantomData<fn() -> T>,
}

/// The scratch directory of a replacement or a rebuild. An index has at most one at a time.
pub(crate) struct ScratchDir {
    pub(crate) local: Local,
    _lock: OwnedMutexGuard<()>,
}

impl ScratchDir {
    /// Waits until the directory is free, and empties it.
    pub(crate) async fn lock(shared: &Shared) -> Result<Self> {
        let _lock = shared.replacing.clone().lock_owned().await;
        Ok(Self { local: shared.local.scratch()?, _lock })
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        if let Err(error) = self.local.clear() {
            tracing::debug!(%error, "failed to delete an index replacement's files; the next replacement will retry");
        }
    }
}

impl<T> Replacement<T> {
    pub(crate) async fn begin(shared: Arc<Shared>, fields: &Fields) -> Result<Self> {
        let (_, manifest) = current(&shared.files).await?.ok_or(SearchError::NoIndex)?;
        if let Some(followed) = manifest.followed {
            return Err(followed.refusal());
        }
        let changed = changes_of(&manifest)?;
        let (about, meta) = empty(fields, Analysis::V2, changed + 1)?;
        let scratch = ScratchDir::lock(&shared).await?;
        let indexer = Indexer::open(&shared.name, &scratch.local, fields, &meta).await?;
        Ok(Self { shared, about, changed, indexer, scratch, documents: PhantomData })
    }

    /// Atomically replaces the index's contents with the added documents.
    ///
    /// # Errors
    /// Fails with [`SearchError::Changed`] if the index was modified after the replacement started.
    pub async fn publish(self) -> Result<()> {
        let Self { shared, about, changed, indexer, scratch, .. } = self;
        let Segments { meta, names } = indexer.commit().await?.0.finish().await?;
        let (before, mut tries) = (shared.changed.mark(), 0);
        loop {
            tries += 1;
            let (id, manifest) = current(&shared.files).await?.ok_or(SearchError::NoIndex)?;
            if changes_of(&manifest)? != changed {
                return Err(SearchError::Changed);
            }
            let (files, env) = (&shared.files, &shared.env);
            let mut publisher = Publisher::replacing(files, env, id, about.clone(), meta.clone());
            match publisher.publish(meta.clone(), names.clone(), &scratch.local).await {
                // Another writer published a merge, or took over the index to write.
                Err(SearchError::Overtaken) if tries < TRIES_MAX => {}
                Err(error) => return Err(error),
                Ok(()) => break,
            }
        }
        shared.changed.raise(before, changed + 1);
        Ok(())
    }
}

impl<T: Serialize> Replacement<T> {
    /// Adds documents, replacing any with the same keys. Pass a large data set in several calls.
    ///
    /// # Errors
    /// Fails with [`SearchError::Document`] if a document can't be indexed. The replacement is then discarded.
    pub async fn put<K: Into<String>, D: Borrow<T>>(
        self,
        documents: impl IntoIterator<Item = (K, D)>,
    ) -> Result<Self> {
        let batch = Arc::new(Batch::from(changes(documents)?));
        let (indexer, refused, _) = self.indexer.add(vec![batch], None).await?;
        match refused.into_iter().flatten().next() {
            Some(error) => Err(error),
            None => Ok(Self { indexer, ..self }),
        }
    }
}
