//! Transport errors, which say whether the request may have been executed.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use kvs_core::limits::LimitError;
use thiserror::Error;

use super::config::ConfigError;
use super::handshake::HandshakeError;
use super::service::Fault;
use crate::identity::NodeId;

/// A call failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum CallError {
    /// The request was definitely not executed. It is safe to retry, also on another node.
    #[error("the request to {to} was not sent: {reason}")]
    NotSent {
        /// The target address.
        to: SocketAddr,
        /// The reason.
        reason: Reason,
    },
    /// The request may have been sent, but no response arrived. It may have been executed, or may still be.
    #[error("the response from {to} was lost: {reason}")]
    Lost {
        /// The target address.
        to: SocketAddr,
        /// The reason.
        reason: Reason,
    },
    /// The request was executed and returned an error.
    #[error("{to} returned an error: {fault}")]
    Fault {
        /// The target address.
        to: SocketAddr,
        /// The peer's error.
        fault: Fault,
    },
}

impl CallError {
    /// Returns whether the request may have been executed.
    pub fn was_sent(&self) -> bool {
        !matches!(self, Self::NotSent { .. })
    }
}

/// Why a call failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum Reason {
    /// No connection could be established. Retryable after `retry`.
    #[error("unreachable: {error}")]
    Unreachable {
        /// The error of the last attempt.
        error: ConnectError,
        /// The time until the next attempt. Earlier calls fail immediately.
        retry: Duration,
    },
    /// A different node is at the address. Not retryable until one of the two moves.
    #[error("found node {found} at this address, expected {expected}")]
    WrongNode {
        /// The expected node.
        expected: NodeId,
        /// The node at the address.
        found: NodeId,
    },
    /// Too many calls are in flight. Retryable once some have finished.
    #[error("{what} at the limit of {limit}")]
    Busy {
        /// The exhausted resource.
        what: &'static str,
        /// Its limit.
        limit: usize,
    },
    /// The request is larger than a frame. Not retryable.
    #[error(transparent)]
    TooLarge(#[from] LimitError),
    /// The deadline passed.
    #[error("the deadline of {0:?} passed")]
    Deadline(Duration),
    /// The connection closed. Retryable.
    #[error("the connection closed: {0}")]
    Ended(String),
    /// The peer did not run the request. Retryable, also on another node.
    #[error("declined: {0}")]
    Declined(String),
    /// This node is shutting down. Not retryable.
    #[error("this node is shutting down")]
    ShuttingDown,
}

/// A connection could not be established.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ConnectError {
    /// The attempt timed out.
    #[error("no connection within {0:?}")]
    Timeout(Duration),
    /// A network error.
    #[error("{message}")]
    Io {
        /// The kind of error.
        kind: io::ErrorKind,
        /// The error message.
        message: String,
    },
    /// The handshake failed.
    #[error(transparent)]
    Handshake(#[from] HandshakeError),
    /// The previous connection failed.
    #[error("the connection failed: {0}")]
    Broken(String),
}

impl From<io::Error> for ConnectError {
    fn from(error: io::Error) -> Self {
        Self::Io { kind: error.kind(), message: error.to_string() }
    }
}

/// A transport could not start. There is nothing to clean up.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartError {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The address can't be bound.
    #[error("can't listen on {address}: {source}")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        source: io::Error,
    },
}
