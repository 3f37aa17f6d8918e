//! The error of any command.
//!
//! Four data types have their own variant. A new data type uses [`Failure::Refused`], and adds nothing here.

use kvs_collections::RegisterError;
use kvs_core::entity::operation::{OperationError, Refusal};
use kvs_core::file::FileError;
use kvs_core::{DbaError, Outcome};
use kvs_sort::LeaderboardError;
use kvs_sort::table::TableError;
use thiserror::Error;

/// The error of a command on any data type.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Failure {
    /// The store refused or failed.
    #[error(transparent)]
    Dba(#[from] DbaError),

    /// A leaderboard refused a score.
    #[error(transparent)]
    Leaderboard(LeaderboardError),

    /// A register or hash refused an increment.
    #[error(transparent)]
    Register(RegisterError),

    /// A directory refused the command.
    #[error(transparent)]
    File(FileError),

    /// A table refused the command.
    #[error(transparent)]
    Table(TableError),

    /// Any other data type refused the command. [`Refusal::decode`] returns its typed error. Not applied; final.
    #[error(transparent)]
    Refused(Refusal),
}

impl Failure {
    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Dba(error) => error.outcome(),
            Self::Leaderboard(error) => error.outcome(),
            Self::Register(error) => error.outcome(),
            Self::File(error) => error.outcome(),
            Self::Table(error) => error.outcome(),
            Self::Refused(_) => Outcome::NotApplied,
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_conflict())
    }

    /// Returns whether a retry may succeed.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Dba(error) => error.is_retryable(),
            Self::Leaderboard(error) => error.is_retryable(),
            Self::Register(error) => error.is_retryable(),
            Self::File(error) => error.is_retryable(),
            Self::Table(error) => error.is_retryable(),
            Self::Refused(_) => false,
        }
    }

    /// Returns the entity's name in the error of a data type.
    pub(crate) fn name_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Register(
                RegisterError::NotAnInteger { name, .. } | RegisterError::Overflow { name, .. },
            ) => Some(name),
            Self::Table(
                TableError::NoTable { name, .. }
                | TableError::NoIndex { name, .. }
                | TableError::Building { name, .. }
                | TableError::Declaration { name, .. }
                | TableError::Record { name, .. }
                | TableError::NotUnique { name, .. },
            ) => Some(name),
            Self::Leaderboard(LeaderboardError::NotFinite { name, .. }) => Some(name),
            _ => None,
        }
    }

    /// Creates the failure of a command that can't run where it was sent.
    pub(crate) fn invalid_command(reason: &str) -> Self {
        DbaError::decode(COMMAND, reason).into()
    }

    /// Returns whether the failure follows from the command and the entity's rows alone. Such a refusal is treated like
    /// any reply: the node confirms that it still owns the entity, and stores the refusal under the command's id.
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            Self::Dba(error) => matches!(
                error,
                DbaError::Limit(_)
                    | DbaError::WrongType { .. }
                    | DbaError::TypeMismatch { .. }
                    | DbaError::Encode { .. }
                    | DbaError::Decode { .. }
                    | DbaError::CommandReused { .. }
            ),
            _ => true,
        }
    }
}

impl From<OperationError> for Failure {
    fn from(error: OperationError) -> Self {
        match error {
            OperationError::Dba(error) => Self::Dba(error),
            OperationError::Refused(refusal) => Self::Refused(refusal),
        }
    }
}

impl From<Failure> for DbaError {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Dba(error) => error,
            failure => Self::Ring {
                operation: COMMAND,
                outcome: failure.outcome(),
                is_retryable: failure.is_retryable(),
                reason: failure.to_string(),
            },
        }
    }
}

/// Converts between [`Failure`] and the errors that have their own variant.
macro_rules! convert {
    ($($error:ident $variant:ident),*) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Self {
                match error {
                    $error::Dba(error) => Self::Dba(error),
                    error => Self::$variant(error),
                }
            }
        }

        impl From<Failure> for $error {
            fn from(failure: Failure) -> Self {
                match failure {
                    Failure::$variant(error) => error,
                    failure => Self::Dba(failure.into()),
                }
            }
        }
    )*};
}

convert!(
    LeaderboardError Leaderboard, RegisterError Register, FileError File, TableError Table
);

/// The operation that errors name if no better name is known.
pub(super) const COMMAND: &str = "command";
/// The subject named in a decode error that comes from the owner.
pub(super) const READ_BY_OWNER: &str = "data at the entity's owner";
