//! The foundation of `kvs`: keys, the storage contract, and local storage engines.
//!
//! A row is addressed by a [`Key`]. As in Cassandra, its **partition** decides where the row is stored, and its
//! **clustering** key orders it within the partition. Higher layers need three operations on a partition: point reads,
//! ordered scans and atomic batches. The [`Dba`] trait is that contract.
//!
//! ```
//! use kvs_core::{Batch, Dba, Key, RowKind, Scan, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Store::memory().rows(RowKind::Plain);
//! rows.write(b"league", Batch::new().put("arsenal", "75").put("chelsea", "93")).await?;
//!
//! let page = rows.scan(b"league", &Scan::all().descending().limit(1)).await?;
//! assert_eq!(page.first().map(|row| row.clustering), Some(b"chelsea".as_slice()));
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```
//!
//! # Modules
//! - [`dba`]: the contract, and optional traits for backup, compaction and iteration.
//! - [`engine`]: the storage backends, selected by Cargo features. [`store`] provides the contract on top of any of
//!   them.
//! - [`entity`]: named objects whose commands are serialized, atomic and idempotent. Feeds, sorted sets and files are
//!   entities.
//! - [`codec`]: value serialization with schema versions and migrations, and an order-preserving encoding.
//! - [`format`](mod@format): the on-disk formats of keys and values.
//! - [`file`](mod@file): files stored in chunks.
//! - [`bucket`]: the mapping from partitions to the buckets of a ring.
//! - [`session`]: monotonic reads and read-your-writes on replicas.
//! - [`limits`], [`DbaError`]: size limits and errors.
//! - [`memory`]: the memory budget of the process.
//! - [`env`](mod@env): time, randomness, network and tasks, which tests and simulations replace.
#![cfg_attr(
    feature = "conformance",
    doc = "- [`conformance`]: a test suite for implementations of the contract."
)]

pub mod bucket;
pub mod codec;
#[cfg(feature = "conformance")]
pub mod conformance;
pub mod dba;
pub mod engine;
pub mod entity;
pub mod env;
pub mod file;
pub mod format;
#[doc(hidden)]
pub mod internal;
pub mod limits;
pub mod memory;
pub mod scan;
pub mod session;
pub mod store;
pub mod stream;
#[cfg(any(test, feature = "conformance"))]
#[doc(hidden)]
pub mod testing;

mod batch;
mod binary;
mod causal_token;
mod command_id;
mod data_dir;
mod database;
mod error;
mod heads;
mod idempotency_key;
mod key;
mod key_events;
mod lock;
mod lock_guard;
mod notify;
mod options;
mod page;
mod page_stream;
mod pending_commits;
mod pins;
mod prefetch;
mod rank;
mod records;
mod shards;
mod simulated;

#[doc(inline)]
pub use batch::{Batch, Op};
pub use causal_token::{CausalToken, Siblings};
pub use codec::{Schema, Value, Versioned};
pub use database::Database;
pub use dba::{BoxStream, Compact, Dba, Iterate, Ready, Snapshot, StoredRow, delete_all};
pub use entity::idempotency::IdempotencyKey;
pub use entity::{CommandId, EntityStore};
pub use error::{DbaError, Outcome, Result};
pub use format::stored_key::RowKind;
pub use key::Key;
pub use options::{CallOptions, Consistency};
pub use page::{Page, Row, RowRef};
pub use records::{RecordPage, RecordPlace, RecordRow, SnapshotPage};
pub use scan::{Order, Range, ResumeToken, Scan, prefix_end};
pub use session::Session;
pub use store::{Copies, Durability, Store};
