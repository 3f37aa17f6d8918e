//! A skip list node: a run of keys on one level.

use kvs_core::{DbaError, Result, Value};
use serde::{Deserialize, Serialize};

use super::keys::Keys;

/// The keys of one level between two adjacent keys of the level above.
///
/// They divide that interval into *spans*: the first starts at the key from the level above, and each key starts
/// another. So a node has one more width than keys.
///
/// Mutating methods return `None` if the widths are inconsistent. The node must then be dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Node {
    /// The number of keys of the whole list in each span.
    widths: Vec<u64>,
    keys: Keys,
}

impl Node {
    /// Returns a node with one span and no keys.
    pub(super) fn new(width: u64) -> Self {
        Self { widths: vec![width], keys: Keys::default() }
    }

    pub(super) fn read(bytes: &[u8]) -> Result<Self> {
        let node = Self::from_bytes(bytes)?;
        if node.keys.is_valid() && node.widths.len() == node.keys.len() + 1 {
            return Ok(node);
        }
        Err(DbaError::decode("skip list", "a node's keys and widths don't match"))
    }

    pub(super) fn keys(&self) -> &Keys {
        &self.keys
    }

    /// Returns the span that contains the last key before `key`.
    pub(super) fn span_before(&self, key: &[u8]) -> usize {
        self.keys.iter().take_while(|start| *start < key).count()
    }

    /// Returns the span that contains the key at `position`, counted from the start of this node.
    pub(super) fn span_at(&self, position: u64) -> usize {
        let ends = self.widths.iter().scan(0_u64, |end, width| {
            *end = end.saturating_add(*width);
            Some(*end)
        });
        ends.take_while(|end| *end <= position).count()
    }

    /// Returns the first key of a span; `None` for span 0.
    pub(super) fn start(&self, span: usize) -> Option<&[u8]> {
        self.keys.get(span.checked_sub(1)?)
    }

    pub(super) fn width(&self, span: usize) -> Option<u64> {
        self.widths.get(span).copied()
    }

    /// Returns the number of keys in the spans before `span`.
    pub(super) fn before(&self, span: usize) -> u64 {
        self.widths.iter().take(span).fold(0, |sum, width| sum.saturating_add(*width))
    }

    /// Returns the number of keys in all spans.
    pub(super) fn total(&self) -> u64 {
        self.before(self.widths.len())
    }

    /// Increments the width of a span.
    pub(super) fn grow(&mut self, span: usize) -> Option<()> {
        let width = self.widths.get_mut(span)?;
        *width = width.checked_add(1)?;
        Some(())
    }

    /// Decrements the width of a span.
    pub(super) fn shrink(&mut self, span: usize) -> Option<()> {
        let width = self.widths.get_mut(span)?;
        *width = width.checked_sub(1)?;
        Some(())
    }

    /// Inserts `key` after `left` keys of a span, and starts a new span at it.
    pub(super) fn cut(&mut self, span: usize, left: u64, key: &[u8]) -> Option<()> {
        let right = self.halve(span, left)?;
        self.keys.insert(span, key);
        self.widths.insert(span + 1, right);
        Some(())
    }

    /// Removes `key`, which starts the span after `span`. The inverse of [`cut`](Self::cut).
    pub(super) fn join(&mut self, span: usize, key: &[u8]) -> Option<()> {
        if self.keys.get(span)? != key {
            return None;
        }
        self.keys.remove(span);
        let right = self.widths.remove(span + 1);
        self.widen(span, right)
    }

    /// Splits the node at a new key of the level above, after `left` keys of a span. Returns the node that starts with
    /// that key.
    pub(super) fn split(&mut self, span: usize, left: u64) -> Option<Self> {
        let right = self.halve(span, left)?;
        let keys = self.keys.split_off(span);
        let mut widths = self.widths.split_off(span + 1);
        widths.insert(0, right);
        Some(Self { widths, keys })
    }

    /// Removes the first key of the next node, and absorbs that node. The inverse of [`split`](Self::split).
    pub(super) fn merge(&mut self, next: Self) -> Option<()> {
        let last = self.widths.len().checked_sub(1)?;
        let mut widths = next.widths.into_iter();
        self.widen(last, widths.next()?)?;
        self.widths.extend(widths);
        self.keys.append(next.keys);
        Some(())
    }

    /// Shortens a span to `left` keys. Returns the width of the remainder, plus one for the new key.
    fn halve(&mut self, span: usize, left: u64) -> Option<u64> {
        let width = self.widths.get_mut(span)?;
        let right = width.checked_sub(left)?.checked_add(1)?;
        *width = left;
        Some(right)
    }

    /// Adds the width `right` to a span, minus one for the removed key.
    fn widen(&mut self, span: usize, right: u64) -> Option<()> {
        let width = self.widths.get_mut(span)?;
        *width = width.checked_add(right)?.checked_sub(1)?;
        Some(())
    }
}
