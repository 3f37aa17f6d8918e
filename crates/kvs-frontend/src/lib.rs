//! What the front ends of kvs share: the command line, the Redis port and the HTTP port.
//!
//! Programs use `kvs-server`, `kvs-redis`, `kvs-http` and `kvs-transfer`, which re-export what they need from here. The hidden
//! modules serve those crates, and may change in any release.
//!
//! - `parse`: the parsers of user input.
//! - `message`: the text of errors and notes.
//! - `types`: the arguments and replies of commands. A reply is one struct, which each front end writes in its own
//!   format.
//! - `access`: users and TLS.
//! - `status`: the reports of a node.
//! - `port`: what the Redis port and the HTTP port both need to serve clients.

#![cfg_attr(
    feature = "server",
    expect(clippy::len_without_is_empty, reason = "no caller needs it")
)]

#[cfg(feature = "server")]
#[doc(hidden)]
pub mod access;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod cluster;
pub mod error;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod log_throttle;
#[doc(hidden)]
pub mod message;
#[doc(hidden)]
pub mod parse;
#[cfg(feature = "server")]
#[doc(hidden)]
pub mod port;
#[cfg(feature = "server")]
mod security;
#[cfg(feature = "server")]
mod serve_error;
#[doc(hidden)]
pub mod status;
#[doc(hidden)]
pub mod types;

#[cfg(feature = "server")]
pub use {security::Security, serve_error::ServeError};
