//! An indexable skip list whose nodes are rows.
//!
//! # The problem
//! An ordered store finds a key quickly, but can only compute its rank by counting the keys before it. A balanced tree
//! with subtree sizes answers ranks, but its shape depends on its history, and rebalancing writes nodes unrelated to
//! the change.
//!
//! # The structure
//! A skip list (Pugh, *Skip Lists: A Probabilistic Alternative to Balanced Trees*, 1990) has every key on level 0. One
//! key in *fan-out*, chosen at random, is also on level 1, the same fraction of those on level 2, and so on. An
//! indexable skip list (Pugh, *A Skip List Cookbook*, 1990) stores a *width* with each key on each level: the number of
//! keys from it up to the next key on that level. This example has the keys `a` to `i`, of which `c`, `e` and `h` reach
//! level 1, and `e` level 2:
//!
//! ```text
//! level 2   (∙ 4)                         (e 5)
//! level 1   (∙ 2)         (c 2)           (e 3)               (h 2)
//! level 0            a      b      c      d      e      f      g      h      i
//! ```
//!
//! The rank of `i` is 8: level 2 counts 4 keys before `e`, level 1 counts 3 more from `e` to `h`, and level 0 counts 1
//! more from `h`.
//!
//! One row per key and level would mean long scans over rows that every change rewrites, and an LSM tree would step
//! over all their old versions. So the keys of a level between two keys of the level above form one row, a *node*
//! (Golovin, *The B-Skip-List: A Simpler Uniquely Represented Alternative to B-Trees*, 2010). Descending one level is
//! one point read. The example has these rows:
//!
//! | row | node |
//! |---|---|
//! | level 2, start | 4 `e` 5 |
//! | level 1, start | 2 `c` 2 |
//! | level 1, `e` | 3 `h` 2 |
//! | level 0, start | 0 `a` 1 `b` 1 |
//! | level 0, `c` | 1 `d` 1 |
//! | level 0, `e` | 1 `f` 1 `g` 1 |
//! | level 0, `h` | 1 `i` 1 |
//!
//! An insertion descends to the key and adds 1 to each width on its path. It adds the key to the node on the key's
//! highest level, and splits the nodes below; the descent has counted the keys left of each split. A removal does the
//! reverse.
//!
//! # Heights
//! A key's height is not drawn at random and stored, but derived from the XXH3 hash of the key under the list's secret
//! seed. So the rows depend only on the seed and the current keys, not on the order of insertions and removals.
//! Ascending order is as fast as any other, and an attacker who doesn't know the seed can't choose keys that unbalance
//! the list.
//!
//! # Rows
//! | key, after the list's prefix | value |
//! |---|---|
//! | level | the first node of the level |
//! | level, key | the node that starts with this key |
//!
//! The caller stores the [`Shape`]: the number of keys and levels, the seed and the fan-out. An empty list has no rows.
//!
//! # Concurrent reads
//! Changes are atomic, but a descent makes several reads. If a node is missing, or its total width differs from what
//! its parent said, a concurrent write has interfered. The operation then returns `None`, and the caller retries with
//! the current shape. Otherwise the result is off by at most the number of concurrent changes. A writer holds the lock,
//! so it treats the same mismatch as corruption.

mod keys;
mod node;
mod nodes;
mod walk;

use std::cmp::Ordering;

use kvs_core::{Batch, DbaError, Result};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use kvs_core::entity::Rows;
use node::Node;
use nodes::Nodes;
use walk::Step;

/// One key in 16 reaches the next level. A higher fan-out means larger nodes to write, a lower one more nodes to read.
const FAN_OUT: usize = 1 << FAN_OUT_BITS;
const FAN_OUT_BITS: u8 = 4;

/// Enough for 16⁹ keys. With more, the top node just grows.
const LEVELS_MAX: u8 = 8;

/// The number of bytes between the list's prefix and a key.
pub(crate) const LEVEL_BYTES: usize = 1;

/// The list's metadata, which the caller stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Shape {
    seed: u64,
    fan_out_bits: u8,
    /// The highest level that a key reaches.
    top: u8,
    len: u64,
}

impl Shape {
    /// Returns an empty list. Heights depend on `seed`, which must stay secret.
    pub(crate) fn new(seed: u64) -> Self {
        Self { seed, fan_out_bits: FAN_OUT_BITS, top: 0, len: 0 }
    }

    /// Returns an empty list with the same seed.
    pub(crate) fn emptied(self) -> Self {
        Self { top: 0, len: 0, ..self }
    }

    /// Returns the number of keys.
    pub(crate) fn len(&self) -> u64 {
        self.len
    }

    /// Returns the highest level that `key` reaches.
    fn height(&self, key: &[u8]) -> u8 {
        let zeros = xxh3_64_with_seed(key, self.seed).trailing_zeros();
        let height = zeros.checked_div(self.fan_out_bits.into()).unwrap_or_default();
        height.min(LEVELS_MAX.into()) as u8
    }
}

/// A skip list in the rows of an entity. Keys must not be empty.
///
/// Changes are buffered, and visible to later calls; [`finish`](Self::finish) returns them. After an error the list
/// must be dropped.
pub(crate) struct SkipList<'a> {
    nodes: Nodes<'a>,
    prefix: Vec<u8>,
    shape: Shape,
}

impl<'a> SkipList<'a> {
    /// Opens the list with this shape in the rows that start with `prefix`.
    pub(crate) fn new(rows: &'a Rows, prefix: Vec<u8>, shape: Shape) -> Self {
        Self { nodes: Nodes::new(rows), prefix, shape }
    }

    /// Returns the buffered writes and the resulting shape.
    pub(crate) fn finish(self) -> Result<(Batch, Shape)> {
        Ok((self.nodes.into_batch()?, self.shape))
    }

    /// Inserts a key, and returns whether it is new.
    pub(crate) async fn insert(&mut self, key: &[u8]) -> Result<bool> {
        let walk = self.walk_to(key).await?.ok_or_else(corrupt)?;
        if walk.found {
            return Ok(false);
        }
        let height = self.shape.height(key);
        let mut steps = walk.steps;
        let levels = if self.shape.len == 0 { 0 } else { self.shape.top.saturating_add(1) };
        for level in levels..=height {
            // A new level starts as a single span.
            self.nodes.add(self.row(level, &[]), Node::new(self.shape.len));
            steps.push(Step { level, ..Step::default() });
        }
        for Step { level, node, span, before } in steps {
            let left = walk.rank.checked_sub(before).ok_or_else(corrupt)?;
            let node = self.node(level, &node).await?;
            match level.cmp(&height) {
                Ordering::Greater => node.grow(span).ok_or_else(corrupt)?,
                Ordering::Equal => node.cut(span, left, key).ok_or_else(corrupt)?,
                Ordering::Less => {
                    let next = node.split(span, left).ok_or_else(corrupt)?;
                    self.nodes.add(self.row(level, key), next);
                }
            }
        }
        self.shape.top = self.shape.top.max(height);
        self.shape.len = self.shape.len.saturating_add(1);
        Ok(true)
    }

    /// Removes a key, and returns whether it existed.
    pub(crate) async fn remove(&mut self, key: &[u8]) -> Result<bool> {
        let walk = self.walk_to(key).await?.ok_or_else(corrupt)?;
        if !walk.found {
            return Ok(false);
        }
        let height = self.shape.height(key);
        for Step { level, node, span, .. } in walk.steps {
            let changed = match level.cmp(&height) {
                Ordering::Greater => self.node(level, &node).await?.shrink(span),
                Ordering::Equal => self.node(level, &node).await?.join(span, key),
                Ordering::Less => {
                    let next = self.nodes.take(self.row(level, key)).await?.ok_or_else(corrupt)?;
                    self.node(level, &node).await?.merge(next)
                }
            };
            changed.ok_or_else(corrupt)?;
        }
        self.shape.len = self.shape.len.saturating_sub(1);
        // Drop the levels that have become empty.
        while self.node(self.shape.top, &[]).await?.keys().len() == 0 {
            self.nodes.take(self.row(self.shape.top, &[])).await?;
            let Some(below) = self.shape.top.checked_sub(1) else { break };
            self.shape.top = below;
        }
        Ok(true)
    }

    async fn node(&mut self, level: u8, key: &[u8]) -> Result<&mut Node> {
        let row = self.row(level, key);
        self.nodes.get(row).await?.ok_or_else(corrupt)
    }

    fn row(&self, level: u8, key: &[u8]) -> Vec<u8> {
        [&self.prefix, [level].as_slice(), key].concat()
    }
}

/// Returns the error of a writer that finds inconsistent widths.
fn corrupt() -> DbaError {
    DbaError::decode("skip list", "the widths are inconsistent")
}

#[cfg(test)]
mod tests;
