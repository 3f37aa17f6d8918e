//! Imports the RDB files of Redis and Valkey.
//!
//! ```
//! # #[tokio::main] async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let directory = tempfile::tempdir()?;
//! # let path = directory.path().join("dump.rdb");
//! # std::fs::write(&path, b"REDIS0003\x00\x04club\x07Arsenal\xff")?;
//! let kvs = kvs::Kvs::memory();
//! let imported = kvs_transfer::rdb::import(&kvs, path, Default::default()).await?;
//! assert_eq!(imported.keys, 1);
//! # Ok(()) }
//! ```

// | layer | modules |
// |---|---|
// | bytes | `format` has the codes, `input` reads numbers and strings, and `packed` the compact containers |
// | values | `value` and `stream` decode every encoding into the `record`s, in parts of about 1 MiB |
// | framing | `file` reads a file, `payload` the argument of `RESTORE`, and `encode` writes the reply of `DUMP` |
// | store | `write` stores a part. An `import` runs `check` and then `load`, each over one `source` |
// | replication | `follow` imports from a running server, and `ttl` suspends expiry during that |
//
// The input is untrusted. No buffer is sized by an announced length, and the reader's memory doesn't grow with a value,
// except for the hashes in `duplicates` and the pending entries of one consumer group.

mod check;
mod duplicates;
#[doc(hidden)]
pub mod encode;
mod error;
mod file;
#[doc(hidden)]
pub mod follow;
mod format;
mod import;
mod input;
mod load;
mod loss;
mod packed;
mod payload;
mod plan;
mod record;
mod redis_type;
mod source;
mod stream;
#[cfg(test)]
mod tests;
mod value;
mod write;

pub use import::{Imported, import};
pub use plan::{Existing, Options};
#[doc(hidden)]
pub use {
    check::{Examples, Report},
    import::{Checked, count},
    kvs::internal::suspended_ttl as ttl,
    payload::{Payload, PayloadError},
    plan::OptionNames,
    redis_type::RedisType,
    source::{Source, is_rdb_file},
};
