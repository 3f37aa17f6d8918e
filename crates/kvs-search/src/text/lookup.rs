//! Finds the indexed terms that match a pattern.

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use tantivy::index::SegmentId;
use tantivy::postings::TermInfo;
use tantivy::query::{DfaWrapper, FuzzyTermQuery};
use tantivy::schema::Field;
use tantivy::termdict::TermDictionary;
use tantivy::{SegmentReader, Term};

use crate::error::Result;
use crate::query::Word;

/// Each matching term, with the number of edits that the match needs.
type Terms = Vec<(TermInfo, u8)>;

/// The term lookups of one search.
///
/// Patterns with typos are the slowest to look up, and each fallback asks for them again, so their terms are cached.
#[derive(Default)]
pub(super) struct Lookup(HashMap<Word, Fuzzy>);

/// A pattern with typos.
struct Fuzzy {
    automaton: DfaWrapper,
    terms: HashMap<(SegmentId, Field), Terms>,
}

impl Lookup {
    /// Returns the terms of `field` that match `pattern`.
    pub(super) fn terms(
        &mut self,
        segment: &SegmentReader,
        field: Field,
        pattern: &Word,
    ) -> Result<Terms> {
        let index = segment.inverted_index(field)?;
        let (dictionary, term) = (index.terms(), |word: &str| Term::from_field_text(field, word));
        let query = match pattern {
            Word::Exact(word) | Word::Wildcard(word) => {
                return Ok(dictionary.get(word)?.into_iter().map(|info| (info, 0)).collect());
            }
            Word::Prefix(prefix, 0) => return completions(dictionary, prefix),
            Word::Prefix(word, edits) => FuzzyTermQuery::new_prefix(term(word), *edits, true),
            Word::Fuzzy(word, edits) => FuzzyTermQuery::new(term(word), *edits, true),
        };
        // An automaton doesn't depend on the field.
        let Fuzzy { automaton, terms } = match self.0.entry(pattern.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(Fuzzy { automaton: query.automaton()?, terms: HashMap::new() })
            }
        };
        Ok(match terms.entry((segment.segment_id(), field)) {
            Entry::Occupied(known) => known.get().clone(),
            Entry::Vacant(new) => new.insert(misspellings(dictionary, pattern, automaton)?).clone(),
        })
    }
}

fn completions(dictionary: &TermDictionary, prefix: &str) -> Result<Terms> {
    let (mut stream, mut terms) = (dictionary.range().ge(prefix).into_stream()?, Vec::new());
    while let Some((term, info)) = stream.next()
        && term.starts_with(prefix.as_bytes())
    {
        terms.push((info.clone(), 0));
    }
    Ok(terms)
}

fn misspellings(
    dictionary: &TermDictionary,
    pattern: &Word,
    automaton: &DfaWrapper,
) -> Result<Terms> {
    let (mut stream, mut terms) = (dictionary.search(automaton).into_stream()?, Vec::new());
    while let Some((term, info)) = stream.next() {
        let edits = match pattern {
            Word::Fuzzy(word, 2..) => strsim::osa_distance(word, &String::from_utf8_lossy(term)),
            // Another variant finds the terms that need no edit.
            _ => 1,
        };
        terms.push((info.clone(), edits as u8));
    }
    Ok(terms)
}
