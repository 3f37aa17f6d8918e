//! The reasons why a server does not start.

use std::io;
use std::net::SocketAddr;

use crate::error::Failure;

/// Why a server or one of its ports was not started.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServeError {
    /// The address is not a loopback address, and no password is set.
    #[error(
        "{address} can be reached from other machines without authentication; set a password, or listen on 127.0.0.1"
    )]
    Unprotected {
        /// The listen address.
        address: SocketAddr,
    },
    /// The address is not a loopback address, there is no TLS, and the network isn't declared as trusted.
    #[error(
        "passwords would reach {address} in clear text; enable TLS, declare the network as trusted \
         (`Security::trusted_network`, or kvs serve --trusted-network), or listen on 127.0.0.1"
    )]
    Unencrypted {
        /// The listen address.
        address: SocketAddr,
    },
    /// The address can't be bound, for example because it is in use.
    #[error("cannot listen on {address}")]
    Bind {
        /// The listen address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// An option has an invalid value.
    #[error("`{option}` {problem}")]
    InvalidOption {
        /// The name of the field or method that sets the option.
        option: &'static str,
        /// The rule that the value breaks.
        problem: &'static str,
    },
    /// The TLS certificate or its key is unusable, for the given reason.
    #[error("cannot enable TLS: {0}")]
    Certificate(String),
    /// The settings or credentials for the S3 destination of scheduled backups are missing or invalid.
    #[error("cannot use the destination of scheduled backups")]
    BackupDestination(#[source] Box<Failure>),
    /// The cluster can't become a standby, for example because it has data, or the S3 settings are invalid.
    #[error("cannot start as a standby: {0}")]
    Standby(String),
    /// The store is a client of other servers.
    #[error("only an embedded store or a cluster node can be served, not a client connection")]
    RemoteStore,
    /// The process already has another metrics recorder.
    #[error("cannot set up metrics: {0}")]
    Metrics(String),
}

impl ServeError {
    /// Fails with [`InvalidOption`](Self::InvalidOption) unless `is_valid`.
    #[doc(hidden)]
    pub fn ensure(is_valid: bool, option: &'static str, problem: &'static str) -> Result<(), Self> {
        if is_valid { Ok(()) } else { Err(Self::InvalidOption { option, problem }) }
    }
}
