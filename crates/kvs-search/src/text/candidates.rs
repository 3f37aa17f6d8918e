//! Finds the documents of one segment that contain the typed words.

use std::cmp::Reverse;
use std::sync::Arc;

use tantivy::postings::TermInfo;
use tantivy::query::{BitSetDocSet, Weight};
use tantivy::schema::IndexRecordOption;
use tantivy::{BitSet, DocId, DocSet, InvertedIndexReader, SegmentReader, TERMINATED};

use super::TextField;
use super::lookup::Lookup;
use super::words::{Distance, Expanded};
use crate::error::Result;

/// Which documents match.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Rule {
    /// Those with all words.
    All,
    /// Those with all words, if short words may have a typo too.
    AllWithFallbacks,
    /// Those with the most words.
    Most,
}

/// An indexed term that matches a typed word.
pub(super) struct MatchedTerm {
    /// The field's index among the searched fields.
    pub(super) field: usize,
    pub(super) index: Arc<InvertedIndexReader>,
    pub(super) info: TermInfo,
    pub(super) distance: Distance,
    /// Whether the term also contains the word before.
    pub(super) is_joined: bool,
}

/// The matching documents of one segment.
#[derive(Default)]
pub(super) struct Candidates {
    /// In ascending order.
    pub(super) documents: Vec<DocId>,
    /// The number of typed words that each of them contains.
    pub(super) words: usize,
    /// The terms of each typed word, closest first.
    pub(super) terms: Vec<Vec<MatchedTerm>>,
}

impl Candidates {
    /// Finds the live documents that match `words` under `rule`, and also `filter`.
    pub(super) fn find(
        segment: &SegmentReader,
        fields: &[TextField],
        words: &[Expanded],
        rule: Rule,
        filter: Option<&dyn Weight>,
        lookup: &mut Lookup,
    ) -> Result<Self> {
        // Long words are rare, so they go first: most segments are ruled out before a common word is read.
        let mut order: Vec<_> = words.iter().enumerate().collect();
        order.sort_by_key(|(_, it)| Reverse(it.word.letters()));
        let (mut documents, mut sets, mut terms) = (Vec::new(), Vec::new(), Vec::new());
        for (at, word) in order {
            let matched = matched_terms(segment, fields, word, rule, lookup)?;
            let set = union(segment, &matched)?;
            if sets.is_empty() || rule == Rule::Most {
                let is_new =
                    |document: &DocId| !sets.iter().any(|it| BitSet::contains(it, *document));
                documents.extend(members(set.clone()).filter(is_new));
            } else {
                documents.retain(|document| set.contains(*document));
            }
            if documents.is_empty() && rule != Rule::Most {
                return Ok(Self::default());
            }
            sets.push(set);
            terms.push((at, matched));
        }
        documents.sort();
        documents.retain(|document| !segment.is_deleted(*document));
        if let Some(filter) = filter {
            retain(&mut documents, segment, filter)?;
        }
        let count = |document: DocId| sets.iter().filter(|set| set.contains(document)).count();
        let most = documents.iter().map(|document| count(*document)).max().unwrap_or(0);
        documents.retain(|document| count(*document) == most);
        terms.sort_by_key(|(at, _)| *at);
        Ok(Self { documents, words: most, terms: terms.into_iter().map(|(_, it)| it).collect() })
    }
}

/// Keeps those of the sorted `documents` that match `filter`.
pub(super) fn retain(
    documents: &mut Vec<DocId>,
    segment: &SegmentReader,
    filter: &dyn Weight,
) -> Result<()> {
    let mut allowed = filter.scorer(segment, 1.0)?;
    documents.retain(|it| allowed.doc() <= *it && allowed.seek(*it) == *it);
    Ok(())
}

/// Looks up all variants of a word in the term dictionaries.
fn matched_terms(
    segment: &SegmentReader,
    fields: &[TextField],
    word: &Expanded,
    rule: Rule,
    lookup: &mut Lookup,
) -> Result<Vec<MatchedTerm>> {
    let mut terms = Vec::new();
    for (at, TextField { field, .. }) in fields.iter().enumerate() {
        let index = segment.inverted_index(*field)?;
        for variant in &word.variants {
            let is_enabled = !variant.is_fallback || rule == Rule::AllWithFallbacks;
            if is_enabled && variant.field.is_none_or(|only| only == *field) {
                for (info, edits) in lookup.terms(segment, *field, &variant.pattern)? {
                    let (index, is_joined) = (index.clone(), variant.is_joined);
                    let distance = variant.distance + Distance::typos(edits);
                    terms.push(MatchedTerm { field: at, index, info, distance, is_joined });
                }
            }
        }
    }
    // Several variants may find the same term.
    let identity = |term: &MatchedTerm| (term.field, term.info.postings_range.start);
    terms.sort_unstable_by_key(|term| (identity(term), term.distance));
    terms.dedup_by_key(|term| identity(term));
    terms.sort_by_key(|term| term.distance);
    Ok(terms)
}

/// Returns the documents that contain any of `terms`.
fn union(segment: &SegmentReader, terms: &[MatchedTerm]) -> Result<BitSet> {
    let mut set = BitSet::with_max_value(segment.max_doc());
    for MatchedTerm { index, info, .. } in terms {
        let mut postings =
            index.read_block_postings_from_terminfo(info, IndexRecordOption::Basic)?;
        while !postings.docs().is_empty() {
            for document in postings.docs() {
                set.insert(*document);
            }
            postings.advance();
        }
    }
    Ok(set)
}

fn members(set: BitSet) -> impl Iterator<Item = DocId> {
    let mut set = BitSetDocSet::from(set);
    let live = |document: DocId| Some(document).filter(|it| *it != TERMINATED);
    std::iter::successors(live(set.doc()), move |_| live(set.advance()))
}
