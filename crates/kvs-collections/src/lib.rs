//! Redis-style data types over any `kvs` store: [registers](register), which back Redis strings, [hashes](hash),
//! [lists](list), [sets](set), [sorted sets](zset) and [streams](stream).
//!
//! Each type is an enum of commands that implements [`Operation`](kvs_core::entity::operation::Operation), plus the row
//! layout behind it. Fields and values are plain bytes. The crate depends only on `kvs-core`, so it can be used alone:
//! [`operation::run`](kvs_core::entity::operation::run) runs a command atomically, under the entity's lock.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_collections::Integers;
//! use kvs_collections::hash::HashCommand;
//! use kvs_collections::register::RegisterCommand;
//! use kvs_core::codec::Bytes;
//! use kvs_core::entity::{LocalEntities, operation::run};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (options, env) = (CallOptions::default(), Env::system());
//! let bytes = |text: &str| Bytes(text.into());
//!
//! let put = HashCommand::Put { fields: vec![(bytes("club"), bytes("Arsenal"))] };
//! let added: u64 = run(&store, b"player/7", put, &options, &env).await?;
//! assert_eq!(added, 1);
//!
//! let get = HashCommand::Get { fields: vec![bytes("club")] };
//! let values: Vec<Option<Bytes>> = run(&store, b"player/7", get, &options, &env).await?;
//! assert_eq!(values, [Some(bytes("Arsenal"))]);
//!
//! let increment = RegisterCommand::Increment { by: 2, integers: Integers::Decimal };
//! let visits: i64 = run(&store, b"visits", increment, &options, &env).await?;
//! assert_eq!(visits, 2);
//! # Ok::<(), kvs_collections::RegisterError>(()) }).unwrap();
//! ```
//!
//! Applications usually use the typed handles `kvs::Register`, `kvs::Hash`, `kvs::List` and so on. They send the same
//! commands, also work on a cluster, and come with the garbage collector that deletes the rows of expired keys.

mod array;
mod commit;
mod error;
#[cfg(test)]
mod fixture;
pub mod hash;
mod integers;
pub mod list;
mod member;
pub mod register;
mod reply;
mod sample;
pub mod set;
pub mod stream;
pub mod string;
pub mod zset;

pub use error::RegisterError;
pub use integers::Integers;
