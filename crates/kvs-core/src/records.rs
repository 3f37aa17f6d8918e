//! All records of a store that is in parts, page by page.

use crate::dba::StoredRow;
use crate::key::Key;

/// A record, or another row of its partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordRow {
    /// Its key.
    pub key: Key,
    /// Its value.
    pub value: Vec<u8>,
    /// From when on it reads as absent, in milliseconds since 1970 UTC.
    pub expires_at_ms: Option<u64>,
}

/// Where to go on: in a part of the store, behind a key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordPlace {
    /// The part, which is a bucket of a ring.
    pub part: u32,
    /// The last key that was read there.
    pub after: Option<Key>,
}

/// Some records.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordPage {
    /// Sorted by key.
    pub records: Vec<RecordRow>,
    /// Where the others are; `None` at the end.
    pub next: Option<RecordPlace>,
}

/// Some rows of a ring's snapshot, in the form that an embedded store has them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SnapshotPage {
    /// The bucket of these rows.
    pub bucket: u32,
    /// Rows of entities or records, in key order. A page may be empty without being the last.
    pub rows: Vec<StoredRow>,
    /// The opaque cursor of the next page; `None` after the last page.
    pub next: Option<Vec<u8>>,
}
