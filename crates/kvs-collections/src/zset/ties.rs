//! Binary search by member, for long members that their keys can't tell apart.
//!
//! Each step reads one [pivot](kvs_core::entity::Ranking::pivot) and its tail. A search by rank would instead read a
//! block of entries in most steps, once entries of long members fill the cache of blocks.

use std::ops::Range;

use kvs_core::Result;

use super::ZSet;
use super::label::{Label, MORE};
use super::rows::{Entry, entry_prefix};
use crate::member::split_head;

/// Returns two keys that enclose the entries of the long members with this score and head.
pub(super) fn tie_keys(score: f64, head: &[u8]) -> Range<Vec<u8>> {
    let key = |next| [entry_prefix(score, head), vec![next]].concat();
    key(MORE)..key(MORE + 1)
}

impl ZSet<'_> {
    /// Returns the labels for long `members` that get `score`. They must be in order, share their head, and not have that
    /// score yet. They are searched together, so no stored member is read twice.
    pub(super) async fn labels(&self, score: f64, members: &[&[u8]]) -> Result<Vec<Label>> {
        let Some(first) = members.first() else { return Ok(Vec::new()) };
        let mut labels = Vec::with_capacity(members.len());
        let no_neighbors = Label::default()..Label::default();
        // Each gap has its bounds as keys and as labels, and the members that belong there. The lowest gap is last.
        let mut gaps = vec![(tie_keys(score, split_head(first).0), no_neighbors, members)];
        while let Some((keys, neighbors, members)) = gaps.pop() {
            if members.is_empty() {
                continue;
            }
            let Some((Entry { key, label, .. }, pivot)) = self.pivot(&keys).await? else {
                let mut label = neighbors.start;
                for _ in members {
                    label = Label::between(&label, &neighbors.end);
                    labels.push(label.clone());
                }
                continue;
            };
            let (below, above) = members.split_at(members.partition_point(|it| **it < *pivot));
            gaps.push((key.clone()..keys.end, label.clone()..neighbors.end, above));
            gaps.push((keys.start..key, neighbors.start..label, below));
        }
        Ok(labels)
    }

    /// Returns the rank of the first member between `keys` that `is_before` rejects, or else the rank after them. Those
    /// members must be in order.
    pub(super) async fn partition_point(
        &self,
        mut keys: Range<Vec<u8>>,
        is_before: impl Fn(&[u8]) -> bool + Send,
    ) -> Result<u64> {
        while let Some((entry, pivot)) = self.pivot(&keys).await? {
            if is_before(&pivot) { keys.start = entry.key } else { keys.end = entry.key }
        }
        self.ranking.count_before(&keys.end).await
    }

    /// Returns an entry strictly between `keys`, with its member.
    async fn pivot(&self, keys: &Range<Vec<u8>>) -> Result<Option<(Entry, Vec<u8>)>> {
        let Some(key) = self.ranking.pivot(&keys.start, &keys.end).await? else { return Ok(None) };
        let entry = Entry::decode(key)?;
        let member = self.member(&entry).await?;
        Ok(Some((entry, member)))
    }
}
