//! The parts of a port that are independent of its protocol.
//!
//! - [`Shared`]: the state that the ports of one node share.
//! - [`command_line`]: runs Redis commands for the HTTP port. [`shutdown`]: the signal to stop serving.
//! - [`reply_buffer`]: counts the bytes of replies while they are built.
//! - [`owners`]: forwards a transaction to the owner of its keys.
//! - [`file_gc`]: background cleanup of deleted files.

pub mod command_line;
pub mod file_gc;
pub mod owners;
mod redis_strings;
pub mod reply_buffer;
mod shared;
pub mod shutdown;

pub use redis_strings::RedisStrings;
pub use shared::{Shared, id_window};
