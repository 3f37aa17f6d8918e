//! Stored keys and values as they are.

use std::ops::{Bound, ControlFlow};

use super::tombstones::PartitionScan;
use super::{Durability, Store};
use crate::dba::StoredRow;
use crate::engine::WriteSet;
use crate::error::Result;
use crate::format::stored_key::RowKind;
use crate::options::CallOptions;
use crate::scan::{Order, Range, is_empty, prefix_end};

/// A store below the contract of [`Dba`](crate::Dba): stored keys, stored values, and batches across
/// kinds. For a layer that brings its own layout, as the ring does for replicas.
///
/// A key begins with the byte of its [`RowKind`](crate::RowKind), and a range lies within one kind.
#[derive(Clone)]
pub struct StoredRows {
    pub(super) store: Store,
}

impl StoredRows {
    pub(super) fn new(store: Store) -> Self {
        Self { store }
    }

    /// The value of a key.
    pub async fn get(&self, key: Vec<u8>) -> Result<Option<Vec<u8>>> {
        let options = CallOptions::default();
        let get = self.store.run("get", &options, move |engine, wait| {
            let mut found = None;
            engine.get(&key, wait, &mut |value| found = Some(value.to_vec()))?;
            Ok(found)
        });
        get.await
    }

    /// Applies all writes or none.
    pub async fn write(&self, writes: WriteSet) -> Result<()> {
        self.store.write("write", writes, &CallOptions::default()).await
    }

    /// [`write`](Self::write) for who can't wait. Says whether it was done; if not, all of the writes or none may be
    /// there, and they are to be made by `write`: it waits where this one would have to, and tells what fails.
    pub fn try_write(&self, writes: &WriteSet) -> bool {
        self.store.try_write(writes).is_some_and(|written| written.is_ok())
    }

    /// Applies all writes or none, and waits for no sync. They are visible when this returns; as safe as
    /// the store's durability says once a call of [`synced`](Self::synced) that began after it returns.
    pub async fn write_unsynced(&self, writes: WriteSet) -> Result<()> {
        self.store.apply("write", writes, false, &CallOptions::default()).await
    }

    /// Whether [`bulk_load`](Self::bulk_load) is cheaper than a write for a few MiB.
    pub fn can_bulk_load(&self) -> bool {
        self.store.engine.can_bulk_load()
    }

    /// Applies all writes or none: many rows of one kind in ascending order, where none are. They survive the loss of
    /// power when this returns; what was [written](Self::write_unsynced) before them may yet be lost then.
    pub async fn bulk_load(&self, writes: WriteSet) -> Result<()> {
        self.store.bulk_load(writes).await
    }

    /// Waits until all that was written before is as safe as the store's durability says: with
    /// [`Durability::Always`] until it is synced, in one sync with what others wait for; otherwise it
    /// is so at once.
    ///
    /// # Errors
    /// The sync failed, now or earlier. What was written is visible, and may not survive the loss of
    /// power: *unknown*. The store takes no writes any more.
    pub async fn synced(&self) -> Result<()> {
        match self.store.durability {
            Durability::Always => self.store.syncs.wait().await,
            Durability::Interval | Durability::Os => Ok(()),
        }
    }

    /// Rows of `range` in `order`: at most `rows` of them, and no more once they hold `bytes`
    /// bytes. Fewer than asked for may be left out only for their bytes: go on behind the last one
    /// until nothing comes back.
    pub async fn scan(
        &self,
        range: Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<Vec<StoredRow>> {
        self.read(range, order, (rows, bytes), false).await
    }

    /// The same for rows that nobody is likely to read again soon: what others read stays in memory.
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

    /// Whether there are rows of this kind.
    pub async fn holds(&self, kind: RowKind) -> Result<bool> {
        let start = [kind as u8];
        let end = prefix_end(&start).map_or(Bound::Unbounded, Bound::Excluded);
        let range = (Bound::Included(start.to_vec()), end);
        Ok(!self.scan(range, Order::Ascending, 1, 1).await?.is_empty())
    }

    /// Deletes all rows of `range`, a page at a time, and gives their number.
    pub async fn delete_range(&self, range: Range) -> Result<u64> {
        self.store.delete_range("delete", range, |_| true).await
    }
}

/// Collects rows up to a number of them, or of their bytes.
struct StoredPage {
    rows: Vec<StoredRow>,
    rows_max: usize,
    bytes_left: usize,
}

impl StoredPage {
    fn new(rows_max: usize, bytes_max: usize) -> Self {
        Self { rows: Vec::new(), rows_max, bytes_left: bytes_max }
    }

    fn visit(&mut self, key: &[u8], value: &[u8]) -> ControlFlow<()> {
        self.bytes_left = self.bytes_left.saturating_sub(key.len() + value.len());
        self.rows.push(StoredRow { key: key.to_vec(), value: value.to_vec() });
        if self.rows.len() < self.rows_max && self.bytes_left > 0 {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    }
}
