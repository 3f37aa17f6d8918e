//! Commands on the server as a whole.

pub(super) mod cluster;
pub(super) mod command;
pub(super) mod config;
pub(super) mod database;
pub(super) mod diagnostics;
pub(super) mod info;
pub(super) mod memory;
pub(super) mod replication;
pub(super) mod sentinel;
