//! Removes deleted documents from an index's files. Until a merge rewrites their segment, they are only marked as deleted.

use std::sync::Arc;

use kvs_core::env::blocking;

use crate::error::{Result, SearchError};
use crate::published::current;
use crate::request::Request;
use crate::shared::Shared;

impl Shared {
    /// Rewrites the segments with deleted documents if this process writes the index, and deletes the local copies of old segments.
    pub(crate) async fn purge(self: &Arc<Self>) -> Result<()> {
        if !self.is_standby() && self.forward(&Request::probe()).await?.is_none() {
            self.follow(true).await?;
            if self.latest().await?.searcher.segment_readers().iter().any(|it| it.has_deletes()) {
                self.merge_deletes().await?;
            }
            self.files.cleanup().await?;
        }
        let _copying = self.copying.lock().await;
        let (_, manifest) = current(&self.files).await?.ok_or(SearchError::NoIndex)?;
        let local = self.local.clone();
        self.unload();
        blocking(move || local.clean(|name| manifest.files.contains_key(name))).await
    }

    /// Writes continue during the merges.
    async fn merge_deletes(self: &Arc<Self>) -> Result<()> {
        let mut open = self.writer.lock().await;
        let mut writer = match open.take() {
            Some(writer) => writer,
            None => self.take().await?,
        };
        let merges = writer.merge_deletes()?;
        *open = Some(writer);
        drop(open);
        for merge in merges {
            // A merge fails if another one has its segment, and that drops the documents too.
            drop(merge.await);
        }
        if let Some(writer) = self.writer.lock().await.take() {
            writer.close(&self.local).await?;
        }
        // The closed writer's claim on its files would keep the old ones.
        let _copying = self.copying.lock().await;
        if self.writer.try_lock().is_ok_and(|writer| writer.is_none()) {
            self.local.disown_all();
        }
        Ok(())
    }
}
