//! Reading files.

use std::ops::{Bound, Range, RangeBounds};

use super::access::Access;
use super::chunks::Chunks;
use super::rows::{Extent, FileId, FileRow};
use super::{FileError, FileStream, Result};
use crate::stream::{self, Fetched};

/// A file's metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FileInfo {
    /// The file's name.
    pub name: String,
    /// The file's id, which changes when the file is replaced.
    pub id: FileId,
    /// The size in bytes.
    pub size: u64,
    /// The creation time, in milliseconds since 1970 UTC. Replacing a file creates a new one.
    pub created_ms: u64,
    /// The time of the last append, in milliseconds since 1970 UTC.
    pub modified_ms: u64,
}

impl FileInfo {
    pub(super) fn new(name: String, row: &FileRow) -> Self {
        let FileRow { id, size, created_ms, modified_ms } = *row;
        Self { name, id, size, created_ms, modified_ms }
    }
}

/// A snapshot of a file at the time it was [opened](super::Files::open). It sees neither later appends nor a file that
/// replaces it.
#[derive(Clone)]
pub struct OpenFile {
    directory: Access,
    chunks: Chunks,
    name: String,
    row: FileRow,
}

impl OpenFile {
    pub(super) fn new(directory: Access, chunks: Chunks, name: &str, row: FileRow) -> Self {
        Self { directory, chunks, name: name.to_owned(), row }
    }

    /// Returns the file's metadata at the time it was opened.
    pub fn info(&self) -> FileInfo {
        FileInfo::new(self.name.clone(), &self.row)
    }

    /// Streams the bytes in `range`, in pieces of at most one chunk.
    ///
    /// The range is clamped to the end of the file. The stream is lazy, and fetches one chunk per piece. It yields
    /// [`FileError::Changed`] if the file is concurrently deleted or replaced and then cleaned up.
    ///
    /// # Errors
    /// [`FileError::Range`] if the range is reversed or starts after the end of the file. A range that starts exactly
    /// at the end is empty.
    pub fn read(&self, range: impl RangeBounds<u64>) -> Result<FileStream<Vec<u8>>> {
        let Range { start, end } = self.clamp(range)?;
        let file = self.clone();
        let cursor = Cursor { position: start, end, extent: None };
        Ok(stream::pages(cursor, move |cursor| {
            let file = file.clone();
            Box::pin(async move { file.piece(cursor).await })
        }))
    }

    /// Clamps a range to the file's size.
    fn clamp(&self, range: impl RangeBounds<u64>) -> Result<Range<u64>> {
        let size = self.row.size;
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(before) => before.saturating_add(1),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => size,
        };
        if start > end.min(size) {
            return Err(FileError::Range { name: self.name.clone(), start, end, size });
        }
        Ok(start..end.min(size))
    }

    /// Reads the requested part of the chunk at `cursor`.
    async fn piece(&self, cursor: Cursor) -> Fetched<Vec<Vec<u8>>, Cursor, FileError> {
        let Cursor { position, end, extent } = cursor;
        if position >= end {
            return Ok((Vec::new(), None));
        }
        let found = match extent {
            Some(found) => Some(found),
            None => self.directory.extent_at(self.row.id, position).await?,
        };
        let location =
            found.as_ref().and_then(|(start, extent)| extent.locate(position.checked_sub(*start)?));
        let (Some((start, extent)), Some(location)) = (found, location) else {
            return Err(self.lost(position).await);
        };
        let chunk = self.chunks.get(extent.run, location.chunk).await?;
        let Some(mut piece) = chunk.filter(|chunk| chunk.len() as u64 == location.chunk_bytes)
        else {
            return Err(self.lost(position).await);
        };
        // Both offsets are within the chunk.
        let until = location.chunk_bytes.min(location.offset.saturating_add(end - position));
        piece.truncate(until as usize);
        piece.drain(..location.offset as usize);

        let position = position + (until - location.offset);
        let extent = extent.locate(position - start).map(|_more| (start, extent));
        Ok((vec![piece], Some(Cursor { position, end, extent })))
    }

    /// Returns the error for a missing part: the file is either corrupt or was replaced.
    async fn lost(&self, position: u64) -> FileError {
        let name = self.name.clone();
        match self.directory.file(&name).await {
            Ok(Some(row)) if row.id == self.row.id => FileError::Damaged { name, position },
            Ok(_) => FileError::Changed { name },
            Err(error) => error,
        }
    }
}

/// The position of a read.
struct Cursor {
    position: u64,
    end: u64,
    /// The extent that contains `position`, with its offset, if known.
    extent: Option<(u64, Extent)>,
}
