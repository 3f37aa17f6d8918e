//! Where rows stand among others.
//!
//! An ordered store finds a row at once, but it can't tell how many rows lie before it: it would have to count
//! them. Who alone writes to an entity can keep count in memory. [`LocalEntities`](super::LocalEntities) does:
//! it sees each batch that is written, and so knows how many keys there are in each *block* of some 400
//! neighbours. Of the blocks that were read lately it knows the keys; of the others a little more than a byte for each key, which
//! nearly always tells where the key stands in its block. Together that takes some two bytes for each row.
//!
//! The count begins with those of larger blocks that are [stored](with_counts), and each of these is read when an answer
//! first needs it. Where none are stored, rows are counted from the first one on, as far as an answer needs it. What is in
//! memory is given up when other entities need the room, and after a write that failed. It also goes when nobody has asked for
//! five to ten minutes, unless more than 4,096 rows without stored counts had to be read for it.

mod counted;
mod counts;
mod index;
mod keys;
mod marks;
mod scanned;
mod scope;
mod stored;
#[cfg(test)]
mod tests;
mod ticker;

use async_trait::async_trait;

use crate::error::Result;
use crate::options::CallOptions;
use crate::scan::Order;

pub(super) use counts::{Counts, Writing};
pub use scanned::Scanned;
pub use stored::with_counts;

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
    /// rows do so [with their counts](with_counts).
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
