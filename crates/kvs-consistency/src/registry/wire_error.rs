//! The wire format of a [`Failure`].
//!
//! The variants for particular data types are part of stored replies. The errors of a new data type travel as
//! [`WireError::Refused`].

use std::collections::BTreeSet;

use kvs_collections::RegisterError;
use kvs_core::entity::operation::Refusal;
use kvs_core::file::FileError;
use kvs_core::internal::DATABASE_ACCESS;
use kvs_core::limits::LimitError;
use kvs_core::{DbaError, Outcome};
use kvs_sort::LeaderboardError;
use kvs_sort::table::TableError;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::failure::{COMMAND, Failure, READ_BY_OWNER};

/// A serializable [`Failure`]. Add new variants at the end.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum WireError {
    /// Any failure without a variant of its own.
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
    /// The error of any data type without a variant of its own.
    Refused(Refusal),
    TypeMismatch {
        kind: String,
        name: String,
        problem: String,
    },
    Standby,
    // Only `of_refusal` uses the next five variants.
    DiskFull {
        path: String,
        free: u64,
        reserve: u64,
    },
    MemoryFull {
        used: u64,
        limit: u64,
    },
    ReplicasFull {
        nodes: Vec<String>,
    },
    WritesBlocked {
        by: String,
    },
    Restoring {
        reason: String,
    },
    Fenced,
}

impl From<&Failure> for WireError {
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
                DbaError::TypeMismatch { kind, name, problem } => Self::TypeMismatch {
                    kind: kind.clone(),
                    name: name.clone(),
                    problem: problem.clone(),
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
                DbaError::Standby => Self::Standby,
                DbaError::Fenced => Self::Fenced,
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
            Failure::Refused(refusal) => Self::Refused(refusal.clone()),
            _ => Self::other(failure),
        }
    }
}

impl WireError {
    /// Converts an error, and keeps the type of the refusals that a quick retry can't overcome.
    pub(crate) fn of_refusal(error: DbaError) -> Self {
        match error {
            DbaError::DiskFull { path, free, reserve } => {
                Self::DiskFull { path: path.display().to_string(), free, reserve }
            }
            DbaError::MemoryFull { used, limit } => Self::MemoryFull { used, limit },
            DbaError::ReplicasFull { nodes } => Self::ReplicasFull { nodes },
            DbaError::WritesBlocked { by } => Self::WritesBlocked { by },
            DbaError::Restoring { reason } => Self::Restoring { reason },
            error => Self::from(&Failure::Dba(error)),
        }
    }

    fn other(failure: &Failure) -> Self {
        Self::Other {
            reason: failure.to_string(),
            is_unknown: failure.outcome() == Outcome::Unknown,
            is_retryable: failure.is_retryable(),
        }
    }

    /// Converts back to a [`Failure`]. [`Other`](Self::Other) keeps only its message, outcome and retryability.
    pub(crate) fn into_failure(self) -> Failure {
        let error = match self {
            Self::Refused(refusal) => return Failure::Refused(refusal),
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
                what: intern(what),
                found: usize::try_from(found).unwrap_or(usize::MAX),
                limit: usize::try_from(limit).unwrap_or(usize::MAX),
            }),
            Self::WrongType { name, found, expected } => {
                DbaError::WrongType { name, found, expected: intern(expected) }
            }
            Self::Encode { what, detail } => {
                DbaError::encode("the command's data", format!("{what}: {detail}"))
            }
            Self::Decode { what, detail } if what == COMMAND => DbaError::decode(COMMAND, detail),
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
            Self::TypeMismatch { kind, name, problem } => {
                DbaError::TypeMismatch { kind, name, problem }
            }
            Self::Changed { name } => DbaError::Changed { name },
            Self::Standby => DbaError::Standby,
            Self::DiskFull { path, free, reserve } => {
                DbaError::DiskFull { path: path.into(), free, reserve }
            }
            Self::MemoryFull { used, limit } => DbaError::MemoryFull { used, limit },
            Self::ReplicasFull { nodes } => DbaError::ReplicasFull { nodes },
            Self::WritesBlocked { by } => DbaError::WritesBlocked { by },
            Self::Restoring { reason } => DbaError::Restoring { reason },
            Self::Apart { name, other } => DbaError::Apart { name, other },
            Self::Fenced => DbaError::Fenced,
            Self::Other { reason, is_unknown, is_retryable } => {
                let (operation, reason) = match reason.split_once(": ") {
                    Some((DATABASE_ACCESS, rest)) => (DATABASE_ACCESS, rest.to_owned()),
                    _ => (COMMAND, reason),
                };
                let outcome = if is_unknown { Outcome::Unknown } else { Outcome::NotApplied };
                DbaError::Ring { operation, reason, outcome, is_retryable }
            }
        };
        Failure::Dba(error)
    }
}

/// The maximum number and length of interned strings. A release uses far fewer.
const STRINGS_MAX: usize = 256;
const STRING_BYTES_MAX: usize = 128;

/// Interns strings from other nodes, because some error fields are `&'static str`.
struct Interner(BTreeSet<&'static str>);

static INTERNED: Mutex<Interner> = Mutex::new(Interner(BTreeSet::new()));

fn intern(text: String) -> &'static str {
    INTERNED.lock().intern(text)
}

impl Interner {
    fn intern(&mut self, text: String) -> &'static str {
        if let Some(text) = self.0.get(text.as_str()) {
            return text;
        }
        if self.0.len() >= STRINGS_MAX || text.len() > STRING_BYTES_MAX {
            return "a part of the command";
        }
        let text = Box::leak(text.into_boxed_str());
        self.0.insert(text);
        text
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::entity::operation::{OperationError, TypeError};
    use kvs_core::internal::binary;

    use super::*;

    fn round_trip(failure: Failure) -> (String, Failure) {
        let bytes = binary::to_vec(&WireError::from(&failure)).unwrap();
        let back: WireError = binary::from_bytes(&bytes).unwrap();
        (failure.to_string(), back.into_failure())
    }

    #[test]
    fn persistent_refusals_keep_their_type() {
        for error in [
            DbaError::DiskFull { path: "data".into(), free: 1, reserve: 2 },
            DbaError::MemoryFull { used: 2, limit: 1 },
            DbaError::ReplicasFull { nodes: vec!["n".into()] },
            DbaError::WritesBlocked { by: "n".into() },
            DbaError::Restoring { reason: "r".into() },
        ] {
            let expected = format!("Dba({error:?})");
            let bytes = binary::to_vec(&WireError::of_refusal(error)).unwrap();
            let back: WireError = binary::from_bytes(&bytes).unwrap();
            assert_eq!(format!("{:?}", back.into_failure()), expected);
        }
    }

    #[test]
    fn typed_failures_round_trip() {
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
            DbaError::Fenced.into(),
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
            let (before, after) = round_trip(failure);
            assert_eq!(before, after.to_string());
            assert_eq!((outcome, retryable), (after.outcome(), after.is_retryable()), "{before}");
        }
    }

    #[test]
    fn the_error_of_a_new_type_round_trips_as_type_name_and_bytes() {
        #[derive(Debug, PartialEq, thiserror::Error, Serialize, Deserialize)]
        #[error("no {0}")]
        struct OutOfRange(u8);

        impl TypeError for OutOfRange {
            const TYPE: &'static str = "list";
        }

        let failure = Failure::from(OperationError::from(OutOfRange(7)));
        let bytes = binary::to_vec(&WireError::from(&failure)).unwrap();
        assert_eq!(bytes, b"\x18\x04list\x04no 7\x03\x01\x01\x07");
        let (_, failure) = round_trip(failure);
        assert!(failure.is_refusal() && !failure.is_retryable());
        let Failure::Refused(refusal) = failure else { panic!("{failure:?}") };
        assert_eq!(refusal.decode(), Some(OutOfRange(7)));
    }

    #[test]
    fn interned_strings_take_bounded_memory() {
        let mut interner = Interner(BTreeSet::new());
        let mut interns = |text: String| interner.intern(text.clone()) == text;
        assert!(interns("legs of a horse".to_owned()));
        assert!(!interns("x".repeat(STRING_BYTES_MAX + 1)));
        assert_eq!((0..1_000).filter(|n| interns(format!("text {n}"))).count(), STRINGS_MAX - 1);
        assert!(interns("legs of a horse".to_owned()));
    }

    #[test]
    fn untyped_failures_keep_their_message_and_outcome() {
        let lost = DbaError::Quorum {
            operation: "write",
            needed: 2,
            answered: vec![],
            failed: vec!["b".into()],
            outcome: Outcome::Unknown,
        };
        let (before, after) = round_trip(lost.into());
        assert!(after.to_string().contains(&before), "{after}");
        assert_eq!(after.to_string().matches("may have been applied").count(), 1, "{after}");
        assert_eq!(after.outcome(), Outcome::Unknown);
        assert!(after.is_retryable());
    }
}
