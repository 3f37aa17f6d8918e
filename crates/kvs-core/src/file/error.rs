//! File errors.

use std::io;

use thiserror::Error;

use crate::error::{DbaError, Outcome};
use crate::limits::LimitError;

/// An error from a file operation.
///
/// [`outcome`](Self::outcome) tells whether anything may have changed, and [`is_retryable`](Self::is_retryable) whether
/// the same call may succeed later.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FileError {
    /// The file doesn't exist. Nothing changed; not retryable.
    #[error("there is no file {name:?}")]
    NotFound {
        /// The file's name.
        name: String,
    },

    /// The file already exists. Nothing changed; not retryable.
    #[error("file {name:?} already exists")]
    Exists {
        /// The file's name.
        name: String,
    },

    /// The file name is invalid. Nothing changed; not retryable.
    #[error("invalid file name: {problem}")]
    Name {
        /// The reason.
        problem: String,
    },

    /// The range starts after the end of the file, or is reversed. Not retryable.
    #[error("bytes {start}..{end} of {name:?} can't be read: it has {size} bytes")]
    Range {
        /// The file's name.
        name: String,
        /// The start of the range.
        start: u64,
        /// The end of the range, which defaults to the file's size.
        end: u64,
        /// The size of the file.
        size: u64,
    },

    /// The file was deleted or replaced during the read, and its chunks were garbage collected. Retry the read from the
    /// start.
    #[error("{name:?} was deleted or replaced while it was read")]
    Changed {
        /// The file's name.
        name: String,
    },

    /// A chunk of the file is missing or truncated. Fails until the store is repaired.
    #[error("{name:?} is damaged: the chunk at byte {position} is missing or truncated")]
    Damaged {
        /// The file's name.
        name: String,
        /// The first byte that can't be read.
        position: u64,
    },

    /// Reading the upload's source failed. The file is unchanged.
    #[error("the source failed, nothing was changed: {0}")]
    Source(#[from] io::Error),

    /// The upload stalled for longer than the grace period, and its chunks were garbage collected. The file is
    /// unchanged; restart the upload.
    #[error("the upload of {name:?} stalled for too long and was cleaned up; start it again")]
    Expired {
        /// The file's name.
        name: String,
    },

    /// A conditional write found that the file is not the expected one. Nothing changed; read the file again
    /// before retrying.
    #[error("{name:?} was created, changed or deleted by another writer; nothing was changed")]
    Replaced {
        /// The file's name.
        name: String,
    },

    /// The directory holds the files of a search index, which only the index may change. Nothing changed; not
    /// retryable.
    #[error("{name:?} can't be changed: this directory is reserved for {owner}")]
    Reserved {
        /// The file's name.
        name: String,
        /// The component that owns the directory.
        owner: String,
    },

    /// The store failed during an upload. The file is unchanged; retryable if the store's error is.
    #[error("the upload failed, nothing was changed: {0}")]
    Upload(#[source] DbaError),

    /// The store failed.
    #[error(transparent)]
    Dba(#[from] DbaError),
}

impl FileError {
    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Dba(error) => error.outcome(),
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) | Self::Upload(error) if error.is_conflict())
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Changed { .. } | Self::Expired { .. } => true,
            Self::Dba(error) | Self::Upload(error) => error.is_retryable(),
            _ => false,
        }
    }

    /// Marks the error as having occurred before the commit, so that nothing changed.
    pub(super) fn before_commit(self) -> Self {
        match self {
            Self::Dba(error) => Self::Upload(error),
            error => error,
        }
    }
}

impl From<LimitError> for FileError {
    fn from(error: LimitError) -> Self {
        Self::Dba(error.into())
    }
}
