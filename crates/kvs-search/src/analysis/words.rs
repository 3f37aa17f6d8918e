//! The word tokenizer of analysis version 1, and case and accent folding.

use icu_normalizer::properties::CanonicalCombiningClassMapBorrowed;
use icu_normalizer::{ComposingNormalizerBorrowed, DecomposingNormalizerBorrowed};
use tantivy::tokenizer::{Token, TokenFilter, TokenStream, Tokenizer};

/// Each character's canonical combining class, which is 0 unless it is a combining mark.
const MARKS: CanonicalCombiningClassMapBorrowed<'static> =
    CanonicalCombiningClassMapBorrowed::new();
const NFKD: DecomposingNormalizerBorrowed<'static> = DecomposingNormalizerBorrowed::new_nfkd();
const NFC: ComposingNormalizerBorrowed<'static> = ComposingNormalizerBorrowed::new_nfc();

/// Returns whether a character is part of a word: a letter, a digit or a combining mark.
pub(crate) fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || MARKS.get_u8(letter) != 0
}

/// Returns whether a character is an optional mark: an accent, or a Hebrew or Arabic vowel. Other marks form a
/// different letter, as in `が`.
fn is_accent(letter: char) -> bool {
    matches!(MARKS.get_u8(letter), 1 | 10..=36 | 200..)
}

/// Folds the case and accents of a word.
pub(super) fn base_form(word: &str) -> String {
    let mut before = None;
    let letters = NFKD.normalize_iter(word.chars()).filter(|letter| {
        // Keep `й`: it is a separate letter, and the Russian stemmer needs it to recognize endings.
        let is_short_i = matches!((before, *letter), (Some('и' | 'И'), '\u{306}'));
        before = Some(*letter);
        is_short_i || !is_accent(*letter)
    });
    let letters = letters.flat_map(char::to_lowercase);
    let letters = letters.map(|letter| if letter == 'ς' { 'σ' } else { letter });
    NFC.normalize_iter(letters).collect()
}

/// A tokenizer that splits text into words.
#[derive(Clone, Default)]
pub(crate) struct Words(Token);

/// The token stream of one text.
pub(crate) struct WordStream<'a> {
    text: &'a str,
    at: usize,
    word: &'a mut Token,
}

impl Tokenizer for Words {
    type TokenStream<'a> = WordStream<'a>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> WordStream<'a> {
        self.0.reset();
        WordStream { text, at: 0, word: &mut self.0 }
    }
}

impl TokenStream for WordStream<'_> {
    fn advance(&mut self) -> bool {
        let rest = self.text.get(self.at..).unwrap_or_default();
        let Some(start) = rest.find(char::is_alphanumeric) else { return false };
        let rest = rest.get(start..).unwrap_or_default();
        let length = rest.find(|letter: char| !is_in_word(letter)).unwrap_or(rest.len());
        let from = self.at + start;
        self.at = from + length;
        self.word.text.clear();
        self.word.text.push_str(rest.get(..length).unwrap_or_default());
        (self.word.offset_from, self.word.offset_to) = (from, self.at);
        self.word.position = self.word.position.wrapping_add(1);
        true
    }

    fn token(&self) -> &Token {
        self.word
    }

    fn token_mut(&mut self) -> &mut Token {
        self.word
    }
}

/// A token filter that folds case and accents.
pub(crate) struct ToBaseForm;

/// A tokenizer or token stream wrapped by [`ToBaseForm`].
#[derive(Clone)]
pub(crate) struct InBaseForm<T>(T);

impl TokenFilter for ToBaseForm {
    type Tokenizer<T: Tokenizer> = InBaseForm<T>;

    fn transform<T: Tokenizer>(self, words: T) -> InBaseForm<T> {
        InBaseForm(words)
    }
}

impl<T: Tokenizer> Tokenizer for InBaseForm<T> {
    type TokenStream<'a> = InBaseForm<T::TokenStream<'a>>;

    fn token_stream<'a>(&'a mut self, text: &'a str) -> InBaseForm<T::TokenStream<'a>> {
        InBaseForm(self.0.token_stream(text))
    }
}

impl<T: TokenStream> TokenStream for InBaseForm<T> {
    fn advance(&mut self) -> bool {
        if !self.0.advance() {
            return false;
        }
        let word = &mut self.0.token_mut().text;
        if word.is_ascii() {
            word.make_ascii_lowercase();
        } else {
            *word = base_form(word);
        }
        true
    }

    fn token(&self) -> &Token {
        self.0.token()
    }

    fn token_mut(&mut self) -> &mut Token {
        self.0.token_mut()
    }
}
