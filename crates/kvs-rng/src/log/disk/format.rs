//! The storage format of bucket logs.

use std::ops::Bound;

use kvs_core::internal::binary;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Order, Range, Result, RowKind};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::hash::Bucket;
use crate::log::core::Durable;
use crate::log::disk::writes::Writes;
use crate::log::entry::{Entry, Epoch, Position};

const VERSION: u8 = 1;
/// The page size for scanning heads.
const PAGE_ROWS: usize = 1_000;
const PAGE_BYTES: usize = 1 << 20;
/// The maximum number of entries in one read.
const ENTRIES_MAX: usize = 16_384;
const KIND: u8 = RowKind::Log as u8;
/// The key byte after the row kind. `0x00` belongs to the layout's log.
const ENTRY: u8 = 0x01;
const HEAD: u8 = 0x02;
const STAMP: u8 = 0x03;

/// The persistent state of a bucket's log, other than its entries. Version 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Head {
    pub(crate) promised: Epoch,
    pub(crate) layout: u64,
    pub(crate) doubt: Option<Epoch>,
    pub(crate) floor: Position,
    pub(crate) commit: u64,
    /// The live generation of the bucket's rows. A snapshot switches to the [spare](Self::spare_generation) one, and a
    /// flush adds 2.
    pub(crate) generation: u8,
    /// The node's loss counter when this head was written. If the counter is higher now, the bucket may have lost
    /// entries.
    pub(crate) losses: u64,
}

impl Head {
    /// Returns whether nothing was ever trimmed or committed. The log may still have entries.
    pub(crate) fn is_empty(&self) -> bool {
        self.floor == Position::start() && self.commit == 0
    }

    /// Returns the generation that a snapshot is written to: 0 or 1. A flush during the transfer doesn't change it.
    pub(crate) fn spare_generation(&self) -> u8 {
        1 - (self.generation & 1)
    }

    /// Returns the state from which a core starts.
    pub(crate) fn durable(
        &self,
        entries: impl IntoIterator<Item = Entry<Writes>>,
    ) -> Durable<Writes> {
        Durable {
            promised: self.promised,
            layout: self.layout,
            doubt: self.doubt,
            floor: self.floor,
            entries: entries.into_iter().collect(),
            commit: self.commit,
        }
    }
}

/// Returns the key of an entry.
pub(crate) fn entry_key(bucket: Bucket, seq: u64) -> [u8; 14] {
    let [a, b, c, d] = bucket.0.to_be_bytes();
    let mut key = [KIND, ENTRY, a, b, c, d, 0, 0, 0, 0, 0, 0, 0, 0];
    key[6..].copy_from_slice(&seq.to_be_bytes());
    key
}

/// Returns the key range of a bucket's entries after `seq`.
pub(crate) fn entries_after(bucket: Bucket, seq: u64) -> Range {
    let start = Bound::Excluded(entry_key(bucket, seq).to_vec());
    (start, Bound::Included(entry_key(bucket, u64::MAX).to_vec()))
}

/// Returns the key of a bucket's head.
pub(crate) fn head_key(bucket: Bucket) -> Vec<u8> {
    [&[KIND, HEAD], bucket.0.to_be_bytes().as_slice()].concat()
}

/// Returns the key of the latest stamp that a lane of the writer has stored.
pub(crate) fn stamp_key(lane: usize) -> [u8; 3] {
    [KIND, STAMP, u8::try_from(lane).unwrap_or(u8::MAX)]
}

/// Returns the key range of the stamps of all lanes.
pub(crate) fn all_stamps() -> Range {
    (Bound::Included(vec![KIND, STAMP]), Bound::Excluded(vec![KIND, STAMP + 1]))
}

/// Returns the key of the node's lease duration.
pub(crate) fn lease_key() -> Vec<u8> {
    [&[RowKind::Meta as u8], b"log/lease".as_slice()].concat()
}

/// Returns the key of the node's loss counter.
pub(crate) fn losses_key() -> Vec<u8> {
    [&[RowKind::Meta as u8], b"log/losses".as_slice()].concat()
}

/// Returns the key of the bounds on the node's promises.
pub(crate) fn epochs_key() -> Vec<u8> {
    [&[RowKind::Meta as u8], b"log/epochs".as_slice()].concat()
}

/// Returns the key ranges of a bucket's entries and of its head. Those of consecutive buckets are adjacent.
pub(crate) fn ranges(bucket: Bucket) -> [Range; 2] {
    [ENTRY, HEAD].map(|what| {
        let key = |bucket: u32| [&[KIND, what], bucket.to_be_bytes().as_slice()].concat();
        (Bound::Included(key(bucket.0)), Bound::Excluded(key(bucket.0.saturating_add(1))))
    })
}

/// Returns the key range of all heads.
pub(crate) fn all_heads() -> Range {
    heads_after(None)
}

/// Returns the key range of all entries of all buckets.
pub(crate) fn all_entries() -> Range {
    (Bound::Included(vec![KIND, ENTRY]), Bound::Excluded(vec![KIND, HEAD]))
}

/// Returns the key range of the heads after `bucket`.
fn heads_after(bucket: Option<Bucket>) -> Range {
    let start = match bucket {
        Some(bucket) => Bound::Excluded(head_key(bucket)),
        None => Bound::Included(vec![KIND, HEAD]),
    };
    (start, Bound::Excluded(vec![KIND, HEAD + 1]))
}

/// Reads a bucket's head, if it has one.
pub(crate) async fn head(raw: &StoredRows, bucket: Bucket) -> Result<Option<Head>> {
    raw.get(head_key(bucket)).await?.map(|bytes| decode("head of a log", &bytes)).transpose()
}

/// Reads the first stored entries in `(after, upto]`, until they total `bytes`.
pub(crate) async fn entries(
    raw: &StoredRows,
    bucket: Bucket,
    (after, upto): (u64, u64),
    bytes: usize,
) -> Result<Vec<Entry<Writes>>> {
    if after >= upto {
        return Ok(Vec::new());
    }
    let range = (entries_after(bucket, after).0, Bound::Included(entry_key(bucket, upto).to_vec()));
    let found = raw.scan_once(range, Order::Ascending, ENTRIES_MAX, bytes).await?;
    found.iter().map(|row| decode("entry of a log", &row.value)).collect()
}

/// Reads all stored heads.
pub(crate) async fn heads(raw: &StoredRows) -> Result<Vec<(Bucket, Head)>> {
    let mut heads = Vec::new();
    loop {
        let range = heads_after(heads.last().map(|(bucket, _)| *bucket));
        let found = raw.scan(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?;
        for row in &found {
            heads.push((head_bucket(&row.key)?, decode("head of a log", &row.value)?));
        }
        if found.is_empty() {
            return Ok(heads);
        }
    }
}

/// Extracts the bucket from a head's key.
fn head_bucket(key: &[u8]) -> Result<Bucket> {
    let bucket = match key {
        [KIND, HEAD, bucket @ ..] => <[u8; 4]>::try_from(bucket).ok(),
        _ => None,
    };
    let bucket = bucket.map(|bucket| Bucket(u32::from_be_bytes(bucket)));
    bucket.ok_or_else(|| DbaError::decode("head of a log", "invalid key"))
}

/// The initial buffer capacity.
const USUAL_BYTES: usize = 256;

/// Encodes a value as a version byte followed by postcard.
pub(crate) fn encode<T: Serialize>(what: &'static str, value: &T) -> Result<Vec<u8>> {
    encode_as(VERSION, what, value)
}

/// Like [`encode`], but reuses the memory of `buffer`.
pub(crate) fn encode_in<T: Serialize>(
    mut buffer: Vec<u8>,
    what: &'static str,
    value: &T,
) -> Result<Vec<u8>> {
    buffer.clear();
    append(buffer, VERSION, what, value)
}

/// Decodes the output of [`encode`], and rejects trailing bytes.
pub(crate) fn decode<T: DeserializeOwned>(what: &'static str, bytes: &[u8]) -> Result<T> {
    decode_as(VERSION, what, bytes)
}

/// Like [`encode`], with an explicit version.
pub(crate) fn encode_as<T: Serialize>(
    version: u8,
    what: &'static str,
    value: &T,
) -> Result<Vec<u8>> {
    append(Vec::with_capacity(USUAL_BYTES), version, what, value)
}

fn append<T: Serialize>(
    mut bytes: Vec<u8>,
    version: u8,
    what: &'static str,
    value: &T,
) -> Result<Vec<u8>> {
    bytes.push(version);
    let bytes = binary::append(value, bytes);
    bytes.map_err(|error| DbaError::encode(what, error))
}

/// Like [`decode`], with an explicit version.
pub(crate) fn decode_as<T: DeserializeOwned>(
    version: u8,
    what: &'static str,
    bytes: &[u8],
) -> Result<T> {
    let problem = match bytes {
        [found, body @ ..] if *found == version => match binary::take(body) {
            Ok((value, [])) => return Ok(value),
            Ok((_, rest)) => format!("{} bytes are left over", rest.len()),
            Err(error) => error.to_string(),
        },
        [found, ..] => format!("unknown version {found}, this release knows {version}"),
        [] => "it is empty".to_owned(),
    };
    Err(DbaError::decode(what, problem))
}

#[cfg(test)]
mod tests {
    use kvs_core::Batch;

    use super::*;
    use crate::identity::{Incarnation, NodeId};

    fn epoch() -> Epoch {
        Epoch { counter: 3, node: NodeId::from_bytes([7; 16]), incarnation: Incarnation(2) }
    }

    #[test]
    fn the_formats_are_stable_and_strict() {
        let bucket = Bucket(0x0102_0304);
        assert_eq!(entry_key(bucket, 5), [5, 1, 1, 2, 3, 4, 0, 0, 0, 0, 0, 0, 0, 5]);
        assert_eq!(head_key(bucket), [5, 2, 1, 2, 3, 4]);
        assert_eq!(head_bucket(&head_key(bucket)).unwrap(), bucket);
        assert!(head_bucket(&entry_key(bucket, 5)).is_err() && head_bucket(&[5, 2, 1]).is_err());
        assert_eq!(losses_key(), *b"\x04log/losses");

        let epoch_bytes = [&[3, 16][..], &[7; 16], &[2]].concat();
        let none_bytes = [&[0, 16][..], &[0; 16], &[0]].concat();
        let head = Head {
            promised: epoch(),
            layout: 9,
            doubt: Some(epoch()),
            floor: Position::new(epoch(), 4),
            commit: 6,
            generation: 1,
            losses: 8,
        };
        let expected =
            [&[1], &epoch_bytes[..], &[9, 1], &epoch_bytes, &epoch_bytes, &[4, 6, 1, 8]].concat();
        check("head", &head, &expected);

        let writes = Writes::new(b"e", &Batch::new().put("a", "1")).unwrap();
        let entry = Entry {
            layout: 9,
            position: Position::new(epoch(), 1),
            prev: Position::start(),
            payload: Some(writes),
        };
        let expected = [
            &[1, 9],
            &epoch_bytes[..],
            &[1],
            &none_bytes,
            &[0, 1, 9, 1, 1, b'e', 1, 1, b'a', 1, 1, b'1'],
        ]
        .concat();
        check("entry", &entry, &expected);
    }

    fn check<T>(what: &'static str, value: &T, expected: &[u8])
    where
        T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug,
    {
        assert_eq!(encode(what, value).unwrap(), expected);
        assert_eq!(&decode::<T>(what, expected).unwrap(), value);
        for cut in 0..expected.len() {
            assert!(decode::<T>(what, &expected[..cut]).is_err(), "{what} {cut}");
        }
        assert!(decode::<T>(what, &[expected, &[0]].concat()).is_err());
        assert!(decode::<T>(what, &[&[2], &expected[1..]].concat()).is_err());
    }
}
