//! The flags that `kvs serve` shares with the other commands. The doc comments of fields are the `--help` text.
//!
//! - [`store`]: the flags that select and open an embedded store. [`s3`]: those for S3-compatible storage.
//! - [`paths`]: the parser for paths. [`usage`]: usage errors.

pub(crate) mod paths;
pub(crate) mod s3;
pub(crate) mod store;
pub(crate) mod usage;

/// What `--version` prints, and a node reports to the ring: the version and the commit.
pub(crate) const VERSION: &str = kvs_version::version!();
