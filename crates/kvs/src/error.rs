//! The error type of this crate.

use kvs_consistency::RegisterError;
use kvs_core::file::FileError;
use kvs_core::{DbaError, Outcome};
use kvs_sort::LeaderboardError;
use kvs_sort::board::BoardError;
use kvs_sort::table::TableError;
use thiserror::Error;

use crate::archive::ArchiveError;
use crate::options::Backend;

/// An error from [`Kvs`](crate::Kvs) or one of its handles.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum Error {
    /// The store refused the operation, or failed.
    #[error(transparent)]
    Dba(#[from] DbaError),

    /// A leaderboard operation failed.
    #[error(transparent)]
    Leaderboard(#[from] LeaderboardError),

    /// An operation on a declared board failed.
    #[error(transparent)]
    Board(#[from] BoardError),

    /// A table operation failed.
    #[error(transparent)]
    Table(#[from] TableError),

    /// A register operation failed.
    #[error(transparent)]
    Register(#[from] RegisterError),

    /// A file operation failed.
    #[error(transparent)]
    File(#[from] FileError),

    /// An archive could not be written or read.
    #[error(transparent)]
    Archive(#[from] ArchiveError),

    /// A server address is invalid. No request was sent.
    #[cfg(feature = "client")]
    #[error(transparent)]
    Address(#[from] crate::client::AddressError),

    /// An operation on a full-text index failed.
    #[cfg(feature = "search")]
    #[error(transparent)]
    Search(#[from] crate::search::SearchError),

    /// Every server was unreachable or refused the connection.
    #[cfg(feature = "client")]
    #[error(transparent)]
    Server(#[from] crate::client::ClientError),

    /// A cluster node could not start.
    #[cfg(feature = "cluster")]
    #[error(transparent)]
    Node(#[from] crate::cluster::NodeError),

    /// The data directory belongs to a cluster node, not to an embedded store. Nothing changed, and a retry fails the
    /// same way.
    #[error(
        "the data directory belongs to a cluster node, not to an embedded store: start the node \
         with it, or open another directory"
    )]
    NodeFolder,

    /// The backend was not compiled in. Nothing changed, and a retry fails the same way.
    #[error("this binary was built without the {backend} backend (cargo feature `{backend}`)")]
    NoBackend {
        /// The requested backend.
        backend: Backend,
    },
}

impl Error {
    /// Returns whether the failed call may have changed anything.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Dba(error) => error.outcome(),
            Self::Leaderboard(error) => error.outcome(),
            Self::Board(error) => error.outcome(),
            Self::Table(error) => error.outcome(),
            Self::Register(error) => error.outcome(),
            Self::File(error) => error.outcome(),
            Self::Archive(error) => error.outcome(),
            #[cfg(feature = "search")]
            Self::Search(error) => error.outcome(),
            #[cfg(feature = "client")]
            Self::Address(_) => Outcome::NotApplied,
            #[cfg(feature = "client")]
            Self::Server(error) => error.outcome(),
            #[cfg(feature = "cluster")]
            Self::Node(_) => Outcome::NotApplied,
            Self::NodeFolder | Self::NoBackend { .. } => Outcome::NotApplied,
        }
    }

    /// Returns whether this is a transaction [conflict](DbaError::is_conflict).
    pub fn is_conflict(&self) -> bool {
        match self {
            Self::Dba(error) => error.is_conflict(),
            Self::Leaderboard(error) => error.is_conflict(),
            Self::Board(error) => error.is_conflict(),
            Self::Table(error) => error.is_conflict(),
            Self::Register(error) => error.is_conflict(),
            Self::File(error) => error.is_conflict(),
            _ => false,
        }
    }

    /// Returns whether a retry may succeed.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Dba(error) => error.is_retryable(),
            Self::Leaderboard(error) => error.is_retryable(),
            Self::Board(error) => error.is_retryable(),
            Self::Table(error) => error.is_retryable(),
            Self::Register(error) => error.is_retryable(),
            Self::File(error) => error.is_retryable(),
            #[cfg(feature = "search")]
            Self::Search(error) => error.is_retryable(),
            #[cfg(feature = "client")]
            Self::Address(_) => false,
            #[cfg(feature = "client")]
            Self::Server(error) => error.is_retryable(),
            #[cfg(feature = "cluster")]
            Self::Node(_) => false,
            Self::Archive(_) | Self::NodeFolder | Self::NoBackend { .. } => false,
        }
    }
}

/// The result type of this crate.
pub type Result<T, E = Error> = std::result::Result<T, E>;
