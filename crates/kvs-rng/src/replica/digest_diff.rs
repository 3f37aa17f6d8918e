//! Finding the rows that differ between two replicas without transferring them all.
//!
//! The requester sends the leaves that differ, and the digests of its own rows in them. The other replica returns the
//! rows whose digests aren't listed.

use std::collections::{BTreeSet, HashSet};
use std::ops::Bound;

use kvs_core::{Key, Order, StoredRow};

use super::error::ReplicaError;
use super::handle::{Inner, Replica};
use super::item::EncodedItem;
use super::rows;
use super::scan::PAGE_BYTES_MAX;
use crate::hash::Bucket;
use crate::version::Versions;

/// The maximum number of digests per request.
const DIGESTS_MAX: usize = 16_384;
/// The row and byte limits for one response's scan, and for each page of it.
const LOOKED_AT_MAX: usize = 65_536;
const LOOKED_AT_BYTES: usize = 64 << 20;
const PAGE_ROWS: usize = 1_024;
const PAGE_BYTES: usize = 1 << 20;

/// A subset of a bucket's rows, selected by digest leaf and key range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// Only rows in these leaves.
    pub leaves: BTreeSet<u8>,
    /// Only rows after this key.
    pub after: Option<Key>,
    /// Only rows up to this key.
    pub upto: Option<Key>,
}

/// The result of scanning a part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found<T> {
    /// The matches.
    pub found: Vec<T>,
    /// The key to resume after, if the scan stopped early.
    pub next: Option<Key>,
}

/// Whether to continue the scan.
struct Continue(bool);

impl Replica {
    /// Returns the sum of a bucket's digests. Equal replicas have equal sums, and different ones collide with a
    /// probability of 2^-64.
    pub async fn sum(&self, bucket: Bucket) -> Result<u64, ReplicaError> {
        Ok(self.inner().buckets.lock(bucket).await.sum(&self.inner().raw).await?)
    }

    /// Returns up to 16,384 digests of the rows in `part`.
    pub async fn row_digests(
        &self,
        bucket: Bucket,
        part: &Part,
    ) -> Result<Found<u64>, ReplicaError> {
        let mut found = Vec::new();
        let next = self.look_at(bucket, part, (PAGE_ROWS, PAGE_BYTES), |row| {
            found.extend(self.inner().row_digest(bucket, row)?);
            Ok(Continue(found.len() < DIGESTS_MAX))
        });
        let next = next.await?;
        Ok(Found { found, next })
    }

    /// Returns the rows in `part` whose digests aren't `known`. Stops after `rows` rows or `bytes` bytes.
    pub async fn rows_but(
        &self,
        bucket: Bucket,
        part: &Part,
        known: &HashSet<u64>,
        rows: usize,
        bytes: usize,
    ) -> Result<Found<EncodedItem>, ReplicaError> {
        let (mut found, mut size) = (Vec::new(), 0);
        let bytes = bytes.min(PAGE_BYTES_MAX);
        // If the requester has no rows, skip decoding and hashing.
        let are_all_wanted = known.is_empty() && !self.inner().collected.is_any();
        let next = self.look_at(bucket, part, (rows, bytes), |row| {
            let is_wanted = are_all_wanted
                || self.inner().row_digest(bucket, row)?.is_some_and(|it| !known.contains(&it));
            if is_wanted {
                size += row.key.len() + row.value.len();
                let versions = std::mem::take(&mut row.value);
                found.push(EncodedItem { key: rows::read_key(&row.key)?, versions });
            }
            Ok(Continue(found.len() < rows && size < bytes))
        });
        let next = next.await?;
        Ok(Found { found, next })
    }

    /// Calls `each` for the rows in `part`. If `each` stops the scan or the scan limit is reached, returns the key to
    /// resume after. `wanted` has the row and byte limits that suffice if every row differs.
    async fn look_at(
        &self,
        bucket: Bucket,
        part: &Part,
        wanted: (usize, usize),
        mut each: impl FnMut(&mut StoredRow) -> Result<Continue, ReplicaError> + Send,
    ) -> Result<Option<Key>, ReplicaError> {
        let (mut start, mut end) = rows::bucket_range(bucket, part.after.as_ref());
        if let Some(upto) = &part.upto {
            end = Bound::Included(rows::key(bucket, upto));
        }
        let (mut looked_at, mut bytes) = (0, 0);
        let mut page = (wanted.0.clamp(1, PAGE_ROWS), wanted.1.min(PAGE_BYTES));
        loop {
            let range = (start, end.clone());
            let found = self.inner().raw.scan_once(range, Order::Ascending, page.0, page.1).await?;
            // The first page wasn't enough, so continue with full pages.
            page = (PAGE_ROWS, PAGE_BYTES);
            let Some(last) = found.last().map(|row| row.key.clone()) else { return Ok(None) };
            looked_at += found.len();
            bytes += found.iter().map(|row| row.value.len()).sum::<usize>();
            let is_enough = looked_at >= LOOKED_AT_MAX || bytes >= LOOKED_AT_BYTES;
            for mut row in found {
                if !part.leaves.contains(&rows::leaf(rows::inner(&row.key))) {
                    continue;
                }
                let Continue(proceed) = each(&mut row)?;
                if !proceed {
                    return Ok(Some(rows::read_key(&row.key)?));
                }
            }
            if is_enough {
                return Ok(Some(rows::read_key(&last)?));
            }
            start = Bound::Excluded(last);
        }
    }
}

impl Inner {
    /// Returns a row's digest, or `None` if the row is garbage-collected.
    fn row_digest(&self, bucket: Bucket, row: &StoredRow) -> Result<Option<u64>, ReplicaError> {
        let versions = Versions::decode(&row.value)?;
        let is_there = !self.collected.covers(bucket, &versions);
        Ok(is_there.then(|| versions.digest(rows::inner(&row.key))))
    }
}
