//! The inputs and outputs of a replica.

use kvs_core::Key;

use crate::version::{Timestamp, VersionVector, Versions};

/// A replica's full state for one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Item {
    /// The key.
    pub key: Key,
    /// All its versions.
    pub versions: Versions,
}

/// An [`Item`] with its versions in their disk and wire encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EncodedItem {
    /// The key.
    pub key: Key,
    /// The encoded versions.
    pub versions: Vec<u8>,
}

/// A client's write of one row, before it has a version.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Write {
    /// The clustering key.
    pub clustering: Vec<u8>,
    /// The value; `None` deletes.
    pub value: Option<Vec<u8>>,
    /// The expiry time, in milliseconds since 1970 UTC.
    pub expires_at_ms: Option<u64>,
    /// The versions that the client read, which this write supersedes. `None` supersedes all of the replica's versions.
    pub seen: Option<VersionVector>,
    /// A timestamp from before the write was sent, so that it doesn't win against later ones. `None` lets the replica assign one.
    pub timestamp: Option<Timestamp>,
    /// Whether the timestamp decides about the replica's versions that `seen` doesn't cover. The write is dropped if one of them is
    /// later, and otherwise supersedes them all.
    pub is_last_write_wins: bool,
}

impl Write {
    /// Creates a put without expiry that supersedes all of the replica's versions.
    pub fn put(clustering: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) -> Self {
        Self {
            clustering: clustering.into(),
            value: Some(value.into()),
            expires_at_ms: None,
            seen: None,
            timestamp: None,
            is_last_write_wins: false,
        }
    }

    /// Creates a delete that supersedes all of the replica's versions.
    pub fn delete(clustering: impl Into<Vec<u8>>) -> Self {
        Self { clustering: clustering.into(), ..Self::default() }
    }
}
