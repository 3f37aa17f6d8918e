//! A k-way merge of each segment's top documents.

use std::cmp::Ordering;
use std::collections::VecDeque;

use tantivy::collector::sort_key::Comparator;
use tantivy::collector::{Collector, SegmentCollector};
use tantivy::schema::Schema;
use tantivy::{DocAddress, SegmentOrdinal, SegmentReader};

/// Merges the per-segment results of `each` by `order`, up to `limit` documents.
///
/// tantivy's own merge compares all candidates, which loads every key when scores tie. A k-way merge looks only at the
/// head of each segment's sorted list.
pub(crate) struct TopK<C, O> {
    pub(crate) each: C,
    pub(crate) order: O,
    pub(crate) limit: usize,
}

impl<K, C, O> Collector for TopK<C, O>
where
    K: Send + 'static,
    C: Collector<Fruit = Vec<(K, DocAddress)>>,
    O: Comparator<K>,
{
    type Fruit = C::Fruit;
    type Child = C::Child;

    fn check_schema(&self, schema: &Schema) -> tantivy::Result<()> {
        self.each.check_schema(schema)
    }

    fn for_segment(
        &self,
        at: SegmentOrdinal,
        segment: &SegmentReader,
    ) -> tantivy::Result<C::Child> {
        self.each.for_segment(at, segment)
    }

    fn requires_scoring(&self) -> bool {
        self.each.requires_scoring()
    }

    fn merge_fruits(
        &self,
        found: Vec<<C::Child as SegmentCollector>::Fruit>,
    ) -> tantivy::Result<C::Fruit> {
        let sorted = found.into_iter().map(|one| Ok(self.each.merge_fruits(vec![one])?.into()));
        let mut segments = sorted.collect::<tantivy::Result<Vec<VecDeque<_>>>>()?;
        let mut first = Vec::new();
        while first.len() < self.limit {
            let heads = segments.iter_mut().filter(|segment| !segment.is_empty());
            let best = heads.reduce(|best, other| match (best.front(), other.front()) {
                (Some((a, _)), Some((b, _))) if self.order.compare(a, b) == Ordering::Less => other,
                _ => best,
            });
            let Some(hit) = best.and_then(VecDeque::pop_front) else { break };
            first.push(hit);
        }
        Ok(first)
    }
}
