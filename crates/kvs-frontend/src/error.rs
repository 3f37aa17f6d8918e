//! The error type of the front ends.

use std::error::Error as StdError;
use std::fmt;
use std::io;

use kvs::board::{BoardError, BoardRefusal};
#[cfg(feature = "client")]
use kvs::client::ClientError;
use kvs::{FileError, Outcome};

use crate::message::not_strings;

/// The result of a command.
pub type Result<T = (), E = Failure> = std::result::Result<T, E>;

/// The reason that a command failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Failure {
    /// The requested item does not exist. Nothing changed.
    NotFound(String),
    /// The input or the current state does not allow the command. Nothing changed.
    Refused(String),
    /// The arguments conflict with each other. Nothing changed.
    Usage(String),
    /// An I/O operation outside the store failed. Nothing changed in the store.
    Input {
        /// The operation or path that failed.
        what: String,
        /// The operating system's error.
        source: io::Error,
    },
    /// Writing the output failed. The command itself has already run.
    Output(io::Error),
    /// The store returned an error.
    Store(kvs::Error),
    /// A server returned an error or is unreachable.
    #[cfg(feature = "client")]
    Server(ClientError),
    /// A bulk operation completed only in part. It is safe to run it again.
    Incomplete {
        /// A description of the unfinished part.
        what: String,
        /// The error that stopped the operation, or `None` if it finished but failed verification.
        source: Option<Box<kvs::Error>>,
    },
    /// An application stored values of another type where the command expects strings. Nothing changed.
    NotStrings(String),
    /// A long operation was interrupted. Its progress is kept, and running it again resumes it.
    Interrupted {
        /// A description of the operation.
        work: String,
        /// The error that interrupted it.
        source: Box<kvs::Error>,
    },
}

impl Failure {
    /// Creates a [`Failure::NotFound`].
    pub fn not_found(what: impl Into<String>) -> Self {
        Self::NotFound(what.into())
    }

    /// Creates a [`Failure::Input`].
    pub fn input(what: impl Into<String>, source: io::Error) -> Self {
        Self::Input { what: what.into(), source }
    }

    /// Returns a converter for errors from reading strings out of the entity `name`, which may hold another type.
    pub fn reading<E: Into<kvs::Error>>(kind: &str, name: &str) -> impl FnOnce(E) -> Self {
        move |error| {
            let error: kvs::Error = error.into();
            not_strings(kind, name, &error).map_or_else(|| error.into(), Self::NotStrings)
        }
    }

    fn store_error(&self) -> Option<&kvs::Error> {
        match self {
            Self::Store(error) => Some(error),
            Self::Interrupted { source, .. } => Some(source),
            _ => None,
        }
    }

    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Interrupted { .. } | Self::Incomplete { .. } | Self::Output(_) => {
                Outcome::Unknown
            }
            #[cfg(feature = "client")]
            Self::Server(error) => error.outcome(),
            _ => self.store_error().map_or(Outcome::NotApplied, kvs::Error::outcome),
        }
    }

    /// Returns whether the same command may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            #[cfg(feature = "client")]
            Self::Server(error) => error.is_retryable(),
            Self::Incomplete { source: Some(error), .. } => error.is_retryable(),
            _ => self.store_error().is_some_and(kvs::Error::is_retryable),
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotFound(what)
            | Self::Refused(what)
            | Self::Usage(what)
            | Self::NotStrings(what)
            | Self::Incomplete { what, .. }
            | Self::Input { what, .. } => f.write_str(what),
            #[cfg(feature = "client")]
            Self::Server(error @ ClientError::Password { .. }) => {
                write!(f, "{error} (the kvs command takes --password-file and --user)")
            }
            #[cfg(feature = "client")]
            Self::Server(error @ ClientError::Refused { address, reply })
                if error.is_unknown_command() =>
            {
                write!(
                    f,
                    "{address} probably runs an older release; upgrade it, or connect to another node. It replied: {reply}"
                )
            }
            #[cfg(feature = "client")]
            Self::Server(error) => error.fmt(f),
            Self::Output(_) => f.write_str("cannot write the output"),
            Self::Store(error) => error.fmt(f),
            Self::Interrupted { work, .. } => write!(f, "{work} was interrupted"),
        }
    }
}

impl StdError for Failure {
    fn source(&self) -> Option<&(dyn StdError + 'static)> {
        match self {
            Self::NotFound(_) | Self::Refused(_) | Self::Usage(_) | Self::NotStrings(_) => None,
            #[cfg(feature = "client")]
            Self::Server(error) => error.source(),
            Self::Incomplete { source, .. } => {
                source.as_ref().map(|error| &**error as &(dyn StdError + 'static))
            }
            Self::Input { source, .. } | Self::Output(source) => Some(source),
            Self::Store(error) => error.source(),
            Self::Interrupted { source, .. } => Some(&**source),
        }
    }
}

impl<E: Into<kvs::Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        match error.into() {
            kvs::Error::File(error @ FileError::NotFound { .. }) => {
                Self::NotFound(error.to_string())
            }
            #[cfg(feature = "search")]
            kvs::Error::Search(error @ kvs::search::SearchError::NoIndex) => {
                Self::NotFound(error.to_string())
            }
            kvs::Error::Board(
                error @ BoardError::Refused { reason: BoardRefusal::NotDeclared, .. },
            ) => Self::NotFound(error.to_string()),
            kvs::Error::Archive(error @ kvs::archive::ArchiveError::NotFound { .. }) => {
                Self::NotFound(error.to_string())
            }
            #[cfg(feature = "client")]
            kvs::Error::Server(error) => Self::Server(error),
            error => Self::Store(error),
        }
    }
}

/// Returns whether `error` is a standby's refusal of a write.
#[doc(hidden)]
pub fn is_from_standby(error: &kvs::Error) -> bool {
    #[cfg(feature = "search")]
    if let kvs::Error::Search(kvs::search::SearchError::File(
        FileError::Dba(kvs::DbaError::Standby) | FileError::Upload(kvs::DbaError::Standby),
    )) = error
    {
        return true;
    }
    matches!(storage_error(error), Some(kvs::DbaError::Standby))
}

/// Returns the storage error that `error` wraps, if any.
pub fn storage_error(error: &kvs::Error) -> Option<&kvs::DbaError> {
    match error {
        kvs::Error::Dba(error)
        | kvs::Error::Leaderboard(kvs::LeaderboardError::Dba(error))
        | kvs::Error::Board(BoardError::Dba(error))
        | kvs::Error::Table(kvs::TableError::Dba(error))
        | kvs::Error::Register(kvs::RegisterError::Dba(error))
        | kvs::Error::File(FileError::Dba(error) | FileError::Upload(error)) => Some(error),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::one_line;

    #[cfg(feature = "client")]
    #[test]
    fn an_unknown_command_suggests_an_upgrade() {
        let (address, reply) =
            ("127.0.0.1:6380".parse().unwrap(), "unknown command 'ACL'".to_owned());
        let text = one_line(&Failure::Server(ClientError::Refused { address, reply }));
        assert!(text.contains("older release") && text.ends_with("'ACL'"), "{text}");
    }

    #[test]
    fn causes_appear_once_in_one_line() {
        let full = || io::Error::other("no space\n left");
        let cases: [(Failure, &str); 4] = [
            (Failure::input("a.txt", full()), "a.txt: no space left"),
            (Failure::input("a.txt: no space\n left", full()), "a.txt: no space left"),
            (Failure::Output(full()), "cannot write the output: no space left"),
            (Failure::not_found("no key"), "no key"),
        ];
        for (failure, expected) in cases {
            assert_eq!(one_line(&failure), expected);
        }
    }
}
