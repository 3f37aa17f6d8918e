//! The optional parts of an [`EntityStore`](super::EntityStore), one trait for each kind of caller.
//!
//! A store implements the traits that it supports, and returns itself from the matching methods, such as
//! [`as_catalog`](super::EntityStore::as_catalog). A caller asks a `dyn EntityStore` for the part that it needs, with
//! `transactions()`, `snapshots()`, `catalog()`, `change_logs()` or `cluster()`. Each trait says what happens if the
//! store doesn't implement it.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::{LocalEntities, Place, header};
//! use kvs_core::{Dba, EntityStore, Key, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Arc::new(Store::memory().rows(RowKind::Entity));
//! rows.put(&Key::new("visits", header::CLUSTERING), header::encode("counter", &1)?).await?;
//! let store: &dyn EntityStore = &LocalEntities::new(rows);
//!
//! let survey = store.catalog().survey(&Place::default(), 100).await?;
//! assert_eq!(survey.live[0].kind, "counter");
//! assert_eq!(store.cluster().part_of(b"visits"), Some(0));
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```

mod catalog;
mod change_logs;
mod cluster;
mod fallback;
mod snapshots;
mod transactions;

pub use catalog::Catalog;
pub use change_logs::ChangeLogs;
pub use cluster::{Cluster, Usage};
pub use fallback::CapabilityRef;
pub use snapshots::Snapshots;
pub use transactions::Transactions;
