//! The parts of a server's state. None of them knows the server or a command.
//!
//! - [`memory`] limits buffered requests and replies, and [`budget`] the commands in flight.
//! - [`client_info`] describes a connection, [`blocking`] its blocked commands, and [`subscription`] its `ENTITY.WAIT`.
//! - [`pubsub`] delivers published messages to the subscribers on all nodes, and [`monitor`] commands to `MONITOR`.
//! - [`settings`] has the ring's settings. [`notifications`] and [`tracking`] tell clients about changed keys.
//! - [`stats`] and [`key_count`] hold the figures of `INFO`.
//! - [`topology`] tracks the servers that Redis Cluster clients see, and [`outage`] whether this one can serve them.
//! - [`sentinel`] chooses the masters that Sentinel clients see.
//! - [`disk_sync`] syncs the disks of the ring for `WAITAOF`.
//! - [`records`] is the store of leaderless strings. [`cursors`] and [`chunk_hints`] remember where to look.

mod blocking;
mod budget;
pub(crate) mod chunk_hints;
mod client_info;
mod cursors;
pub(crate) mod disk_sync;
mod key_count;
mod memory;
mod monitor;
pub(crate) mod notifications;
mod outage;
pub(crate) mod pubsub;
mod records;
pub(crate) mod sentinel;
mod settings;
mod stats;
mod subscription;
mod topology;
pub(crate) mod tracking;

pub(crate) use blocking::{Blocking, Input, PATIENCE_MIN};
pub(crate) use budget::{Budgets, Reservation, read_bytes};
pub(crate) use client_info::ClientInfo;
pub(crate) use cursors::{Cursors, TOKEN_BITS};
pub(crate) use key_count::KeyCounter;
pub(crate) use memory::{Account, Allocation, Memory, Share, reply_or_oom};
pub(crate) use monitor::{Backlog, Monitor, Monitors};
pub(crate) use outage::Outage;
pub(crate) use records::Records;
pub(crate) use settings::Settings;
pub(crate) use stats::Stats;
pub(crate) use subscription::Subscription;
pub(crate) use topology::{ClusterNode, Endpoint, Topology};
