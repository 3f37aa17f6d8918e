//! What serving a port takes, whatever its protocol.
//!
//! - [`command_line`]: runs Redis commands for the HTTP port. [`shutdown`]: the signal to stop serving.
//! - [`reply_buffer`]: counts the bytes of replies while they are built.
//! - [`file_gc`]: background cleanup of deleted files.

pub mod command_line;
pub mod file_gc;
mod redis_strings;
pub mod reply_buffer;
pub mod shutdown;

pub use redis_strings::RedisStrings;
