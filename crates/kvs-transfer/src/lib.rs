//! Moves data in and out of a kvs store: embedded, a node of a cluster, or a client.
//!
//! - [`rdb`] imports the files of Redis and Valkey.
//! - [`export`] exports any data type as CSV or JSON Lines, and imports such files.
//!
//! | feature | adds |
//! |---|---|
//! | `search` | the export and import of search indexes |
//! | `s3` | archives in S3, for the server's backups |
//! | `encryption` | encrypted backups, and all of `s3` |
//!
//! Hidden items serve the other crates of kvs, and may change in any release.

#[doc(hidden)]
pub mod columns;
#[doc(hidden)]
pub mod counts;
#[doc(hidden)]
pub mod coverage;
#[doc(hidden)]
pub mod documents;
pub mod export;
mod gzip;
#[doc(hidden)]
pub mod hyperloglog;
mod invalid;
#[doc(hidden)]
pub mod location;
mod progress;
pub mod rdb;
#[doc(hidden)]
pub mod records;
#[doc(hidden)]
pub mod table;

#[doc(inline)]
pub use kvs_frontend::error::Failure as Error;
