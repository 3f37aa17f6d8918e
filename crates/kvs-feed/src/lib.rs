//! Feeds: lists of typed entries, newest first.
//!
//! A feed keeps events in the order in which they happened: the matches of a team, the posts of a
//! player, the moves of a game. Entries are numbered 1, 2, 3, … as they are added. A number is never
//! used again, and reading begins with the newest entry.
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
//! The type is part of the handle, so one feed doesn't mix entries:
//!
//! ```compile_fail,E0308
//! # use kvs_feed::Feed;
//! # async fn example(feed: Feed<String>) {
//! let note: u64 = 7;
//! feed.add(&note).await; // expected `&String`, found `&u64`
//! # }
//! ```
//!
//! # How it is stored
//! A feed is an [entity](kvs_core::entity); its name is the partition.
//!
//! | clustering key | value |
//! |---|---|
//! | empty | header: type `feed`, last number, length, floor |
//! | `0x10`, 2⁶⁴ − 1 − eid | the entry; empty if an earlier release removed it |
//! | `0x11`, eid | a mark: the entry was removed and waits for [`cleanup`](Feed::cleanup) |
//!
//! The keys contain the numbers counted down, so *newest first* is a forward scan. That is the faster
//! direction in an LSM tree: RocksDB scans backward at about 0.6 of the speed. The neighbour of an entry
//! is one step of a scan away, so no links are stored that could go stale. Entries at or below the
//! *floor* count as removed, even while their rows are there. So [`clear`](Feed::clear) is one small
//! write, however long the feed is.
//!
//! # One writer at a time
//! Every change is one atomic batch, but it reads before it writes. So two changes of one feed must not
//! overlap. The handles on one [`Store`](kvs_core::Store) make sure of that, and so does
//! [`entity::run`](kvs_core::entity::run). Over another [`Dba`](kvs_core::Dba) the caller has to.
//! Applications use `kvs::Feed`, which any number of tasks and nodes may change.

mod cleanup;
mod command;
mod entry;
mod feed;

pub use cleanup::Cleaned;
pub use command::{FeedCommand, FeedEntry, FeedPage};
pub use entry::{Eid, Entry};
pub use feed::{ENTRIES_AT_ONCE_MAX, Feed, append};
