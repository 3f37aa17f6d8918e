//! The result of a text search, in the form that tantivy's collectors need.

use std::collections::HashMap;
use std::sync::Arc;

use tantivy::collector::sort_key::NaturalComparator;
use tantivy::collector::{Collector, SegmentCollector, SegmentSortKeyComputer, SortKeyComputer};
use tantivy::index::SegmentId;
use tantivy::{DocId, Score, Searcher, SegmentReader};

use super::rank::Rank;

/// The matching documents of each segment. As a sort key, it orders them by rank.
#[derive(Clone)]
pub(crate) struct Matches(pub(super) HashMap<SegmentId, SegmentMatches>);

/// The matching documents of one segment.
#[derive(Clone, Default)]
pub(crate) struct SegmentMatches {
    /// In ascending order.
    pub(super) documents: Arc<Vec<DocId>>,
    /// The rank of each document. Empty if the hits aren't ordered by rank.
    pub(super) ranks: Arc<Vec<Rank>>,
}

impl Matches {
    /// Passes the documents to `collector`, as [`Searcher::search`] does for a query.
    pub(crate) fn collect<C: Collector>(
        &self,
        searcher: &Searcher,
        collector: &C,
    ) -> tantivy::Result<C::Fruit> {
        let mut fruits = Vec::new();
        for (ordinal, segment) in (0..).zip(searcher.segment_readers()) {
            if let Some(matches) = self.0.get(&segment.segment_id()) {
                let mut child = collector.for_segment(ordinal, segment)?;
                matches.documents.iter().for_each(|document| child.collect(*document, 0.0));
                fruits.push(child.harvest());
            }
        }
        collector.merge_fruits(fruits)
    }
}

impl SortKeyComputer for Matches {
    type SortKey = Rank;
    type Child = SegmentMatches;
    type Comparator = NaturalComparator;

    fn segment_sort_key_computer(
        &self,
        segment: &SegmentReader,
    ) -> tantivy::Result<SegmentMatches> {
        Ok(self.0.get(&segment.segment_id()).cloned().unwrap_or_default())
    }
}

impl SegmentSortKeyComputer for SegmentMatches {
    type SortKey = Rank;
    type SegmentSortKey = Rank;
    type SegmentComparator = NaturalComparator;

    fn segment_sort_key(&mut self, document: DocId, _score: Score) -> Rank {
        let at = self.documents.binary_search(&document).ok();
        at.and_then(|at| self.ranks.get(at)).copied().unwrap_or_default()
    }

    fn convert_segment_sort_key(&self, rank: Rank) -> Rank {
        rank
    }
}
