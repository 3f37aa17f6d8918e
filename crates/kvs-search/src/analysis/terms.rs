//! The tokenizer of analysis version 2, which indexes several terms at one position.

use std::iter::Peekable;
use std::ops::Range;

use tantivy::tokenizer::{Language, Token, TokenStream, Tokenizer};

use super::normalizer::{Normalizer, Stems};
use super::units::{Unit, Units};
use super::words::is_in_word;

/// The punctuation that joins words into a compound, as in `O'Neill`, `Spider-Man`, `F.C.` and `AC/DC`.
const JOINERS: [char; 13] = ['\'', '’', '‘', '`', '´', '-', '‐', '‑', '.', '·', '&', '*', '/'];
/// The maximum length in bytes of a compound, and of a word with CJK characters that is also indexed whole.
const COMPOUND_BYTES_MAX: usize = 96;

/// What a text is tokenized for.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Purpose {
    /// All terms under which a document can be found.
    Index,
    /// At most one term per position, as a phrase query needs.
    Query,
}

/// A tokenizer that produces folded terms. The [module above](super) lists them.
#[derive(Clone)]
pub(super) struct Terms {
    normalizer: Normalizer,
    purpose: Purpose,
}

impl Terms {
    pub(super) fn new(language: Option<Language>, purpose: Purpose) -> Self {
        Self { normalizer: Normalizer::new(language), purpose }
    }
}

impl Tokenizer for Terms {
    type TokenStream<'a> = TermStream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> TermStream<'a> {
        TermStream {
            terms: self,
            text,
            units: Units::new(text, true).peekable(),
            previous: None,
            compound: None,
            pending: Vec::new(),
            token: Token::default(),
        }
    }
}

/// The token stream of one text.
pub(super) struct TermStream<'a> {
    terms: &'a mut Terms,
    text: &'a str,
    units: Peekable<Units<'a>>,
    previous: Option<Unit>,
    /// The current compound without its punctuation, and the offset at which it ends.
    compound: Option<(String, usize)>,
    /// The remaining terms at the current position, with their end offsets.
    pending: Vec<(String, usize)>,
    token: Token,
}

impl<'a> TermStream<'a> {
    fn slice(&self, range: Range<usize>) -> &'a str {
        self.text.get(range).unwrap_or_default()
    }

    fn push(&mut self, term: String, end: usize) {
        if self.pending.iter().all(|(known, _)| *known != term) {
            self.pending.push((term, end));
        }
    }

    fn push_folded(&mut self, range: Range<usize>) {
        let text = self.slice(range.clone());
        let term = self.terms.normalizer.fold(text);
        self.push(term, range.end);
    }

    fn push_character(&mut self, unit: &Unit) {
        let paired = self.units.peek().filter(|next| unit.pairs_with(next));
        let bigram_end = paired.map(|next| next.range.end);
        if let Some(end) = bigram_end {
            self.push_folded(unit.range.start..end);
        }
        let follows = self.previous.as_ref().is_some_and(|previous| previous.pairs_with(unit));
        if self.terms.purpose == Purpose::Index || bigram_end.is_none() && !follows {
            self.push_folded(unit.range.clone());
        }
    }

    fn push_word(&mut self, unit: &Unit) {
        let (word, end) = (self.slice(unit.range.clone()), unit.range.end);
        match (self.terms.normalizer.stems(word), self.terms.purpose) {
            (None, _) => self.push_folded(unit.range.clone()),
            (Some(stems), Purpose::Query) => self.push(stems.written, end),
            (Some(Stems { written, folded }), Purpose::Index) => {
                self.push(written, end);
                self.push(folded, end);
                self.push_folded(unit.range.clone());
            }
        }
    }

    /// Adds the compound that `unit` is part of. It is indexed at the position of each part, so that it is adjacent to
    /// the words on both sides.
    fn push_compound(&mut self, unit: &Unit) {
        if self.compound.as_ref().is_none_or(|(_, end)| *end < unit.range.end) {
            self.compound = self.compound_from(unit);
        }
        if let Some((term, _)) = &self.compound {
            self.push(term.clone(), unit.range.end);
        }
    }

    fn compound_from(&mut self, first: &Unit) -> Option<(String, usize)> {
        let mut end = first.range.end;
        if first.is_cjk || !self.slice(end..self.text.len()).starts_with(JOINERS) {
            return None;
        }
        let mut joined = self.slice(first.range.clone()).to_owned();
        for next in self.units.clone() {
            let (between, word) =
                (self.slice(end..next.range.start), self.slice(next.range.clone()));
            // `1.5` and `2-1` are not `15` and `21`.
            let is_number =
                joined.ends_with(char::is_numeric) && word.starts_with(char::is_numeric);
            if between.strip_prefix(JOINERS) != Some("") || next.is_cjk || is_number {
                break;
            }
            if next.range.end - first.range.start > COMPOUND_BYTES_MAX {
                return None;
            }
            joined.push_str(word);
            end = next.range.end;
        }
        (end > first.range.end).then(|| (self.terms.normalizer.fold(&joined), end))
    }

    /// Adds the word that starts at `unit` if it was split into several units, so that wildcards can match it.
    fn push_unsplit(&mut self, unit: &Unit) {
        let Range { start, end } = unit.range;
        let is_first = self.previous.as_ref().is_none_or(|previous| previous.range.end < start);
        if !is_first || self.units.peek().is_none_or(|next| next.range.start > end) {
            return;
        }
        let letters = self.slice(start..self.text.len()).chars().take_while(|it| is_in_word(*it));
        let bytes: usize = letters.take(COMPOUND_BYTES_MAX + 1).map(char::len_utf8).sum();
        if bytes <= COMPOUND_BYTES_MAX {
            self.push_folded(start..start + bytes);
        }
    }
}

impl TokenStream for TermStream<'_> {
    fn advance(&mut self) -> bool {
        loop {
            if let Some((term, end)) = self.pending.pop() {
                (self.token.text, self.token.offset_to) = (term, end);
                return true;
            }
            let Some(unit) = self.units.next() else { return false };
            self.token.position = self.token.position.wrapping_add(1);
            self.token.offset_from = unit.range.start;
            if self.terms.purpose == Purpose::Index {
                self.push_unsplit(&unit);
                self.push_compound(&unit);
            }
            match unit.is_cjk {
                true => self.push_character(&unit),
                false => self.push_word(&unit),
            }
            self.previous = Some(unit);
        }
    }

    fn token(&self) -> &Token {
        &self.token
    }

    fn token_mut(&mut self) -> &mut Token {
        &mut self.token
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the terms, with `|` between those at the same position.
    fn terms(language: Option<Language>, purpose: Purpose, text: &str) -> String {
        let (mut all, mut last) = (String::new(), None);
        Terms::new(language, purpose).token_stream(text).process(&mut |token| {
            all += if last.replace(token.position) == Some(token.position) { "|" } else { " " };
            all += &token.text;
        });
        all.trim_start().to_owned()
    }

    #[test]
    fn the_indexed_terms_are_stable() {
        for (language, text, indexed, queried) in [
            (None, "Straße Mu\u{308}nchen", "strasse munchen", "strasse munchen"),
            (None, "F.C. Porto", "f|fc c|fc porto", "f c porto"),
            (None, "O’Neill - 2-1", "o|oneill neill|oneill 2 1", "o neill 2 1"),
            (None, "FC東京都 山", "fc|fc東京都 東|東京 京|京都 都 山", "fc 東京 京都 山"),
            (None, "ｶﾞﾝ \u{1112}\u{1161}\u{11ab}국", "ガ|ガン ン 한|한국 국", "ガン 한국"),
            (Some(Language::French), "Blessée", "blessee|blesse|bless", "bless"),
            (Some(Language::Turkish), "MAÇI", "maci|mac", "mac"),
        ] {
            assert_eq!(terms(language, Purpose::Index, text), indexed);
            assert_eq!(terms(language, Purpose::Query, text), queried);
        }
    }
}
