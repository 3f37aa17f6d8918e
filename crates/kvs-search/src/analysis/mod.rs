//! Text analysis, which turns field values into indexed terms.
//!
//! The analysis is versioned, because a query must be analyzed like the documents. An index keeps the version that it
//! was built with. Version 1 indexes one term per word: the word with case and accents folded, or the stem of that.
//! Version 2 adds further terms at the same positions:
//!
//! | text | version 1 | version 2 adds |
//! |---|---|---|
//! | `Spider-Man` | `spider`, `man` | the compound `spiderman` |
//! | `東京都` | `東京都` | the characters `東`, `京`, `都`, and the bigrams `東京`, `京都` |
//! | `blessée`, in French | `blesse` | the stem of the accented word, `bless`, and the unstemmed `blessee` |

mod normalizer;
mod terms;
mod units;
mod words;

use std::sync::LazyLock;

use tantivy::schema::{FieldType, Schema};
use tantivy::tokenizer::{
    AsciiFoldingFilter, Language, MAX_TOKEN_LEN, RawTokenizer, Stemmer, TextAnalyzer,
    TokenizerManager,
};

use terms::{Purpose, Terms};
use units::Units;
use words::{ToBaseForm, Words};

pub(crate) use normalizer::{Normalizer, Stems};
pub(crate) use words::is_in_word;

/// The maximum length of a word in bytes, after case and accent folding.
pub(crate) const WORD_BYTES_MAX: usize = MAX_TOKEN_LEN;
/// The maximum factor by which folding can lengthen a word: `ﷺ` becomes 18 letters.
const GROWTH_MAX: usize = 11;

/// The analyzer for keyword fields: keeps the value as one term, and folds case and accents.
pub(crate) const KEYWORD: &str = "kvs_keyword_1";

/// The languages that support stemming.
pub const LANGUAGES: [Language; 18] = [
    Language::Arabic,
    Language::Danish,
    Language::Dutch,
    Language::English,
    Language::Finnish,
    Language::French,
    Language::German,
    Language::Greek,
    Language::Hungarian,
    Language::Italian,
    Language::Norwegian,
    Language::Portuguese,
    Language::Romanian,
    Language::Russian,
    Language::Spanish,
    Language::Swedish,
    Language::Tamil,
    Language::Turkish,
];

/// A version of the analysis of text fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Analysis {
    V1 = 1,
    V2 = 2,
}

impl Analysis {
    const ALL: [Self; 2] = [Self::V1, Self::V2];

    /// Returns the version that an index with this schema uses, or `None` if it has no text fields.
    pub(crate) fn of(schema: &Schema) -> Option<Self> {
        schema.fields().find_map(|(_, entry)| {
            let FieldType::Str(options) = entry.field_type() else { return None };
            let used = options.get_indexing_options()?.tokenizer();
            Self::ALL.into_iter().find(|analysis| used.starts_with(&analysis.analyzer(None)))
        })
    }

    /// Returns the name under which a schema refers to the analyzer of a text field.
    pub(crate) fn analyzer(self, language: Option<Language>) -> String {
        let suffix = language.map(|language| format!("_{}", name(language)));
        format!("kvs_text_{}{}", self as u8, suffix.unwrap_or_default())
    }

    /// Splits `text` into the units that take one position each.
    pub(crate) fn units(self, text: &str) -> Units<'_> {
        Units::new(text, self == Self::V2)
    }
}

/// Returns the lowercase English name of `language`.
pub(crate) fn name(language: Language) -> String {
    format!("{language:?}").to_lowercase()
}

/// The analyzers for documents. tantivy doesn't persist them, so they are set each time an index is opened.
pub(crate) static FOR_DOCUMENTS: LazyLock<TokenizerManager> =
    LazyLock::new(|| analyzers(|language| Terms::new(language, Purpose::Index).into()));
/// The analyzers for the words and phrases of a query.
pub(crate) static FOR_PHRASES: LazyLock<TokenizerManager> =
    LazyLock::new(|| analyzers(|language| Terms::new(language, Purpose::Query).into()));
/// The analyzers of version 1, for an index of either version. They produce one term per word, as ranges and fuzzy
/// terms need, and a stem that doesn't depend on accents.
pub(crate) static FOR_WORDS: LazyLock<TokenizerManager> = LazyLock::new(|| analyzers(words));

/// Returns all analyzers, with `v2` building those of version 2.
fn analyzers(v2: impl Fn(Option<Language>) -> TextAnalyzer) -> TokenizerManager {
    let analyzers = TokenizerManager::default();
    analyzers.register(KEYWORD, keyword());
    for language in LANGUAGES.map(Some).into_iter().chain([None]) {
        analyzers.register(&Analysis::V1.analyzer(language), words(language));
        analyzers.register(&Analysis::V2.analyzer(language), v2(language));
    }
    analyzers
}

/// Builds a text analyzer of version 1, with stemming if a language is given.
pub(crate) fn words(language: Option<Language>) -> TextAnalyzer {
    // ASCII folding handles letters that don't decompose, such as `ß`, `ø` and `ł`.
    let words =
        TextAnalyzer::builder(Words::default()).filter(ToBaseForm).filter(AsciiFoldingFilter);
    match language {
        // Fold accents before stemming, so that a word has the same stem with and without them.
        Some(language) => words.filter(Stemmer::new(language)).build(),
        None => words.build(),
    }
}

/// Returns the length of the first word in `text` that is too long to index.
pub(crate) fn too_long(text: &str, language: Option<Language>) -> Option<usize> {
    let mut long = text
        .split(|letter: char| !is_in_word(letter))
        .filter(|word| word.len() > WORD_BYTES_MAX / GROWTH_MAX)
        .peekable();
    long.peek()?;
    let mut analyzer = words(language);
    long.find_map(|word| {
        let mut bytes = 0;
        analyzer.token_stream(word).process(&mut |token| bytes = token.text.len());
        Some(bytes).filter(|bytes| *bytes > WORD_BYTES_MAX)
    })
}

pub(crate) fn keyword() -> TextAnalyzer {
    TextAnalyzer::builder(RawTokenizer::default())
        .filter(ToBaseForm)
        .filter(AsciiFoldingFilter)
        .build()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spellings_of_a_word_fold_to_one_term() {
        for (language, text, expected) in [
            (None, "İstanbul I\u{307}stanbul ISTANBUL", "istanbul istanbul istanbul"),
            (None, "München Mu\u{308}nchen, MUNCHEN", "munchen munchen munchen"),
            (None, "Αθήνα ΑΘΗΝΑ, Πάτρας ΠΑΤΡΑΣ", "αθηνα αθηνα πατρασ πατρασ"),
            (None, "Straße Ødegaard Łódź ﬁn", "strasse odegaard lodz fin"),
            (None, "שָׁלוֹם", "שלום"),
            // Marks that form a different letter are kept, whether composed or decomposed.
            (None, "ガンバ カ\u{3099}ンハ\u{3099} 한국", "ガンバ ガンバ 한국"),
            (None, "Пётр мой мои\u{306}", "петр мой мой"),
            (Some(Language::Russian), "красный красная", "красн красн"),
        ] {
            let mut found = Vec::new();
            words(language).token_stream(text).process(&mut |word| found.push(word.text.clone()));
            assert_eq!(found.join(" "), expected, "{text}");
        }
    }
}
