//! Low-level access to stored keys and values.

use std::ops::{Bound, ControlFlow};

use super::tombstones::PartitionScan;
use super::{Durability, Store};
use crate::dba::StoredRow;
use crate::engine::{Engine, WriteSet};
use crate::error::Result;
use crate::format::stored_key::RowKind;
use crate::options::CallOptions;
use crate::prefetch::Prefetch;
use crate::scan::{Order, Range, is_empty, prefix_end};

/// A view of a store below the [`Dba`](crate::Dba) contract: stored keys, stored values, and batches that span kinds.
/// For layers with their own key layout, such as the ring's replicas.
///
/// A key starts with its [`RowKind`](crate::RowKind) byte, and a range must lie within one kind.
#[derive(Clone)]
pub struct StoredRows {
    pub(super) store: Store,
}

impl StoredRows {
    pub(super) fn new(store: Store) -> Self {
        Self { store }
    }

    /// Returns which entities of the store are cold. See [`Prefetch`] for an example.
    pub fn prefetch(&self) -> &Prefetch {
        &self.store.prefetch
    }

    /// Returns the value of a key.
    pub async fn get(&self, key: Vec<u8>) -> Result<Option<Vec<u8>>> {
        let options = CallOptions::default();
        let get = self.store.run("get", &options, move |engine, wait| {
            let mut found = None;
            engine.get(&key, wait, &mut |value| found = Some(value.to_vec()))?;
            Ok(found)
        });
        get.await
    }

    /// Attempts a [`get`](Self::get) without blocking, and returns what `read` makes of the value, if there is one.
    /// Returns `None` if the read would block.
    ///
    /// ```
    /// let raw = kvs_core::Store::memory().raw();
    /// assert!(matches!(raw.try_get(&[1, 7], |value| Ok(Some(value.len()))), Some(Ok(None))));
    /// ```
    pub fn try_get<T>(
        &self,
        key: &[u8],
        read: impl Fn(&[u8]) -> Result<Option<T>>,
    ) -> Option<Result<Option<T>>> {
        self.store.try_get(key, read)
    }

    /// Applies `writes` atomically.
    pub async fn write(&self, writes: WriteSet) -> Result<()> {
        if self.store.is_vital && self.store.disk().keeps_vital() && !writes.is_empty() {
            return self.store.disk().write_vital(writes).await;
        }
        self.store.write("write", writes, &CallOptions::default()).await
    }

    /// Attempts a [`write`](Self::write) without blocking, and returns whether it succeeded. If not, the writes may or
    /// may not have been applied: repeat them with `write`, which blocks if necessary and reports errors.
    pub fn try_write(&self, writes: &WriteSet) -> bool {
        self.store.try_write(writes).is_some_and(|written| written.is_ok())
    }

    /// Applies `writes` atomically without waiting for a sync. They are visible on return, and have the store's
    /// durability once a later call to [`synced`](Self::synced) returns.
    pub async fn write_unsynced(&self, writes: WriteSet) -> Result<()> {
        self.store.apply("write", writes, false, &CallOptions::default()).await
    }

    /// Returns whether [`bulk_load`](Self::bulk_load) is cheaper than a write for a few MiB.
    pub fn can_bulk_load(&self) -> bool {
        self.store.engine.can_bulk_load()
    }

    /// Atomically and durably loads many rows of one kind, in ascending order, into an empty key range. Earlier
    /// [unsynced writes](Self::write_unsynced) are not synced by this.
    pub async fn bulk_load(&self, writes: WriteSet) -> Result<()> {
        self.store.bulk_load(writes).await
    }

    /// Waits until all earlier writes have the store's durability. With [`Durability::Always`] that is a group commit,
    /// and otherwise it returns immediately.
    ///
    /// # Errors
    /// Fails if this or an earlier sync failed. The outcome is *unknown*: the writes are visible but may not survive a
    /// power loss. The store then refuses all writes.
    pub async fn synced(&self) -> Result<()> {
        match self.store.durability {
            Durability::Always => self.store.syncs.wait().await,
            Durability::Interval | Durability::Os => Ok(()),
        }
    }

    /// Returns up to `rows` rows of `range` in `order`, and stops early once they total `bytes` bytes. A short page is
    /// therefore not the end: resume after its last row until a page is empty.
    pub async fn scan(
        &self,
        range: Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<Vec<StoredRow>> {
        self.read(range, order, (rows, bytes), false).await
    }

    /// Like [`scan`](Self::scan), but without filling the block cache. For rows that are unlikely to be read again
    /// soon.
    pub async fn scan_once(
        &self,
        range: Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<Vec<StoredRow>> {
        self.read(range, order, (rows, bytes), true).await
    }

    /// [`scan`](Self::scan) within one partition of entity rows, whose stored keys all begin with `partition`. It skips
    /// ranges that are known to hold only deleted rows.
    ///
    /// ```
    /// use kvs_core::engine::WriteSet;
    /// use kvs_core::format::stored_key::{partition_prefix, partition_range};
    /// use kvs_core::{Order, RowKind, Scan, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let (raw, mut writes) = (Store::memory().raw(), WriteSet::default());
    /// writes.row(RowKind::Entity, b"jobs", b"1", Some(b"build"));
    /// raw.write(writes).await?;
    /// let partition = partition_prefix(RowKind::Entity, b"jobs");
    /// let range = partition_range(RowKind::Entity, b"jobs", &Scan::all().remaining()?);
    /// assert_eq!(raw.scan_partition(partition, range, Order::Ascending, 10, 1_000).await?.len(), 1);
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    pub async fn scan_partition(
        &self,
        partition: Vec<u8>,
        range: Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<Vec<StoredRow>> {
        if rows == 0 || is_empty(&range) {
            return Ok(Vec::new());
        }
        let (scan, options) = (PartitionScan { partition, range, order }, CallOptions::default());
        let tombstones = self.store.tombstones.clone();
        let page = self.store.run("scan", &options, move |_, wait| {
            tombstones.scan(&scan, wait, || StoredPage::new(rows, bytes), StoredPage::visit)
        });
        Ok(page.await?.rows)
    }

    async fn read(
        &self,
        range: Range,
        order: Order,
        (rows, bytes): (usize, usize),
        is_once: bool,
    ) -> Result<Vec<StoredRow>> {
        if rows == 0 || is_empty(&range) {
            return Ok(Vec::new());
        }
        let options = CallOptions::default();
        let scan = self.store.run("scan", &options, move |engine, wait| {
            let mut page = StoredPage::new(rows, bytes);
            let mut visit = |key: &[u8], value: &[u8]| page.visit(key, value);
            match is_once {
                true => engine.scan_once(&range, order, wait, &mut visit)?,
                false => engine.scan(&range, order, wait, &mut visit)?,
            }
            Ok(page.rows)
        });
        scan.await
    }

    /// Returns whether any row of this kind exists.
    pub async fn holds(&self, kind: RowKind) -> Result<bool> {
        let start = [kind as u8];
        let end = prefix_end(&start).map_or(Bound::Unbounded, Bound::Excluded);
        let range = (Bound::Included(start.to_vec()), end);
        Ok(!self.scan(range, Order::Ascending, 1, 1).await?.is_empty())
    }

    /// Deletes all rows of `range`, one page at a time, and returns their number.
    pub async fn delete_range(&self, range: Range) -> Result<u64> {
        self.store.delete_range("delete", range, |_| true).await
    }
}

/// Collects scanned rows up to a row limit and a byte limit.
pub(super) struct StoredPage {
    pub(super) rows: Vec<StoredRow>,
    rows_max: usize,
    bytes_left: usize,
}

impl StoredPage {
    pub(super) fn new(rows_max: usize, bytes_max: usize) -> Self {
        Self { rows: Vec::new(), rows_max, bytes_left: bytes_max }
    }

    pub(super) fn visit(&mut self, key: &[u8], value: &[u8]) -> ControlFlow<()> {
        self.bytes_left = self.bytes_left.saturating_sub(key.len() + value.len());
        self.rows.push(StoredRow { key: key.to_vec(), value: value.to_vec() });
        if self.rows.len() < self.rows_max && self.bytes_left > 0 {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }
}
