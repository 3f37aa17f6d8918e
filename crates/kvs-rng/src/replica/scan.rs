//! Reading many rows.

use std::ops::Bound;

use kvs_core::limits::{self, PAGE_ROWS_MAX};
use kvs_core::{DbaError, Key, Order, Range, StoredRow};

use super::error::ReplicaError;
use super::handle::Replica;
use super::item::Item;
use super::rows;
use crate::hash::Bucket;

/// A page ends once it holds this many bytes, whatever is asked for; one row may pass it.
pub const PAGE_BYTES_MAX: usize = 8 << 20;

impl Replica {
    /// Rows of a range of a partition in `order`, tombstones and expired values among them: at most
    /// `rows` (1 to 10,000; more or less is taken for these), and no more once they hold `bytes`
    /// bytes; one row may pass that.
    ///
    /// With `true` there may be more: go on behind the last row. With `false` there is none.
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

    /// Rows of a bucket behind the key `after`, or from the first on, by partition and clustering
    /// key; limits and the flag are those of [`scan`](Self::scan). For repair and transfer: answers
    /// also while the bucket is recovering.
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

    /// Rows of a bucket whose partitions begin with `prefix`, behind the key `after`, with empty values; otherwise as
    /// [`page`](Self::page).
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
            // One more, to know whether there is one.
            let mut found = inner.raw.scan(range.clone(), order, rows + 1, bytes).await?;
            let size: usize = found.iter().map(|row| row.key.len() + row.value.len()).sum();
            let is_more = found.len() > rows || (size >= bytes && !found.is_empty());
            found.truncate(rows);
            let mut items = found.iter().map(rows::read).collect::<Result<Vec<_>, _>>()?;
            items.retain(|item| !inner.collected.covers(bucket, &item.versions));
            let last = found.pop().map(|row| Bound::Excluded(row.key));
            match last {
                // Who has more gives some of it.
                Some(last) if items.is_empty() && is_more => match order {
                    Order::Ascending => range.0 = last,
                    Order::Descending => range.1 = last,
                },
                _ => return Ok((items, is_more)),
            }
        }
    }
}
