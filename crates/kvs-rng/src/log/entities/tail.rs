//! Read-only views of entity rows: the committed state, and the state at the end of the log.
//!
//! The owner caches the stored rows that it reads. The cache is keyed by the epoch, so a later ownership never sees
//! them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use kvs_core::entity::{CountedRows, Counts, Held, Prefetch, Ranks, RowKey, header, lay_over};
use kvs_core::limits::{check_clustering, check_partition};
use kvs_core::{Batch, CallOptions, Dba, DbaError, Key, Page, Result, Scan, stream};

use crate::log::bucket::{BucketLog, Progress};
use crate::log::disk::rows;
use crate::log::driver::Driver;

/// A read-only view of the rows that are applied on this node.
pub(crate) struct CommittedRows {
    pub(super) driver: Arc<Driver>,
    pub(super) expiry: ExpiryFilter,
}

/// A read-only view of the rows as the owner's next command sees them: the applied rows, the overlay and the open batch.
pub(crate) struct TailRows {
    pub(super) driver: Arc<Driver>,
    /// The bucket of all keys that will be read, if known.
    bucket: Option<Arc<BucketLog>>,
    pub(super) expiry: ExpiryFilter,
}

/// Hides the headers of expired entities.
#[derive(Default)]
pub(super) struct ExpiryFilter {
    /// The time that expiry sees, instead of the node's clock.
    frozen_ms: Option<u64>,
    has_hidden: AtomicBool,
}

impl ExpiryFilter {
    /// Returns `row`, unless it is the header of an expired entity.
    pub(super) fn apply(
        &self,
        driver: &Driver,
        clustering: &[u8],
        row: Option<Vec<u8>>,
    ) -> Option<Vec<u8>> {
        if *clustering != header::CLUSTERING || row.is_none() {
            return row;
        }
        let now_ms = || self.frozen_ms.unwrap_or_else(|| driver.env.clock.now_ms());
        let live = header::unless_expired(row, now_ms);
        if live.is_none() {
            self.has_hidden.store(true, Ordering::Relaxed);
        }
        live
    }

    pub(super) fn has_hidden(&self) -> bool {
        self.has_hidden.load(Ordering::Relaxed)
    }
}

/// Reads a stored row of a bucket, even an expired header.
pub(super) async fn stored(
    driver: &Driver,
    bucket: &BucketLog,
    key: &Key,
) -> Result<Option<Vec<u8>>> {
    loop {
        let generation = bucket.now().generation;
        let read = rows::get(&driver.rows, bucket.id, generation, key);
        let found = driver.rows.prefetch().observe(key.partition(), read).await?;
        // Retry if a snapshot replaced the rows during the read.
        if bucket.now().generation == generation {
            return Ok(found);
        }
    }
}

/// Like [`stored`], without waiting. Returns `None` if the read would block, or if a snapshot replaced the rows during it.
fn try_stored(
    driver: &Driver,
    bucket: &BucketLog,
    name: &[u8],
    clustering: &[u8],
) -> Option<Result<Option<Vec<u8>>>> {
    let before = bucket.now();
    let found = rows::try_get(&driver.rows, bucket.id, before.generation, name, clustering)?;
    if let Ok(value) = &found {
        cache(driver, (bucket, before), name, clustering, value.as_deref());
    }
    (bucket.now().generation == before.generation).then_some(found)
}

/// Caches a stored row that the owner has read, unless a write may have overtaken the read, which began at `before`.
fn cache(
    driver: &Driver,
    (bucket, before): (&BucketLog, Progress),
    name: &[u8],
    clustering: &[u8],
    value: Option<&[u8]>,
) {
    let Some(epoch) = before.serving() else { return };
    let state = bucket.lock();
    if bucket.now() == before && state.unapplied(name, clustering).is_none() {
        driver.buckets.cache.keep_row(RowKey::new(epoch.counter, name, clustering), value);
    }
}

/// Returns the log of the entity's bucket if it is open.
pub(super) fn open_bucket(driver: &Driver, name: &[u8]) -> Option<Arc<BucketLog>> {
    driver.buckets.get(driver.layouts.current()?.bucket_of(name))
}

pub(crate) fn refused<T>() -> Result<T> {
    Err(DbaError::Unsupported { operation: "a write", on: "outside a command of the entity" })
}

/// Returns an entity's header as the next command sees it, if it is in memory.
pub(super) fn header(driver: &Driver, bucket: &BucketLog, name: &[u8]) -> Option<Option<Vec<u8>>> {
    let header = in_memory(driver, bucket, name, &header::CLUSTERING)?;
    Some(header::unless_expired(header, || driver.env.clock.now_ms()))
}

/// Returns a row if it is unapplied or cached, even an expired header. Call it before reading the stored row: a write
/// leaves the overlay only after it is stored.
fn in_memory(
    driver: &Driver,
    bucket: &BucketLog,
    name: &[u8],
    clustering: &[u8],
) -> Option<Option<Vec<u8>>> {
    let state = bucket.lock();
    let (unapplied, epoch) = (state.unapplied(name, clustering), state.core.serving());
    drop(state);
    unapplied
        .or_else(|| driver.buckets.cache.get_row(RowKey::new(epoch?.counter, name, clustering)))
}

impl CommittedRows {
    pub(super) fn new(driver: &Arc<Driver>) -> Self {
        Self { driver: driver.clone(), expiry: ExpiryFilter::default() }
    }
}

#[async_trait]
impl Dba for CommittedRows {
    async fn get_with(&self, key: &Key, _: &CallOptions) -> Result<Option<Vec<u8>>> {
        key.check()?;
        let bucket = self.driver.bucket_of(key.partition()).await?;
        let found = stored(&self.driver, &bucket, key).await?;
        Ok(self.expiry.apply(&self.driver, key.clustering(), found))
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

    async fn scan_with(&self, partition: &[u8], scan: &Scan, _: &CallOptions) -> Result<Page> {
        check_partition(partition)?;
        let bucket = self.driver.bucket_of(partition).await?;
        let driver = &self.driver;
        loop {
            let generation = bucket.now().generation;
            let clock = &*driver.env.clock;
            let read = rows::scan(&driver.rows, clock, bucket.id, generation, partition, scan);
            let page = driver.rows.prefetch().observe(partition, read).await?;
            if bucket.now().generation == generation {
                return Ok(page);
            }
        }
    }
}

impl TailRows {
    pub(super) fn new(driver: &Arc<Driver>, bucket: Option<Arc<BucketLog>>) -> Self {
        Self { driver: driver.clone(), bucket, expiry: ExpiryFilter::default() }
    }

    /// Makes expiry see `now_ms` instead of the node's clock.
    pub(super) fn frozen_at(mut self, now_ms: u64) -> Self {
        self.expiry.frozen_ms = Some(now_ms);
        self
    }

    async fn bucket_of(&self, name: &[u8]) -> Result<Arc<BucketLog>> {
        match &self.bucket {
            Some(bucket) => Ok(bucket.clone()),
            None => Box::pin(self.driver.bucket_of(name)).await,
        }
    }
}

#[async_trait]
impl Dba for TailRows {
    async fn get_with(&self, key: &Key, _: &CallOptions) -> Result<Option<Vec<u8>>> {
        key.check()?;
        let bucket = self.bucket_of(key.partition()).await?;
        let (name, clustering) = (key.partition(), key.clustering());
        let found = match in_memory(&self.driver, &bucket, name, clustering) {
            Some(value) => value,
            None => {
                let before = bucket.now();
                let found = stored(&self.driver, &bucket, key).await?;
                cache(&self.driver, (&bucket, before), name, clustering, found.as_deref());
                found
            }
        };
        Ok(self.expiry.apply(&self.driver, clustering, found))
    }

    fn try_get(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        check_partition(name).and(check_clustering(clustering)).ok()?;
        let owned = if self.bucket.is_some() { None } else { Some(self.driver.owned(name)?.0) };
        let bucket = self.bucket.as_deref().or(owned.as_deref())?;
        let found = match in_memory(&self.driver, bucket, name, clustering) {
            Some(value) => Ok(value),
            None => try_stored(&self.driver, bucket, name, clustering)?,
        };
        Some(found.map(|found| self.expiry.apply(&self.driver, clustering, found)))
    }

    fn has_peers(&self) -> bool {
        true
    }

    fn try_get_once(&self, name: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        let Some(bucket) = &self.bucket else { return self.try_get(name, clustering) };
        check_partition(name).and(check_clustering(clustering)).ok()?;
        if let Some(value) = bucket.lock().unapplied(name, clustering) {
            return Some(Ok(value));
        }
        let generation = bucket.now().generation;
        let found = rows::try_get(&self.driver.rows, bucket.id, generation, name, clustering)?;
        (bucket.now().generation == generation).then_some(found)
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

    async fn scan_with(
        &self,
        partition: &[u8],
        scan: &Scan,
        options: &CallOptions,
    ) -> Result<Page> {
        let bucket = &self.bucket_of(partition).await?;
        stream::filled(scan, |scan| async move {
            let (range, order, limit) = (scan.remaining()?, scan.ordering(), scan.page_rows());
            // Read the overlay first: a write leaves it only after it is stored.
            let over = bucket.lock().unapplied_page(partition, range, order, limit);
            let page =
                CommittedRows::new(&self.driver).scan_with(partition, &scan, options).await?;
            if over.is_empty() { Ok(page) } else { lay_over(page, &scan, |_| Ok(over)) }
        })
        .await
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        Some(self.driver.rows.prefetch())
    }

    fn ranks(&self) -> Option<&dyn Ranks> {
        Some(self)
    }
}

#[async_trait]
impl CountedRows for TailRows {
    fn counts(&self, name: &[u8]) -> Option<Arc<Counts>> {
        let bucket = self.bucket.clone().or_else(|| open_bucket(&self.driver, name))?;
        bucket.counts_to_query(&self.driver.buckets.ranks)
    }

    /// Never waits, because a local read must not queue behind commands or open transactions.
    async fn lock_to_load(&self, name: &Arc<[u8]>, _: &CallOptions) -> Result<Option<Held>> {
        let lock = self.driver.buckets.locks.try_lock(name);
        // A finish writes without the lock.
        let bucket = self.bucket.clone().or_else(|| open_bucket(&self.driver, name));
        Ok(lock.filter(|_| bucket.is_some_and(|it| self.driver.has_no_intent(&it, name))))
    }
}
