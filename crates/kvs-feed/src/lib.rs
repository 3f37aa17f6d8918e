//! Feeds: lists of typed entries, newest first.
//!
//! A feed stores events in the order in which they happened: a team's matches, a player's posts, the moves of a game.
//! Entries get the ids 1, 2, 3, … as they are added. A feed never reuses an id, and reads start at the newest entry.
//!
//! ```
//! use std::sync::Arc;
//! use futures_util::TryStreamExt;
//! use kvs_core::{RowKind, Store};
//! use kvs_feed::{Eid, Feed};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Arc::new(Store::memory().rows(RowKind::Entity));
//! let goals = Feed::<String>::new(rows, "match/7/goals");
//! assert_eq!(goals.add(&"12' Saka".to_owned()).await?, Eid(1));
//! assert_eq!(goals.add(&"44' Rice".to_owned()).await?, Eid(2));
//!
//! let newest_first: Vec<_> = goals.all(None).try_collect().await?;
//! assert_eq!(newest_first[0].value, "44' Rice");
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```
//!
//! The entry type is part of the handle, so the compiler rejects other values:
//!
//! ```compile_fail,E0308
//! # use kvs_feed::Feed;
//! # async fn example(feed: Feed<String>) {
//! let note: u64 = 7;
//! feed.add(&note).await; // expected `&String`, found `&u64`
//! # }
//! ```
//!
//! Applications use `kvs::Feed`, which adds entry keys, edits, [time ranges](FeedRange), [`Retention`] and a
//! [stream of changes](FeedEvent). This crate implements them as [`FeedCommand`]s.
//!
//! # How it is stored
//! A feed is an [entity](kvs_core::entity), and its name is the partition key.
//!
//! | clustering key | value |
//! |---|---|
//! | empty | header: type `feed`, last id, length, floor; from version 2 also the retention and the log's bounds |
//! | `0x10`, 2⁶⁴ − 1 − eid | the entry, with its time, revision and key; empty if an earlier release removed it |
//! | `0x11`, eid | a removal mark, until [`cleanup`](Feed::cleanup) |
//! | `0x12`, generation, `0x01`, key | the id of the entry with this key |
//! | `0x12`, generation, `0x02`, number | a log record: an edit or a removal |
//! | `0x12`, generation, `0x03`, eid, number | the revision that this edit replaced |
//!
//! Keys contain the ids in descending order, so *newest first* is a forward scan. That is the faster direction in an
//! LSM tree: RocksDB scans backward at about 0.6 of the speed. An entry's neighbour is the next row of a scan, so no
//! links are stored. Entries at or below the *floor* count as removed even while their rows exist, which makes
//! [`clear`](Feed::clear) one small write, whatever the length. Deleting or expiring a whole feed works as for all
//! types; see [`kvs_core::entity::lifecycle`].
//!
//! # One writer at a time
//! Every write is one atomic batch, but it is a read-modify-write, so two writes to one feed must not overlap. Handles
//! on one [`Store`](kvs_core::Store) ensure that with a lock, and so does [`entity::run`](kvs_core::entity::run). A
//! cluster's record store refuses these writes, and over a custom [`Dba`](kvs_core::Dba) the caller must serialize
//! them. Applications should use `kvs::Feed`, which any number of tasks and nodes can write through.

mod changes;
mod cleanup;
mod command;
mod edit;
mod entry;
mod feed;
mod item;
mod log;
mod position;
mod range;
mod restore;
mod retention;
mod state;
pub mod timeline;

pub use changes::{ChangePage, FeedChange, FeedEvent, FeedStart, ResetReason};
pub use cleanup::Cleaned;
pub use command::{FeedCommand, FeedEntry, FeedPage};
pub use entry::{Eid, Entry};
pub use feed::{ENTRIES_AT_ONCE_MAX, Feed, append};
pub use item::{
    AddOptions, Added, ENTRY_KEY_BYTES_MAX, EntryRef, EntryStamp, FeedInfo, FeedItem, Written,
};
pub use position::FeedPosition;
pub use range::{FeedRange, ItemPage};
pub use retention::Retention;
