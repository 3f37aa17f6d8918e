//! A read-only view of a bucket's [mirror](crate::log::bucket::Mirror).

use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::entity::{CountedRows, Counts, Held, Prefetch, Ranks, lay_over};
use kvs_core::limits::check_clustering;
use kvs_core::{Batch, CallOptions, Dba, Key, Page, Result, Scan, stream};

use super::tail::{CommittedRows, refused};
use crate::log::bucket::{BucketLog, State};
use crate::log::disk::rows;

/// The committed rows of one bucket, with rank counts.
pub(super) struct MirrorRows {
    pub(super) stored: CommittedRows,
    pub(super) bucket: Arc<BucketLog>,
    pub(super) counts: Arc<Counts>,
}

impl MirrorRows {
    /// Returns whether the mirror still exists. If not, reads may have missed unapplied writes.
    pub(super) fn is_valid(&self, state: &State) -> bool {
        state.mirror.as_ref().is_some_and(|it| Arc::ptr_eq(&it.counts, &self.counts))
    }
}

#[async_trait]
impl Dba for MirrorRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        match self.try_get(key.partition(), key.clustering()) {
            Some(found) => found,
            None => self.stored.get_with(key, options).await,
        }
    }

    fn try_get(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        check_clustering(clustering).ok()?;
        let (driver, bucket) = (&self.stored.driver, &self.bucket);
        let unapplied = bucket.lock().mirror.as_ref()?.overlay.get(name, clustering);
        let stored =
            || rows::try_get(&driver.rows, bucket.id, bucket.now().generation, name, clustering);
        let found = unapplied.map(Ok).or_else(stored)?;
        Some(found.map(|found| self.stored.expiry.apply(driver, clustering, found)))
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        Some(self.stored.driver.rows.prefetch())
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        stream::filled(scan, |scan| async move {
            let (range, order, limit) = (scan.remaining()?, scan.ordering(), scan.page_rows());
            let over = self
                .bucket
                .lock()
                .mirror
                .as_ref()
                .map(|it| it.overlay.page(name, range, order, limit));
            let page = self.stored.scan_with(name, &scan, options).await?;
            lay_over(page, &scan, |_| Ok(over.unwrap_or_default()))
        })
        .await
    }

    async fn put_with(&self, _: &Key, _: Vec<u8>, _: &CallOptions) -> Result<()> {
        refused()
    }

    async fn delete_with(&self, _: &Key, _: &CallOptions) -> Result<()> {
        refused()
    }

    async fn write_with(&self, _: &[u8], _: Batch, _: &CallOptions) -> Result<()> {
        refused()
    }

    fn ranks(&self) -> Option<&dyn Ranks> {
        Some(self)
    }
}

#[async_trait]
impl CountedRows for MirrorRows {
    fn counts(&self, _: &[u8]) -> Option<Arc<Counts>> {
        Some(self.counts.clone())
    }

    /// A replica's counts are loaded without a lock.
    async fn lock_to_load(&self, _: &Arc<[u8]>, _: &CallOptions) -> Result<Option<Held>> {
        Ok(None)
    }
}
