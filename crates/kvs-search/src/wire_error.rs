//! A cloneable, serializable form of [`SearchError`], for callers that share a commit and for other nodes.

use kvs_core::Outcome;
use serde::{Deserialize, Serialize};

use crate::error::SearchError;

/// A wire format: add new variants only at the end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum WireError {
    /// Any error without a variant of its own.
    Other {
        problem: String,
        is_unknown: bool,
        is_retryable: bool,
    },
    NoIndex,
    Field {
        name: String,
        problem: String,
    },
    Document {
        key: String,
        problem: String,
    },
    Query {
        at: u64,
        problem: String,
    },
    Overtaken,
    Damaged {
        file: String,
        stored: String,
    },
}

impl From<&SearchError> for WireError {
    fn from(error: &SearchError) -> Self {
        match error {
            SearchError::NoIndex => Self::NoIndex,
            SearchError::Field { name, problem } => {
                Self::Field { name: name.clone(), problem: problem.clone() }
            }
            SearchError::Document { key, problem } => {
                Self::Document { key: key.clone(), problem: problem.clone() }
            }
            SearchError::Query { at, problem } => {
                Self::Query { at: *at as u64, problem: problem.clone() }
            }
            SearchError::Overtaken => Self::Overtaken,
            SearchError::Damaged { file, stored } => {
                Self::Damaged { file: file.clone(), stored: stored.clone() }
            }
            error => Self::Other {
                problem: error.to_string(),
                is_unknown: error.outcome() == Outcome::Unknown,
                is_retryable: error.is_retryable(),
            },
        }
    }
}

impl From<WireError> for SearchError {
    fn from(wire: WireError) -> Self {
        match wire {
            WireError::NoIndex => Self::NoIndex,
            WireError::Field { name, problem } => Self::Field { name, problem },
            WireError::Document { key, problem } => Self::Document { key, problem },
            WireError::Query { at, problem } => {
                Self::Query { at: usize::try_from(at).unwrap_or(usize::MAX), problem }
            }
            WireError::Overtaken => Self::Overtaken,
            WireError::Damaged { file, stored } => Self::Damaged { file, stored },
            WireError::Other { problem, is_unknown, is_retryable } => {
                let outcome = if is_unknown { Outcome::Unknown } else { Outcome::NotApplied };
                Self::Elsewhere { problem, outcome, is_retryable }
            }
        }
    }
}
