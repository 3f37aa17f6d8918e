//! Orders and routes the commands of all data types, such as feeds, leaderboards, tables and Redis' collections.
//!
//! An *entity* is a named key whose commands run one at a time ([`kvs_core::entity`]). An embedded store has all
//! entities in its own process. On a cluster, each entity has one owner node at a time. This crate gives both the same
//! API by turning each command into a value that can be sent, as in a replicated state machine (Schneider,
//! *Implementing Fault-Tolerant Services Using the State Machine Approach*, 1990). Each data type defines what its
//! commands do, in its own crate, by implementing [`Operation`](kvs_core::entity::operation::Operation).
//!
//! - A [`Command`] is that value. It is encoded only when it leaves the process.
//! - [`execute`] runs it at the owner under the entity's lock, over a [scope](kvs_core::entity::Scope) that buffers its
//!   writes. [`apply`] is the step that calls the data type. Only the owner runs a command, and the other replicas
//!   receive the rows that it wrote. A command may therefore read the clock or draw random numbers.
//! - An [`Answer`] is the reply: a value or a [`Failure`].
//! - The typed handles ([`Feed`], [`SortedSet`], [`Leaderboard`], [`Board`], [`Table`], [`Hash`](struct@Hash), [`Register`] and
//!   [`Files`](kvs_core::file::Files)) encode the application's values into commands and decode the replies. They come
//!   from an [`Executor`], which is local or remote.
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
//! Commands run in the caller's task, and are encoded only if they have an id. Queries, which are commands that write
//! nothing, read the committed rows and take a lock only if they need a snapshot of several rows. Handles stream long
//! lists directly from the rows and decode each item in place.
//!
//! # Remote
//! [`NodeEntities`] runs a command directly if its node owns the entity, and otherwise forwards it to the owner. There
//! [`EntityHandler`] runs it, behind a [`Region`](kvs_sharding::Region) of `kvs-sharding`. An [`EntityRegion`] also
//! implements [`Entities`] itself. An entity's next command starts as soon as the previous one is submitted, so many
//! commands share one replication round.
//!
//! A [`stream`](kvs_core::stream) fetches one page at a time, starting after the last item of the previous page.
//!
//! # Sessions
//! A query with a [`Session`](kvs_core::Session) must reflect only what that session has written or read.
//! [`NodeEntities`] serves such a query from the local replica if that has caught up far enough. Every command and
//! query advances its session, whichever node runs it.
//!
//! # Transactions
//! A [`Transaction`] holds the locks of several entities, buffers the writes of its commands, and commits them
//! atomically.
//!
//! # Commands with an id
//! The entity stores the reply together with a digest of the command, so a retry gets the same reply. A different
//! command with the same id fails with [`CommandReused`](kvs_core::DbaError::CommandReused).
//!
//! A write with an [`IdempotencyKey`](kvs_core::IdempotencyKey) behaves the same, but the caller chooses the key, and the
//! reply stays for a window of time. [`Executor::transact_once`] does that for a transaction.

mod bulk;
mod changelog;
mod command;
mod events;
mod execute;
mod executor;
mod expiry_timers;
mod gc;
mod handles;
#[doc(hidden)]
pub mod internal;
mod keyspace;
mod limits;
mod outbox;
mod protocol;
mod redis_settings;
mod registry;
mod reply;
mod reply_cache;
mod routing;
mod scheduler;
#[cfg(test)]
mod tests;
mod timers;
mod transaction;
mod waves;

pub use bulk::Replacement;
pub use execute::{apply, execute, start};
pub use executor::{Executor, LockSet, Transaction, Waiter};
pub use gc::collect_garbage;
pub use handles::*;
pub use keyspace::EntityLoader;
pub use limits::COMMAND_BYTES_MAX;
pub use protocol::{
    EntityRows, Follower, KeyCommand, LeaseCommand, LedgerCommand, Mark, Marks, Several, Together,
    Unchanged, Watched, WholeCommand,
};
pub use redis_settings::{MovePhase, RedisSettings};
pub use registry::typed::Typed;
pub use registry::{Command, Failure, type_names};
pub use reply::Answer;
pub use routing::{Entities, EntityHandler, EntityRegion, NodeEntities, REGION, ReadThrottle};
pub use transaction::OpenTransaction;

// Defined in the crates below, and also available from here.
pub use kvs_collections::hash::{HashCleared, HashCommand, HashPage};
pub use kvs_collections::register::{Condition, RegisterChange, RegisterCommand};
pub use kvs_collections::{Integers, RegisterError};
pub use kvs_core::entity::expiry::{Expiry, ExpiryCondition, Lifetime};
pub use kvs_core::entity::operation::PAGE_ITEMS_MAX;
pub use kvs_feed::{
    AddOptions, Added, ChangePage, ENTRY_KEY_BYTES_MAX, EntryRef, EntryStamp, FeedChange,
    FeedCommand, FeedEntry, FeedEvent, FeedInfo, FeedItem, FeedPage, FeedPosition, FeedRange,
    FeedStart, ItemPage, ResetReason, Retention, Written,
};
pub use kvs_sort::table::TableCommand;
pub use kvs_sort::{AROUND_MAX, LeaderboardCommand, SortedCommand, SortedPage};
