//! The trait for rank queries. `entity::ranks` has its implementations.

use async_trait::async_trait;

use crate::error::Result;
use crate::options::CallOptions;
use crate::scan::Order;

/// Computes a row's sort key from its clustering key (without the prefix) and its value.
pub type By = fn(&[u8], &[u8]) -> Result<Vec<u8>>;

/// The rows of an entity that share a key prefix. Rank queries take and return keys without the prefix.
#[derive(Clone, Copy, Debug)]
pub struct Part<'a> {
    /// The entity's name.
    pub name: &'a [u8],
    /// The prefix of the rows' clustering keys.
    pub prefix: &'a [u8],
    /// A custom sort key, which replaces the key in queries. All such rows must be held in memory, so this is for small
    /// sets: an index of more than 4,096 rows is dropped on the next write.
    pub by: Option<By>,
    /// The clustering key of the stored block counts, for rows that are ordered by key. Every write to such rows must
    /// go through [`with_counts`](crate::entity::with_counts).
    pub counts: Option<&'a [u8]>,
    /// Whether the caller holds the entity's lock, as a running command does.
    pub in_turn: bool,
    /// The call's options.
    pub options: &'a CallOptions,
}

/// Rank and select queries over an entity's rows. Ranks start at 0.
///
/// Rows that are ordered by key have empty values. A put must create such a row, and a delete must remove an existing
/// one.
#[async_trait]
pub trait Ranks: Send + Sync {
    /// Returns the number of rows before `key`. Faster if the caller knows that `key` exists and sets `is_there`.
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64>;

    /// Returns the key of the row at rank `position`, if there is one.
    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>>;

    /// Returns up to `n` keys after `key` in `order`. `key` need not exist, and an empty key means the start.
    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>>;

    /// Loads the rows that [`rank`](Self::rank) would read into the engine's cache, without the entity's lock. By default it
    /// does nothing.
    ///
    /// ```
    /// use kvs_core::entity::{Part, Ranks};
    ///
    /// async fn prepare(ranks: &dyn Ranks, part: Part<'_>) -> kvs_core::Result<()> {
    ///     ranks.prefetch_rank(part, b"Ajax", true).await
    /// }
    /// ```
    async fn prefetch_rank(&self, _part: Part<'_>, _key: &[u8], _is_there: bool) -> Result<()> {
        Ok(())
    }

    /// Attempts [`rank`](Self::rank) from memory, without a future. Returns `None` if that isn't possible.
    #[doc(hidden)]
    fn try_rank(&self, _part: Part<'_>, _key: &[u8], _is_there: bool) -> Option<u64> {
        None
    }

    /// Attempts [`select`](Self::select) from memory, without a future. Returns `None` if that finds no key.
    #[doc(hidden)]
    fn try_select(&self, _part: Part<'_>, _position: u64) -> Option<Vec<u8>> {
        None
    }
}
