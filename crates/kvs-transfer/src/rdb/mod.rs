//! Redis' RDB format, for `kvs import dump.rdb`, `RESTORE` and `DUMP`.
//!
//! | layer | modules |
//! |---|---|
//! | bytes | [`format`](mod@format) has the codes, [`input`] reads numbers and strings, and [`packed`] the compact containers |
//! | values | [`value`] and [`stream`] decode every encoding into the [`record`]s, in parts of about 1 MiB |
//! | framing | [`file`](mod@file) reads a file, `payload` the argument of `RESTORE`, and `encode` writes the reply of `DUMP` |
//! | store | [`write`](mod@write) stores a part. An import runs [`check()`] and then [`load()`], each over one [`source`] |
//!
//! The input is untrusted. No buffer is sized by an announced length, and the reader's memory doesn't grow with a value,
//! except for the hashes in [`duplicates`] and the pending entries of one consumer group.

mod check;
mod duplicates;
pub mod encode;
mod error;
mod file;
mod format;
mod input;
mod load;
mod loss;
mod packed;
mod payload;
mod plan;
mod record;
mod source;
mod stream;
#[cfg(test)]
mod tests;
mod value;
mod write;

pub use check::{Examples, Report, check};
pub use load::load;
pub use payload::{Payload, PayloadError};
pub use plan::{Existing, Plan};
pub use source::{Source, is_rdb_file};
pub use write::is_redis_type;
