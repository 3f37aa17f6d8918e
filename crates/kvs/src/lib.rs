//! A key-value store for feeds, leaderboards, records and files, embedded in your application.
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
//! | records | any `serde` value, stored by key | [`Kvs::put`], [`Kvs::get`], [`Kvs::delete`] |
//! | feeds | append-only numbered entries, read newest first | [`Kvs::feed`] |
//! | timelines | the feeds that a reader follows, merged on read | [`Kvs::timeline`], [`Kvs::merge`] |
//! | sorted sets | distinct elements in order | [`Kvs::sorted`] |
//! | leaderboards | members ordered by score, with ranks | [`Kvs::leaderboard`] |
//! | declared boards | leaderboards with columns, tie rules and periods | [`Kvs::board`] |
//! | tables | records with a primary key and secondary indexes | [`Kvs::table`] |
//! | hashes | maps from field names to values, as in Redis | [`Kvs::hash`] |
//! | Redis sorted sets | members ordered by score, as with `ZADD` | [`Kvs::zset`] |
//! | lists | queues and stacks, as with `LPUSH` | [`Kvs::list`] |
//! | sets | distinct members, as with `SADD` | [`Kvs::set`] |
//! | Redis streams | entries with ids, and consumer groups, as with `XADD` | [`Kvs::stream`] |
//! | registers | linearizable values: compare-and-set, counters | [`Kvs::register`], [`Kvs::increment`] |
//! | transactions | atomic changes to several entities | [`Kvs::transact`], [`Kvs::transaction`] |
//! | files | large blobs, stored in chunks and grouped in directories | [`Kvs::files`] |
//! | full-text indexes | documents searched by text and fields | `Kvs::index` (feature `search`, on by default) |
//! | databases | 16 separate key spaces, as in Redis | [`Kvs::database`] |
//! | archives | a backup of the whole store in one zip file | [`Kvs::save`], [`Kvs::load`] |
//!
//! All data types except records and full-text indexes are *entities*. Writes to one
//! entity are serialized, and different entities don't block each other. The entities of a database share one namespace:
//! using an existing name with a handle of another type fails with `WrongType`.
//!
//! Use [`Versioned`] for types whose schema changes over time, and [`Json`] for types that need a self-describing
//! format, such as `serde_json::Value`. With the feature `cluster`, `Kvs::cluster` runs your process as a cluster node.
//! With `client`, `Kvs::connect` connects to a running cluster. Both give you the same handles.
//!
//! `docs/guide/rust.md` in the repository builds a small backend step by step.
//!
//! # Backends
//! [`Options`] sets the storage backend, write durability and the memory budget. RocksDB is
//! the default, and needs a C++ compiler and libclang to build. Without them, use `fjall`:
//!
//! ```toml
//! kvs = { package = "kvs-store", git = "URL", default-features = false, features = ["fjall"] }
//! ```
//!
//! `URL` is the repository's URL, or `file://` followed by the path of a local clone.

pub mod archive;
pub mod board;

mod bulk;
#[cfg(any(feature = "cluster", feature = "client"))]
mod chunks;
#[cfg(feature = "client")]
pub mod client;
mod clock;
#[cfg(feature = "cluster")]
pub mod cluster;

pub use kvs_consistency::Replacement;

pub mod entities {
    //! Typed handles over a custom transport.
    //!
    //! An [`Executor`] provides the same typed handles as [`Kvs`](crate::Kvs). Implement [`Entities`] to
    //! carry an encoded [`Command`] to an entity and its [`Answer`] back.
    //!
    //! ```
    //! use std::sync::Arc;
    //! use kvs::Kvs;
    //! use kvs::entities::Executor;
    //!
    //! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    //! let kvs = Kvs::memory();
    //! // An executor that sends encoded commands to the store instead of calling it directly.
    //! let remote = Executor::remote(Arc::new(kvs.entities().clone()));
    //! remote.feed::<String>("goals").add(&"12' Saka".to_owned()).await?;
    //! assert_eq!(kvs.feed::<String>("goals").len().await?, 1);
    //! # Ok::<(), kvs::Error>(()) }).unwrap();
    //! ```

    pub use kvs_consistency::{
        Answer, Command, Entities, Executor, Failure, LockSet, PAGE_ITEMS_MAX, Unchanged, Waiter,
        Watched,
    };
    pub use kvs_core::codec::Bytes;
    pub use kvs_core::entity::idempotency::{FencingToken, IdempotentRequest};
    pub use kvs_core::entity::operation;
    pub use kvs_core::entity::{
        Changed, Changes, Held, KeyCount, Locks, Names, PendingCommits, Place,
    };
}

mod database;
mod error;
#[cfg(feature = "cluster")]
mod flush;
#[doc(hidden)]
pub mod internal;
#[cfg(any(feature = "cluster", feature = "client"))]
mod jobs;
mod kvs;
pub mod live;
mod maintenance;
#[cfg(feature = "cluster")]
mod nearby;
mod options;
mod redis_settings;
mod remove;
#[cfg(feature = "search")]
pub mod search;
#[cfg(feature = "cluster")]
mod shipped_records;
#[cfg(any(feature = "cluster", feature = "client"))]
mod siblings;
mod sync_once;
pub mod timeline;
mod transact;
mod versions;

pub use crate::board::{Board, BoardError};
#[cfg(feature = "cluster")]
pub use crate::cluster::ClusterConfig;
pub use crate::error::{Error, Result};
pub use crate::kvs::Kvs;
pub use crate::options::{Backend, Options};
pub use crate::timeline::Timeline;

/// The commands of the Redis data types, on plain bytes. [`Register`], [`Hash`](struct@Hash), [`List`], [`Set`] and
/// [`ZSet`] are their typed handles.
pub use kvs_collections as collections;
pub use kvs_collections::list::End;
pub use kvs_consistency::{
    Condition, Counter, Expiry, ExpiryCondition, Feed, Hash, Leaderboard, Lifetime, List, Register,
    RegisterError, Registers, Set, SortedSet, Table, TableQuery, TableRow, Transaction, ZSet,
};
pub use kvs_consistency::{ConsumerGroup, XStream, type_names};
pub use kvs_core::codec::ordered::{KeyOf, OrderedBytes};
pub use kvs_core::codec::{Encoded, Initial, Json, JsonRecord, Raw, Record, Shapes, shaped};
pub use kvs_core::entity::EntityName;
pub use kvs_core::env;
pub use kvs_core::file::{self, FileError, FileInfo, Files};
pub use kvs_core::limits;
pub use kvs_core::memory;
pub use kvs_core::store::{GuardedFile, ReserveGuard};
pub use kvs_core::{
    Batch, BoxStream, CallOptions, CausalToken, CommandId, Consistency, Database, Dba, DbaError,
    Durability, IdempotencyKey, Key, Order, Outcome, RecordPage, RecordPlace, RecordRow, Scan,
    Schema, Session, Siblings, Value, Versioned,
};
pub use kvs_feed::{
    AddOptions, Added, ChangePage, ENTRY_KEY_BYTES_MAX, Eid, Entry, EntryRef, EntryStamp,
    FeedChange, FeedEvent, FeedInfo, FeedItem, FeedPosition, FeedRange, FeedStart, ItemPage,
    ResetReason, Retention, Written,
};
pub use kvs_sort::table::{
    COLUMNS_MAX, Column, ColumnType, Columns, DateOrder, DecimalMark, Indexes, TableError,
    TableInfo,
};
pub use kvs_sort::{LeaderboardError, Standing};

#[cfg(doctest)]
#[doc = include_str!("../../../README.md")]
struct Readme;
