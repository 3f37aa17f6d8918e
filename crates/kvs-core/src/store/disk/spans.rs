//! A set of ranges of stored keys.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included};

use serde::{Deserialize, Serialize};

use crate::format::stored_key::RowKind;
use crate::scan::{Range, half_open};

/// A set of stored keys, as disjoint ranges that each lie within one kind.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spans(
    /// The exclusive end of each range, by its inclusive start.
    BTreeMap<Vec<u8>, Vec<u8>>,
);

/// Returns the inclusive start and the exclusive end of a range.
pub(super) fn bounds(range: &Range) -> (Vec<u8>, Vec<u8>) {
    let (start, end) = half_open(range);
    // No kind has this number.
    (start, end.unwrap_or_else(|| vec![u8::MAX]))
}

pub(super) fn span(start: &[u8], end: &[u8]) -> Range {
    (Included(start.to_vec()), Excluded(end.to_vec()))
}

pub(super) fn point(key: &[u8]) -> Range {
    (Included(key.to_vec()), Included(key.to_vec()))
}

impl Spans {
    /// Returns the set of all rows of these kinds.
    pub fn of_kinds(kinds: &[RowKind]) -> Self {
        kinds.iter().map(|kind| span(&[*kind as u8], &[*kind as u8 + 1])).collect()
    }

    /// Returns whether the set has no keys.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Iterates over the ranges in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Range> + ExactSizeIterator {
        self.0.iter().map(|(start, end)| span(start, end))
    }

    /// Adds a range within one kind.
    pub fn add(&mut self, range: &Range) {
        let (mut start, mut end) = bounds(range);
        if start >= end {
            return;
        }
        self.remove(range);
        if let Some((before, until)) = self.0.range(..start.clone()).next_back()
            && *until == start
            && before.first() == start.first()
        {
            start = before.clone();
        }
        if end.first() == start.first() {
            end = self.0.remove(&end).unwrap_or(end);
        }
        self.0.insert(start, end);
    }

    /// Removes a range.
    pub fn remove(&mut self, range: &Range) {
        let (start, end) = bounds(range);
        let touched = self.touching(&start, &end).map(|(from, to)| (from.clone(), to.clone()));
        for (from, to) in Vec::from_iter(touched) {
            self.0.remove(&from);
            let rests = [(from, start.clone()), (end.clone(), to)];
            self.0.extend(rests.into_iter().filter(|(from, to)| from < to));
        }
    }

    /// Returns this set without the keys of `other`.
    #[must_use]
    pub fn without(mut self, other: &Self) -> Self {
        other.iter().for_each(|range| self.remove(&range));
        self
    }

    /// Returns the part of this set that lies in `range`.
    #[must_use]
    pub fn within(&self, range: &Range) -> Self {
        let (start, end) = bounds(range);
        let parts = self.touching(&start, &end);
        Self(parts.map(|(from, to)| (from.max(&start).clone(), to.min(&end).clone())).collect())
    }

    /// Returns whether any key of `range` is in the set.
    pub fn overlaps(&self, range: &Range) -> bool {
        !self.is_empty() && !self.within(range).is_empty()
    }

    /// Returns whether `key` is in the set. It is meant for a set of a few ranges.
    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.0.iter().any(|(start, end)| start.as_slice() <= key && key < end.as_slice())
    }

    fn touching(&self, start: &[u8], end: &[u8]) -> impl Iterator<Item = (&Vec<u8>, &Vec<u8>)> {
        let before = self.0.range(..end.to_vec()).rev();
        before.take_while(move |(_, to)| start < end && start < to.as_slice())
    }
}

impl Extend<Range> for Spans {
    fn extend<I: IntoIterator<Item = Range>>(&mut self, ranges: I) {
        ranges.into_iter().for_each(|range| self.add(&range));
    }
}

impl FromIterator<Range> for Spans {
    fn from_iter<I: IntoIterator<Item = Range>>(ranges: I) -> Self {
        let mut spans = Self::default();
        spans.extend(ranges);
        spans
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_equals_a_set_of_keys(steps in prop::collection::vec((any::<bool>(), 0..20_u8, 0..20_u8), 0..12)) {
            let (mut spans, mut model) = (Spans::default(), [false; 20]);
            for (adds, start, end) in steps {
                let range = span(&[1, start], &[1, end]);
                prop_assert_eq!(spans.overlaps(&range), (start..end).any(|key| model[usize::from(key)]));
                if adds { spans.add(&range) } else { spans.remove(&range) }
                (start..end).for_each(|key| model[usize::from(key)] = adds);
                prop_assert_eq!(std::array::from_fn(|key| spans.contains(&[1, key as u8])), model);
                prop_assert_eq!(spans.iter().len(), model.chunk_by(|a, b| a == b).filter(|run| run[0]).count());
            }
        }
    }

    #[test]
    fn kinds_stay_apart() {
        let kinds = [RowKind::Plain, RowKind::Chunk, RowKind::Entity];
        assert_eq!(Spans::of_kinds(&kinds).iter().len(), 3);
    }
}
