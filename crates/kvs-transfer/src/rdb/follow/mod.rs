//! Follows a running Redis or Valkey as its replica, and compares the two sides.
//!
//! | side | modules |
//! |---|---|
//! | source | `endpoint` logs in, `receiver` saves the snapshot and the stream to disk, and `parser` splits the stream |
//! | between | `rewrite` turns a command into writes that kvs has, `follower` batches them, and `session` starts and finishes |
//! | target | `target` sends the requests of [`protocol`], `snapshot` adds the epoch to a snapshot's writes, and `state` stores where to resume |
//!
//! **Exactly once.** Each write has a position, which comes from its replication offset. Each bucket stores the position of its
//! last write in the same transaction, and ignores earlier ones. So any part of the stream can be sent again.
//!
//! **Expiry.** A key must not expire in kvs while a `PERSIST` is on its way. As on a replica, only the source's `DEL` removes it:
//! expiry times are [suspended](super::ttl) until the import finishes.

mod endpoint;
mod follower;
mod parser;
pub mod protocol;
mod receiver;
mod rewrite;
mod session;
mod snapshot;
mod state;
mod status;
mod target;
mod verify;

pub use endpoint::Endpoint;
pub use session::{Import, finish};
pub use state::{destinations, is_current, is_finishing, uses_database_0_or};
pub use status::{Monitor, Phase, Status};
pub use target::Target;
pub use verify::{Verified, verify};
