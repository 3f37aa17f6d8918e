//! Rows with consecutive numbers, such as the elements of a list.

use std::ops::{Bound, Range};

use kvs_core::entity::Rows;
use kvs_core::{DbaError, Op, Order, Result, Scan};

/// Up to this many rows are cheaper to read one by one than with a scan.
const POINT_READS_MAX: u64 = 3;
/// The number of rows that one scan reads.
const SCAN_ROWS_MAX: u64 = 4_096;

/// The rows whose keys are this prefix and a big-endian `u64`.
///
/// Reads name only rows that exist, so they never step over tombstones.
#[derive(Clone)]
pub(crate) struct Array(pub(crate) [u8; 10]);

impl Array {
    pub(crate) fn key(&self, index: u64) -> Vec<u8> {
        [&self.0[..], &index.to_be_bytes()].concat()
    }

    pub(crate) async fn get(&self, rows: &Rows, index: u64) -> Result<Vec<u8>> {
        rows.get(self.key(index)).await?.ok_or_else(missing)
    }

    /// Reads a value, and returns it with the write that deletes it.
    pub(crate) async fn take(&self, rows: &Rows, index: u64) -> Result<(Vec<u8>, Op)> {
        let clustering = self.key(index);
        let value = rows.row_once(&clustering).await?.ok_or_else(missing)?;
        Ok((value, Op::Delete { clustering }))
    }

    /// Reads the first values of `indexes` in `order`, and removes their indexes from the range. Returns none only for an
    /// empty range.
    pub(crate) async fn read(
        &self,
        rows: &Rows,
        indexes: &mut Range<u64>,
        order: Order,
    ) -> Result<Vec<Vec<u8>>> {
        let count = indexes.end.saturating_sub(indexes.start);
        let mut next = || match order {
            Order::Ascending => indexes.next(),
            Order::Descending => indexes.next_back(),
        };
        let Some(first) = next() else { return Ok(Vec::new()) };
        if count <= POINT_READS_MAX {
            return Ok(vec![self.get(rows, first).await?]);
        }
        let others = count.min(SCAN_ROWS_MAX) - 1;
        let bounds = match order {
            Order::Ascending => [first, first + others],
            Order::Descending => [first - others, first],
        };
        let [low, high] = bounds.map(|index| Bound::Included(self.key(index)));
        let page =
            rows.scan(&Scan::range((low, high)).order(order).limit(others as usize + 1)).await?;
        // Large values end a page early.
        let last = (1..page.len()).map_while(|_| next()).last().unwrap_or(first);
        if page.last().is_none_or(|row| row.clustering != self.key(last)) {
            return Err(missing());
        }
        Ok(page.rows().map(|row| row.value.to_vec()).collect())
    }
}

/// Returns the indexes from `first` to `last` among `len` items. Negative ones count from the back, as in Redis.
pub(crate) fn clamp(first: i64, last: i64, len: u64) -> Range<u64> {
    // Counts the items before `index`, plus `more`.
    let before = |index: i64, more: u64| match u64::try_from(index) {
        Ok(index) => len.min(index + more),
        Err(_) => (len + more).saturating_sub(index.unsigned_abs()),
    };
    let start = before(first, 0);
    start..before(last, 1).max(start)
}

fn missing() -> DbaError {
    DbaError::decode("collection", "a row is missing")
}
