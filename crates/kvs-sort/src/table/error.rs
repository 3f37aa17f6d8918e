//! What can go wrong with a table.

use kvs_core::{DbaError, Outcome};
use thiserror::Error;

/// Why a table refused something, or failed. What was refused has changed nothing.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum TableError {
    /// There is no such table. Final.
    #[error("there is no table {name:?}")]
    NoTable {
        /// Its name.
        name: String,
    },

    /// The table has no such index. Final until it is added.
    #[error("table {name:?} has no index on {index}; it has: {others}")]
    NoIndex {
        /// The table.
        name: String,
        /// The fields of the index.
        index: String,
        /// The indexes that it has.
        others: String,
    },

    /// The index doesn't know all records yet. Final until it is built, which opening the table with it does.
    #[error("the index on {index} of table {name:?} is still being built")]
    Building {
        /// The table.
        name: String,
        /// The fields of the index.
        index: String,
    },

    /// The table can't have what was declared. Final.
    #[error("table {name:?} can't be declared like this: {problem}")]
    Declaration {
        /// The table.
        name: String,
        /// What is wrong.
        problem: String,
    },

    /// A record can't be kept. Final.
    #[error("table {name:?} refuses the record {key}: {problem}")]
    Record {
        /// The table.
        name: String,
        /// The record's key, as JSON.
        key: String,
        /// What is wrong with it.
        problem: String,
    },

    /// Another record has the same terms in a unique index. Final while it has.
    #[error("table {name:?} refuses the record {key}: {other} has the same {index}")]
    NotUnique {
        /// The table.
        name: String,
        /// The fields of the index.
        index: Box<str>,
        /// The key of the record that was refused, as JSON.
        key: Box<str>,
        /// That of the record that is there.
        other: Box<str>,
    },

    /// The store refused or failed.
    #[error(transparent)]
    Dba(#[from] DbaError),
}

impl TableError {
    /// Whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Dba(error) => error.outcome(),
            _ => Outcome::NotApplied,
        }
    }

    /// Whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_conflict())
    }

    /// Whether the same call may succeed later.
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
