//! Folds and stems single words.

use icu_normalizer::ComposingNormalizerBorrowed;
use tantivy::tokenizer::{
    AsciiFoldingFilter, Language, RawTokenizer, Stemmer, TokenFilter, TokenStream, Tokenizer,
};

use super::words::base_form;

const NFKC: ComposingNormalizerBorrowed<'static> = ComposingNormalizerBorrowed::new_nfkc();

/// A token filter, applied to one word.
type Filter<F> = <F as TokenFilter>::Tokenizer<RawTokenizer>;

/// Computes the forms under which a word is indexed.
#[derive(Clone)]
pub(crate) struct Normalizer {
    ascii: Filter<AsciiFoldingFilter>,
    stemmer: Option<(Language, Filter<Stemmer>)>,
}

/// The stems of a word, with case and accents folded.
pub(crate) struct Stems {
    /// The stem of the word as written. Stemmers recognize endings by their accents: `blessée` becomes `bless`.
    pub(crate) written: String,
    /// The stem of the folded word, which is the same whether or not the accents were typed: `blesse`.
    pub(crate) folded: String,
}

impl Normalizer {
    pub(crate) fn new(language: Option<Language>) -> Self {
        let stemmer = |language| Stemmer::new(language).transform(RawTokenizer::default());
        Self {
            ascii: AsciiFoldingFilter.transform(RawTokenizer::default()),
            stemmer: language.map(|language| (language, stemmer(language))),
        }
    }

    /// Folds the case and accents of `word`.
    pub(crate) fn fold(&mut self, word: &str) -> String {
        match word.is_ascii() {
            true => word.to_ascii_lowercase(),
            false => apply(&mut self.ascii, &base_form(word)),
        }
    }

    /// Returns the stems of `word`, or `None` without a language.
    pub(crate) fn stems(&mut self, word: &str) -> Option<Stems> {
        let language = self.stemmer.as_ref()?.0;
        let (lowercase, folded) = (lowercase(word, language), self.fold(word));
        let (_, stemmer) = self.stemmer.as_mut()?;
        let written = (lowercase != folded).then(|| apply(stemmer, &lowercase));
        let folded = apply(stemmer, &folded);
        let written = written.map_or_else(|| folded.clone(), |stem| self.fold(&stem));
        Some(Stems { written, folded })
    }
}

/// Returns the form that stemmers expect: lowercase, with composed accents.
fn lowercase(word: &str, language: Language) -> String {
    let word = NFKC.normalize(word);
    match language {
        Language::Turkish => word.replace('I', "ı").replace('İ', "i").to_lowercase(),
        _ => word.to_lowercase(),
    }
}

fn apply(filter: &mut impl Tokenizer, word: &str) -> String {
    filter.token_stream(word).next().map(|token| token.text.clone()).unwrap_or_default()
}
