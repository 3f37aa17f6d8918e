//! RPC between nodes.
//!
//! A [`Transport`] accepts requests from other nodes, passes them to a [`Service`], and makes calls to them. Two nodes
//! have at most one connection per direction and
//! [`Channel`], so that a bulk transfer never delays a small request. It opens on demand, and closes when it is idle.
//! Calls are multiplexed: each has an id, and responses may arrive in any order.
//!
//! # The life of a call
//! 1. [`Transport::call`] finds the connection to the target (`pool`), or connects, secures the stream ([`Security`])
//!    and runs the `handshake`.
//! 2. The call gets an id, and its request enters the connection's table and queue (`client`). The connection writes
//!    [`frame`]s in batches (`writer`). If no other call is in flight, the caller writes the request itself.
//! 3. The peer (`server`) runs each request in its own task, and sends the response in the same way. It keeps reading the
//!    connection, even if a request occupies a worker thread (`watchdog`).
//! 4. The call ends with the response, the deadline or the connection's failure, whichever comes first.
//!
//! # Failed calls
//! [`CallError`] distinguishes requests that were definitely not executed ([`CallError::NotSent`]) from those that may
//! have been ([`CallError::Lost`]). A call counts as sent once the writer takes its request.
//!
//! # Dead peers
//! Each side pings an idle connection, and closes it if nothing arrives for [`Config::keep_alive`]. After that, or
//! after a failed connection attempt, calls to the address fail immediately during an exponential backoff with jitter.
//! Callers therefore don't wait for a node that is known to be dead. A peer without an open connection isn't watched, so the
//! first call to it may wait for the connect or handshake timeout.
//!
//! # Limits
//! There are limits on frames ([`frame::FRAME_MAX`]), calls in flight per connection ([`CALLS_IN_FLIGHT_MAX`],
//! [`UNSENT_BYTES_MAX`]), running requests per connection ([`Config::requests_in_flight_max`], beyond which the
//! connection isn't read), connections ([`Config::connections_max`]) and pending handshakes ([`HANDSHAKES_MAX`]).

mod admission;
mod client;
mod config;
mod connection;
mod counters;
mod endpoint;
mod error;
pub mod frame;
pub mod handshake;
mod node;
mod phase;
mod pool;
pub mod secure;
mod server;
mod service;
#[cfg(test)]
mod tests;
mod watchdog;
mod writer;

pub use admission::Door;
pub use client::{CALLS_IN_FLIGHT_MAX, UNSENT_BYTES_MAX};
pub use config::{Config, ConfigError, PROTOCOL};
pub use counters::PeerCounters;
pub(crate) use endpoint::{call_once, identify};
pub use error::{CallError, ConnectError, Reason, StartError};
pub use handshake::{Channel, Peer};
pub use node::{Target, Transport};
pub use secure::Security;
pub use server::{HANDSHAKES_MAX, REQUEST_BYTES_IN_FLIGHT_MAX};
pub use service::{Fault, Service};
