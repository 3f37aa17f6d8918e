//! Commands that describe the server.

pub(super) mod command;
pub(super) mod config;
pub(super) mod info;
pub(super) mod memory;
