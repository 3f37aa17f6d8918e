//! Range scans on a replica.

use std::ops::Bound;

use kvs_core::limits::{self, PAGE_ROWS_MAX};
use kvs_core::{DbaError, Key, Order, Range, StoredRow};

use super::error::ReplicaError;
use super::handle::Replica;
use super::item::Item;
use super::rows;
use crate::hash::Bucket;

/// The upper limit for a page's size in bytes. One row may exceed it.
pub const PAGE_BYTES_MAX: usize = 8 << 20;

impl Replica {
    /// Scans a range of a partition in `order`, including tombstones and expired values. Stops after `rows` rows
    /// (clamped to 1 to 10,000) or `bytes` bytes, which one row may exceed.
    ///
    /// If the returned flag is `true`, there may be more rows after the last one.
    pub async fn scan(
        &self,
        bucket: Bucket,
        partition: &[u8],
        range: &Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<(Vec<Item>, bool), ReplicaError> {
        limits::check_partition(partition)?;
        self.inner().start.check(bucket)?;
        let range = rows::partition_range(bucket, partition, range);
        self.read(bucket, range, order, rows, bytes).await
    }

    /// Scans a bucket's rows after `after`, ordered by partition and clustering key. The limits and the flag are those
    /// of [`scan`](Self::scan). Repair and streaming use this, so it also works during recovery.
    pub async fn page(
        &self,
        bucket: Bucket,
        after: Option<&Key>,
        rows: usize,
        bytes: usize,
    ) -> Result<(Vec<Item>, bool), ReplicaError> {
        let range = rows::bucket_range(bucket, after);
        self.read(bucket, range, Order::Ascending, rows, bytes).await
    }

    /// Like [`page`](Self::page), but only for partitions that start with `prefix`, and with empty values.
    pub async fn keys(
        &self,
        bucket: Bucket,
        prefix: &[u8],
        after: Option<&Key>,
        rows: usize,
    ) -> Result<(Vec<Item>, bool), ReplicaError> {
        let range = rows::prefix_range(bucket, prefix, after);
        let (mut items, more) =
            self.read(bucket, range, Order::Ascending, rows, PAGE_BYTES_MAX).await?;
        items.iter_mut().for_each(|item| item.versions.drop_values());
        Ok((items, more))
    }

    /// The stored keys of a bucket's rows after the key `after`, for reading an engine snapshot.
    pub(crate) fn stored_range(bucket: Bucket, after: Option<&Key>) -> Range {
        rows::bucket_range(bucket, after)
    }

    /// Decodes a row of that range.
    pub(crate) fn decode(row: &StoredRow) -> Result<Item, DbaError> {
        rows::read(row)
    }

    async fn read(
        &self,
        bucket: Bucket,
        mut range: Range,
        order: Order,
        rows: usize,
        bytes: usize,
    ) -> Result<(Vec<Item>, bool), ReplicaError> {
        let rows = rows.clamp(1, PAGE_ROWS_MAX);
        let bytes = bytes.min(PAGE_BYTES_MAX);
        let inner = self.inner();
        loop {
            // Read one extra row to learn whether there are more.
            let mut found = inner.raw.scan(range.clone(), order, rows + 1, bytes).await?;
            let size: usize = found.iter().map(|row| row.key.len() + row.value.len()).sum();
            let is_more = found.len() > rows || (size >= bytes && !found.is_empty());
            found.truncate(rows);
            let mut items = found.iter().map(rows::read).collect::<Result<Vec<_>, _>>()?;
            items.retain(|item| !inner.collected.covers(bucket, &item.versions));
            let last = found.pop().map(|row| Bound::Excluded(row.key));
            match last {
                // Never return an empty page if there are more rows.
                Some(last) if items.is_empty() && is_more => match order {
                    Order::Ascending => range.0 = last,
                    Order::Descending => range.1 = last,
                },
                _ => return Ok((items, is_more)),
            }
        }
    }
}
