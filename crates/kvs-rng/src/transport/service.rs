//! The request handler trait.

use async_trait::async_trait;
use thiserror::Error;

use super::handshake::Peer;

/// Handles requests from other nodes.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Handles one request from `from`. Each call runs in its own task, so they may start in any order. The future
    /// is dropped if the connection closes.
    async fn call(&self, from: &Peer, method: u16, body: Vec<u8>) -> Result<Vec<u8>, Fault>;
}

/// An error returned by a request's handler.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{message} (fault {code})")]
pub struct Fault {
    /// The error code. Codes from [`Fault::RESERVED`] upwards belong to the transport.
    pub code: u16,
    /// The error message. It is truncated to [`Fault::MESSAGE_MAX`] bytes on the wire.
    pub message: String,
}

impl Fault {
    /// The first code that is reserved for the transport.
    pub const RESERVED: u16 = 0xFFF0;
    /// The response was larger than a frame.
    pub const ANSWER_TOO_LARGE: u16 = 0xFFF0;
    /// The service panicked.
    pub const PANICKED: u16 = 0xFFF1;
    /// The maximum message length, in bytes.
    pub const MESSAGE_MAX: usize = 4 << 10;

    /// Creates a fault.
    pub fn new(code: u16, message: impl Into<String>) -> Self {
        Self { code, message: message.into() }
    }
}
