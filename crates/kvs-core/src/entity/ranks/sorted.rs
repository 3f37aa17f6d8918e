//! Writes a whole [`Ranking`](super::Ranking) from sorted keys, without reading anything.

use super::index::separator;
use super::ranking::ENTRIES;
use super::stored::{self, Block};
use crate::codec::Bytes;
use crate::error::Result;

/// What a ranked type stores for one member.
pub struct RankedRows {
    /// Its key in the ranking.
    pub sort_key: Vec<u8>,
    /// The key of the member's own row, after the prefix that all rows share.
    pub member_key: Vec<u8>,
    /// The value of that row.
    pub value: Vec<u8>,
}

/// The rows of a new ranking.
pub struct SortedRanking {
    prefix: Vec<u8>,
    block_keys: u64,
    blocks: Vec<Block>,
    last: Vec<u8>,
}

impl SortedRanking {
    /// Starts a ranking of about `len` keys under `prefix`.
    pub fn new(prefix: Vec<u8>, len: u64) -> Self {
        Self {
            prefix,
            block_keys: stored::block_keys_max(len) / 2,
            blocks: Vec::new(),
            last: Vec::new(),
        }
    }

    /// Counts the next key, and returns the clustering key of its row, whose value is empty.
    pub fn push(&mut self, key: Vec<u8>) -> Vec<u8> {
        match self.blocks.last_mut() {
            Some(block) if block.count < self.block_keys => block.count += 1,
            Some(_) => {
                self.blocks.push(Block { start: Bytes(separator(&self.last, &key)), count: 1 })
            }
            None => self.blocks.push(Block { count: 1, ..Block::default() }),
        }
        self.last = key;
        [&self.prefix[..], &[ENTRIES], &self.last].concat()
    }

    /// Returns the rows of the stored counts.
    pub fn finish(self) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        stored::rows_of(self.prefix, self.blocks)
    }
}
