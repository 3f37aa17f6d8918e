//! Sorted sets, leaderboards, and tables with indexes.
//!
//! Who leads? What is my rank, and who is just ahead of me? Which matches are on this week? Each question is about an
//! order that changes all the time and is too large to sort for every query. This crate has three types that maintain
//! such orders in any [`kvs-core`](kvs_core) store:
//!
//! - [`SortedSet`]: elements in the natural order of their type, with range queries.
//! - [`Leaderboard`]: members ordered by score, with ranks, the top entries and a member's neighbours.
//! - [`Table`](table::Table): records with a primary key and secondary indexes.
//!
//! The module [`board`] adds competition rules to leaderboards: columns, tie rules and periods.
//!
//! ```
//! use std::sync::Arc;
//! use futures_util::TryStreamExt;
//! use kvs_core::{RowKind, Store};
//! use kvs_sort::{Leaderboard, SortedSet};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Arc::new(Store::memory().rows(RowKind::Entity));
//!
//! // Matches by day: a tuple sorts by its first field, then by its second.
//! let matches = SortedSet::<(u32, String)>::new(rows.clone(), "matches");
//! matches.insert(&(20260822, "Leeds - Everton".to_owned())).await?;
//! matches.insert(&(20260815, "Arsenal - Chelsea".to_owned())).await?;
//! matches.insert(&(20260829, "Chelsea - Leeds".to_owned())).await?;
//! let until = (20260823, String::new());
//! let soon: Vec<_> = matches.range(..until).map_ok(|(_, teams)| teams).try_collect().await?;
//! assert_eq!(soon, ["Arsenal - Chelsea", "Leeds - Everton"]);
//!
//! // Players by points.
//! let players = Leaderboard::<String>::new(rows, "players");
//! for (player, points) in [("ann", 310.0), ("bob", 270.0), ("cid", 300.0), ("dan", 120.0)] {
//!     players.set(&player.to_owned(), points).await?;
//! }
//! players.add(&"bob".to_owned(), 35.0).await?;
//! assert_eq!(players.rank(&"bob".to_owned()).await?, Some(2));
//! let near_cid = players.around(&"cid".to_owned(), 1).await?;
//! let near_cid: Vec<_> = near_cid.iter().map(|line| (line.rank, line.member.as_str())).collect();
//! assert_eq!(near_cid, [(2, "bob"), (3, "cid"), (4, "dan")]);
//! # Ok::<(), kvs_sort::LeaderboardError>(()) }).unwrap();
//! ```
//!
//! # An ordered set from an ordered store
//! A store sorts the rows of a partition by the bytes of their keys. Elements are encoded so that their [bytes sort as
//! they do](kvs_core::codec::ordered). So an element is a row, a range of elements is a scan, and nothing is ever
//! rebalanced. Ascending insertions cost no more than random ones.
//!
//! A leaderboard consists of two such sets. One row per member stores its score, and the *entries*, pairs of score and
//! member, are sorted by descending score. A new score removes one entry and inserts another.
//!
//! # Ranks
//! Sorted rows alone give a rank only by counting all entries above. There are two ways to avoid that, and the store
//! determines which one a leaderboard uses.
//!
//! **Index rows with counts.** In an embedded store and on a ring, each entry is a row of a
//! [`Ranking`](kvs_core::entity::Ranking), and counts in the writer's memory give its rank.
//! That memory holds the entries of the leaderboards in use, or about two bytes per entry under pressure. The
//! counts of larger *blocks* are also stored. A block has up to about 4,000 entries, or 1/256 of a leaderboard with
//! more than a million. So a new score is four small writes. A leaderboard of up to 1,000 entries has no index rows:
//! its order is derived from the scores, and cached while it is in use.
//!
//! **A skip list.** Other stores keep no counts. There the ranking is an
//! *indexable skip list* (Pugh, 1990). Its entries are grouped into *nodes* of about 16 (Golovin, 2010), and each node
//! is a row. The level above has the first entry of each node, and the number of entries up to the next node, again in
//! nodes of about 16, and so on. A rank is the sum of the numbers left of the search path. With a million members, that
//! takes six small reads. A hash of the entry under a secret seed decides whether it starts a node, so neither the
//! order of writes nor an attacker's choice of names can unbalance the list.
//!
//! A skip list in a store with counts is migrated to index rows, 500 entries per write.
//!
//! # Costs
//! | operation | reads | writes |
//! |---|---|---|
//! | [`SortedSet::insert`], [`remove`](SortedSet::remove) | 2 rows | 2 rows |
//! | [`insert_all`](SortedSet::insert_all) of *k* | *k* + 1 rows | *k* + 1 rows |
//! | [`contains`](SortedSet::contains) | 2 rows | – |
//! | [`first`](SortedSet::first), [`last`](SortedSet::last) | 2 rows | – |
//! | [`range`](SortedSet::range), [`flatten`](SortedSet::flatten) | the elements consumed, in pages of 16 to 1,024 | – |
//! | [`Leaderboard::set`], [`add`](Leaderboard::add), [`remove`](Leaderboard::remove) | 2 to 5 rows | 1 to 6 rows |
//! | [`set_all`](Leaderboard::set_all) of *k* | *k* + 4 rows at most | *k* to 3*k* + 3 rows |
//! | [`score`](Leaderboard::score) | 2 rows | – |
//! | [`rank`](Leaderboard::rank) | 2 rows, and often a few entries | – |
//! | [`at`](Leaderboard::at), [`top`](Leaderboard::top), [`around`](Leaderboard::around), [`standings`](Leaderboard::standings) | 1 or 2 rows, and nearby entries that aren't cached | – |
//! | `len`, `is_empty` | 1 row | – |
//! | `clear` | 1 row | 1 row |
//! | `cleanup` of *k* rows | *k* + 1 rows | *k* + 1 rows |
//!
//! The first query for a rank or an entry in a block reads that block. A write that finds a block too large reads half
//! of it in order to split it.
//!
//! A skip list search costs one small read per level, which is 1 + log₁₆ *n* for *n* members. A rank is one search. A
//! new score is two searches, and a write of the changed nodes.
//!
//! Every write is one atomic batch.
//!
//! # One writer at a time
//! A set is an [entity](kvs_core::entity): the rows of the partition with the set's name. Every write is a
//! read-modify-write, so overlapping writes would corrupt the counts. Handles on one [`Store`](kvs_core::Store)
//! therefore serialize their writes with a lock. Queries of ranks and of tables take it too.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::{RowKind, Store};
//! use kvs_sort::SortedSet;
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Arc::new(Store::memory().rows(RowKind::Entity));
//! let numbers = SortedSet::<u32>::new(rows, "numbers");
//! let (a, b) = tokio::join!(numbers.insert(&7), numbers.insert(&7));
//! assert_ne!(a?, b?); // one of them was the first
//! assert_eq!(numbers.len().await?, 1);
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```
//!
//! Another [`Dba`](kvs_core::Dba) may have no locks. A cluster's record store refuses these writes, and over a custom
//! one the caller must serialize them. Applications should use `kvs::SortedSet` and `kvs::Leaderboard`, which any
//! number of tasks and nodes can write through.
//!
//! Inside [`entity::run`](kvs_core::entity::run), the store serializes whole commands. A command may make several
//! changes, which are applied atomically. A command with an id is applied once, however often it is sent.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_core::entity::{self, LocalEntities};
//! use kvs_core::env::Env;
//! use kvs_core::{CallOptions, CommandId, EntityStore, RowKind, Store};
//! use kvs_sort::Leaderboard;
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
//! let (winner, loser) = ("ann".to_owned(), "bob".to_owned());
//!
//! let once = CallOptions::default().command(CommandId::new(&Env::system()));
//! for _retry in 0..3 {
//!     let points = entity::run(&store, *b"players", &once, |scope| async {
//!         let players = Leaderboard::new(scope, "players");
//!         players.add(&loser, -8.0).await?;
//!         players.add(&winner, 8.0).await
//!     });
//!     assert_eq!(points.await?, 8.0);
//! }
//! let players = Leaderboard::<String>::new(store.rows(), "players");
//! assert_eq!(players.score(&loser).await?, Some(-8.0));
//! # Ok::<(), kvs_sort::LeaderboardError>(()) }).unwrap();
//! ```
//!
//! # How it is stored
//! | clustering key | value |
//! |---|---|
//! | empty | header: type `sorted` or `leaderboard`, generation, length, how the ranking is stored |
//! | `0x10`, generation, element | empty |
//! | `0x10`, generation | checkpoint: the counts of the blocks of index rows |
//! | `0x10`, generation, `00`, member | its score |
//! | `0x10`, generation, `01`, level, entry | the skip list node that starts with this entry |
//! | `0x10`, generation, `02`, entry | empty: an index row |
//! | `0x10`, generation, `FF` | journal: the entries inserted and removed since the checkpoint |
//!
//! `clear` starts the next *generation*, which is one small write, whatever the number of rows. `cleanup` deletes the
//! rows of earlier generations in bounded steps. Deleting or expiring a whole entity works the same for all types; see
//! [`kvs_core::entity::lifecycle`].

pub mod board;
mod generation;
#[doc(hidden)]
pub mod internal;
mod leaderboard;
mod skip_list;
mod sorted_set;
pub mod table;

pub use generation::{CLEANUP_ROWS_MAX, Cleaned};
pub use leaderboard::{
    AROUND_MAX, Leaderboard, LeaderboardCommand, LeaderboardError, MEMBER_BYTES_MAX,
    MEMBERS_AT_ONCE_MAX, Standing,
};
pub use sorted_set::{
    ELEMENT_BYTES_MAX, ELEMENTS_AT_ONCE_MAX, SortedCommand, SortedPage, SortedSet,
};
