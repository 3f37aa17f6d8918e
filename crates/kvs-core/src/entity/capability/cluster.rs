//! Buckets, the states of databases, and remote transactions.

use std::time::Duration;

use async_trait::async_trait;

use crate::entity::turn::{Begun, Turn};
use crate::error::Result;
use crate::options::CallOptions;

/// How a call uses a name. The state of the name's database decides whether a cluster [admits](Cluster::admit) the call.
///
/// ```
/// use kvs_core::entity::{LocalEntities, capability::Usage};
/// use kvs_core::{EntityStore, RowKind, Store};
///
/// let rows = std::sync::Arc::new(Store::memory().rows(RowKind::Entity));
/// let store: &dyn EntityStore = &LocalEntities::new(rows);
/// assert!(store.cluster().is_open(b"wallet"));
/// store.cluster().admit(b"wallet", Usage::Read, None)?;
/// # Ok::<(), kvs_core::DbaError>(())
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Usage {
    /// Reads the rows of an entity or a record.
    Read,
    /// Lists the names that start with this one.
    List,
    /// Reports a finished listing of those names to a client, as complete.
    Listed {
        /// Whether the listing has found nothing.
        is_empty: bool,
    },
    /// Stores rows.
    Write,
    /// Runs a command on an entity.
    Command {
        /// Whether it reads or writes a value that a move of the database takes along. Files don't move.
        uses_value: bool,
        /// Whether it deletes a key of any type, or asks for its type or TTL.
        uses_key: bool,
        /// Whether it may change a key that has one of Redis' types.
        changes_redis_key: bool,
    },
}

/// Describes a store whose parts have different owners. Without it, a store has one part and supports every command,
/// except for flushes and for transactions that span several calls.
#[async_trait]
pub trait Cluster: Send + Sync {
    /// Returns whether the database of `name` admits every [`Usage::Command`]. It is cheap enough to call for each command.
    fn is_open(&self, _name: &[u8]) -> bool {
        true
    }

    /// Fails if the state of the database of `name` forbids `usage`. The job that has set the state is exempt, and is
    /// recognized by its locks in `turn`. [`Usage`] has an example.
    fn admit(&self, _name: &[u8], _usage: Usage, _turn: Option<&Turn>) -> Result<()> {
        Ok(())
    }

    /// Returns the part of the store that contains the entity `name`, or `None` if that isn't known yet.
    fn part_of(&self, name: &[u8]) -> Option<u32>;

    /// Returns the first part of the store from `from` on that may have entities, with a name in it whose owner serves
    /// its [names](super::Catalog::names). Returns `None` if there is none.
    async fn part(&self, from: u32) -> Result<Option<(u32, Vec<u8>)>>;

    /// Removes all rows of the part of the store that contains `name`, atomically and in constant time. That includes
    /// its change log and command results.
    async fn flush(&self, name: &[u8], options: &CallOptions) -> Result<()>;

    /// Transfers the locks that an earlier call took to the call with these `options`, without releasing them. The
    /// command id, deadline and session apply as in [`begin`](crate::EntityStore::begin).
    async fn resume(&self, turn: Turn, options: &CallOptions) -> Result<Begun>;

    /// Returns a name that applications are unlikely to use and that has the same owner as `name`, or `None` if that
    /// isn't known yet.
    fn neighbour(&self, name: &[u8]) -> Option<Vec<u8>>;

    /// Returns how long to wait now for something that gets `timeout` on an idle machine.
    #[doc(hidden)]
    fn stretch(&self, timeout: Duration) -> Duration {
        timeout
    }
}
