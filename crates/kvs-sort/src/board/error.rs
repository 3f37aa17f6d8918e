//! Errors of declared boards.

use kvs_core::codec::ordered;
use kvs_core::entity::operation::TypeError;
use kvs_core::{DbaError, Outcome};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use super::{Period, Updated};

/// The reason why a board refused a call. Nothing was changed, and a retry won't help.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum BoardRefusal {
    /// The rules or an argument are invalid.
    #[error("{problem}")]
    Invalid {
        /// What is wrong.
        problem: String,
    },
    /// The board exists with other rules.
    #[error(
        "the board is already declared with other rules ({rules}); delete it or use another name, or alter its keep, limit, winners or league"
    )]
    AlreadyDeclared {
        /// The stored rules.
        rules: String,
    },
    /// The name belongs to an undeclared leaderboard that has members.
    #[error("an undeclared leaderboard with members has this name; delete it or use another name")]
    HasMembers,
    /// The name doesn't exist, or belongs to an undeclared leaderboard.
    #[error("the board is not declared; declare it first")]
    NotDeclared,
    /// A score has the wrong number of columns.
    #[error("wrong number of columns: got {found}, the board has {expected}")]
    ColumnCount {
        /// The number of columns in the call.
        found: usize,
        /// The number of declared columns.
        expected: usize,
    },
    /// A number doesn't fit its column.
    #[error("column {column:?} takes {expected}, not {value}")]
    InvalidScore {
        /// The column's name.
        column: Box<str>,
        /// The refused number.
        value: Box<str>,
        /// What the column takes.
        expected: Box<str>,
    },
    /// A sum is outside the range of its column's type.
    #[error("the sum would overflow column {column:?}")]
    Overflow {
        /// The column's name.
        column: String,
    },
    /// The board has no such period, or no longer has it.
    #[error("unknown period {period}: {reason}")]
    UnknownPeriod {
        /// The period as the caller named it.
        period: String,
        /// Why the period is unknown.
        reason: String,
    },
    /// A write named a closed period.
    #[error("period {period} is closed")]
    PeriodClosed {
        /// The closed period.
        period: Period,
    },
    /// A correction named a member that has no entry in one of its periods.
    #[error("member {member} has no entry in {period}; leave it out, or use the create option")]
    UnknownMember {
        /// The member in quotes, or its position in the call if it is not a string.
        member: String,
        /// The period.
        period: Period,
    },
}

impl BoardRefusal {
    pub(super) fn invalid(problem: impl Into<String>) -> Self {
        Self::Invalid { problem: problem.into() }
    }

    pub(super) fn unknown_period(period: impl ToString, reason: impl Into<String>) -> Self {
        Self::UnknownPeriod { period: period.to_string(), reason: reason.into() }
    }
}

impl TypeError for BoardRefusal {
    const TYPE: &'static str = super::TYPE;
}

/// The error of a call on a declared board.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum BoardError {
    /// The board refused the call. Nothing was changed, and a retry won't help.
    #[error("board {name:?}: {reason}")]
    Refused {
        /// The board's name.
        name: String,
        /// The reason.
        reason: BoardRefusal,
    },

    /// The store failed, or a size limit was exceeded.
    #[error(transparent)]
    Dba(#[from] DbaError),

    /// A call on many boards failed on at least one of them. With an idempotency key, repeating it applies only what is missing.
    #[error("{}", summary(boards))]
    Incomplete {
        /// The result on each board, in the order of the names.
        boards: Vec<BoardUpdate>,
    },
}

/// What a call on many boards did on one of them.
#[derive(Debug)]
#[non_exhaustive]
pub struct BoardUpdate {
    /// The board's name.
    pub board: Vec<u8>,
    /// Its reply, or an error that says whether the board may have changed.
    pub result: Result<Updated, BoardError>,
}

impl BoardUpdate {
    /// Pairs a board's name with its result. See [`all_applied`](Self::all_applied) for an example.
    pub fn new(board: Vec<u8>, result: Result<Updated, BoardError>) -> Self {
        Self { board, result }
    }

    /// Returns `boards` if all have applied their entries, and otherwise [`BoardError::Incomplete`].
    ///
    /// ```
    /// use kvs_sort::board::{BoardError, BoardRefusal, BoardUpdate};
    ///
    /// let refused = BoardError::Refused { name: "cup".to_owned(), reason: BoardRefusal::NotDeclared };
    /// let result = BoardUpdate::all_applied(vec![BoardUpdate::new(b"cup".to_vec(), Err(refused))]);
    /// assert!(matches!(result, Err(BoardError::Incomplete { .. })));
    /// ```
    pub fn all_applied(boards: Vec<Self>) -> Result<Vec<Self>, BoardError> {
        match boards.iter().all(|it| it.result.is_ok()) {
            true => Ok(boards),
            false => Err(BoardError::Incomplete { boards }),
        }
    }
}

fn errors(boards: &[BoardUpdate]) -> impl Iterator<Item = &BoardError> {
    boards.iter().filter_map(|it| it.result.as_ref().err())
}

fn summary(boards: &[BoardUpdate]) -> String {
    let (failed, total) = (errors(boards).count(), boards.len());
    let others = if failed < total { ", and the others applied their entries" } else { "" };
    let first = errors(boards).next().map(ToString::to_string).unwrap_or_default();
    let first = Outcome::NotApplied.remove_from(&first);
    format!("{failed} of {total} boards failed{others}; the first error: {first}")
}

impl BoardError {
    /// Returns whether the call may have changed anything.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Refused { .. } => Outcome::NotApplied,
            Self::Dba(error) => error.outcome(),
            Self::Incomplete { boards } => {
                let unchanged = errors(boards).filter(|it| it.outcome() == Outcome::NotApplied);
                if unchanged.count() == boards.len() {
                    Outcome::NotApplied
                } else {
                    Outcome::Unknown
                }
            }
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        match self {
            Self::Refused { .. } => false,
            Self::Dba(error) => error.is_conflict(),
            Self::Incomplete { boards } => errors(boards).any(Self::is_conflict),
        }
    }

    /// Converts the error of a step that follows successful ones.
    #[doc(hidden)]
    pub fn partly_done(self) -> Self {
        if self.is_conflict() {
            return self;
        }
        let cause = Outcome::NotApplied.remove_from(&self.to_string());
        let reason = format!("it is partly done, and safe to repeat: {cause}");
        DbaError::Ring {
            operation: "command",
            reason,
            outcome: Outcome::Unknown,
            is_retryable: self.is_retryable(),
        }
        .into()
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Refused { .. } => false,
            Self::Dba(error) => error.is_retryable(),
            Self::Incomplete { boards } => errors(boards).any(Self::is_retryable),
        }
    }
}

/// Quotes a caller's text for a message, and cuts it short.
pub(super) fn quoted(text: &str) -> String {
    format!("{:?}", text.chars().take(80).collect::<String>())
}

/// Quotes an encoded member, if it is a string.
pub(super) fn quoted_member(member: &[u8]) -> Option<String> {
    ordered::from_bytes::<String>(member).ok().map(|name| quoted(&name))
}
