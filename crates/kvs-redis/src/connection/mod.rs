//! Serves connections.
//!
//! - [`listener`] accepts connections, and [`mod@serve`] is the loop of one of them. [`inbox`] buffers its input.
//! - [`dispatch`] checks each request and starts its handler, and [`pipeline`] runs the commands concurrently and in batches. [`admission`]
//!   limits the commands in flight.
//! - [`audit`], [`trace`], [`meter`] and [`latency`] report each command to the logs, the statistics and the metrics.
//! - [`outage`] sends clients to other nodes, and [`undelivered`] finds the pops whose client has left.
//! - [`sentinel`] tells Sentinel clients of new masters.
//! - [`database_0`] and [`tracking`] prepare a request while keys are moving, or are cached by the client.
//! - [`in_memory`] replaces the listener in the simulation.

mod admission;
mod audit;
mod database_0;
mod dispatch;
mod in_memory;
mod inbox;
mod latency;
pub(crate) mod listener;
mod max_age;
mod meter;
mod outage;
pub(crate) mod pipeline;
mod sentinel;
pub(crate) mod serve;
mod trace;
mod tracking;
pub(super) mod undelivered;

pub use in_memory::InMemoryPort;
pub(crate) use serve::serve;
