//! Rank queries over a set of keys plus changes that are not applied to it yet.

use async_trait::async_trait;

use super::scanned::edge;
use super::{Part, Ranks};
use crate::error::Result;
use crate::scan::Order;

/// Keys that are inserted into (`true`) or removed from (`false`) a base set, in key order. An inserted key is absent
/// from the base, and a removed key is in it.
#[derive(Clone, Default)]
pub(super) struct Changes(Vec<(Vec<u8>, bool)>);

impl Changes {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records that `key` is now present or absent. `was_present` is its state in the base set.
    pub(super) fn set(&mut self, key: &[u8], was_present: bool, is_present: bool) {
        match (self.find(key), was_present == is_present) {
            (Ok(at), true) => drop(self.0.remove(at)),
            (Err(at), false) => self.0.insert(at, (key.to_vec(), is_present)),
            _ => {}
        }
    }

    /// Returns whether `key` is inserted or removed, or `None` if it is unchanged.
    pub(super) fn get(&self, key: &[u8]) -> Option<bool> {
        Some(self.0.get(self.find(key).ok()?)?.1)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&[u8], bool)> {
        self.0.iter().map(|(key, is_inserted)| (key.as_slice(), *is_inserted))
    }

    fn find(&self, key: &[u8]) -> Result<usize, usize> {
        self.0.binary_search_by(|(other, _)| other.as_slice().cmp(key))
    }

    /// Returns the number of changed keys before `key`.
    fn before(&self, key: &[u8]) -> usize {
        self.0.partition_point(|(other, _)| other.as_slice() < key)
    }

    /// Returns the net number of keys that the first `n` changes add.
    fn growth(&self, n: usize) -> i64 {
        self.0.iter().take(n).map(|(_, is_inserted)| if *is_inserted { 1 } else { -1 }).sum()
    }
}

/// The keys of `base` with `changes` applied.
pub(super) struct Merged<'a> {
    pub(super) base: &'a dyn Ranks,
    pub(super) changes: &'a Changes,
}

impl Merged<'_> {
    /// Returns the base if there are no changes, which saves a query one level of calls.
    pub(super) fn simplified(&self) -> &dyn Ranks {
        if self.changes.is_empty() { self.base } else { self }
    }

    fn is_in_base(&self, key: &[u8], is_there: bool) -> bool {
        self.changes.get(key).map_or(is_there, |is_inserted| !is_inserted)
    }

    /// Adds the changes before `key` to its rank in the base.
    fn shifted(&self, key: &[u8], rank: u64) -> u64 {
        rank.saturating_add_signed(self.changes.growth(self.changes.before(key)))
    }
}

#[async_trait]
impl Ranks for Merged<'_> {
    async fn rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Result<u64> {
        let rank = self.base.rank(part, key, self.is_in_base(key, is_there)).await?;
        Ok(self.shifted(key, rank))
    }

    fn try_rank(&self, part: Part<'_>, key: &[u8], is_there: bool) -> Option<u64> {
        let rank = self.base.try_rank(part, key, self.is_in_base(key, is_there))?;
        Some(self.shifted(key, rank))
    }

    async fn select(&self, part: Part<'_>, position: u64) -> Result<Option<Vec<u8>>> {
        // Binary search for the number of changes before the wanted key.
        let (mut low, mut high) = (0, self.changes.0.len());
        while low < high {
            let middle = usize::midpoint(low, high);
            let Some((key, is_inserted)) = self.changes.0.get(middle) else { break };
            let rank = self.rank(part, key, *is_inserted).await?;
            if *is_inserted && rank == position {
                return Ok(Some(key.clone()));
            }
            (low, high) = if rank <= position { (middle + 1, high) } else { (low, middle) };
        }
        self.base.select(part, position.saturating_add_signed(-self.changes.growth(low))).await
    }

    async fn beyond(
        &self,
        part: Part<'_>,
        key: &[u8],
        order: Order,
        n: usize,
    ) -> Result<Vec<Vec<u8>>> {
        let (mut found, mut from, mut limit) = (Vec::new(), key.to_vec(), n);
        while found.len() < n {
            let keys = self.base.beyond(part, &from, order, limit).await?;
            let next = keys.last().filter(|_| keys.len() == limit).cloned();
            found.extend(keys.into_iter().filter(|key| self.changes.get(key).is_none()));
            let Some(next) = next else { break };
            // Doubling the limit skips a long run of removed keys in a few calls.
            (from, limit) = (next, limit.saturating_mul(2));
        }
        let (before, after) = self.changes.0.split_at(self.changes.before(&edge(key, order)));
        let inserted = |(key, is_inserted): &(Vec<u8>, bool)| is_inserted.then(|| key.clone());
        match order {
            Order::Ascending => {
                found.extend(after.iter().filter_map(inserted).take(n));
                found.sort();
            }
            Order::Descending => {
                found.extend(before.iter().rev().filter_map(inserted).take(n));
                found.sort_by(|one, other| other.cmp(one));
            }
        }
        found.truncate(n);
        Ok(found)
    }
}
