//! Errors of table operations.

use kvs_core::{DbaError, Outcome};
use thiserror::Error;

/// The reason why a table operation failed. Except for [`Dba`](Self::Dba), nothing was changed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TableError {
    /// The table doesn't exist: it was never declared, was deleted, or has expired.
    #[error("there is no table {name:?}")]
    NoTable {
        /// The table's name.
        name: String,
    },

    /// The table has no such index. A retry won't help until the index is declared.
    #[error("table {name:?} has no index on {index}; it has: {others}")]
    NoIndex {
        /// The table's name.
        name: String,
        /// The index's fields.
        index: String,
        /// The indexes that exist.
        others: String,
    },

    /// The index is incomplete. A retry won't help until it is built; opening the table with this index does that.
    #[error("the index on {index} of table {name:?} is still being built")]
    Building {
        /// The table's name.
        name: String,
        /// The index's fields.
        index: String,
    },

    /// The declaration is invalid, or conflicts with the existing one.
    #[error("invalid declaration of table {name:?}: {problem}")]
    Declaration {
        /// The table's name.
        name: String,
        /// The reason.
        problem: String,
    },

    /// A record is invalid.
    #[error("table {name:?} refuses the record {key}: {problem}")]
    Record {
        /// The table's name.
        name: String,
        /// The record's key, as JSON.
        key: String,
        /// The reason.
        problem: String,
    },

    /// A record violates a unique index.
    #[error("table {name:?} refuses the record {key}: another record has the same {index}")]
    NotUnique {
        /// The table's name.
        name: String,
        /// The index's fields.
        index: Box<str>,
        /// The rejected record's key, as JSON.
        key: Box<str>,
        /// The conflicting record's key, as JSON. The message omits it, because the writer may lack the right to read it.
        other: Box<str>,
    },

    /// The store failed or rejected the call.
    #[error(transparent)]
    Dba(#[from] DbaError),
}

impl TableError {
    /// Returns whether the call may have changed anything.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Dba(error) => error.outcome(),
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_conflict())
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Dba(error) => error.is_retryable(),
            _ => false,
        }
    }
}

impl From<kvs_core::limits::LimitError> for TableError {
    fn from(error: kvs_core::limits::LimitError) -> Self {
        Self::Dba(error.into())
    }
}
