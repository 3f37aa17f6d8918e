//! The row format of a directory.
//!
//! | clustering key | value |
//! |---|---|
//! | `10`, name | [`FileRow`] |
//! | `11`, file id, offset in the file (u64, big-endian) | [`Extent`] |
//! | `12`, id of a run or a file | [`Garbage`] |

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroU32;
use std::ops::Bound;

use serde::{Deserialize, Serialize};

use crate::codec::Value;
use crate::env::Env;
use crate::error::{DbaError, Result};
use crate::page::RowRef;
use crate::scan::Range;

const FILE: u8 = 0x10;
const EXTENT: u8 = 0x11;
const GARBAGE: u8 = 0x12;

/// Identifies a file or a run of chunks: 16 random bytes that are never reused.
///
/// A file keeps its id when it is appended to, and gets a new one when it is [replaced](super::Files::put).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct FileId(pub(super) [u8; 16]);

impl FileId {
    /// Generates a random id.
    pub fn random(env: &Env) -> Self {
        let mut id = [0; 16];
        env.random.fill(&mut id);
        Self(id)
    }

    /// Creates an id from its bytes.
    ///
    /// ```
    /// assert_eq!(kvs_core::file::FileId::from_array([7; 16]).to_array(), [7; 16]);
    /// ```
    pub fn from_array(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// Returns the id's bytes.
    /// See [`from_array`](Self::from_array) for an example.
    pub fn to_array(self) -> [u8; 16] {
        self.0
    }
}

impl fmt::Display for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for FileId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A file's metadata. A reused name gets a new id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct FileRow {
    pub(super) id: FileId,
    pub(super) size: u64,
    pub(super) created_ms: u64,
    pub(super) modified_ms: u64,
}

/// A part of a file, consisting of one whole run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Extent {
    pub(super) run: FileId,
    pub(super) bytes: u64,
    /// The size of each chunk but the last.
    pub(super) chunk_bytes: NonZeroU32,
}

/// The location of a byte within a run.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Location {
    /// The chunk's index in the run.
    pub(super) chunk: u64,
    /// The chunk's length.
    pub(super) chunk_bytes: u64,
    /// The byte's offset in the chunk.
    pub(super) offset: u64,
}

impl Extent {
    /// Returns the number of chunks in the run.
    pub(super) fn chunks(&self) -> u64 {
        self.bytes.div_ceil(self.chunk_bytes.get().into())
    }

    /// Locates the byte at `offset` in the run, or returns `None` if the run is shorter.
    pub(super) fn locate(&self, offset: u64) -> Option<Location> {
        let full = u64::from(self.chunk_bytes.get());
        let left = self.bytes.checked_sub(offset).filter(|left| *left > 0)?;
        let chunk_offset = offset % full;
        let chunk_bytes = full.min(left.saturating_add(chunk_offset));
        Some(Location { chunk: offset / full, chunk_bytes, offset: chunk_offset })
    }
}

/// A garbage marker: the reason why a run or a file may have to be removed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Garbage {
    /// A run that is being uploaded, with the time of its last renewal.
    Pending { since_ms: u64 },
    /// A run that will never be committed.
    Abandoned,
    /// A deleted or replaced file whose extents still exist.
    Dropped,
}

impl Garbage {
    /// Returns whether this is an upload that has been idle for longer than `grace_ms`.
    pub(super) fn is_overdue(&self, now_ms: u64, grace_ms: u64) -> bool {
        let Self::Pending { since_ms } = self else { return false };
        now_ms.saturating_sub(*since_ms) > grace_ms
    }
}

/// Returns a file's key. A prefix of a name gives a prefix of such keys.
pub fn file_key(name: &str) -> Vec<u8> {
    [&[FILE], name.as_bytes()].concat()
}

pub(super) fn file_name(row: RowRef<'_>) -> Result<String> {
    let name = row.clustering.get(1..).unwrap_or_default();
    String::from_utf8(name.to_vec()).map_err(|error| DbaError::decode("file name", error))
}

/// Returns the key prefix of a file's extents.
pub(super) fn extents_key(file: FileId) -> Vec<u8> {
    [&[EXTENT], file.0.as_slice()].concat()
}

pub(super) fn extent_key(file: FileId, start: u64) -> Vec<u8> {
    [&[EXTENT], file.0.as_slice(), &start.to_be_bytes()].concat()
}

/// Returns an extent's offset in its file.
pub(super) fn extent_start(row: RowRef<'_>) -> Result<u64> {
    let start = row.clustering.last_chunk().copied().map(u64::from_be_bytes);
    start.ok_or_else(|| DbaError::decode("extent", "its key is truncated"))
}

/// Returns the file of an extent and its offset in that file, or `None` for any other row.
pub(super) fn extent_position(row: RowRef<'_>) -> Option<(FileId, u64)> {
    let (file, start) = row.clustering.strip_prefix(&[EXTENT])?.split_first_chunk()?;
    Some((FileId(*file), u64::from_be_bytes(start.try_into().ok()?)))
}

/// Returns the range of the keys of all files, extents and garbage markers.
pub(super) fn all_keys() -> Range {
    (Bound::Included(vec![FILE]), Bound::Excluded(vec![GARBAGE + 1]))
}

/// Returns the key prefix of all garbage markers.
pub(super) fn garbages_key() -> Vec<u8> {
    vec![GARBAGE]
}

pub(super) fn garbage_key(id: FileId) -> Vec<u8> {
    [&[GARBAGE], id.0.as_slice()].concat()
}

pub(super) fn garbage_id(row: RowRef<'_>) -> Result<FileId> {
    let id = row.clustering.get(1..).and_then(|id| id.try_into().ok());
    id.map(FileId).ok_or_else(|| DbaError::decode("garbage", "its key is not an id"))
}

/// Returns the run that a directory row references, if any.
pub(super) fn run_of(row: RowRef<'_>) -> Result<Option<FileId>> {
    Ok(match row.clustering.first() {
        Some(&EXTENT) => Some(Extent::from_bytes(row.value)?.run),
        Some(&GARBAGE) => match Garbage::from_bytes(row.value)? {
            Garbage::Pending { .. } | Garbage::Abandoned => Some(garbage_id(row)?),
            // The file's extents reference its runs.
            Garbage::Dropped => None,
        },
        _ => None,
    })
}

/// Returns the extents of all existing files, given all rows of a directory in order.
pub(super) fn live_extents<'a>(rows: impl IntoIterator<Item = RowRef<'a>>) -> Result<Vec<Extent>> {
    let (mut files, mut extents) = (BTreeSet::new(), Vec::new());
    for row in rows {
        match row.clustering {
            [FILE, ..] => drop(files.insert(FileRow::from_bytes(row.value)?.id)),
            [EXTENT, key @ ..]
                if key.first_chunk().is_some_and(|id| files.contains(&FileId(*id))) =>
            {
                extents.push(Extent::from_bytes(row.value)?);
            }
            _ => {}
        }
    }
    Ok(extents)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extent(bytes: u64, chunk_bytes: u32) -> Extent {
        Extent { run: FileId([7; 16]), bytes, chunk_bytes: NonZeroU32::new(chunk_bytes).unwrap() }
    }

    #[test]
    fn the_format_is_pinned() {
        let id = FileId([7; 16]);
        let file = FileRow { id, size: 300, created_ms: 1, modified_ms: 2 };
        let garbage = |garbage: Garbage| garbage.to_bytes().unwrap();
        let sevens = [7; 16];
        let cases = [
            (file_key("a/b"), b"\x10a/b".to_vec()),
            (extent_key(id, 258), [&[0x11], &sevens[..], &[0, 0, 0, 0, 0, 0, 1, 2]].concat()),
            (garbage_key(id), [&[0x12], &sevens[..]].concat()),
            (file.to_bytes().unwrap(), [&[1, 1], &sevens[..], &[0xAC, 2, 1, 2]].concat()),
            (
                extent(300, 1024).to_bytes().unwrap(),
                [&[1, 1], &sevens[..], &[0xAC, 2, 0x80, 8]].concat(),
            ),
            (garbage(Garbage::Pending { since_ms: 3 }), vec![1, 1, 0, 3]),
            (garbage(Garbage::Abandoned), vec![1, 1, 1]),
            (garbage(Garbage::Dropped), vec![1, 1, 2]),
        ];
        for (found, expected) in cases {
            assert_eq!(found, expected);
        }
    }

    #[test]
    fn a_chunk_size_of_zero_is_refused() {
        let zero = [&[1, 1], &[7; 16][..], &[1, 0]].concat();
        assert!(Extent::from_bytes(&zero).is_err());
    }

    #[test]
    fn every_byte_is_located() {
        let location = |chunk, chunk_bytes, offset| Some(Location { chunk, chunk_bytes, offset });
        let run = extent(25, 10);
        assert_eq!(run.chunks(), 3);
        assert_eq!(run.locate(0), location(0, 10, 0));
        assert_eq!(run.locate(9), location(0, 10, 9));
        assert_eq!(run.locate(10), location(1, 10, 0));
        assert_eq!(run.locate(24), location(2, 5, 4));
        assert_eq!(run.locate(25), None);
        assert_eq!(extent(20, 10).chunks(), 2);
        assert_eq!(extent(20, 10).locate(19), location(1, 10, 9));
        assert_eq!(extent(u64::MAX, 10).locate(u64::MAX), None);
        assert_eq!(extent(u64::MAX, 10).locate(u64::MAX - 1), location(u64::MAX / 10, 5, 4));
    }
}
