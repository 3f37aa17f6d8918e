//! Entries, their ids and their row keys.

use std::fmt;
use std::ops::Bound;

use kvs_core::{DbaError, Range, Result, RowRef, Value};
use serde::{Deserialize, Serialize};

/// The id of an entry within its feed: 1 for the first one added, then 2, and so on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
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

/// The key prefix of removal marks.
pub(crate) const MARKS: [u8; 1] = [MARK];

/// Returns the clustering key of an entry. Higher ids sort first.
pub(crate) fn entry_key(eid: Eid) -> Vec<u8> {
    [&[ENTRY], (u64::MAX - eid.0).to_be_bytes().as_slice()].concat()
}

/// Returns the key range of the entries up to and including `eid`.
pub(crate) fn at_or_below(eid: Eid) -> Range {
    (Bound::Included(entry_key(eid)), Bound::Excluded(MARKS.to_vec()))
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

/// Decodes the entry in a row; `None` for a tombstone.
pub(crate) fn read<T: Value>(row: RowRef<'_>) -> Result<Option<Entry<T>>> {
    if row.value == REMOVED {
        return Ok(None);
    }
    let value = T::from_bytes(row.value)?;
    Ok(Some(Entry { eid: entry_eid(row.clustering)?, value }))
}
