//! Ranks the documents that match a typed text.
//!
//! The postings are read one term at a time, so a prefix may expand to any number of terms. The positions of a word in
//! a field are a bit mask, which makes "the next word follows" a shift and an AND.

use std::cmp::Reverse;

use tantivy::columnar::Column;
use tantivy::fieldnorm::FieldNormReader;
use tantivy::postings::Postings;
use tantivy::schema::IndexRecordOption;
use tantivy::{DocId, DocSet, SegmentReader};

use super::TextField;
use super::candidates::{Candidates, MatchedTerm};
use super::words::{Distance, Expanded, TypedWord};
use crate::error::Result;

/// Documents are ranked in batches of at most this many fields in all, which take 10 MiB.
const BATCH_FIELDS: usize = 1 << 18;

/// A set of positions in a field. Later positions don't count for word order.
type Positions = u64;

/// The relevance of a document. Greater is better, and the fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Rank {
    /// The number of letters in the words that the document lacks. Short words tend to matter least.
    missing: Reverse<u16>,
    distance: Reverse<Distance>,
    /// Whether the text is a whole value of a field.
    is_whole: bool,
    /// The number of words that directly follow the word typed before them.
    adjacent: u8,
    /// The sum over the words of the weight of the field that contains each.
    weight: u32,
    /// The value of the field that breaks ties.
    tie_break: Option<u64>,
    fit: Fit,
}

/// How closely a field resembles the text. Greater is better, and the fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    /// The number of typed words in the field.
    words: u8,
    /// Whether they make up a whole value, once the last one is completed.
    covers: bool,
    /// Whether a value starts with the first word.
    starts: bool,
    /// The field's length on tantivy's logarithmic scale.
    length: Reverse<u8>,
}

impl Rank {
    /// Returns a score that is 1 for an exact match of a whole field, and never greater for a lower rank.
    pub(crate) fn score(&self) -> f32 {
        let Distance { typos, is_prefix, forms } = self.distance.0;
        // Each criterion adds less than one step of the criterion before it.
        let steps = [!self.is_whole as u8, forms, is_prefix.into(), typos].map(f32::from);
        let steps = steps.into_iter().chain([f32::from(self.missing.0)]);
        1.0 / (1.0 + steps.fold(0.0, |lesser, step| step + lesser / (1.0 + lesser)))
    }
}

/// What is known about one field of a document while the words are read in order.
#[derive(Clone, Copy, Default)]
struct FieldState {
    /// The positions of the current word.
    current: Positions,
    /// Those of `current` whose term also contains the word before.
    joined: Positions,
    /// The positions of the word before.
    previous: Positions,
    /// The positions at which the words so far end, if they are consecutive from the start of a value.
    phrase: Positions,
    has_word: bool,
    fit: Fit,
}

impl FieldState {
    /// Finishes the current word, and returns whether it follows the word before. `starts` is given for the first word.
    fn finish_word(&mut self, starts: Option<Positions>) -> bool {
        let Self { current, joined, .. } = *self;
        let next = |before: Positions| (before << 1 & current) | (before & joined);
        let follows = next(self.previous) != 0;
        self.phrase = starts.map_or(next(self.phrase), |starts| starts & current);
        self.fit.starts |= self.phrase != 0;
        // A compound or a final bigram spans several positions.
        while self.phrase << 1 & current & !self.phrase != 0 {
            self.phrase |= self.phrase << 1 & current;
        }
        self.fit.words += u8::from(self.has_word);
        (self.previous, self.current, self.joined, self.has_word) = (current, 0, 0, false);
        follows
    }
}

/// Reads the lengths of one field.
struct Lengths {
    /// The number of positions in each value. Analysis version 1 doesn't store it.
    values: Option<Column<u64>>,
    norms: FieldNormReader,
}

impl Lengths {
    fn open(segment: &SegmentReader, field: &TextField) -> Result<Self> {
        let values = field.lengths.as_ref().map(|name| segment.fast_fields().column_opt(name));
        let values = values.transpose()?.flatten();
        Ok(Self { values, norms: segment.get_fieldnorms_reader(field.field)? })
    }

    /// Returns the first and the last positions of the document's values.
    fn bounds(&self, document: DocId) -> (Positions, Positions) {
        let (mut starts, mut ends, mut at) = (0, 0, 0);
        let mut add = |length: u32| {
            if length > 0 {
                (starts, ends) = (starts | bit(at), ends | bit(at + length - 1));
            }
            // tantivy leaves one position free between the values of a list.
            at += length + 1;
        };
        match &self.values {
            Some(values) => values.values_for_doc(document).for_each(|length| add(length as u32)),
            None => add(self.norms.fieldnorm(document)),
        }
        (starts, ends)
    }
}

fn bit(position: u32) -> Positions {
    Positions::checked_shl(1, position).unwrap_or(0)
}

/// Ranks the candidates of one segment.
pub(super) struct Ranker<'a> {
    fields: &'a [TextField],
    lengths: Vec<Lengths>,
    tie_break: Option<Column<u64>>,
}

impl<'a> Ranker<'a> {
    pub(super) fn open(
        segment: &SegmentReader,
        fields: &'a [TextField],
        tie_break: Option<&str>,
    ) -> Result<Self> {
        let lengths = fields.iter().map(|field| Lengths::open(segment, field));
        let tie_break = tie_break.map(|name| segment.fast_fields().u64_lenient(name));
        let tie_break = tie_break.transpose()?.flatten().map(|(column, _)| column);
        Ok(Self { fields, lengths: lengths.collect::<Result<_>>()?, tie_break })
    }

    /// Returns the rank of each candidate.
    pub(super) fn rank(&self, words: &[Expanded], candidates: &Candidates) -> Result<Vec<Rank>> {
        let mut all = Vec::with_capacity(candidates.documents.len());
        let width = self.fields.len().max(1);
        for documents in candidates.documents.chunks(BATCH_FIELDS / width) {
            let mut ranks = vec![Rank::default(); documents.len()];
            let mut states = vec![FieldState::default(); documents.len() * width];
            for (at, (Expanded { word, .. }, terms)) in
                words.iter().zip(&candidates.terms).enumerate()
            {
                let best = self.read_word(word, terms, documents, &mut states)?;
                let letters = u16::try_from(word.letters()).unwrap_or(u16::MAX);
                let rows = ranks.iter_mut().zip(states.chunks_mut(width)).zip(documents).zip(best);
                for (((rank, states), document), best) in rows {
                    match best {
                        Some((distance, weight)) => {
                            rank.distance.0 = rank.distance.0 + distance;
                            rank.weight += weight;
                        }
                        None => rank.missing.0 = rank.missing.0.saturating_add(letters),
                    }
                    let mut follows = false;
                    for (state, lengths) in states.iter_mut().zip(&self.lengths) {
                        let is_first = at == 0 && state.has_word;
                        follows |= state.finish_word(is_first.then(|| lengths.bounds(*document).0));
                    }
                    rank.adjacent += u8::from(follows);
                }
            }
            let rows = ranks.into_iter().zip(states.chunks(width)).zip(documents);
            all.extend(rows.map(|((rank, states), document)| self.finish(rank, states, *document)));
        }
        Ok(all)
    }

    /// Records where each document has its closest match of `word`. Returns the distance and the weight of that match.
    fn read_word(
        &self,
        word: &TypedWord,
        terms: &[MatchedTerm],
        documents: &[DocId],
        states: &mut [FieldState],
    ) -> Result<Vec<Option<(Distance, u32)>>> {
        let (mut best, mut positions) = (vec![None; documents.len()], Vec::new());
        for term in terms {
            let weight = self.fields.get(term.field).map_or(0, |field| field.weight);
            let option = IndexRecordOption::WithFreqsAndPositions;
            let mut postings = term.index.read_postings_from_terminfo(&term.info, option)?;
            let mut from = 0;
            while let Some(at) = next_common(&mut postings, documents, from) {
                from = at + 1;
                let state = states.get_mut(at * self.fields.len() + term.field);
                let Some((best, state)) = best.get_mut(at).zip(state) else { break };
                let (distance, heaviest) = best.get_or_insert((term.distance, weight));
                if *distance < term.distance {
                    continue;
                }
                *heaviest = weight.max(*heaviest);
                postings.positions(&mut positions);
                let found = positions.iter().fold(0, |found, position| found | bit(*position));
                state.current |= if word.is_wide { found | found << 1 } else { found };
                state.joined |= if term.is_joined { found } else { 0 };
                state.has_word = true;
            }
        }
        Ok(best)
    }

    /// Completes a document's rank after the last word.
    fn finish(&self, rank: Rank, states: &[FieldState], document: DocId) -> Rank {
        let found = states.iter().zip(&self.lengths).filter(|(state, _)| state.fit.words > 0);
        let fits = found.map(|(state, lengths)| Fit {
            covers: state.phrase != 0 && state.phrase & lengths.bounds(document).1 != 0,
            length: Reverse(lengths.norms.fieldnorm_id(document)),
            ..state.fit
        });
        let fit = fits.max().unwrap_or_default();
        Rank {
            is_whole: fit.covers && !rank.distance.0.is_prefix,
            tie_break: self.tie_break.as_ref().and_then(|column| column.first(document)),
            fit,
            ..rank
        }
    }
}

/// Advances `postings` to the next of `documents[from..]` that it contains, and returns that document's index.
fn next_common(postings: &mut impl DocSet, documents: &[DocId], mut from: usize) -> Option<usize> {
    loop {
        let wanted = *documents.get(from)?;
        let found = if postings.doc() < wanted { postings.seek(wanted) } else { postings.doc() };
        if found == wanted {
            return Some(from);
        }
        from += documents.get(from..)?.partition_point(|document| *document < found);
    }
}
