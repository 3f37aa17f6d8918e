//! The trait for rank queries. `entity::ranks` has its implementations.

use async_trait::async_trait;

use crate::error::Result;
use crate::options::CallOptions;
use crate::scan::Order;

/// What a row is ordered by, made of its key (without the prefix) and its value.
pub type By = fn(&[u8], &[u8]) -> Result<Vec<u8>>;

/// The rows of an entity that begin with a prefix. Their keys are given without it.
#[derive(Clone, Copy, Debug)]
pub struct Part<'a> {
    /// The entity.
    pub name: &'a [u8],
    /// What the clustering keys of the rows begin with.
    pub prefix: &'a [u8],
    /// What the rows are ordered by, if not by their keys: it then takes the place of the key. As all of them have
    /// to be in memory, this is for few; the count of more than 4,096 is given up with the next write.
    pub by: Option<By>,
    /// The clustering key at which counts of the rows may be stored, if these are ordered by their keys. All who write such
    /// rows do so [with their counts](crate::entity::with_counts).
    pub counts: Option<&'a [u8]>,
    /// Whether the caller has the entity's turn, as a running command has.
    pub in_turn: bool,
    /// Options of the call.
    pub options: &'a CallOptions,
}

/// Positions of rows: 0 is the first.
///
/// Rows that are ordered by their keys have no values; they are put where they are not, and deleted where they are.
#[async_trait]
pub trait Ranks: Send + Sync {
    /// How many rows lie before `key`. If the caller knows that `key` is one of the rows (`is_there`), that is
    /// found out sooner.
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64>;

    /// The row with so many rows before it; `None` if there is none.
    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>>;

    /// Up to `n` rows beyond `key` in `order`, whether `key` is one or not; the empty key is the start.
    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>>;
}
