//! The key under which a row is stored.
//!
//! ```text
//! ┌──────┬───────────────────┬───────────┬────────────┐
//! │ kind │ escaped partition │ 0x00 0x01 │ clustering │
//! └──────┴───────────────────┴───────────┴────────────┘
//! ```
//!
//! `0x00` in the partition is escaped as `0x00 0xFF`, as in FoundationDB's tuple layer. No encoded partition is then a
//! prefix of another, and byte order equals the order of (kind, partition, clustering). Each partition and each kind is
//! a contiguous key range, so no key lists are needed. The ring prepends the bucket to this key.

use std::ops::Bound;

use crate::error::{DbaError, Result};
use crate::key::Key;
use crate::scan::{Range, prefix_end};

/// The purpose of a row. Kinds are isolated: a scan stays within one, and a plain write can't reach an entity's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
#[repr(u8)]
pub enum RowKind {
    /// A record written by a user.
    Plain = 1,
    /// A row of an entity, such as a feed or a sorted set. Written only by the entity's commands.
    Entity = 2,
    /// An immutable chunk of a file.
    Chunk = 3,
    /// A ring node's own state: its identity, votes and counters.
    Meta = 4,
    /// An entry of a replicated log.
    Log = 5,
    /// A replica of a row: the bucket, then the stored key of the row.
    Replica = 6,
    /// A digest of a part of a bucket, for anti-entropy.
    Digest = 7,
    /// A hinted write for a node that is down, or the key of a record that a continuous backup still lacks.
    Hint = 8,
}

impl RowKind {
    /// All kinds, in key order.
    pub const ALL: [Self; 8] = [
        Self::Plain,
        Self::Entity,
        Self::Chunk,
        Self::Meta,
        Self::Log,
        Self::Replica,
        Self::Digest,
        Self::Hint,
    ];

    /// Returns the kind of a stored key, which is its first byte.
    pub fn of(stored: &[u8]) -> Result<Self> {
        let byte = stored.first().copied();
        let kind = Self::ALL.into_iter().find(|kind| Some(*kind as u8) == byte);
        kind.ok_or_else(|| DbaError::decode("stored key", format!("unknown kind {byte:?}")))
    }

    /// Returns the kind's name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Plain => "plain",
            Self::Entity => "entity",
            Self::Chunk => "chunk",
            Self::Meta => "meta",
            Self::Log => "log",
            Self::Replica => "replica",
            Self::Digest => "digest",
            Self::Hint => "hint",
        }
    }
}

const ESCAPE: u8 = 0x00;
const ESCAPED_ZERO: u8 = 0xFF;
const END: u8 = 0x01;

/// Appends the stored key to `out`.
pub fn encode_into(out: &mut Vec<u8>, kind: RowKind, partition: &[u8], clustering: &[u8]) {
    out.reserve(partition.len() + clustering.len() + 3);
    out.push(kind as u8);
    escape_into(out, partition);
    out.extend_from_slice(&[ESCAPE, END]);
    out.extend_from_slice(clustering);
}

/// Encodes a stored key.
pub fn encode(kind: RowKind, partition: &[u8], clustering: &[u8]) -> Vec<u8> {
    let mut out = Vec::with_capacity(partition.len() + clustering.len() + 3);
    encode_into(&mut out, kind, partition, clustering);
    out
}

/// Converts a range of clustering keys in a partition to a range of stored keys.
pub fn partition_range(kind: RowKind, partition: &[u8], range: &Range) -> Range {
    let stored = |clustering: &[u8]| encode(kind, partition, clustering);
    let start = match &range.0 {
        Bound::Included(start) => Bound::Included(stored(start)),
        Bound::Excluded(start) => Bound::Excluded(stored(start)),
        Bound::Unbounded => Bound::Included(stored(&[])),
    };
    let end = match &range.1 {
        Bound::Included(end) => Bound::Included(stored(end)),
        Bound::Excluded(end) => Bound::Excluded(stored(end)),
        Bound::Unbounded => above(&stored(&[])),
    };
    (start, end)
}

/// Returns the stored key range of all partitions that start with `prefix`.
pub fn prefix_range(kind: RowKind, prefix: &[u8]) -> Range {
    let mut start = vec![kind as u8];
    escape_into(&mut start, prefix);
    let end = above(&start);
    (Bound::Included(start), end)
}

/// Like [`prefix_range`], but only for partitions that sort after `after`, unless `after` is empty.
pub fn prefix_range_after(kind: RowKind, prefix: &[u8], after: &[u8]) -> Range {
    let (start, end) = prefix_range(kind, prefix);
    let behind = prefix_end(&partition_prefix(kind, after)).filter(|_| !after.is_empty());
    let start = start.map(|start| behind.map_or(start.clone(), |behind| behind.max(start)));
    (start, end)
}

/// Decodes a stored key.
pub fn decode(stored: &[u8]) -> Result<(RowKind, Key)> {
    let kind = RowKind::of(stored)?;
    let mut partition = Vec::new();
    let mut rest = stored.get(1..).unwrap_or_default();
    loop {
        rest = match rest {
            [ESCAPE, ESCAPED_ZERO, rest @ ..] => {
                partition.push(0);
                rest
            }
            [ESCAPE, END, clustering @ ..] => return Ok((kind, Key::new(partition, clustering))),
            [ESCAPE, ..] | [] => {
                return Err(DbaError::decode("stored key", "the partition is not terminated"));
            }
            [byte, rest @ ..] => {
                partition.push(*byte);
                rest
            }
        };
    }
}

/// Returns the offset of the clustering key in a stored key, or `None` if the partition is not terminated.
pub fn partition_length(stored: &[u8]) -> Option<usize> {
    let mut at = 1;
    loop {
        at += stored.get(at..)?.iter().position(|byte| *byte == ESCAPE)? + 2;
        match *stored.get(at - 1)? {
            END => return Some(at),
            ESCAPED_ZERO => {}
            _ => return None,
        }
    }
}

/// Returns the stored key prefix that all rows of a partition share.
pub fn partition_prefix(kind: RowKind, partition: &[u8]) -> Vec<u8> {
    encode(kind, partition, &[])
}

fn escape_into(out: &mut Vec<u8>, partition: &[u8]) {
    for (n, part) in partition.split(|byte| *byte == ESCAPE).enumerate() {
        if n > 0 {
            out.extend_from_slice(&[ESCAPE, ESCAPED_ZERO]);
        }
        out.extend_from_slice(part);
    }
}

fn above(prefix: &[u8]) -> Bound<Vec<u8>> {
    prefix_end(prefix).map_or(Bound::Unbounded, Bound::Excluded)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bytes() -> impl Strategy<Value = Vec<u8>> {
        prop::collection::vec(prop_oneof![Just(0), Just(1), Just(255), any::<u8>()], 0..12)
    }

    proptest! {
        #[test]
        fn the_length_of_the_partition_is_found(partition in bytes(), clustering in bytes()) {
            let length = partition_length(&encode(RowKind::Plain, &partition, &clustering));
            prop_assert_eq!(length, Some(partition_prefix(RowKind::Plain, &partition).len()));
        }

        #[test]
        fn stored_keys_order_as_partition_then_clustering(a in (bytes(), bytes()), b in (bytes(), bytes())) {
            let stored = |k: &(Vec<u8>, Vec<u8>)| encode(RowKind::Plain, &k.0, &k.1);
            prop_assert_eq!(stored(&a).cmp(&stored(&b)), a.cmp(&b));
        }

        #[test]
        fn stored_keys_read_back(partition in bytes(), clustering in bytes()) {
            let stored = encode(RowKind::Entity, &partition, &clustering);
            prop_assert_eq!(decode(&stored).unwrap(), (RowKind::Entity, Key::new(partition, clustering)));
        }

        #[test]
        fn garbage_is_an_error_or_a_key_that_encodes_to_itself(stored in bytes()) {
            if let Ok((kind, key)) = decode(&stored) {
                prop_assert_eq!(encode(kind, key.partition(), key.clustering()), stored);
            }
        }
    }
}
