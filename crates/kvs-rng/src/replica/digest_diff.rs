//! Finding out which rows of a bucket differ from those of another replica, without sending them all.
//!
//! Who wants to have what another replica holds names the leaves that differ, and the digests of its own rows there.
//! The other one gives the rows with other digests.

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

/// Most digests that are named at a time.
const DIGESTS_MAX: usize = 16_384;
/// Rows that are looked at for one answer, and bytes of them, in pages.
const LOOKED_AT_MAX: usize = 65_536;
const LOOKED_AT_BYTES: usize = 64 << 20;
const PAGE_ROWS: usize = 1_024;
const PAGE_BYTES: usize = 1 << 20;

/// A part of a bucket.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// Only rows of these leaves.
    pub leaves: BTreeSet<u8>,
    /// Only rows behind this key.
    pub after: Option<Key>,
    /// Only rows up to this key.
    pub upto: Option<Key>,
}

/// What was found of a part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found<T> {
    /// What was looked for.
    pub found: Vec<T>,
    /// Where to go on: behind this key nothing was looked at.
    pub next: Option<Key>,
}

/// Whether to look at further rows.
struct Continue(bool);

impl Replica {
    /// The sum of all digests of a bucket: replicas that hold the same have the same, and others don't but for one
    /// chance in 2^64.
    pub async fn sum(&self, bucket: Bucket) -> Result<u64, ReplicaError> {
        Ok(self.inner().buckets.lock(bucket).await.sum(&self.inner().raw).await?)
    }

    /// The digests of the rows of a part, at most 16,384.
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

    /// The rows of a part whose digests aren't `known`: at most so many `rows`, and no more once they hold so many
    /// `bytes`.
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
        // Who has nothing gets the rows as they are.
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

    /// Gives each row of a part, until it is told to stop or has looked at many rows: then it says where to go on. `wanted`
    /// are the rows and the bytes that are enough if all of them differ.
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
            // There is more to look at than to give.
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
    /// The digest of a row; `None` if it counts as never written.
    fn row_digest(&self, bucket: Bucket, row: &StoredRow) -> Result<Option<u64>, ReplicaError> {
        let versions = Versions::decode(&row.value)?;
        let is_there = !self.collected.covers(bucket, &versions);
        Ok(is_there.then(|| versions.digest(rows::inner(&row.key))))
    }
}
