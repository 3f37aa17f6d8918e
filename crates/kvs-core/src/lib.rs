//! The base of all crates of `kvs`: keys, the contract of a store, and stores that implement it.
//!
//! A row is addressed by a [`Key`]: its **partition** decides where it lives, its **clustering**
//! part orders it among the rows of that partition. The crates above need three operations on
//! partitions: point reads, ordered scans, and atomic batches. [`Dba`] is that contract.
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
//! # The parts
//! - [`dba`]: the contract, and the extras that only some stores have.
//! - [`engine`]: the backends, each a feature of this crate. [`store`] implements the contract over any
//!   of them.
//! - [`entity`]: names whose commands run one at a time, and are applied once. Feeds, sorted sets and
//!   files build on it.
//! - [`codec`]: values to bytes and back, with schema versions and migrations, and an encoding whose
//!   bytes sort as the values do.
//! - [`format`](mod@format): the bytes that are stored.
//! - [`file`](mod@file): files in chunks.
//! - [`session`]: reads that never go back in time.
//! - [`limits`], [`DbaError`]: what is refused, and with which error.
//! - [`env`](mod@env): time, randomness, network and tasks, which tests and simulations replace.
#![cfg_attr(
    feature = "conformance",
    doc = "- [`conformance`]: the contract as tests, for every implementation."
)]

pub mod codec;
#[cfg(feature = "conformance")]
pub mod conformance;
pub mod dba;
pub mod engine;
pub mod entity;
pub mod env;
pub mod file;
pub mod format;
pub mod limits;
pub mod scan;
pub mod session;
pub mod store;
pub mod stream;

mod batch;
mod command_id;
mod data_dir;
mod error;
mod heads;
mod key;
mod lock;
mod notify;
mod options;
mod page;
mod page_stream;
mod rank;
mod records;

#[doc(inline)]
pub use batch::{Batch, Op};
pub use codec::{Schema, Value, Versioned};
pub use dba::{BoxStream, Compact, Dba, Iterate, Ready, Snapshot, StoredRow, delete_all};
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
