//! Feature levels, buckets and remote transactions.

use std::time::Duration;

use async_trait::async_trait;

use crate::entity::operation::Since;
use crate::entity::turn::{Begun, Turn};
use crate::error::Result;
use crate::options::CallOptions;

/// Describes a store whose parts have different owners. Without it, a store has one part and supports every command,
/// except for flushes and for transactions that span several calls.
#[async_trait]
pub trait Cluster: Send + Sync {
    /// Returns whether the cluster is at feature level 2 or higher, as every serving ring is.
    #[deprecated(since = "0.1.2", note = "every serving ring has feature level 3")]
    fn is_upgraded(&self) -> bool {
        true
    }

    /// Returns whether the owner of the entity `name` can run commands that were added in `since`.
    fn supports(&self, name: &[u8], since: Since) -> bool;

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
