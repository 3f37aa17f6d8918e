//! Entries, their ids and their rows.

use std::fmt;

use kvs_core::codec::Bytes;
use kvs_core::internal::binary;
use kvs_core::{DbaError, Result, RowRef, Value};
use serde::{Deserialize, Serialize};

use crate::item::FeedItem;

/// The id of an entry within its feed: 1 for the first one added, then 2, and so on.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Eid(pub u64);

impl fmt::Display for Eid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// An entry of a feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry<T> {
    /// The entry's id.
    pub eid: Eid,
    /// The value that was added.
    pub value: T,
}

const ENTRY: u8 = 0x10;
const MARK: u8 = 0x11;

/// The tombstone that earlier releases left in the row of a removed entry until a cleanup. No encoded value is empty.
pub(crate) const REMOVED: &[u8] = &[];

/// The prefix of a row that has [`Metadata`]. No typed value starts with `FF`, and the other bytes set the row apart from
/// a [`Raw`](kvs_core::codec::Raw) value without metadata.
const WITH_METADATA: [u8; 6] = [0xFF, 0xF3, 0x9C, 0x1D, 0xA7, 0x02];

/// An entry's time, revision and key.
pub(crate) type Metadata<'a> = (Option<u64>, u64, Option<&'a str>);

/// The key prefix of removal marks.
pub(crate) const MARKS: [u8; 1] = [MARK];

/// Returns the clustering key of an entry. Higher ids sort first.
pub(crate) fn entry_key(eid: Eid) -> Vec<u8> {
    [&[ENTRY], (u64::MAX - eid.0).to_be_bytes().as_slice()].concat()
}

/// Returns the clustering key of an entry's removal mark.
pub(crate) fn mark_key(eid: Eid) -> Vec<u8> {
    [&[MARK], eid.0.to_be_bytes().as_slice()].concat()
}

/// Decodes the id in an entry's clustering key.
pub(crate) fn entry_eid(clustering: &[u8]) -> Result<Eid> {
    number(clustering).map(|number| Eid(u64::MAX - number))
}

/// Decodes the id in the clustering key of a removal mark.
pub(crate) fn mark_eid(clustering: &[u8]) -> Result<Eid> {
    number(clustering).map(Eid)
}

fn number(clustering: &[u8]) -> Result<u64> {
    let bytes = clustering.get(1..).and_then(|bytes| bytes.try_into().ok());
    let bytes = bytes.ok_or_else(|| DbaError::decode("feed row", "the key has no entry id"))?;
    Ok(u64::from_be_bytes(bytes))
}

/// Fails for a value that would look like a removed entry.
pub(crate) fn check_value(value: &[u8]) -> Result<()> {
    if value == REMOVED {
        return Err(DbaError::encode(
            "feed entry",
            "an entry must not be empty; nothing was added",
        ));
    }
    Ok(())
}

/// Encodes the row of an entry with metadata.
pub(crate) fn encode(metadata: Metadata<'_>, value: &[u8]) -> Result<Vec<u8>> {
    check_value(value)?;
    let mut row = Vec::with_capacity(32 + metadata.2.map_or(0, str::len) + value.len());
    row.extend_from_slice(&WITH_METADATA);
    let row = binary::append(&metadata, row);
    let mut row = row.map_err(|error| DbaError::encode("feed entry", error))?;
    row.extend_from_slice(value);
    Ok(row)
}

/// Splits a row into its metadata and its value.
pub(crate) fn split(row: &[u8]) -> Result<(Metadata<'_>, &[u8])> {
    match row.strip_prefix(&WITH_METADATA) {
        Some(rest) => binary::take(rest).map_err(|error| DbaError::decode("feed entry", error)),
        None => Ok(((None, 1, None), row)),
    }
}

impl FeedItem<Bytes> {
    pub(crate) fn from_row(eid: Eid, row: &[u8]) -> Result<Self> {
        let ((time_ms, revision, key), value) = split(row)?;
        Ok(Self {
            eid,
            time_ms,
            key: key.map(str::to_owned),
            revision,
            value: Bytes(value.to_vec()),
        })
    }

    pub(crate) fn to_row(&self) -> Result<Vec<u8>> {
        encode((self.time_ms, self.revision, self.key.as_deref()), &self.value.0)
    }

    pub(crate) fn into_entry<T: Value>(self) -> Result<Entry<T>> {
        Ok(Entry { eid: self.eid, value: T::from_bytes(&self.value.0)? })
    }
}

/// Decodes the entry in a row; `None` for a tombstone.
pub(crate) fn read<T: Value>(row: RowRef<'_>) -> Result<Option<Entry<T>>> {
    if row.value == REMOVED {
        return Ok(None);
    }
    let value = T::from_bytes(split(row.value)?.1)?;
    Ok(Some(Entry { eid: entry_eid(row.clustering)?, value }))
}

/// Like [`read`], with the metadata and without decoding the value.
pub(crate) fn read_item(row: RowRef<'_>) -> Result<Option<FeedItem<Bytes>>> {
    if row.value == REMOVED {
        return Ok(None);
    }
    FeedItem::from_row(entry_eid(row.clustering)?, row.value).map(Some)
}
