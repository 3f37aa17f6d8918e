//! The storage format of committed entity rows.
//!
//! A row's key is a prefix with its bucket and generation, followed by its *inner key*, which identifies the entity and
//! the row.

use std::ops::{Bound, RangeInclusive};

use kvs_core::engine::WriteSet;
use kvs_core::env::Clock;
use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::limits::PAGE_BYTES_MAX;
use kvs_core::scan::{half_open, is_empty};
use kvs_core::store::{Heads, StoredRows};
use kvs_core::{Key, Page, Range, Result, ResumeToken, RowKind, Scan, prefix_end};

use crate::hash::{Bucket, Hashing};

/// The length of the prefix: kind, bucket and generation.
pub(crate) const PREFIX: usize = 6;

fn prefix(bucket: Bucket, generation: u8) -> [u8; PREFIX] {
    let [a, b, c, d] = bucket.0.to_be_bytes();
    [RowKind::Entity as u8, a, b, c, d, generation]
}

/// Returns the full key of a row. The bucket comes first, as for records, so that a bucket is one key range.
pub(crate) fn key(bucket: Bucket, generation: u8, entity: &[u8], clustering: &[u8]) -> Vec<u8> {
    let mut stored = Vec::with_capacity(PREFIX + entity.len() + clustering.len() + 3);
    stored.extend_from_slice(&prefix(bucket, generation));
    stored_key::encode_into(&mut stored, RowKind::Entity, entity, clustering);
    stored
}

/// Adds a row and its envelope to `writes`; `None` deletes the row.
pub(crate) fn write(
    writes: &mut WriteSet,
    bucket: Bucket,
    generation: u8,
    entity: &[u8],
    clustering: &[u8],
    value: Option<&[u8]>,
) {
    let prefix = prefix(bucket, generation);
    writes.row_behind(&prefix, RowKind::Entity, entity, clustering, value);
}

/// Returns a row's inner key and its envelope, which is empty for a deleted row.
pub(crate) fn inner_row(
    entity: &[u8],
    clustering: &[u8],
    value: Option<&[u8]>,
) -> (Vec<u8>, Vec<u8>) {
    let envelope = value.map(|value| Envelope::of_entity(clustering, value).encode());
    (stored_key::encode(RowKind::Entity, entity, clustering), envelope.unwrap_or_default())
}

/// Returns the full key for an inner key.
pub(crate) fn in_generation(bucket: Bucket, generation: u8, inner: &[u8]) -> Vec<u8> {
    [&prefix(bucket, generation)[..], inner].concat()
}

/// Returns the inner key, which is the same in every generation and bucket.
pub(crate) fn inner(stored: &[u8]) -> &[u8] {
    stored.get(PREFIX..).unwrap_or_default()
}

/// Returns the key range of all entity rows.
pub(crate) fn everything() -> Range {
    let start = [RowKind::Entity as u8];
    (Bound::Included(start.to_vec()), prefix_end(&start).map_or(Bound::Unbounded, Bound::Excluded))
}

/// Returns the key range of a bucket's generation, starting after the inner key `after`.
pub(crate) fn bucket_range(bucket: Bucket, generation: u8, after: Option<&[u8]>) -> Range {
    let prefix = prefix(bucket, generation);
    let start = match after {
        Some(after) => Bound::Excluded([&prefix[..], after].concat()),
        None => Bound::Included(prefix.to_vec()),
    };
    (start, prefix_end(&prefix).map_or(Bound::Unbounded, Bound::Excluded))
}

/// Returns the key range of several generations of a bucket.
pub(crate) fn generations(bucket: Bucket, generations: RangeInclusive<u8>) -> Range {
    let (first, last) = generations.into_inner();
    (bucket_range(bucket, first, None).0, bucket_range(bucket, last, None).1)
}

/// Returns the key range of all rows of a bucket. Those of consecutive buckets are adjacent.
pub(crate) fn all_generations(bucket: Bucket) -> Range {
    let key = |bucket: u32| [&[RowKind::Entity as u8], bucket.to_be_bytes().as_slice()].concat();
    (Bound::Included(key(bucket.0)), Bound::Excluded(key(bucket.0.saturating_add(1))))
}

/// Returns the entities in which a range begins and ends, if it does.
pub(crate) fn names_at(range: &Range) -> [Option<Vec<u8>>; 2] {
    let (start, end) = half_open(range);
    [Some(start), end]
        .map(|key| Some(stored_key::decode(inner(&key?)).ok()?.1.partition().to_vec()))
}

/// Extends a range to all rows of the entities that it overlaps.
pub(crate) fn whole_entities(range: &Range) -> Range {
    let header =
        |key: &[u8]| Some(key.get(..PREFIX + stored_key::partition_length(inner(key))?)?.to_vec());
    let (start, end) = half_open(range);
    let end = end.map(|end| {
        header(&end).filter(|it| *it != end).and_then(|it| prefix_end(&it)).unwrap_or(end)
    });
    (
        Bound::Included(header(&start).unwrap_or(start)),
        end.map_or(Bound::Unbounded, Bound::Excluded),
    )
}

/// Reads the headers of a bucket's entities whose names start with `prefix` and sort after `after`.
pub(crate) async fn heads(
    raw: &StoredRows,
    bucket: Bucket,
    generation: u8,
    prefix: &[u8],
    after: &[u8],
    limit: usize,
) -> Result<Heads> {
    let (start, end) = stored_key::prefix_range_after(RowKind::Entity, prefix, after);
    let stored =
        |bound: Bound<Vec<u8>>| bound.map(|inner| in_generation(bucket, generation, &inner));
    raw.heads((stored(start), stored(end)), PREFIX, limit).await
}

/// Returns whether an inner key is valid and belongs to the bucket. Snapshot pages from other nodes are untrusted.
pub(crate) fn belongs_to(bucket: Bucket, inner: &[u8], hashing: Hashing) -> bool {
    stored_key::decode(inner).is_ok_and(|(kind, key)| {
        kind == RowKind::Entity && key.check().is_ok() && hashing.bucket(key.partition()) == bucket
    })
}

/// Reads a row from one generation of a bucket. It may be an expired header, which a clock reset can bring back.
pub(crate) async fn get(
    raw: &StoredRows,
    bucket: Bucket,
    generation: u8,
    asked: &Key,
) -> Result<Option<Vec<u8>>> {
    let stored = raw.get(key(bucket, generation, asked.partition(), asked.clustering())).await?;
    stored.map_or(Ok(None), |stored| value_in(&stored))
}

/// Like [`get`], without blocking. Returns `None` if the read would block.
pub(crate) fn try_get(
    raw: &StoredRows,
    bucket: Bucket,
    generation: u8,
    entity: &[u8],
    clustering: &[u8],
) -> Option<Result<Option<Vec<u8>>>> {
    raw.try_get(&key(bucket, generation, entity, clustering), value_in)
}

fn value_in(stored: &[u8]) -> Result<Option<Vec<u8>>> {
    Ok(Some(Envelope::decode(stored)?.payload.to_vec()))
}

/// Reads a page of a partition from one generation of its bucket.
pub(crate) async fn scan(
    raw: &StoredRows,
    clock: &dyn Clock,
    bucket: Bucket,
    generation: u8,
    partition: &[u8],
    scan: &Scan,
) -> Result<Page> {
    let range = scan.remaining()?;
    if is_empty(&range) {
        return Ok(Page::default());
    }
    let front = prefix(bucket, generation);
    let stored_partition = key(bucket, generation, partition, &[]);
    let skip = stored_partition.len();
    let (start, end) = stored_key::partition_range(RowKind::Entity, partition, &range);
    let stored = |bound: Bound<Vec<u8>>| bound.map(|inner| [&front[..], &inner].concat());
    let (order, limit) = (scan.ordering(), scan.page_rows());
    // Read one extra row to find out whether another page follows.
    let range = (stored(start), stored(end));
    let found =
        raw.scan_partition(stored_partition, range, order, limit + 1, PAGE_BYTES_MAX).await?;
    // The byte limit may also have cut the scan short.
    let bytes: usize = found.iter().map(|row| row.key.len() + row.value.len()).sum();
    let may_have_more = found.len() > limit || bytes >= PAGE_BYTES_MAX;
    let mut page = Page::default();
    let mut last = None;
    for row in found.iter().take(limit) {
        let clustering = row.key.get(skip..).unwrap_or_default();
        let envelope = Envelope::decode(&row.value)?;
        if !envelope.is_expired(|| clock.now_ms()) {
            page.push(clustering, envelope.payload);
        }
        last = Some(clustering);
    }
    if may_have_more {
        page.resume = last.map(|last| ResumeToken::new(order, last));
    }
    Ok(page)
}
