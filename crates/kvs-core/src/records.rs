//! Pages for iterating over all records of a partitioned store.

use crate::dba::StoredRow;
use crate::key::Key;

/// The partition that a ring accepts writes to on a full disk too, for records that may be needed to delete data. Its writer
/// must bound its size.
pub const ESSENTIAL_PARTITION: &[u8] = b"\xffkvs/scripts";

/// The partition prefix of file chunks. A ring has no row kinds, so only this prefix separates them from records.
pub const CHUNKS_PREFIX: &[u8] = b"\xffkvs/chunk/";

/// Returns whether a row of a ring is a chunk. A chunk always has a clustering key, so a record may have any name.
pub fn is_chunk(key: &Key) -> bool {
    key.partition().starts_with(CHUNKS_PREFIX) && !key.clustering().is_empty()
}

/// A record, or another row of a record's partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRow {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: Vec<u8>,
    /// The expiry time, in milliseconds since 1970 UTC.
    pub expires_at_ms: Option<u64>,
}

/// A cursor over all records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordPlace {
    /// The part of the store, which is a bucket on a ring.
    pub part: u32,
    /// The last key that was read in that part.
    pub after: Option<Key>,
}

/// One page of records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordPage {
    /// The records, sorted by key.
    pub records: Vec<RecordRow>,
    /// The cursor of the next page, or `None` on the last page.
    pub next: Option<RecordPlace>,
}

/// One page of a ring's snapshot, in the stored form of an embedded store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPage {
    /// The bucket of these rows.
    pub bucket: u32,
    /// Rows of entities or records, in key order. A page may be empty without being the last.
    pub rows: Vec<StoredRow>,
    /// The opaque cursor of the next page; `None` after the last page.
    pub next: Option<Vec<u8>>,
}
