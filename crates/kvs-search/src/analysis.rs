//! Text analyzers, which turn field values into indexed terms.

use tantivy::tokenizer::{
    AsciiFoldingFilter, Language, MAX_TOKEN_LEN, RawTokenizer, Stemmer, TextAnalyzer,
    TokenizerManager,
};

use crate::tokenizer::{ToBaseForm, Words, is_in_word};

/// The maximum length of a word in bytes, after case and accent folding.
pub(crate) const WORD_BYTES_MAX: usize = MAX_TOKEN_LEN;
/// The maximum factor by which folding can lengthen a word: `ﷺ` becomes 18 letters.
const GROWTH_MAX: usize = 11;

/// The analyzer for text fields: splits words of any length, and folds case and accents.
pub(crate) const TEXT: &str = "kvs_text_1";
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

/// Returns the name of the stemming analyzer for `language`.
pub(crate) fn stemmed(language: Language) -> String {
    format!("{TEXT}_{}", name(language))
}

/// Returns the lowercase English name of `language`.
pub(crate) fn name(language: Language) -> String {
    format!("{language:?}").to_lowercase()
}

/// Returns all analyzers. tantivy doesn't persist them, so they are registered each time an index is opened.
pub(crate) fn analyzers() -> TokenizerManager {
    let analyzers = TokenizerManager::default();
    analyzers.register(TEXT, words(None));
    analyzers.register(KEYWORD, keyword());
    for language in LANGUAGES {
        analyzers.register(&stemmed(language), words(Some(language)));
    }
    analyzers
}

/// Builds a text analyzer, with stemming if a language is given.
fn words(language: Option<Language>) -> TextAnalyzer {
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
