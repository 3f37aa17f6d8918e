//! Generations: clearing a set of any size with one small write.
//!
//! A batch holds 10,000 operations, so it can't delete the rows of a larger set. Instead, every row key starts with a
//! generation, and the header names the current one:
//!
//! ```text
//! ┌──────┬─────────────────────────┬──────────────┐
//! │ 0x10 │ generation: 1 to 9 bytes │ the row's own │
//! └──────┴─────────────────────────┴──────────────┘
//! ```
//!
//! Clearing starts the next generation. Readers never see older generations, and a sweep deletes them in steps. The
//! sweep stores its position, because a scan from an earlier key would have to step over the tombstones of the rows
//! just deleted.
//!
//! A new entity starts at generation 0. If a deleted or expired entity may have left rows under its name, it starts at
//! a random generation instead.

use std::ops::Bound;

use kvs_core::entity::lifecycle;
use kvs_core::{Batch, Result, Scan};
use serde::{Deserialize, Serialize};

use kvs_core::entity::Rows;

const PREFIX: u8 = 0x10;

/// The maximum length of a generation's key prefix, in bytes.
pub(crate) const PREFIX_BYTES_MAX: usize = 10;

/// The maximum number of rows that one cleanup step deletes, whatever limit the caller passes. It leaves space in the
/// batch for the rows that the entity store adds.
pub const CLEANUP_ROWS_MAX: usize = 5_000;

/// The result of a cleanup step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cleaned {
    /// The number of rows deleted.
    pub removed: u64,
    /// Whether more rows remain to be deleted.
    pub more: bool,
}

/// The current generation, and the progress of deleting older ones.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Generation {
    number: u64,
    /// All rows of older generations before this key are deleted.
    swept: Vec<u8>,
}

impl Default for Generation {
    fn default() -> Self {
        Self { number: 0, swept: vec![PREFIX] }
    }
}

impl Generation {
    /// Returns the generation of a new entity.
    pub(crate) async fn first(rows: &Rows) -> Result<Self> {
        let has_garbage = lifecycle::has_marker(rows).await?;
        Ok(if has_garbage { Self::from_random(rows.random()) } else { Self::default() })
    }

    /// Returns a generation without predecessors to sweep. The top bit stays clear, so that advancing never wraps.
    pub(crate) fn from_random(random: u64) -> Self {
        let mut this = Self { number: random >> 1, swept: Vec::new() };
        this.swept = this.prefix();
        this
    }

    /// Returns the key prefix of this generation's rows.
    ///
    /// The number is encoded as its length and then its big-endian bytes, which preserves numeric order.
    pub(crate) fn prefix(&self) -> Vec<u8> {
        let zeros = self.number.leading_zeros() / 8;
        let bytes = self.number.to_be_bytes().into_iter().skip(zeros as usize);
        let mut prefix = vec![PREFIX, (8 - zeros) as u8];
        prefix.extend(bytes);
        prefix
    }

    /// Starts the next generation, which is empty.
    pub(crate) fn advance(&mut self) {
        self.number = self.number.wrapping_add(1);
    }

    /// Returns whether all rows of older generations are deleted.
    pub(crate) fn is_swept(&self) -> bool {
        self.number == 0 || self.swept == self.prefix()
    }

    /// Returns a batch that deletes up to `limit` rows of older generations.
    pub(crate) async fn sweep(&mut self, rows: &Rows, limit: usize) -> Result<(Batch, Cleaned)> {
        let end = self.prefix();
        let range = (Bound::Included(self.swept.clone()), Bound::Excluded(end.clone()));
        let (batch, last) = rows.deletes(&Scan::range(range).limit(cleanup_rows(limit))).await?;
        let cleaned = Cleaned { removed: batch.len() as u64, more: last.is_some() };
        self.swept = last.unwrap_or(end);
        Ok((batch, cleaned))
    }
}

/// Caps the number of rows in a cleanup step.
pub(crate) fn cleanup_rows(limit: usize) -> usize {
    limit.min(CLEANUP_ROWS_MAX)
}

/// Returns a row's key without its first `prefix_bytes` bytes.
pub(crate) fn strip(prefix_bytes: usize, clustering: &[u8]) -> &[u8] {
    clustering.get(prefix_bytes..).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefixes_keep_the_order_of_generations() {
        let mut numbers = vec![0, 1, 2, 255, 256, 65_535, 65_536, u64::MAX - 1, u64::MAX];
        numbers.extend((0..64).map(|bit| 1_u64 << bit));
        numbers.sort_unstable();
        numbers.dedup();
        let prefixes: Vec<_> = numbers
            .into_iter()
            .map(|number| Generation { number, ..Generation::default() }.prefix())
            .collect();
        for pair in prefixes.windows(2) {
            assert!(pair[0] < pair[1] && !pair[1].starts_with(&pair[0]), "{pair:?}");
            assert!(pair[1].len() <= PREFIX_BYTES_MAX);
        }
    }
}
