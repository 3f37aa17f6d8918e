//! One workload per data type, checked against a sequential model.
//!
//! Clients on all nodes use two keys of the type, one in database 0 and one in another database. They write, read,
//! delete and expire them, and retry each other's commands. Each key's history must be linearizable. Further keys are
//! written once and given a TTL, and must have expired at the end, or not.
//!
//! A type needs only an implementation of [`DataType`].

mod client;
mod directory;
mod feed;
mod hash;
mod history;
mod list;
mod register;
mod scores;
mod set;
mod stream;
mod table;
mod timeline;

use std::fmt::Debug;

use async_trait::async_trait;
use kvs_consistency::{Executor, Failure};
use kvs_core::CallOptions;

use super::Context;
use crate::random::Draw;

pub(super) use client::TypeWorkload;
pub(super) use directory::Directory;
pub(super) use feed::Feed;
pub(super) use hash::Hash;
pub(super) use list::List;
pub(super) use register::Register;
pub(super) use scores::{Board, Leaderboard, ZSet};
pub(super) use set::{Set, Sorted};
pub(super) use stream::Stream;
pub(super) use table::Table;
pub(super) use timeline::Timeline;

/// The number of members, fields or rows that operations choose from. Few, so that operations conflict.
const MEMBERS: u64 = 6;
/// A page size that no key exceeds.
const PAGE: usize = 1_000;

/// A data type's model, and the calls that it describes. A value is the state of one key, which is missing by default.
#[async_trait]
pub(crate) trait DataType:
    Clone + Debug + Default + Eq + std::hash::Hash + Send + Sync + 'static
{
    /// An operation on one key.
    type Op: Copy + Debug + Eq + std::hash::Hash + Send + Sync + 'static;

    /// The type's name in the registry.
    const NAME: &'static str;
    /// The reads that together return the whole state.
    const READ_ALL: &'static [Self::Op];
    /// Whether clients may delete a key while others use it.
    const IS_DELETED: bool = true;
    /// Whether a key can have a TTL.
    const EXPIRES: bool = true;
    /// Whether [`run`](Self::run) passes on a command id, which makes a retry safe.
    const HAS_COMMAND_IDS: bool = true;

    /// Draws a write that creates the key if it is missing. `unique` is a number that no other write has.
    fn insert(draw: &Draw, unique: u64) -> Self::Op;

    /// Draws any other write.
    fn change(draw: &Draw, unique: u64) -> Self::Op;

    /// Draws a read.
    fn read(draw: &Draw) -> Self::Op;

    /// Applies an operation to the model.
    fn apply(&mut self, op: Self::Op) -> Reply;

    /// Declares the key, for a type that needs it. Must be safe to repeat.
    async fn declare(_key: &Target<'_>) -> Result<(), Failure> {
        Ok(())
    }

    /// Runs an operation on the cluster.
    async fn run(key: &Target<'_>, op: Self::Op) -> Result<Reply, Failure>;
}

/// A key, and the options for one call on it.
pub(crate) struct Target<'a> {
    context: &'a Context,
    /// The key's database.
    entities: Executor,
    name: &'a str,
    options: CallOptions,
}

/// A reply in its `Debug` form, so that operations with different result types share one history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Reply(String);

fn reply(value: impl Debug) -> Reply {
    Reply(format!("{value:?}"))
}

/// Formats numbers as the Redis types store them.
fn strings<'a>(numbers: impl IntoIterator<Item = &'a u64>) -> Vec<String> {
    numbers.into_iter().map(u64::to_string).collect()
}
