//! A key-value store for feeds, leaderboards, records and files, in your own application.
//!
//! ```
//! use futures_util::TryStreamExt;
//! use kvs::Kvs;
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Debug, PartialEq, Serialize, Deserialize)]
//! struct Goal { minute: u8, by: String }
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let kvs = Kvs::memory(); // or Kvs::open("data").await?
//!
//! let goals = kvs.feed::<Goal>("match/7/goals");
//! goals.add(&Goal { minute: 12, by: "Saka".into() }).await?;
//! let newest_first: Vec<_> = goals.all(None).try_collect().await?;
//! assert_eq!(newest_first[0].value.by, "Saka");
//!
//! let table = kvs.leaderboard::<String>("league/2016").by::<str>();
//! table.set("Arsenal", 75.0).await?;
//! table.set("Chelsea", 93.0).await?;
//! assert_eq!(table.rank("Arsenal").await?, Some(2));
//! # Ok::<(), kvs::Error>(()) }).unwrap();
//! ```
//!
//! | | what it is | how to get it |
//! |---|---|---|
//! | records | any `serde` type by key | [`Kvs::put`], [`Kvs::get`], [`Kvs::delete`] |
//! | feeds | numbered entries, newest first | [`Kvs::feed`] |
//! | sorted sets | distinct elements in order | [`Kvs::sorted`] |
//! | leaderboards | members by score, with ranks | [`Kvs::leaderboard`] |
//! | tables | records by key, and by indexes on their fields | [`Kvs::table`] |
//! | hashes | values by the names of their fields, as in Redis | [`Kvs::hash`] |
//! | registers | single values in one order: compare and set, count | [`Kvs::register`], [`Kvs::increment`] |
//! | transactions | several of these, changed in one step | [`Kvs::transact`], [`Kvs::transaction`] |
//! | files | in chunks, by name, in directories | [`Kvs::files`] |
//! | full-text indexes | documents by their words and fields | `Kvs::index` (feature `search`, on by default) |
//! | archives | the whole store in one zip file | [`Kvs::save`], [`Kvs::load`] |
//!
//! Feeds, sorted sets, leaderboards, tables, hashes, registers and directories are *entities*. Changes of one entity are
//! applied one at a time, and different entities don't wait for each other. All entities share one
//! namespace: a handle of another type on an existing name is refused with `WrongType`.
//!
//! Types whose shape changes over time are stored as [`Versioned`]. Types that need their names to be read,
//! such as `serde_json::Value`, are stored as [`Json`]. With the feature `cluster`,
//! `Kvs::cluster` opens a store on many nodes, with the same handles; with `client`, `Kvs::connect` uses a
//! running cluster from outside.
//!
//! # Backends
//! [`Options`] chooses the backend, how durable writes are, and how much memory is used. RocksDB is
//! the default, and needs a C++ compiler and libclang to build. Without them, use `fjall`:
//!
//! ```toml
//! kvs = { package = "kvs-store", git = "URL", default-features = false, features = ["fjall"] }
//! ```
//!
//! `URL` is where the repository comes from, or `file://` and the folder of a clone.

pub mod archive;

#[cfg(any(feature = "cluster", feature = "client"))]
mod chunks;
#[cfg(feature = "client")]
pub mod client;
#[cfg(feature = "cluster")]
pub mod cluster;

pub mod entities {
    //! Typed handles over a connection of your own.
    //!
    //! An [`Executor`] hands out the same typed handles as [`Kvs`](crate::Kvs). What carries an encoded
    //! [`Command`] to an entity, and its [`Answer`] back, is up to you: any [`Entities`].
    //!
    //! ```
    //! use std::sync::Arc;
    //! use kvs::Kvs;
    //! use kvs::entities::Executor;
    //!
    //! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    //! let kvs = Kvs::memory();
    //! // In the place of the store itself, something that sends commands to it.
    //! let elsewhere = Executor::remote(Arc::new(kvs.entities().clone()));
    //! elsewhere.feed::<String>("goals").add(&"12' Saka".to_owned()).await?;
    //! assert_eq!(kvs.feed::<String>("goals").len().await?, 1);
    //! # Ok::<(), kvs::Error>(()) }).unwrap();
    //! ```

    pub use kvs_consistency::{
        Answer, Command, Entities, Executor, Failure, PAGE_ITEMS_MAX, Unchanged, Watched,
    };
    pub use kvs_core::codec::Bytes;
    pub use kvs_core::entity::{Names, Place};
}

mod error;
#[cfg(feature = "cluster")]
mod flush;
mod kvs;
mod loading;
mod options;
#[cfg(feature = "search")]
pub mod search;
mod transact;
mod versions;

#[cfg(feature = "cluster")]
pub use crate::cluster::ClusterConfig;
pub use crate::error::{Error, Result};
pub use crate::kvs::Kvs;
pub use crate::options::{Backend, Options};

pub use kvs_consistency::{
    Condition, Counter, Expiry, ExpiryCondition, Feed, Hash, Leaderboard, Lifetime, Register,
    RegisterError, Registers, SortedSet, Table, TableQuery, TableRow, Transaction,
};
pub use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
pub use kvs_core::codec::{Initial, Json, JsonRecord, Raw, Record};
pub use kvs_core::entity::EntityName;
pub use kvs_core::env;
pub use kvs_core::file::{self, FileError, FileInfo, Files};
pub use kvs_core::limits;
pub use kvs_core::{
    Batch, BoxStream, CallOptions, CommandId, Consistency, Dba, DbaError, Durability, Key, Order,
    Outcome, RecordPage, RecordPlace, RecordRow, Scan, Schema, Session, Value, Versioned,
};
pub use kvs_feed::{Eid, Entry};
pub use kvs_sort::table::{Indexes, TableError, TableInfo};
pub use kvs_sort::{LeaderboardError, Standing};

#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct Readme;
