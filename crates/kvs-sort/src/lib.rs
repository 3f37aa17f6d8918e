//! Sorted sets, leaderboards, and tables with indexes.
//!
//! Games and sports keep asking the same questions. Who leads? Where do I stand? Who is just ahead
//! of me? Which matches are on this week? Each question is about an order that changes all the time, and
//! is too long to sort again for every answer. Three types keep such orders in any store of
//! [`kvs-core`](kvs_core):
//!
//! - [`SortedSet`]: elements in the natural order of their type. Ranges, first, last.
//! - [`Leaderboard`]: members by score. Ranks, the top, the neighbourhood of a member.
//! - [`Table`](table::Table): records by key, and in the orders of any of their fields.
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
//! The rows of a partition are ordered by the bytes of their keys. So a set is sorted if its elements
//! are written in bytes that [sort as the elements do](kvs_core::codec::ordered): an element is a
//! row, a range of elements is a scan, and nothing is ever moved. Inserting in ascending order costs no
//! more than in random order, unlike in a search tree that isn't balanced.
//!
//! A leaderboard is two such sets: a row for each member holds its score, and the pairs of score
//! and member, highest score first, are the lines of the table. A new score takes one line out and
//! puts another one in.
//!
//! # Ranks
//! Order alone doesn't tell how many lines are above a given one: they would have to be counted. There are two
//! ways not to, and the store decides which one a table takes.
//!
//! **The store keeps count.** Where one process alone writes, as in an embedded store, each line is a row, and
//! counts in memory say [where it stands](kvs_core::entity::Ranks). They take some two bytes for each line of the
//! tables that are in use. The counts of larger *blocks* are stored: a block has up to some 4,000 lines, or a 256th of a
//! table of more than a million. So a new score is four small writes. Up to
//! 1,000 lines are not even rows: they are made of the scores, and are in memory while somebody asks for them.
//!
//! **The table tells.** On a cluster any replica may be asked, or become the next writer. There the
//! table is an *indexable skip list* (Pugh, 1990). Its lines are in *nodes* of some 16 lines (Golovin,
//! 2010), and each node is a row. The level above holds the first line of each node, with the number of
//! lines from there to the next node, in nodes of some 16 again; and so on. The rank of a line is found
//! on the way down from the top level, by adding up the numbers to the left of the way. With a million
//! members that takes six small reads. A hash of a line, under a secret seed, decides whether a node begins with
//! that line. So neither the order of changes nor anybody's choice of names makes the table slow.
//!
//! A table in nodes whose store keeps count moves: each change takes 500 lines along, until all are rows.
//!
//! # Costs
//! | operation | reads | writes |
//! |---|---|---|
//! | [`SortedSet::insert`], [`remove`](SortedSet::remove) | 2 rows | 2 rows |
//! | [`insert_all`](SortedSet::insert_all) of *k* | *k* + 1 rows | *k* + 1 rows |
//! | [`contains`](SortedSet::contains) | 2 rows | – |
//! | [`first`](SortedSet::first), [`last`](SortedSet::last) | 2 rows | – |
//! | [`range`](SortedSet::range), [`flatten`](SortedSet::flatten) | what is taken, in pages of 16 to 1,024 | – |
//! | [`Leaderboard::set`], [`add`](Leaderboard::add), [`remove`](Leaderboard::remove) | 2 to 5 rows | 1 to 6 rows |
//! | [`set_all`](Leaderboard::set_all) of *k* | *k* + 4 rows at most | *k* to 3*k* + 3 rows |
//! | [`score`](Leaderboard::score) | 2 rows | – |
//! | [`rank`](Leaderboard::rank) | 2 rows, and often a few lines | – |
//! | [`at`](Leaderboard::at), [`top`](Leaderboard::top), [`around`](Leaderboard::around), [`standings`](Leaderboard::standings) | 1 or 2 rows, and the lines around that are not in memory | – |
//! | `len`, `is_empty` | 1 row | – |
//! | `clear` | 1 row | 1 row |
//! | `cleanup` of *k* rows | *k* + 1 rows | *k* + 1 rows |
//!
//! The first question for a rank or a line in a block reads that block. A change that finds a block too long reads half
//! of it, to cut it.
//!
//! A table in nodes has *walks*: a small read for each level, 1 + log₁₆ *n* of them with *n* members. A
//! rank is one walk, a new score two and the nodes that have changed.
//!
//! All that a change writes is one atomic batch.
//!
//! # One writer at a time
//! A set is an [entity](kvs_core::entity): the rows of one partition, under the set's name. A change
//! reads before it writes, so two at once would undo each other's counting. Therefore changes through the
//! handles on one [`Store`](kvs_core::Store) wait for each other. Reads need not wait.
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
//! Another [`Dba`](kvs_core::Dba) may have no [locks](kvs_core::Dba::locks), as the records of a cluster have
//! none. There the caller makes changes wait for each other. Applications use `kvs::SortedSet` and
//! `kvs::Leaderboard`, which any number of tasks and nodes may change.
//!
//! Inside [`entity::run`](kvs_core::entity::run) the store makes one command wait for the other. A
//! command may make several changes, which are applied together. A command with an id is applied once,
//! however often it is sent.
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
//! | empty | header: type `sorted` or `leaderboard`, generation, length; what the table is made of |
//! | `0x10`, generation, element | empty |
//! | `0x10`, generation | counts of the blocks of lines that are rows |
//! | `0x10`, generation, `00`, member | its score |
//! | `0x10`, generation, `01`, level, line | node of a table in nodes: the one that begins with this line |
//! | `0x10`, generation, `02`, line | empty: a line that is a row |
//! | `0x10`, generation, `FF` | the lines that came and went since those counts |
//!
//! `clear` begins the next *generation*, which is one small write, however many rows there are. `cleanup`
//! deletes the rows of earlier generations, a bounded number at a time.

mod generation;
mod leaderboard;
mod rows;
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
