//! Encryption and authentication of connections.
//!
//! With a cluster key ([`noise`]), any holder of the key counts as a node. With certificates ([`tls`]), any holder of a
//! certificate from the cluster's CA does. The subsequent handshake identifies the node.

pub mod noise;
pub mod tls;

use kvs_core::env::net::BoxByteStream;
use thiserror::Error;

use noise::ClusterKeys;
use tls::Certificates;

/// How connections are secured. Must be the same on all nodes of a cluster.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub enum Security {
    /// No security, for loopback and simulations.
    #[default]
    Plain,
    /// A key that all nodes share.
    Noise(ClusterKeys),
    /// A certificate for each node.
    Tls(Certificates),
}

impl Security {
    /// Secures an outbound stream. The caller must apply a timeout.
    pub async fn connecting(&self, stream: BoxByteStream) -> Result<BoxByteStream, SecureError> {
        match self {
            Self::Plain => Ok(stream),
            Self::Noise(keys) => keys.connecting(stream).await,
            Self::Tls(certificates) => certificates.connecting(stream).await,
        }
    }

    /// Secures an inbound stream. The caller must apply a timeout.
    pub async fn listening(&self, stream: BoxByteStream) -> Result<BoxByteStream, SecureError> {
        match self {
            Self::Plain => Ok(stream),
            Self::Noise(keys) => keys.listening(stream).await,
            Self::Tls(certificates) => certificates.listening(stream).await,
        }
    }
}

/// Returns an error message if `answer` looks like the start of an HTTP or Redis response.
pub(super) fn other_port(answer: &[u8]) -> Option<&'static str> {
    match answer {
        [b'H', b'T', ..] => {
            Some("that is the port for HTTP (--http-addr), not the one for nodes (--rpc-addr)")
        }
        [b'-', b'A'..=b'Z', ..] => Some(
            "that is the port for Redis clients (--resp-addr), not the one for nodes (--rpc-addr)",
        ),
        _ => None,
    }
}

/// A connection could not be secured, and is unusable.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[non_exhaustive]
pub enum SecureError {
    /// The two sides hold different keys.
    #[error("the cluster key differs (or the peer is not a node)")]
    KeyDiffers,
    /// The peer didn't send the Noise preamble.
    #[error("the peer uses no cluster key (or is not a node)")]
    NoKey,
    /// The address is an HTTP or Redis port, as the message says.
    #[error("{0}")]
    OtherPort(&'static str),
    /// One side's certificate was rejected, or the peer doesn't speak TLS.
    #[error("TLS: {0}")]
    Tls(String),
    /// The connection closed.
    #[error("the connection closed during the security handshake (the peer may use no key): {0}")]
    Ended(String),
}
