//! The error of register and hash commands.

use kvs_core::{DbaError, Outcome};
use thiserror::Error;

use crate::string::FloatError;

/// The error of a register or hash command.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RegisterError {
    /// The value is not a 64-bit integer. Not applied; final.
    #[error("{name:?} does not hold a 64-bit integer; nothing was changed")]
    NotAnInteger {
        /// The register's name, or the hash's name and the field.
        name: String,
    },

    /// The sum would overflow an `i64`. Not applied; final.
    #[error("{name:?}: {value} + {by} overflows a 64-bit integer; nothing was changed")]
    Overflow {
        /// The register's name, or the hash's name and the field.
        name: String,
        /// The current value.
        value: i64,
        /// The increment.
        by: i64,
    },

    /// The store failed.
    #[error(transparent)]
    Dba(#[from] DbaError),

    /// A decimal increment was refused. Not applied; final.
    #[error(transparent)]
    Float(#[from] FloatError),
}

impl RegisterError {
    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::NotAnInteger { .. } | Self::Overflow { .. } | Self::Float(_) => {
                Outcome::NotApplied
            }
            Self::Dba(error) => error.outcome(),
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_conflict())
    }

    /// Returns whether a retry may succeed.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotAnInteger { .. } | Self::Overflow { .. } | Self::Float(_) => false,
            Self::Dba(error) => error.is_retryable(),
        }
    }
}
