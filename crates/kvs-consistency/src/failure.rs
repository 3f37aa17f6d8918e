//! Why a command failed, and how that travels.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};

use kvs_core::file::FileError;
use kvs_core::limits::LimitError;
use kvs_core::{DbaError, Outcome};
use kvs_sort::LeaderboardError;
use kvs_sort::table::TableError;
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::cell::error::RegisterError;

/// Why a command failed, whatever it was for.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Failure {
    /// The store refused or failed.
    #[error(transparent)]
    Dba(#[from] DbaError),

    /// A leaderboard refused a score.
    #[error(transparent)]
    Leaderboard(LeaderboardError),

    /// A register refused to count.
    #[error(transparent)]
    Register(RegisterError),

    /// A directory refused.
    #[error(transparent)]
    File(FileError),

    /// A table refused.
    #[error(transparent)]
    Table(TableError),
}

impl Failure {
    /// Whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Dba(error) => error.outcome(),
            Self::Leaderboard(error) => error.outcome(),
            Self::Register(error) => error.outcome(),
            Self::File(error) => error.outcome(),
            Self::Table(error) => error.outcome(),
        }
    }

    /// Whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        matches!(self, Self::Dba(error) if error.is_conflict())
    }

    /// Whether the same command may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Dba(error) => error.is_retryable(),
            Self::Leaderboard(error) => error.is_retryable(),
            Self::Register(error) => error.is_retryable(),
            Self::File(error) => error.is_retryable(),
            Self::Table(error) => error.is_retryable(),
        }
    }

    /// Whether the owner, which is of an older release, didn't know the command.
    pub fn is_unknown_command(&self) -> bool {
        matches!(
            self,
            Self::Dba(DbaError::Decode { what: READ_BY_OWNER, detail })
                if detail.contains("command: ")
        )
    }

    /// The error of `operation`, which says so if an owner of an older release doesn't know the command.
    pub(crate) fn of(self, operation: &'static str) -> DbaError {
        match self.is_unknown_command() {
            true => DbaError::Unsupported {
                operation,
                on: "while a node of the cluster has an older release; upgrade all nodes first",
            },
            false => self.into(),
        }
    }

    /// Whether it follows from the command and the entity's rows alone. Such a refusal is an answer
    /// like others: it is given only by who still owns the entity, and kept with the command's id.
    pub(crate) fn is_refusal(&self) -> bool {
        match self {
            Self::Dba(error) => matches!(
                error,
                DbaError::Limit(_)
                    | DbaError::WrongType { .. }
                    | DbaError::Encode { .. }
                    | DbaError::Decode { .. }
            ),
            Self::Leaderboard(_) | Self::Register(_) | Self::File(_) | Self::Table(_) => true,
        }
    }
}

impl From<LeaderboardError> for Failure {
    fn from(error: LeaderboardError) -> Self {
        match error {
            LeaderboardError::Dba(error) => Self::Dba(error),
            error => Self::Leaderboard(error),
        }
    }
}

impl From<RegisterError> for Failure {
    fn from(error: RegisterError) -> Self {
        match error {
            RegisterError::Dba(error) => Self::Dba(error),
            error => Self::Register(error),
        }
    }
}

impl From<FileError> for Failure {
    fn from(error: FileError) -> Self {
        match error {
            FileError::Dba(error) => Self::Dba(error),
            error => Self::File(error),
        }
    }
}

impl From<TableError> for Failure {
    fn from(error: TableError) -> Self {
        match error {
            TableError::Dba(error) => Self::Dba(error),
            error => Self::Table(error),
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

macro_rules! from_failure {
    ($($error:ident $variant:ident),*) => {$(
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

from_failure!(
    LeaderboardError Leaderboard, RegisterError Register, FileError File, TableError Table
);

const COMMAND: &str = "command";
/// What could not be decoded elsewhere.
const READ_BY_OWNER: &str = "what the owner read";

/// A failure as it travels. New ones come at the end.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Failed {
    /// Any that has no other form.
    Other {
        reason: String,
        is_unknown: bool,
        is_retryable: bool,
    },
    Limit {
        what: String,
        found: u64,
        limit: u64,
    },
    WrongType {
        name: String,
        found: String,
        expected: String,
    },
    Encode {
        what: String,
        detail: String,
    },
    Decode {
        what: String,
        detail: String,
    },
    Forgotten {
        id: String,
        name: String,
        kept: u64,
    },
    Reused {
        id: String,
        name: String,
    },
    NotFinite {
        name: String,
        member: String,
        score: f64,
    },
    NotAnInteger {
        name: String,
    },
    Overflow {
        name: String,
        value: i64,
        by: i64,
    },
    NoFile {
        name: String,
    },
    FileExists {
        name: String,
    },
    FileName {
        problem: String,
    },
    UploadExpired {
        name: String,
    },
    Ahead {
        id: String,
        name: String,
        ahead_ms: u64,
        limit_ms: u64,
    },
    Changed {
        name: String,
    },
    Apart {
        name: String,
        other: String,
    },
    FileReplaced {
        name: String,
    },
    NoTable {
        name: String,
    },
    NoIndex {
        name: String,
        index: String,
        others: String,
    },
    IndexBuilding {
        name: String,
        index: String,
    },
    Declaration {
        name: String,
        problem: String,
    },
    Record {
        name: String,
        key: String,
        problem: String,
    },
    NotUnique {
        name: String,
        index: Box<str>,
        key: Box<str>,
        other: Box<str>,
    },
}

impl From<&Failure> for Failed {
    fn from(failure: &Failure) -> Self {
        match failure {
            Failure::Dba(error) => match error {
                DbaError::Limit(LimitError { what, found, limit }) => Self::Limit {
                    what: (*what).to_owned(),
                    found: *found as u64,
                    limit: *limit as u64,
                },
                DbaError::WrongType { name, found, expected } => Self::WrongType {
                    name: name.clone(),
                    found: found.clone(),
                    expected: (*expected).to_owned(),
                },
                DbaError::Encode { what, detail } => {
                    Self::Encode { what: (*what).to_owned(), detail: detail.clone() }
                }
                DbaError::Decode { what, detail } => {
                    Self::Decode { what: (*what).to_owned(), detail: detail.clone() }
                }
                DbaError::CommandForgotten { id, name, kept } => {
                    Self::Forgotten { id: id.clone(), name: name.clone(), kept: *kept as u64 }
                }
                DbaError::CommandReused { id, name } => {
                    Self::Reused { id: id.clone(), name: name.clone() }
                }
                DbaError::CommandAhead { id, name, ahead_ms, limit_ms } => Self::Ahead {
                    id: id.clone(),
                    name: name.clone(),
                    ahead_ms: *ahead_ms,
                    limit_ms: *limit_ms,
                },
                DbaError::Changed { name } => Self::Changed { name: name.clone() },
                DbaError::Apart { name, other } => {
                    Self::Apart { name: name.clone(), other: other.clone() }
                }
                _ => Self::other(failure),
            },
            Failure::Leaderboard(LeaderboardError::NotFinite { name, member, score }) => {
                Self::NotFinite { name: name.clone(), member: member.clone(), score: *score }
            }
            Failure::Register(RegisterError::NotAnInteger { name }) => {
                Self::NotAnInteger { name: name.clone() }
            }
            Failure::Register(RegisterError::Overflow { name, value, by }) => {
                Self::Overflow { name: name.clone(), value: *value, by: *by }
            }
            Failure::File(FileError::NotFound { name }) => Self::NoFile { name: name.clone() },
            Failure::File(FileError::Exists { name }) => Self::FileExists { name: name.clone() },
            Failure::File(FileError::Name { problem }) => {
                Self::FileName { problem: problem.clone() }
            }
            Failure::File(FileError::Expired { name }) => {
                Self::UploadExpired { name: name.clone() }
            }
            Failure::File(FileError::Replaced { name }) => {
                Self::FileReplaced { name: name.clone() }
            }
            Failure::Table(TableError::NoTable { name }) => Self::NoTable { name: name.clone() },
            Failure::Table(TableError::NoIndex { name, index, others }) => {
                Self::NoIndex { name: name.clone(), index: index.clone(), others: others.clone() }
            }
            Failure::Table(TableError::Building { name, index }) => {
                Self::IndexBuilding { name: name.clone(), index: index.clone() }
            }
            Failure::Table(TableError::Declaration { name, problem }) => {
                Self::Declaration { name: name.clone(), problem: problem.clone() }
            }
            Failure::Table(TableError::Record { name, key, problem }) => {
                Self::Record { name: name.clone(), key: key.clone(), problem: problem.clone() }
            }
            Failure::Table(TableError::NotUnique { name, index, key, other }) => Self::NotUnique {
                name: name.clone(),
                index: index.clone(),
                key: key.clone(),
                other: other.clone(),
            },
            _ => Self::other(failure),
        }
    }
}

impl Failed {
    fn other(failure: &Failure) -> Self {
        Self::Other {
            reason: failure.to_string(),
            is_unknown: failure.outcome() == Outcome::Unknown,
            is_retryable: failure.is_retryable(),
        }
    }

    /// The failure as it was, as far as it has a form of its own.
    pub(crate) fn into_failure(self) -> Failure {
        let error = match self {
            Self::NotFinite { name, member, score } => {
                return Failure::Leaderboard(LeaderboardError::NotFinite { name, member, score });
            }
            Self::NotAnInteger { name } => {
                return Failure::Register(RegisterError::NotAnInteger { name });
            }
            Self::Overflow { name, value, by } => {
                return Failure::Register(RegisterError::Overflow { name, value, by });
            }
            Self::NoFile { name } => return Failure::File(FileError::NotFound { name }),
            Self::FileExists { name } => return Failure::File(FileError::Exists { name }),
            Self::FileName { problem } => return Failure::File(FileError::Name { problem }),
            Self::UploadExpired { name } => return Failure::File(FileError::Expired { name }),
            Self::FileReplaced { name } => return Failure::File(FileError::Replaced { name }),
            Self::NoTable { name } => return Failure::Table(TableError::NoTable { name }),
            Self::NoIndex { name, index, others } => {
                return Failure::Table(TableError::NoIndex { name, index, others });
            }
            Self::IndexBuilding { name, index } => {
                return Failure::Table(TableError::Building { name, index });
            }
            Self::Declaration { name, problem } => {
                return Failure::Table(TableError::Declaration { name, problem });
            }
            Self::Record { name, key, problem } => {
                return Failure::Table(TableError::Record { name, key, problem });
            }
            Self::NotUnique { name, index, key, other } => {
                return Failure::Table(TableError::NotUnique { name, index, key, other });
            }
            Self::Limit { what, found, limit } => DbaError::Limit(LimitError {
                what: told(what),
                found: usize::try_from(found).unwrap_or(usize::MAX),
                limit: usize::try_from(limit).unwrap_or(usize::MAX),
            }),
            Self::WrongType { name, found, expected } => {
                DbaError::WrongType { name, found, expected: told(expected) }
            }
            Self::Encode { what, detail } => {
                DbaError::encode("what was sent", format!("{what}: {detail}"))
            }
            Self::Decode { what, detail } => {
                DbaError::decode(READ_BY_OWNER, format!("{what}: {detail}"))
            }
            Self::Forgotten { id, name, kept } => DbaError::CommandForgotten {
                id,
                name,
                kept: usize::try_from(kept).unwrap_or(usize::MAX),
            },
            Self::Reused { id, name } => DbaError::CommandReused { id, name },
            Self::Ahead { id, name, ahead_ms, limit_ms } => {
                DbaError::CommandAhead { id, name, ahead_ms, limit_ms }
            }
            Self::Changed { name } => DbaError::Changed { name },
            Self::Apart { name, other } => DbaError::Apart { name, other },
            Self::Other { reason, is_unknown, is_retryable } => DbaError::Ring {
                operation: COMMAND,
                reason,
                outcome: if is_unknown { Outcome::Unknown } else { Outcome::NotApplied },
                is_retryable,
            },
        };
        Failure::Dba(error)
    }
}

/// How many texts of errors are learned from other nodes, and how long they may be. A release has far fewer.
const TEXTS_MAX: usize = 256;
const TEXT_BYTES_MAX: usize = 128;

/// Texts that other nodes have told. Errors name what they are about by a part of the program, which these
/// become.
struct Texts(BTreeSet<&'static str>);

static TOLD: Mutex<Texts> = Mutex::new(Texts(BTreeSet::new()));

fn told(text: String) -> &'static str {
    TOLD.lock().unwrap_or_else(PoisonError::into_inner).learn(text)
}

impl Texts {
    fn learn(&mut self, text: String) -> &'static str {
        if let Some(text) = self.0.get(text.as_str()) {
            return text;
        }
        if self.0.len() >= TEXTS_MAX || text.len() > TEXT_BYTES_MAX {
            return "a part of the command";
        }
        let text = Box::leak(text.into_boxed_str());
        self.0.insert(text);
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn there_and_back(failure: Failure) -> (String, Failure) {
        let bytes = postcard::to_stdvec(&Failed::from(&failure)).unwrap();
        let back: Failed = postcard::from_bytes(&bytes).unwrap();
        (failure.to_string(), back.into_failure())
    }

    #[test]
    fn failures_with_a_form_of_their_own_arrive_as_they_were() {
        let name = || "n".to_owned();
        let failures: Vec<Failure> = vec![
            kvs_core::limits::at_most("value length in bytes", 2, 1)
                .map_err(DbaError::from)
                .unwrap_err()
                .into(),
            DbaError::WrongType { name: name(), found: "feed".into(), expected: "sorted" }.into(),
            DbaError::CommandForgotten { id: "i".into(), name: name(), kept: 7 }.into(),
            DbaError::CommandReused { id: "i".into(), name: name() }.into(),
            DbaError::CommandAhead { id: "i".into(), name: name(), ahead_ms: 2, limit_ms: 1 }
                .into(),
            DbaError::Changed { name: name() }.into(),
            DbaError::Apart { name: name(), other: name() }.into(),
            LeaderboardError::NotFinite { name: name(), member: name(), score: f64::INFINITY }
                .into(),
            RegisterError::NotAnInteger { name: name() }.into(),
            RegisterError::Overflow { name: name(), value: 1, by: -1 }.into(),
            FileError::NotFound { name: name() }.into(),
            FileError::Exists { name: name() }.into(),
            FileError::Name { problem: name() }.into(),
            FileError::Expired { name: name() }.into(),
            FileError::Replaced { name: name() }.into(),
            TableError::NoTable { name: name() }.into(),
            TableError::NoIndex { name: name(), index: "i".into(), others: "o".into() }.into(),
            TableError::Building { name: name(), index: "i".into() }.into(),
            TableError::Declaration { name: name(), problem: "p".into() }.into(),
            TableError::Record { name: name(), key: "7".into(), problem: "p".into() }.into(),
            TableError::NotUnique {
                name: name(),
                index: "i".into(),
                key: "7".into(),
                other: "8".into(),
            }
            .into(),
        ];
        for failure in failures {
            let (outcome, retryable) = (failure.outcome(), failure.is_retryable());
            let (before, after) = there_and_back(failure);
            assert_eq!(before, after.to_string());
            assert_eq!((outcome, retryable), (after.outcome(), after.is_retryable()), "{before}");
        }
    }

    #[test]
    fn texts_of_other_nodes_take_bounded_memory() {
        let mut texts = Texts(BTreeSet::new());
        let mut learns = |text: String| texts.learn(text.clone()) == text;
        assert!(learns("legs of a horse".to_owned()));
        assert!(!learns("x".repeat(TEXT_BYTES_MAX + 1)));
        assert_eq!((0..1_000).filter(|n| learns(format!("text {n}"))).count(), TEXTS_MAX - 1);
        assert!(learns("legs of a horse".to_owned()));
    }

    #[test]
    fn others_keep_what_they_mean() {
        let lost = DbaError::Quorum {
            operation: "write",
            needed: 2,
            answered: vec![],
            failed: vec!["b".into()],
            outcome: Outcome::Unknown,
        };
        let (before, after) = there_and_back(lost.into());
        assert!(after.to_string().contains(&before), "{after}");
        assert_eq!(after.to_string().matches("may have been applied").count(), 1, "{after}");
        assert_eq!(after.outcome(), Outcome::Unknown);
        assert!(after.is_retryable());
    }
}
