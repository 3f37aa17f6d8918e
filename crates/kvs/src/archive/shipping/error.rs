//! The errors of log shipping.

use std::io;

use jiff::Timestamp;
use kvs_core::DbaError;
use kvs_rng::consensus::ProposeError;
use thiserror::Error;

use crate::archive::ArchiveError;

/// The error number of a bad sector, on Linux and macOS.
const EIO: i32 = 5;

pub(super) type Result<T, E = ShippingError> = std::result::Result<T, E>;

/// Why a continuous backup could not be written, restored or followed.
#[derive(Debug, Error)]
pub enum ShippingError {
    /// The storage has failed. A retry may succeed.
    #[error("cannot use {name}: {cause}")]
    Storage {
        /// The object or directory.
        name: String,
        /// The storage's error.
        cause: io::Error,
    },
    /// An object is missing, damaged, or belongs to another backup.
    #[error("{name} {problem}; put back an intact copy, or choose a time that doesn't need it")]
    Unusable {
        /// The object.
        name: String,
        /// What is wrong with it.
        problem: String,
    },
    /// The location has no base of the wanted cluster.
    #[error("{location} has no continuous backup{}; a cluster writes one with --backup-continuous", cluster.as_ref().map(|id| format!(" of cluster {id}")).unwrap_or_default())]
    NoBackup {
        /// The location.
        location: String,
        /// The cluster, if one was named.
        cluster: Option<String>,
    },
    /// No chain covers the time.
    #[error("{} is outside the span that can be restored: {spans}", time(*time_ms))]
    OutsideSpan {
        /// The wanted time.
        time_ms: u64,
        /// The spans that exist.
        spans: String,
    },
    /// The caller has to name a cluster.
    #[error(
        "the location has the backups of several clusters: {spans}; choose one with --cluster, or with --standby-cluster on a standby"
    )]
    SeveralClusters {
        /// Their spans.
        spans: String,
    },
    /// The caller has to name a chain.
    #[error("{0}; choose a side with --chain, or settle the fork with `kvs dump resolve`")]
    Forked(String),
    /// This node doesn't reach the destination that the others do.
    #[error(
        "{0} lacks the backup that other nodes see there; mount the same directory on all nodes"
    )]
    NotShared(String),
    /// The ring's state doesn't allow the request. The text says what to do.
    #[error("{0}")]
    Refused(String),
    /// The ring's layout could not be changed.
    #[error(transparent)]
    Layout(#[from] ProposeError),
    /// The store or an archive has failed.
    #[error(transparent)]
    Store(#[from] crate::Error),
}

impl ShippingError {
    /// Returns whether an object or an archive can't be read because of a bad sector.
    pub(super) fn is_bad_sector(&self) -> bool {
        match self {
            Self::Storage { cause, .. }
            | Self::Store(crate::Error::Archive(ArchiveError::Io { source: cause, .. })) => {
                cause.raw_os_error() == Some(EIO)
            }
            _ => false,
        }
    }
}

impl From<DbaError> for ShippingError {
    fn from(error: DbaError) -> Self {
        Self::Store(error.into())
    }
}

pub(super) fn refused(reason: impl Into<String>) -> ShippingError {
    ShippingError::Refused(reason.into())
}

/// Converts a time for a message.
pub(super) fn time(ms: u64) -> Timestamp {
    Timestamp::from_millisecond(ms.cast_signed()).unwrap_or(Timestamp::MAX)
}
