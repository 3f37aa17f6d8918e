//! A replica's stored keys and values. The parent module documents the format.

use std::ops::Bound;

use kvs_core::format::stored_key;
use kvs_core::{DbaError, Key, Range, Result, RowKind, StoredRow, prefix_end};
use xxhash_rust::xxh3::xxh3_64;

use super::item::Item;
use super::leaves::Leaves;
use crate::hash::Bucket;
use crate::version::Versions;

/// The length of the prefix before a row's own stored key: kind and bucket.
const PREFIX: usize = 5;
const DIGEST_VERSION: u8 = 1;

fn prefix(kind: RowKind, bucket: Bucket) -> [u8; PREFIX] {
    let [a, b, c, d] = bucket.0.to_be_bytes();
    [kind as u8, a, b, c, d]
}

/// Returns the stored key of a key's versions.
pub(super) fn key(bucket: Bucket, key: &Key) -> Vec<u8> {
    let (partition, clustering) = (key.partition(), key.clustering());
    let mut stored = Vec::with_capacity(PREFIX + 3 + partition.len() + clustering.len());
    stored.extend_from_slice(&prefix(RowKind::Replica, bucket));
    stored_key::encode_into(&mut stored, RowKind::Plain, partition, clustering);
    stored
}

/// Strips the bucket prefix from a stored key. The rest is what gets hashed.
pub(super) fn inner(stored: &[u8]) -> &[u8] {
    stored.get(PREFIX..).unwrap_or_default()
}

/// Returns a row's leaf, given its stored key without the bucket prefix.
pub(super) fn leaf(inner: &[u8]) -> u8 {
    let [high, ..] = xxh3_64(inner).to_be_bytes();
    high
}

/// Returns the range of all rows in all buckets.
pub(super) fn everything() -> Range {
    let start = [RowKind::Replica as u8];
    (Bound::Included(start.to_vec()), above(&start))
}

/// Returns the bucket of a stored key.
pub(super) fn bucket_of(stored: &[u8]) -> Option<Bucket> {
    let bucket = stored.get(1..PREFIX)?.try_into().ok()?;
    Some(Bucket(u32::from_be_bytes(bucket)))
}

/// Returns the range of a bucket's rows after a key.
pub(super) fn bucket_range(bucket: Bucket, after: Option<&Key>) -> Range {
    let prefix = prefix(RowKind::Replica, bucket);
    let start = match after {
        Some(after) => Bound::Excluded(key(bucket, after)),
        None => Bound::Included(prefix.to_vec()),
    };
    (start, above(&prefix))
}

/// Returns the range of a bucket's rows after a key whose partitions start with `partitions`.
pub(super) fn prefix_range(bucket: Bucket, partitions: &[u8], after: Option<&Key>) -> Range {
    let prefix = prefix(RowKind::Replica, bucket);
    let stored = |bound: Bound<Vec<u8>>| bound.map(|inner| [&prefix[..], &inner].concat());
    let (start, end) = stored_key::prefix_range(RowKind::Plain, partitions);
    (after.map_or_else(|| stored(start), |after| Bound::Excluded(key(bucket, after))), stored(end))
}

/// Maps a range within a partition to stored keys.
pub(super) fn partition_range(bucket: Bucket, partition: &[u8], range: &Range) -> Range {
    let prefix = prefix(RowKind::Replica, bucket);
    let (start, end) = stored_key::partition_range(RowKind::Plain, partition, range);
    let stored = |bound: Bound<Vec<u8>>| bound.map(|inner| [&prefix[..], &inner].concat());
    (stored(start), stored(end))
}

/// Decodes a row's key.
pub(super) fn read_key(stored: &[u8]) -> Result<Key> {
    let (_, key) = stored_key::decode(inner(stored))?;
    Ok(key)
}

/// Decodes a row.
pub(super) fn read(row: &StoredRow) -> Result<Item> {
    Ok(Item { key: read_key(&row.key)?, versions: Versions::decode(&row.value)? })
}

/// Returns the range of a bucket's leaves.
pub(super) fn leaves_range(bucket: Bucket) -> Range {
    let prefix = prefix(RowKind::Digest, bucket);
    (Bound::Included(prefix.to_vec()), above(&prefix))
}

/// Returns the stored key of a leaf.
pub(super) fn leaf_key(bucket: Bucket, leaf: u8) -> [u8; PREFIX + 1] {
    let [kind, a, b, c, d] = prefix(RowKind::Digest, bucket);
    [kind, a, b, c, d, leaf]
}

/// Encodes a leaf sum or a counter, as a version byte and a number.
pub(super) fn number(number: u64) -> [u8; 9] {
    let mut value = [DIGEST_VERSION; 9];
    let [_, bytes @ ..] = &mut value;
    *bytes = number.to_be_bytes();
    value
}

/// Decodes a value written by [`number`].
pub(super) fn read_number(what: &'static str, value: &[u8]) -> Result<u64> {
    let problem = match value {
        [DIGEST_VERSION, rest @ ..] => match rest.try_into() {
            Ok(bytes) => return Ok(u64::from_be_bytes(bytes)),
            Err(_) => format!("expected 8 bytes, found {}", rest.len()),
        },
        [version, ..] => {
            format!("unsupported format version {version} (expected {DIGEST_VERSION})")
        }
        [] => "empty input".to_owned(),
    };
    Err(DbaError::decode(what, problem))
}

/// Decodes a bucket's leaves.
pub(super) fn read_leaves(rows: &[StoredRow]) -> Result<Leaves> {
    let mut leaves = Leaves::default();
    for row in rows {
        let [leaf] = inner(&row.key) else {
            return Err(DbaError::decode("bucket leaf", "invalid key length"));
        };
        leaves.set(*leaf, read_number("bucket leaf", &row.value)?);
    }
    Ok(leaves)
}

fn above(prefix: &[u8]) -> Bound<Vec<u8>> {
    prefix_end(prefix).map_or(Bound::Unbounded, Bound::Excluded)
}
