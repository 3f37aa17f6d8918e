//! Errors of setting a score.

use kvs_core::{DbaError, Outcome};
use thiserror::Error;

/// The reason why a score was not set.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum LeaderboardError {
    /// The score would be infinite or NaN. Nothing was changed, and a retry won't help.
    #[error("leaderboard {name:?}: the score of {member:?} would be {score}; it has to be finite")]
    NotFinite {
        /// The leaderboard's name.
        name: String,
        /// The member's ordered encoding, escaped. For a string, that is the string itself.
        member: String,
        /// The rejected score.
        score: f64,
    },

    /// The store failed.
    #[error(transparent)]
    Dba(#[from] DbaError),
}

impl LeaderboardError {
    /// Returns whether the call may have changed anything.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::NotFinite { .. } => Outcome::NotApplied,
            Self::Dba(error) => error.outcome(),
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_conflict())
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::NotFinite { .. } => false,
            Self::Dba(error) => error.is_retryable(),
        }
    }
}
