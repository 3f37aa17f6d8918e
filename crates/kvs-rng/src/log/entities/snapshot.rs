//! An entity's rows as of one moment, for who reads them page by page while commands go on.
//!
//! They are the rows of a [snapshot](Work::Snapshot) that only this reader has: at the node that owned the
//! entity when it began, also if that owns it no longer. An entity that ends meanwhile lasts for who reads it.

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
use crate::log::disk::{For, Work, rows};
use crate::log::driver::Driver;
use crate::log::error;

/// Has the rows of `name` kept as they are now, and gives the number by which they can be read. All that was
/// committed is among them.
pub(crate) async fn begin(driver: &Arc<Driver>, name: &[u8]) -> Result<u64> {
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
            to: For::Reader(reader),
            position: state.core.log().committed(),
            prefix: stored_key::partition_prefix(RowKind::Entity, name),
            // Who no longer waits needs no answer.
            then: Box::new(move || begun.send(()).unwrap_or_default()),
        };
        driver.write(work);
    }
    match timeout(COMMAND_TIMEOUT, has_begun).await {
        Ok(Ok(())) => {}
        _ => return Err(error::elsewhere("it is about to end, or slow to write")),
    }
    keep_header(driver, &bucket, name, reader).await?;
    Ok(reader)
}

/// Keeps the header aside: the entity may end while it is read, and the store then drops that row by itself.
async fn keep_header(driver: &Driver, bucket: &BucketLog, name: &[u8], reader: u64) -> Result<()> {
    let key = rows::key(bucket.id, bucket.now().generation, name, &header::CLUSTERING);
    let found = driver.rows.get(key.clone()).await?;
    let has_ended = |row: &[u8]| {
        let header = Envelope::decode(row).ok().map(|row| row.payload.to_vec());
        header.is_some() && header::unless_expired(header, || driver.env.clock.now_ms()).is_none()
    };
    let row = (rows::inner(&key).to_vec(), found);
    driver.writer.snapshots.keep_for(bucket.id, reader, row, has_ended);
    Ok(())
}

/// The rows of an entity as they were kept for a reader. Reading only.
pub(crate) struct MomentRows {
    pub(crate) driver: Arc<Driver>,
    pub(crate) reader: u64,
}

impl MomentRows {
    fn committed(&self) -> CommittedRows {
        CommittedRows { driver: self.driver.clone() }
    }

    /// What was replaced of a range since that moment, by clustering key: `None` where there was no row.
    fn replaced(
        &self,
        bucket: &BucketLog,
        name: &[u8],
        range: &Range,
    ) -> Result<BTreeMap<Vec<u8>, Option<Vec<u8>>>> {
        let stored = stored_key::partition_range(RowKind::Entity, name, range);
        let rows =
            self.driver.writer.snapshots.replaced(bucket, self.reader, stored).ok_or_else(over)?;
        let skip = stored_key::partition_prefix(RowKind::Entity, name).len();
        let row = |(key, before): (Vec<u8>, Option<Vec<u8>>)| {
            let before = before.map(|row| Envelope::decode(&row).map(|row| row.payload.to_vec()));
            Ok((key.get(skip..).unwrap_or_default().to_vec(), before.transpose()?))
        };
        rows.into_iter().map(row).collect()
    }
}

fn over() -> DbaError {
    DbaError::Ring {
        operation: "read of one moment",
        outcome: Outcome::NotApplied,
        is_retryable: false,
        reason: "the owner of the entity has changed, or too much was replaced since, or nothing was read for \
                 a minute; begin anew"
            .to_owned(),
    }
}

#[async_trait]
impl Dba for MomentRows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        let found = self.committed().get_with(key, options).await?;
        // Only now: what was replaced before it was read is kept aside.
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
