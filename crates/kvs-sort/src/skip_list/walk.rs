//! Searches in a skip list: rank, selection by position, and range reads.

use std::ops::Bound;

use kvs_core::{Order, Result, RowRef, Scan, prefix_end};

use super::node::Node;
use super::{FAN_OUT, LEVEL_BYTES, SkipList};
use crate::generation::strip;

/// The maximum number of nodes in one page of a scan.
const PAGE: usize = 1_024;

/// A search path from the top level to level 0.
#[derive(Default)]
pub(super) struct Walk {
    pub(super) steps: Vec<Step>,
    /// The key where the path ends; empty for the start of the list.
    key: Vec<u8>,
    /// The number of keys up to and including that key.
    pub(super) rank: u64,
    /// Whether the searched key is in the list.
    pub(super) found: bool,
}

/// One level of a search path.
#[derive(Default)]
pub(super) struct Step {
    pub(super) level: u8,
    /// The node's first key; empty for the first node of the level.
    pub(super) node: Vec<u8>,
    /// The span that the search descends into.
    pub(super) span: usize,
    /// The number of keys in the list before that span.
    pub(super) before: u64,
}

impl SkipList<'_> {
    /// Returns the number of keys before `key`, which doesn't have to be in the list; `None` if a concurrent write
    /// interfered.
    pub(crate) async fn rank(&mut self, key: &[u8]) -> Result<Option<u64>> {
        Ok(self.walk_to(key).await?.map(|walk| walk.rank))
    }

    /// Returns the key at `position`; `None` if there is none, or if a concurrent write interfered.
    pub(crate) async fn select(&mut self, position: u64) -> Result<Option<Vec<u8>>> {
        if position >= self.shape.len {
            return Ok(None);
        }
        let walk = self.walk(|node, before| node.span_at(position.saturating_sub(before))).await?;
        Ok(walk.map(|walk| walk.key))
    }

    /// Returns up to `n` keys that follow `key` in `order`. `key` doesn't have to be in the list, and the empty key is
    /// its start. Returns `None` if a concurrent write interfered.
    pub(crate) async fn beyond(
        &mut self,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Option<Vec<Vec<u8>>>> {
        let mut found: Vec<Vec<u8>> = Vec::new();
        if self.shape.len == 0 {
            return Ok(Some(found));
        }
        let Some(leaf) = self.leaf_before(key).await? else { return Ok(None) };
        let level = self.row(0, &[]);
        let range = match order {
            Order::Ascending => {
                let end = prefix_end(&level).map_or(Bound::Unbounded, Bound::Excluded);
                (Bound::Included(leaf.clone()), end)
            }
            Order::Descending => (Bound::Included(level), Bound::Included(leaf.clone())),
        };
        let rows = (n / FAN_OUT).saturating_add(2).min(PAGE);
        let mut scan = Some(Scan::range(range).order(order).limit(rows));
        let mut expected = Some(leaf);
        while found.len() < n
            && let Some(current) = scan
        {
            let page = self.nodes.rows().scan(&current).await?;
            let first = page.first().map(|row| row.clustering);
            if expected.take().is_some_and(|leaf| first != Some(&leaf)) {
                return Ok(None);
            }
            // A writer may have split the last node of the previous page.
            let last = found.last().map_or(key, Vec::as_slice).to_vec();
            for row in page.rows() {
                let mut keys = self.leaf_keys(row)?;
                if order == Order::Descending {
                    keys.reverse();
                }
                found.extend(keys.into_iter().filter(|key| match order {
                    Order::Ascending => *key > last,
                    Order::Descending => *key < last,
                }));
            }
            scan = page.resume.map(|token| current.resume(token));
        }
        found.truncate(n);
        Ok(Some(found))
    }

    /// Returns the row key of the leaf in which a search for `key` ends.
    async fn leaf_before(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        if key.is_empty() {
            return Ok(Some(self.row(0, &[])));
        }
        let walk = self.walk_to(key).await?;
        Ok(walk.and_then(|walk| Some(self.row(0, &walk.steps.last()?.node))))
    }

    /// Returns the keys of a leaf, including the one in its row key.
    fn leaf_keys(&self, row: RowRef<'_>) -> Result<Vec<Vec<u8>>> {
        let first = strip(self.prefix.len() + LEVEL_BYTES, row.clustering);
        let first = Some(first).filter(|first| !first.is_empty());
        let node = Node::read(row.value)?;
        Ok(first.into_iter().chain(node.keys().iter()).map(<[u8]>::to_vec).collect())
    }

    /// Returns the search path to the last key before `key`.
    pub(super) async fn walk_to(&mut self, key: &[u8]) -> Result<Option<Walk>> {
        let mut found = false;
        let walk = self.walk(|node, _| {
            let span = node.span_before(key);
            found |= node.keys().get(span).is_some_and(|next| next == key);
            span
        });
        let walk = walk.await?;
        Ok(walk.map(|walk| Walk { found, ..walk }))
    }

    /// Descends through the spans that `choose` selects, given a node and the number of keys before it.
    async fn walk(&mut self, mut choose: impl FnMut(&Node, u64) -> usize) -> Result<Option<Walk>> {
        let mut walk = Walk::default();
        if self.shape.len == 0 {
            return Ok(Some(walk));
        }
        let mut width = self.shape.len;
        for level in (0..=self.shape.top).rev() {
            let row = self.row(level, &walk.key);
            let Some(node) = self.nodes.get(row).await? else { return Ok(None) };
            if node.total() != width {
                return Ok(None);
            }
            let span = choose(node, walk.rank);
            let Some(chosen) = node.width(span) else { return Ok(None) };
            width = chosen;
            let before = walk.rank.saturating_add(node.before(span));
            let key = node.start(span).map_or_else(|| walk.key.clone(), <[u8]>::to_vec);
            let node = std::mem::replace(&mut walk.key, key);
            walk.steps.push(Step { level, node, span, before });
            walk.rank = before;
        }
        walk.rank = walk.rank.saturating_add(width);
        Ok(Some(walk))
    }
}
