//! The words of a typed text, and the variants under which each is looked up.

use std::ops::{Add, Range};

use tantivy::schema::Field;

use super::TextField;
use crate::analysis::{Analysis, Normalizer, Stems};
use crate::query::Word;

/// The number of words of a text that are searched for. The rest is ignored.
pub(super) const WORDS_MAX: usize = 32;
/// A word of this many letters may have one typo.
const ONE_TYPO: Range<usize> = 4..8;
/// A word of this many letters may have two typos. The automaton for a longer word would be too large.
const TWO_TYPOS: Range<usize> = 8..41;
/// An unfinished word of this many letters may have one typo.
const PREFIX_TYPO: Range<usize> = 5..41;
/// A word of this many letters may have one typo if nothing matches otherwise.
const FALLBACK_TYPO: Range<usize> = 2..4;
/// The maximum number of adjacent words that are also looked up as one.
const JOINED_MAX: usize = 4;

/// A word of the text, or a bigram of CJK characters.
#[derive(Clone)]
pub(super) struct TypedWord {
    written: String,
    pub(super) folded: String,
    /// Whether the word matches only as it is: without typos, and not as a prefix.
    is_literal: bool,
    /// Whether only punctuation separates it from the word before.
    is_attached: bool,
    /// Whether it is a bigram that shares a character with the one before.
    pub(super) overlaps: bool,
    /// Whether it is the last bigram of a run, and so stands for two positions.
    pub(super) is_wide: bool,
}

impl TypedWord {
    pub(super) fn letters(&self) -> usize {
        self.folded.chars().count()
    }

    /// Returns the ways to read the word as two, as if a space were missing or, with a `gap` of 1, mistyped.
    pub(super) fn splits(&self, gap: usize) -> Vec<[Self; 2]> {
        let letters: Vec<char> = self.folded.chars().collect();
        let shortest = if gap == 0 { 2 } else { ONE_TYPO.start + gap };
        if self.is_literal || !(shortest..TWO_TYPOS.end).contains(&letters.len()) {
            return Vec::new();
        }
        let part = |range: Range<usize>| {
            let text: String = letters.get(range).unwrap_or_default().iter().collect();
            Self { written: text.clone(), folded: text, is_literal: true, ..*self }
        };
        (1..letters.len() - gap).map(|at| [0..at, at + gap..letters.len()].map(part)).collect()
    }
}

/// Splits `text` into words, the way that `analysis` splits documents.
pub(super) fn parse(text: &str, analysis: Analysis) -> Vec<TypedWord> {
    let (mut normalizer, mut words) = (Normalizer::new(None), Vec::<TypedWord>::new());
    let (mut units, mut previous_end, mut overlaps) = (analysis.units(text).peekable(), 0, false);
    while let Some(unit) = units.next() {
        let paired = units.peek().filter(|next| unit.pairs_with(next));
        match (words.last_mut(), paired) {
            (Some(bigram), None) if overlaps => bigram.is_wide = true,
            _ => {
                let end = paired.unwrap_or(&unit).range.end;
                let written = text.get(unit.range.start..end).unwrap_or_default();
                let between = text.get(previous_end..unit.range.start).unwrap_or_default();
                words.push(TypedWord {
                    written: written.to_owned(),
                    folded: normalizer.fold(written),
                    is_literal: unit.is_cjk,
                    is_attached: !between.contains(char::is_whitespace),
                    overlaps,
                    is_wide: false,
                });
            }
        }
        (previous_end, overlaps) = (unit.range.end, paired.is_some());
    }
    words.retain(|word| !word.folded.is_empty());
    words.truncate(WORDS_MAX);
    words
}

/// How far a match is from what was typed. Less is better, and the fields are compared in order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Distance {
    pub(super) typos: u8,
    /// Whether the last word matched only as a prefix.
    pub(super) is_prefix: bool,
    /// The number of words that matched in another form: by their stem, or as part of a compound.
    pub(super) forms: u8,
}

impl Distance {
    const EXACT: Self = Self { typos: 0, is_prefix: false, forms: 0 };
    const FORM: Self = Self { forms: 1, ..Self::EXACT };
    const PREFIX: Self = Self { is_prefix: true, ..Self::EXACT };

    pub(super) fn typos(typos: u8) -> Self {
        Self { typos, ..Self::EXACT }
    }
}

impl Add for Distance {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            typos: self.typos.saturating_add(other.typos),
            is_prefix: self.is_prefix || other.is_prefix,
            forms: self.forms.saturating_add(other.forms),
        }
    }
}

/// One way in which a document may contain a typed word.
pub(super) struct Variant {
    pub(super) pattern: Word,
    /// The distance of a match, without the edits that the pattern allows.
    pub(super) distance: Distance,
    /// The only field to which the variant applies, if it is a stem.
    pub(super) field: Option<Field>,
    /// Whether the term also contains the word before.
    pub(super) is_joined: bool,
    /// Whether the variant is tried only if nothing matches without it.
    pub(super) is_fallback: bool,
}

impl Variant {
    fn new(pattern: Word, distance: Distance) -> Self {
        Self { pattern, distance, field: None, is_joined: false, is_fallback: false }
    }
}

/// A typed word with its variants.
pub(super) struct Expanded {
    pub(super) word: TypedWord,
    pub(super) variants: Vec<Variant>,
}

/// Lists the variants of each word.
pub(super) fn expand(words: &[TypedWord], fields: &[TextField]) -> Vec<Expanded> {
    let one = |(at, word): (usize, &TypedWord)| {
        let mut variants = vec![Variant::new(Word::Exact(word.folded.clone()), Distance::EXACT)];
        if !word.is_literal {
            variants.extend(stems(word, fields));
            variants.extend(inexact(word, at + 1 == words.len()));
            variants.extend(joined(words, at));
        }
        Expanded { word: word.clone(), variants }
    };
    words.iter().enumerate().map(one).collect()
}

fn stems(word: &TypedWord, fields: &[TextField]) -> Vec<Variant> {
    let mut variants = Vec::new();
    for TextField { field, language, .. } in fields {
        if let Some(Stems { written, folded }) = Normalizer::new(*language).stems(&word.written) {
            for stem in [written, folded] {
                let variant = Variant::new(Word::Exact(stem), Distance::FORM);
                variants.push(Variant { field: Some(*field), ..variant });
            }
        }
    }
    variants
}

/// Returns the variants for an unfinished or misspelled word.
fn inexact(word: &TypedWord, is_last: bool) -> Vec<Variant> {
    let (text, mut variants) = (|| word.folded.clone(), Vec::new());
    // A number with another digit is another number.
    let letters = if word.folded.chars().all(char::is_numeric) { 0 } else { word.letters() };
    if is_last {
        variants.push(Variant::new(Word::Prefix(text(), 0), Distance::PREFIX));
    }
    if is_last && PREFIX_TYPO.contains(&letters) {
        variants.push(Variant::new(Word::Prefix(text(), 1), Distance::PREFIX));
    }
    let is_fallback = FALLBACK_TYPO.contains(&letters);
    let edits = match TWO_TYPOS.contains(&letters) {
        true => 2,
        false => u8::from(is_fallback || ONE_TYPO.contains(&letters)),
    };
    if edits > 0 {
        let variant = Variant::new(Word::Fuzzy(text(), edits), Distance::EXACT);
        variants.push(Variant { is_fallback, ..variant });
    }
    variants
}

/// Returns the variants in which the word `at` and its neighbors are one word, as `F.C.` is in `FC`. A space between
/// them counts as a typo.
fn joined(words: &[TypedWord], at: usize) -> Vec<Variant> {
    let mut variants = Vec::new();
    for start in at.saturating_sub(JOINED_MAX - 1)..=at {
        for end in (at + 1).max(start + 2)..=start + JOINED_MAX {
            let Some(parts) = words.get(start..end) else { break };
            if parts.iter().any(|part| part.is_literal) {
                break;
            }
            let text: String = parts.iter().map(|part| part.folded.as_str()).collect();
            let is_joined = at > start;
            let has_space = is_joined && words.get(at).is_some_and(|word| !word.is_attached);
            let distance = if has_space { Distance::typos(1) } else { Distance::FORM };
            let prefix = (end == words.len())
                .then(|| (Word::Prefix(text.clone(), 0), distance + Distance::PREFIX));
            for (pattern, distance) in prefix.into_iter().chain([(Word::Exact(text), distance)]) {
                variants.push(Variant { is_joined, ..Variant::new(pattern, distance) });
            }
        }
    }
    variants
}
