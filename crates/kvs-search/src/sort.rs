//! Sort key computers for numeric fields and document keys.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use quick_cache::sync::Cache;
use tantivy::collector::sort_key::{NaturalComparator, ReverseComparator};
use tantivy::collector::{SegmentSortKeyComputer, SortKeyComputer};
use tantivy::columnar::{Column, StrColumn};
use tantivy::index::SegmentId;
use tantivy::{DocId, Score, Searcher, SegmentReader};

use crate::fields::KEY;

/// Sorts by the first value of an integer or float field, using its order-preserving `u64` form.
///
/// tantivy's own computer fails on a segment in which no document has the field.
pub(crate) struct ByNumber(String);

impl ByNumber {
    pub(crate) fn new(field: &str) -> Self {
        Self(field.to_owned())
    }
}

impl SortKeyComputer for ByNumber {
    type SortKey = Option<u64>;
    type Child = Numbers;
    type Comparator = NaturalComparator;

    fn segment_sort_key_computer(&self, segment: &SegmentReader) -> tantivy::Result<Numbers> {
        let column = segment.fast_fields().u64_lenient(&self.0)?;
        Ok(Numbers(column.map(|(column, _)| column)))
    }
}

/// The numeric column of one segment.
pub(crate) struct Numbers(Option<Column<u64>>);

impl SegmentSortKeyComputer for Numbers {
    type SortKey = Option<u64>;
    type SegmentSortKey = Option<u64>;
    type SegmentComparator = NaturalComparator;

    fn segment_sort_key(&mut self, document: DocId, _score: Score) -> Option<u64> {
        self.0.as_ref()?.first(document)
    }

    fn convert_segment_sort_key(&self, number: Option<u64>) -> Option<u64> {
        number
    }
}

/// The number of document keys cached in memory. Keys are read often, because they break ties in score.
const KEYS_KEPT: usize = 10_000;

/// Sorts by document key, in ascending order.
///
/// tantivy's own computer reads the key of every candidate, which takes longer than the query itself. This one reads
/// keys only to break ties between documents in different segments.
#[derive(Clone)]
pub(crate) struct ByKey {
    columns: Arc<HashMap<SegmentId, Option<StrColumn>>>,
    read: Arc<Cache<(SegmentId, u64), Arc<str>>>,
}

impl ByKey {
    /// Opens the key columns of all segments. Done once per snapshot, because it is slower than many queries.
    pub(crate) fn new(searcher: &Searcher) -> tantivy::Result<Self> {
        let open =
            |segment: &SegmentReader| Ok((segment.segment_id(), segment.fast_fields().str(KEY)?));
        let columns = searcher.segment_readers().iter().map(open);
        let columns = Arc::new(columns.collect::<tantivy::Result<_>>()?);
        Ok(Self { columns, read: Arc::new(Cache::new(KEYS_KEPT)) })
    }
}

impl SortKeyComputer for ByKey {
    type SortKey = DocumentKey;
    type Child = Keys;
    type Comparator = ReverseComparator;

    fn segment_sort_key_computer(&self, segment: &SegmentReader) -> tantivy::Result<Keys> {
        let segment = segment.segment_id();
        let column = self.columns.get(&segment).cloned().flatten();
        Ok(Keys { segment, column, read: self.read.clone() })
    }
}

/// The key column of one segment.
pub(crate) struct Keys {
    segment: SegmentId,
    column: Option<StrColumn>,
    read: Arc<Cache<(SegmentId, u64), Arc<str>>>,
}

impl SegmentSortKeyComputer for Keys {
    type SortKey = DocumentKey;
    /// The key's ordinal in the segment's sorted dictionary.
    type SegmentSortKey = Option<u64>;
    type SegmentComparator = ReverseComparator;

    fn segment_sort_key(&mut self, document: DocId, _score: Score) -> Option<u64> {
        self.column.as_ref()?.ords().first(document)
    }

    fn convert_segment_sort_key(&self, ordinal: Option<u64>) -> DocumentKey {
        let (segment, keys, read) = (self.segment, self.column.clone(), self.read.clone());
        DocumentKey { segment, keys, ordinal, read, text: OnceLock::new() }
    }
}

/// A document key that is read lazily.
#[derive(Clone, Debug)]
pub(crate) struct DocumentKey {
    segment: SegmentId,
    keys: Option<StrColumn>,
    ordinal: Option<u64>,
    read: Arc<Cache<(SegmentId, u64), Arc<str>>>,
    text: OnceLock<Arc<str>>,
}

impl DocumentKey {
    fn text(&self) -> &str {
        self.text.get_or_init(|| {
            let Some((keys, ordinal)) = self.keys.as_ref().zip(self.ordinal) else {
                return "".into();
            };
            let read = self.read.get_or_insert_with(&(self.segment, ordinal), || {
                let mut text = String::new();
                keys.ord_to_str(ordinal, &mut text).map(|_| Arc::from(text))
            });
            // An unreadable key sorts as the empty string.
            read.unwrap_or_default()
        })
    }
}

impl PartialEq for DocumentKey {
    fn eq(&self, other: &Self) -> bool {
        self.partial_cmp(other) == Some(Ordering::Equal)
    }
}

impl PartialOrd for DocumentKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        match self.segment == other.segment {
            true => self.ordinal.partial_cmp(&other.ordinal),
            false => self.text().partial_cmp(other.text()),
        }
    }
}
