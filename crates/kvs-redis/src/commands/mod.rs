//! The handlers of the commands, and their tables.
//!
//! Each command group is a file that ends with its table of [rows](super::call::Command), and [`registry`] lists the tables.
//! To add a group, write its file and list it there. The [`runner`] checks a request and starts its handler.

mod acl;
mod board;
mod chunks;
mod connection;
mod entity;
pub(super) mod entity_access;
mod entity_rules;
mod feed;
mod feed_entries;
mod file;
#[cfg(feature = "search")]
mod ft;
mod hash;
mod keyspace;
mod leaderboard;
mod list;
mod pubsub;
mod put_back;
pub(crate) mod registry;
mod replay;
mod ring;
pub(crate) mod runner;
mod script;
#[cfg(feature = "search")]
mod search;
mod server;
mod set;
mod sort;
mod sorted_set;
mod stream;
mod string;
mod table;
#[cfg(test)]
mod tests;
mod timeline;
mod transaction;
mod unsupported;
mod util;
mod zset;

pub(crate) use connection::{credentials, other_node_protocol};
pub(crate) use pubsub::check_subscriber_mode;
pub(crate) use put_back::{PopRequest, put_back};
pub(crate) use ring::database as database_0;
pub(crate) use transaction::queue;
pub(crate) use unsupported::command as unsupported_command;
pub(crate) use util::precedence::BlockedPops;
