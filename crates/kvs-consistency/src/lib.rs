//! Commands of entities: feeds, sorted sets, leaderboards, tables, hashes, registers and directories of files,
//! wherever they are.
//!
//! An *entity* is a name whose commands run one at a time ([`kvs_core::entity`]). An embedded store has all
//! entities in its own process; on a cluster, each has one node at a time as its owner. This crate makes both
//! look the same. It turns each command into a value that can be sent, as in a replicated state machine
//! (Schneider, *Implementing Fault-Tolerant Services Using the State Machine Approach*, 1990).
//!
//! - A [`Command`] is that value. It has bytes only where it leaves the process.
//! - [`execute`] runs it at the owner, as the entity's next command, over a
//!   [scope](kvs_core::entity::Scope) that collects what it writes. [`apply`] is the part that knows
//!   what commands mean. Only the owner runs a command, and the other replicas get the rows that it wrote.
//!   So a command may read a clock, or draw a random number.
//! - An [`Answer`] travels back: a value, or a [`Failure`].
//! - The handles ([`Feed`], [`SortedSet`], [`Leaderboard`], [`Table`], [`Hash`](struct@Hash), [`Register`], and
//!   [`Files`](kvs_core::file::Files)) know types, which commands don't: entries, elements and members
//!   travel encoded. They come from an [`Executor`], which is local or remote.
//!
//! ```
//! use std::sync::Arc;
//! use kvs_consistency::Executor;
//! use kvs_core::entity::LocalEntities;
//! use kvs_core::env::Env;
//! use kvs_core::{RowKind, Store};
//!
//! # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
//! let rows = Arc::new(Store::memory().rows(RowKind::Entity));
//! let entities = Executor::local(Arc::new(LocalEntities::new(rows)), Env::system());
//!
//! let goals = entities.feed::<String>("match/7/goals");
//! goals.add(&"12' Saka".to_owned()).await?;
//! assert_eq!(goals.len().await?, 1);
//! # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
//! ```
//!
//! # Local
//! Commands run in the caller's task, and have no bytes unless they have an id. Queries are commands that
//! write nothing: they read the committed rows without waiting for anybody. Long lists are read from there by
//! the handles themselves, and each item is decoded where it lies.
//!
//! # Remote
//! [`NodeEntities`] runs a command at once if its node owns the entity. Otherwise the command's bytes go to
//! the owner. There [`EntityHandler`] runs them, behind a [`Region`](kvs_sharding::Region) of `kvs-sharding`;
//! an [`EntityRegion`] is [`Entities`] by itself. The next command of an entity begins as soon as the one
//! before it is submitted, so many commands are replicated in one round.
//!
//! A [`stream`](kvs_core::stream) asks for one page at a time, and each page begins behind the last item of
//! the one before.
//!
//! # Sessions
//! A query with a [`Session`](kvs_core::Session) need not see everything, only what the session has seen: its
//! own writes, and whatever it has read. [`NodeEntities`] answers such a query from the rows of its own node,
//! if that is a replica which has as much. Every command and query with the session advances it, wherever
//! they are run.
//!
//! # Transactions
//! A [`Transaction`] has the turns of several entities, and collects what its commands write. All of it is
//! submitted as one.
//!
//! # Commands with an id
//! The entity keeps the answer, and a digest of the command. If the same id comes with another command, this
//! is refused with [`CommandReused`](kvs_core::DbaError::CommandReused), and never gets the first one's
//! answer.

mod changelog;
mod command;
mod execute;
mod executor;
mod gc;
mod handles;
mod keyspace;
mod limits;
mod protocol;
mod registry;
mod reply;
mod routing;
mod transaction;

pub use execute::{apply, execute, start};
pub use executor::{Executor, Transaction};
pub use handles::*;
pub use keyspace::EntityLoader;
pub use limits::COMMAND_BYTES_MAX;
pub use protocol::{
    EntityRows, Follower, LeaseCommand, LedgerCommand, Mark, Marks, Several, Together, Unchanged,
    Watched, WholeCommand,
};
pub use registry::{Command, Failure};
pub use reply::Answer;
pub use routing::{Entities, EntityHandler, EntityRegion, NodeEntities, REGION};
pub use transaction::OpenTransaction;

// Defined in the crates below, and also available from here.
pub use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
pub use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
pub use kvs_collections::{Integers, RegisterError};
pub use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
pub use kvs_core::entity::operation::PAGE_ITEMS_MAX;
pub use kvs_feed::{FeedCommand, FeedEntry, FeedPage};
pub use kvs_sort::table::TableCommand;
pub use kvs_sort::{AROUND_MAX, LeaderboardCommand, SortedCommand, SortedPage};
