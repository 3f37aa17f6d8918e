//! Incremental parsing of Redis requests.
//!
//! A request is an array of bulk strings, or an inline command as typed at a terminal:
//!
//! ```text
//! *2\r\n$3\r\nGET\r\n$8\r\ngreeting\r\n
//! GET greeting\r\n
//! ```
//!
//! The parser keeps its state between reads, so it examines each byte once, however the stream is fragmented. It
//! buffers only bytes that have arrived, up to the [`Limits`]: a declared length allocates nothing. Unlike replies,
//! requests never nest, so the parser needs no recursion.

pub(crate) mod inline;
mod limits;
mod parser;
#[cfg(test)]
mod tests;

pub(crate) use limits::{ARGUMENT_OVERHEAD_BYTES, Limits, RESERVED_BYTES};
pub(crate) use parser::{Parser, ProtocolError, decimal};

/// A command name and its arguments. An empty request stands for one that was discarded while it was being read.
pub(crate) type Request = Vec<Vec<u8>>;
