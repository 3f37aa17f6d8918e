//! Point-in-time reads of an entity, page by page, while commands continue.
//!
//! Each reader has its own [snapshot](Work::Snapshot) on the node that owned the entity when the read started. It stays
//! valid if that node loses ownership, or if the entity expires during the read.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use async_trait::async_trait;
use kvs_core::entity::{header, lay_over};
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::{
    Batch, CallOptions, Dba, DbaError, Key, Outcome, Page, Range, Result, RowKind, Scan, stream,
};
use tokio::sync::oneshot;
use tokio::time::timeout;

use super::COMMAND_TIMEOUT;
use super::tail::{CommittedRows, refused};
use crate::log::bucket::BucketLog;
use crate::log::disk::{Work, rows};
use crate::log::driver::Driver;
use crate::log::error;

/// Starts a snapshot of `name` that includes all committed writes, and returns the reader's id. The entity is absent if it had
/// expired at `now_ms`.
pub(crate) async fn begin(driver: &Arc<Driver>, name: &[u8], now_ms: u64) -> Result<u64> {
    let bucket = driver.bucket_of(name).await?;
    let reader = driver.env.random.next_u64();
    let (begun, has_begun) = oneshot::channel();
    {
        let mut state = bucket.lock();
        if state.core.serving().is_none() {
            return Err(error::lost(Outcome::NotApplied));
        }
        driver.checkpoint(&bucket, &mut state);
        let work = Work::Snapshot {
            bucket: bucket.clone(),
            reader,
            prefix: stored_key::partition_prefix(RowKind::Entity, name),
            // The caller may have stopped waiting.
            then: Box::new(move || begun.send(()).unwrap_or_default()),
        };
        driver.write(work);
    }
    match timeout(driver.stretch(COMMAND_TIMEOUT), has_begun).await {
        Ok(Ok(())) => {}
        _ => return Err(error::unavailable("it is shutting down, or its disk is too slow")),
    }
    keep_header(driver, &bucket, name, reader, now_ms).await?;
    Ok(reader)
}

/// Saves the header, because the entity may expire during the read, and the engine then drops that row without going
/// through the writer.
async fn keep_header(
    driver: &Driver,
    bucket: &BucketLog,
    name: &[u8],
    reader: u64,
    now_ms: u64,
) -> Result<()> {
    let key = rows::key(bucket.id, bucket.now().generation, name, &header::CLUSTERING);
    let found = driver.rows.get(key.clone()).await?;
    let has_expired = |row: &[u8]| {
        let header = Envelope::decode(row).ok().map(|row| row.payload.to_vec());
        header.is_some() && header::unless_expired(header, || now_ms).is_none()
    };
    let row = (rows::inner(&key).to_vec(), found);
    driver.writer.snapshots.keep_for(bucket.id, reader, row, has_expired);
    Ok(())
}

/// A read-only view of a reader's snapshot.
pub(crate) struct SnapshotRows {
    pub(crate) driver: Arc<Driver>,
    pub(crate) reader: u64,
}

impl SnapshotRows {
    fn committed(&self) -> CommittedRows {
        CommittedRows::new(&self.driver)
    }

    /// Returns the old values of the rows in `range` that have changed since the snapshot, by clustering key. `None`
    /// means that the row didn't exist.
    fn replaced(
        &self,
        bucket: &BucketLog,
        name: &[u8],
        range: &Range,
    ) -> Result<BTreeMap<Vec<u8>, Option<Vec<u8>>>> {
        let stored = stored_key::partition_range(RowKind::Entity, name, range);
        let rows = self
            .driver
            .writer
            .snapshots
            .replaced(bucket, self.reader, stored)
            .ok_or_else(snapshot_gone)?;
        let skip = stored_key::partition_prefix(RowKind::Entity, name).len();
        let row = |(key, before): (Vec<u8>, Option<Vec<u8>>)| {
            let before = before.map(|row| Envelope::decode(&row).map(|row| row.payload.to_vec()));
            Ok((key.get(skip..).unwrap_or_default().to_vec(), before.transpose()?))
        };
        rows.into_iter().map(row).collect()
    }
}

fn snapshot_gone() -> DbaError {
    DbaError::Ring {
        operation: "snapshot read",
        outcome: Outcome::NotApplied,
        is_retryable: false,
        reason: "the snapshot is gone, because the entity's owner changed, too many rows changed, or it was idle for \
            a minute; start again"
            .to_owned(),
    }
}

#[async_trait]
impl Dba for SnapshotRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        let found = self.committed().get_with(key, options).await?;
        // Check the saved values after the read, so that they cover any write that it saw.
        let bucket = self.driver.bucket_of(key.partition()).await?;
        let at = Bound::Included(key.clustering().to_vec());
        let mut replaced = self.replaced(&bucket, key.partition(), &(at.clone(), at))?;
        Ok(replaced.remove(key.clustering()).unwrap_or(found))
    }

    async fn scan_with(&self, name: &[u8], scan: &Scan, options: &CallOptions) -> Result<Page> {
        let bucket = &self.driver.bucket_of(name).await?;
        stream::filled(scan, |scan| async move {
            let page = self.committed().scan_with(name, &scan, options).await?;
            lay_over(page, &scan, |range| self.replaced(bucket, name, range))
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
}
