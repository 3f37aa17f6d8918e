//! The keys of a stream's rows, and scans over them.
//!
//! ```text
//! row                  key after the generation                   value
//! entry                00 │ epoch: u32 │ id                       fields and values
//! group                01 │ name                                  number, position, counts, bounds of pending ids
//! consumer             02 │ group: u64 │ 00 │ name                number, time, count and bounds of pending ids
//! pending entry        02 │ group: u64 │ 01 │ id                  consumer's name, time, number of deliveries
//! index by consumer    02 │ group: u64 │ 02 │ consumer: u64 │ id  empty
//! inactive consumer    02 │ group: u64 │ 03 │ consumer: u64       the time of its last activity, if any
//! garbage              03 │ number: u64                           a range of keys
//! ```
//!
//! Integers are big-endian, and an id is its milliseconds and its sequence number in 8 bytes each.

use std::ops::{Bound, RangeInclusive};
use std::vec;

use kvs_core::entity::{Rows, within};
use kvs_core::{Order, Result, Scan, Value};

use super::{Header, Stream, StreamId, corrupt};

const ENTRIES: u8 = 0x00;
const GROUPS: u8 = 0x01;
const GROUP_ROWS: u8 = 0x02;
const GARBAGE: u8 = 0x03;

const CONSUMERS: u8 = 0x00;
const PENDING: u8 = 0x01;
const PENDING_BY_CONSUMER: u8 = 0x02;
const INACTIVE: u8 = 0x03;

/// The number of rows in the longest first page of a scan.
const PAGE_ROWS_MAX: u64 = 1_024;

/// An empty range.
pub(super) const NO_IDS: RangeInclusive<StreamId> = StreamId::MAX..=StreamId::MIN;

/// The common start of the keys of one kind of row.
pub(super) struct Prefix(pub(super) Vec<u8>);

impl Prefix {
    pub(super) fn entries(header: &Header) -> Self {
        let [a, b, c, d] = header.state.epoch.to_be_bytes();
        Self(header.key(&[ENTRIES, a, b, c, d]))
    }

    pub(super) fn groups(header: &Header) -> Self {
        Self(header.key(&[GROUPS]))
    }

    /// Covers the consumers and pending entries of a group.
    pub(super) fn group_rows(header: &Header, group: u64) -> Self {
        Self(header.key(&[GROUP_ROWS])).then(&group.to_be_bytes())
    }

    pub(super) fn consumers(header: &Header, group: u64) -> Self {
        Self::group_rows(header, group).then(&[CONSUMERS])
    }

    pub(super) fn pending(header: &Header, group: u64) -> Self {
        Self::group_rows(header, group).then(&[PENDING])
    }

    pub(super) fn pending_of(header: &Header, group: u64, consumer: u64) -> Self {
        Self::group_rows(header, group).then(&[PENDING_BY_CONSUMER]).then(&consumer.to_be_bytes())
    }

    pub(super) fn inactive(header: &Header, group: u64) -> Self {
        Self::group_rows(header, group).then(&[INACTIVE])
    }

    pub(super) fn garbage(header: &Header) -> Self {
        Self(header.key(&[GARBAGE]))
    }

    fn then(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    pub(super) fn key(&self, suffix: &[u8]) -> Vec<u8> {
        [self.0.as_slice(), suffix].concat()
    }

    pub(super) fn id_key(&self, id: StreamId) -> Vec<u8> {
        self.key(&id.to_bits().to_be_bytes())
    }
}

impl<'a> Stream<'a> {
    /// Reads and decodes a row.
    pub(super) async fn get<T: Value>(&self, key: Vec<u8>) -> Result<Option<T>> {
        self.rows.get(key).await?.map(|value| T::from_bytes(&value)).transpose()
    }

    /// Scans the rows with these ids. The caller expects to need `expected` of them.
    pub(super) fn scan_ids(
        &self,
        prefix: &Prefix,
        ids: RangeInclusive<StreamId>,
        order: Order,
        expected: u64,
    ) -> Cursor<'a> {
        let bound = |id: &StreamId| Bound::Included(prefix.id_key(*id));
        let scan = Scan::range((bound(ids.start()), bound(ids.end()))).order(order);
        Cursor::new(self.rows, prefix, (!ids.is_empty()).then_some(scan), expected)
    }

    /// Scans the rows whose names are at least `from`.
    pub(super) fn scan_names(&self, prefix: &Prefix, from: &[u8], expected: u64) -> Cursor<'a> {
        let range = within(&prefix.0, (Bound::Included(from.to_vec()), Bound::Unbounded));
        Cursor::new(self.rows, prefix, (expected > 0).then(|| Scan::range(range)), expected)
    }

    /// Returns the first id in `order` among `ids`, which must contain a row.
    pub(super) async fn edge(
        &self,
        prefix: &Prefix,
        ids: RangeInclusive<StreamId>,
        order: Order,
    ) -> Result<StreamId> {
        let first = self.scan_ids(prefix, ids, order, 1).next_id().await?;
        first.map(|(id, _)| id).ok_or_else(|| corrupt("a counted row is missing"))
    }
}

/// A scan that reads its pages on demand.
pub(super) struct Cursor<'a> {
    rows: &'a Rows,
    prefix_bytes: usize,
    next: Option<Scan>,
    page: vec::IntoIter<(Vec<u8>, Vec<u8>)>,
}

impl<'a> Cursor<'a> {
    fn new(rows: &'a Rows, prefix: &Prefix, scan: Option<Scan>, expected: u64) -> Self {
        let next = scan.map(|scan| scan.limit(expected.clamp(1, PAGE_ROWS_MAX) as usize));
        Self { rows, prefix_bytes: prefix.0.len(), next, page: vec::IntoIter::default() }
    }

    /// Returns the next row's key without the prefix, and its value.
    pub(super) async fn next(&mut self) -> Result<Option<(Vec<u8>, Vec<u8>)>> {
        while self.page.as_slice().is_empty()
            && let Some(scan) = self.next.take()
        {
            let page = self.rows.scan(&scan).await?;
            let rows = page.rows().map(|row| {
                let suffix = row.clustering.get(self.prefix_bytes..).unwrap_or_default();
                (suffix.to_vec(), row.value.to_vec())
            });
            self.page = Vec::from_iter(rows).into_iter();
            self.next = page.resume.map(|token| scan.resume(token).longer());
        }
        Ok(self.page.next())
    }

    /// Returns the next row's id and value.
    pub(super) async fn next_id(&mut self) -> Result<Option<(StreamId, Vec<u8>)>> {
        let Some((suffix, value)) = self.next().await? else { return Ok(None) };
        let bits = suffix.first_chunk().ok_or_else(|| corrupt("an id is truncated"))?;
        Ok(Some((StreamId::from_bits(u128::from_be_bytes(*bits)), value)))
    }
}

/// Returns the ids that are in both ranges.
pub(super) fn overlap(
    one: RangeInclusive<StreamId>,
    other: RangeInclusive<StreamId>,
) -> RangeInclusive<StreamId> {
    *one.start().max(other.start())..=*one.end().min(other.end())
}

/// Returns the ids above `id`.
pub(super) fn after(id: StreamId) -> RangeInclusive<StreamId> {
    id.next().map_or(NO_IDS, |next| next..=StreamId::MAX)
}
