//! Merging the scan results of several replicas.

use std::collections::BTreeMap;
use std::ops::Bound;

use kvs_core::{Key, Order, Range};

use super::message::MessageError;
use super::read::KeyVersions;
use crate::identity::NodeId;
use crate::replica::Item;

/// The merged rows of one range.
pub(super) struct Merged {
    /// The merged rows, up to the frontier.
    pub(super) rows: KeyVersions,
    /// Each replica's own rows, up to the frontier.
    pub(super) answers: Vec<(NodeId, KeyVersions)>,
    /// The last key that every replica's response covers, or `None` if they all cover the whole range.
    pub(super) frontier: Option<Key>,
}

/// Merges the replicas' pages, each of which says whether the replica has more rows.
///
/// A truncated page says nothing about the keys after its last row. Rows beyond the earliest such key are dropped,
/// because their merge would be incomplete.
pub(super) fn merge(answers: Vec<(NodeId, (Vec<Item>, bool))>, order: Order) -> Merged {
    let ends = answers.iter().filter(|(_, (_, more))| *more);
    let ends = ends.filter_map(|(_, (items, _))| items.last().map(|item| item.key.clone()));
    let frontier = match order {
        Order::Ascending => ends.min(),
        Order::Descending => ends.max(),
    };
    let is_known = |key: &Key| match (&frontier, order) {
        (None, _) => true,
        (Some(frontier), Order::Ascending) => key <= frontier,
        (Some(frontier), Order::Descending) => key >= frontier,
    };
    let mut rows = KeyVersions::new();
    let mut held_all = Vec::with_capacity(answers.len());
    for (node, (items, _)) in answers {
        let known = items.into_iter().filter(|item| is_known(&item.key));
        let held: KeyVersions = known.map(|item| (item.key, item.versions)).collect();
        for (key, versions) in &held {
            rows.entry(key.clone()).or_default().join(versions.clone());
        }
        held_all.push((node, held));
    }
    Merged { rows, answers: held_all, frontier }
}

/// Checks that the rows belong to the partition and range, are in order, and aren't empty if `more` is set.
pub(super) fn check(
    items: &[Item],
    more: bool,
    partition: &[u8],
    range: &Range,
    order: Order,
) -> Result<(), MessageError> {
    let in_place = |key: &Key| key.partition() == partition && contains(range, key.clustering());
    let in_order = items.is_sorted_by(|a, b| match order {
        Order::Ascending => a.key < b.key,
        Order::Descending => a.key > b.key,
    });
    if !in_order || !items.iter().all(|item| in_place(&item.key)) {
        return Err(MessageError::new("the replica returned rows that were not requested"));
    }
    if more && items.is_empty() {
        return Err(MessageError::new("the replica reported more rows but returned none"));
    }
    Ok(())
}

fn contains((start, end): &Range, key: &[u8]) -> bool {
    let after_start = match start {
        Bound::Included(start) => start.as_slice() <= key,
        Bound::Excluded(start) => start.as_slice() < key,
        Bound::Unbounded => true,
    };
    let before_end = match end {
        Bound::Included(end) => key <= end.as_slice(),
        Bound::Excluded(end) => key < end.as_slice(),
        Bound::Unbounded => true,
    };
    after_start && before_end
}

/// Returns the part of `range` after `last`.
pub(super) fn behind(range: Range, last: &[u8], order: Order) -> Range {
    match order {
        Order::Ascending => (Bound::Excluded(last.to_vec()), range.1),
        Order::Descending => (range.0, Bound::Excluded(last.to_vec())),
    }
}

/// Returns whether any replica's rows differ from the merged ones.
pub(super) fn is_stale(rows: &KeyVersions, answers: &[(NodeId, KeyVersions)]) -> bool {
    let differs = |held: &BTreeMap<_, _>| held.len() != rows.len() || held != rows;
    answers.iter().any(|(_, held)| differs(held))
}
