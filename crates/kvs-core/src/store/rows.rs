//! The rows of one kind, as a [`Dba`].

use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use async_trait::async_trait;

use super::tombstones::PartitionScan;
use super::{LONG_BYTES, Store};
use crate::batch::Batch;
use crate::dba::{BoxStream, Dba, Iterate};
use crate::engine::WriteSet;
use crate::error::Result;
use crate::format::envelope::{Envelope, OVERHEAD};
use crate::format::stored_key::{self, RowKind};
use crate::heads::Heads;
use crate::key::Key;
use crate::limits::{self, BATCH_BYTES_MAX, BATCH_OPS_MAX, PAGE_BYTES_MAX};
use crate::lock::Locks;
use crate::options::CallOptions;
use crate::page::Page;
use crate::pins::Pins;
use crate::prefetch::Prefetch;
use crate::scan::{Order, ResumeToken, Scan, is_empty};
use crate::stream;

/// A page's initial capacity, in rows and in bytes per row.
const INITIAL_ROWS: usize = 1_024;
const INITIAL_ROW_BYTES: usize = 64;

/// The number of keys that `keys` reads at a time.
const KEYS_PER_PAGE: usize = 256;

/// The rows of one kind in a store.
#[derive(Clone)]
pub struct Rows {
    store: Store,
    kind: RowKind,
}

impl Rows {
    pub(super) fn new(store: Store, kind: RowKind) -> Self {
        Self { store, kind }
    }

    /// Atomically puts rows in any partitions. The limits of a [`Batch`](crate::Batch) apply.
    pub async fn put_all(&self, rows: &[(Key, Vec<u8>)]) -> Result<()> {
        limits::at_most("operations in a batch", rows.len(), BATCH_OPS_MAX)?;
        let mut bytes = 0;
        for (key, value) in rows {
            key.check()?;
            limits::check_value(value)?;
            bytes += key.partition().len() + key.clustering().len() + value.len();
        }
        limits::at_most("bytes in a batch", bytes, BATCH_BYTES_MAX)?;
        let mut writes = WriteSet::with_capacity(rows.len(), bytes + rows.len() * (3 + OVERHEAD));
        for (key, value) in rows {
            writes.row(self.kind, key.partition(), key.clustering(), Some(value));
        }
        self.store.write("put", writes, &CallOptions::default()).await
    }

    /// Returns the expiry time for rows put with `options`. Only records have one.
    fn expires_at_ms(&self, options: &CallOptions) -> Option<u64> {
        options.expires_at_ms(&*self.store.env.clock).filter(|_| self.kind == RowKind::Plain)
    }

    /// Returns the clock for expiry checks. Records use the store's clock. Other kinds never expire here, because
    /// entities check their headers against their own clock.
    fn now_ms(&self) -> impl Fn() -> u64 + Clone + Send + use<> {
        let clock = (self.kind == RowKind::Plain).then(|| self.store.env.clock.clone());
        move || clock.as_ref().map_or(0, |clock| clock.now_ms())
    }

    /// Returns a predicate for stored values that have not expired. Undecodable values pass, so that readers get the
    /// error.
    fn is_live(&self) -> impl Fn(&[u8]) -> bool + Clone + Send + use<> {
        let now_ms = self.now_ms();
        move |value| !Envelope::decode(value).is_ok_and(|it| it.is_expired(&now_ms))
    }

    /// Checks a batch against the limits and encodes it.
    fn write_set(
        &self,
        partition: &[u8],
        batch: &Batch,
        options: &CallOptions,
    ) -> Result<WriteSet> {
        limits::check_partition(partition)?;
        batch.check()?;
        let mut writes = WriteSet::with_capacity(batch.len(), stored_bytes(partition, batch))
            .expiring(self.expires_at_ms(options));
        writes.batch(self.kind, partition, batch);
        Ok(writes)
    }

    async fn read(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        key.check()?;
        let stored = stored_key::encode(self.kind, key.partition(), key.clustering());
        let read = self.store.run("get", options, move |engine, wait| {
            let mut found = None;
            engine.get(&stored, wait, &mut |value| {
                found = Some(
                    Envelope::decode(value)
                        .map(|envelope| (envelope.expires_at_ms, envelope.payload.to_vec())),
                );
            })?;
            Ok(found)
        });
        let found = self.store.prefetch.observe(key.partition(), read).await?;
        let Some((expires_at_ms, value)) = found.transpose()? else { return Ok(None) };
        let expired = expires_at_ms.is_some_and(|at| at <= self.now_ms()());
        Ok((!expired).then_some(value))
    }

    async fn write_one(
        &self,
        operation: &'static str,
        key: &Key,
        value: Option<&[u8]>,
        options: &CallOptions,
    ) -> Result<()> {
        key.check()?;
        let (partition, clustering) = (key.partition(), key.clustering());
        let value_bytes = value.map_or(0, |value| value.len() + OVERHEAD);
        let mut writes =
            WriteSet::with_capacity(1, partition.len() + clustering.len() + 3 + value_bytes)
                .expiring(self.expires_at_ms(options));
        writes.row(self.kind, partition, clustering, value);
        self.store.write(operation, writes, options).await
    }
}

/// Estimates the stored size of a batch.
fn stored_bytes(partition: &[u8], batch: &Batch) -> usize {
    batch.bytes() + batch.len() * (partition.len() + 3 + OVERHEAD)
}

#[async_trait]
impl Dba for Rows {
    async fn get_with(&self, key: &Key, options: &CallOptions) -> Result<Option<Vec<u8>>> {
        self.read(key, options).await
    }

    // The default method would box the future twice.
    async fn get(&self, key: &Key) -> Result<Option<Vec<u8>>> {
        self.read(key, &CallOptions::default()).await
    }

    fn try_get(&self, partition: &[u8], clustering: &[u8]) -> Option<Result<Option<Vec<u8>>>> {
        limits::check_partition(partition).and(limits::check_clustering(clustering)).ok()?;
        self.store.try_get(&stored_key::encode(self.kind, partition, clustering), |stored| {
            let envelope = Envelope::decode(stored)?;
            Ok((!envelope.is_expired(|| self.now_ms()())).then(|| envelope.payload.to_vec()))
        })
    }

    async fn put_with(&self, key: &Key, value: Vec<u8>, options: &CallOptions) -> Result<()> {
        limits::check_value(&value)?;
        self.write_one("put", key, Some(&value), options).await
    }

    async fn delete_with(&self, key: &Key, options: &CallOptions) -> Result<()> {
        self.write_one("delete", key, None, options).await
    }

    async fn write_with(
        &self,
        partition: &[u8],
        batch: Batch,
        options: &CallOptions,
    ) -> Result<()> {
        self.store.write("write", self.write_set(partition, &batch, options)?, options).await
    }

    fn try_write(&self, partition: &[u8], batch: &Batch) -> Option<Result<()>> {
        if batch.is_empty() || stored_bytes(partition, batch) > LONG_BYTES {
            return None;
        }
        self.store.try_write(&self.write_set(partition, batch, &CallOptions::default()).ok()?)
    }

    async fn write_all_with(
        &self,
        batches: Vec<(Arc<[u8]>, Batch)>,
        options: &CallOptions,
    ) -> Result<()> {
        limits::check_transaction(&batches)?;
        let rows =
            batches.iter().map(|(partition, batch)| (batch.len(), stored_bytes(partition, batch)));
        let (rows, bytes) = rows.fold((0, 0), |(rows, bytes), it| (rows + it.0, bytes + it.1));
        if rows == 0 {
            return Ok(());
        }
        let mut writes = WriteSet::with_capacity(rows, bytes);
        for (partition, batch) in &batches {
            writes.batch(self.kind, partition, batch);
        }
        self.store.write("write", writes, options).await
    }

    async fn scan_with(
        &self,
        partition: &[u8],
        scan: &Scan,
        options: &CallOptions,
    ) -> Result<Page> {
        limits::check_partition(partition)?;
        let range = scan.remaining()?;
        if is_empty(&range) {
            return Ok(Page::default());
        }
        let range = stored_key::partition_range(self.kind, partition, &range);
        let prefix = stored_key::partition_prefix(self.kind, partition);
        let (order, limit, skip) = (scan.ordering(), scan.page_rows(), prefix.len());
        let scan = PartitionScan { partition: prefix, range, order };
        let (now_ms, tombstones) = (self.now_ms(), self.store.tombstones.clone());
        let page = self.store.run("scan", options, move |_, wait| {
            let visit = |page: &mut PageBuilder, key: &[u8], value: &[u8]| {
                page.visit(key.get(skip..).unwrap_or_default(), value, &now_ms)
            };
            tombstones.scan(&scan, wait, || PageBuilder::new(order, limit), visit)
        });
        self.store.prefetch.observe(partition, page).await?.finish()
    }

    async fn heads(&self, prefix: &[u8], after: &[u8], limit: usize) -> Result<Heads> {
        let range = stored_key::prefix_range_after(self.kind, prefix, after);
        self.store.raw().heads(range, 0, limit).await
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        Some(&self.store.prefetch)
    }

    fn locks(&self) -> Option<&Arc<Locks>> {
        Some(&self.store.locks)
    }

    fn pins(&self) -> Option<&Arc<Pins>> {
        (self.kind == RowKind::Entity).then_some(&self.store.pins)
    }

    fn unchecked_ttl_now_ms(&self) -> Option<u64> {
        Some(self.store.env.clock.now_ms())
    }
}

/// Collects rows until the page is full, and reads one more to find out whether another page follows.
struct PageBuilder {
    page: Result<Page>,
    order: Order,
    rows_max: usize,
}

impl PageBuilder {
    fn new(order: Order, rows_max: usize) -> Self {
        let rows = rows_max.min(INITIAL_ROWS);
        Self { page: Ok(Page::with_capacity(rows, rows * INITIAL_ROW_BYTES)), order, rows_max }
    }

    fn visit(
        &mut self,
        clustering: &[u8],
        stored: &[u8],
        now_ms: impl FnOnce() -> u64,
    ) -> ControlFlow<()> {
        let Ok(page) = &mut self.page else { return ControlFlow::Break(()) };
        let envelope = match Envelope::decode(stored) {
            Ok(envelope) => envelope,
            Err(error) => {
                self.page = Err(error);
                return ControlFlow::Break(());
            }
        };
        if envelope.is_expired(now_ms) {
            return ControlFlow::Continue(());
        }
        if page.len() >= self.rows_max || page.bytes() >= PAGE_BYTES_MAX {
            page.resume = page.last().map(|row| ResumeToken::new(self.order, row.clustering));
            return ControlFlow::Break(());
        }
        page.push(clustering, envelope.payload);
        ControlFlow::Continue(())
    }

    fn finish(self) -> Result<Page> {
        self.page
    }
}

#[async_trait]
impl Iterate for Rows {
    fn keys(&self, prefix: &[u8]) -> BoxStream<'static, Key> {
        let this = self.clone();
        let range = stored_key::prefix_range(self.kind, prefix);
        stream::pages(range, move |range| {
            let this = this.clone();
            Box::pin(async move {
                let is_live = this.is_live();
                let keep = move |key: &[u8], value: &[u8]| is_live(value).then(|| key.to_vec());
                let stored =
                    this.store.stored("iterate", range.clone(), KEYS_PER_PAGE, keep).await?;
                let keys = stored
                    .iter()
                    .map(|stored| Ok(stored_key::decode(stored)?.1))
                    .collect::<Result<Vec<_>>>()?;
                let rest = (stored.len() == KEYS_PER_PAGE)
                    .then(|| stored.last().map(|last| (Bound::Excluded(last.clone()), range.1)))
                    .flatten();
                Ok((keys, rest))
            })
        })
    }

    async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64> {
        let range = stored_key::prefix_range(self.kind, prefix);
        self.store.delete_range("delete_prefix", range, self.is_live()).await
    }
}
