//! Parses the field definitions of a search index.

use std::collections::HashMap;

use kvs::search::{Fields, LANGUAGES, Language};

/// How a field is indexed.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Kind {
    /// By its words. The field may name their language, as in `report:english`.
    Text,
    /// As a whole.
    Keyword,
    /// As a whole number.
    Integer,
    /// As a number with or without a fraction.
    Number,
}

/// The fields of an index.
///
/// # Errors
/// A language that isn't known, and a field that is to be of two kinds.
pub(crate) fn fields(said: impl IntoIterator<Item = (Kind, String)>) -> Result<Fields, String> {
    let (mut fields, mut kinds) = (Fields::new(), HashMap::new());
    for (kind, said) in said {
        let (name, language) = match said.split_once(':').filter(|_| kind == Kind::Text) {
            Some((name, language)) => (name.to_owned(), Some(self::language(language)?)),
            None => (said, None),
        };
        if kinds.insert(name.clone(), kind).is_some_and(|other| other != kind) {
            return Err(format!(
                "{name:?} is there twice: a field is one of text, keyword, integer and number"
            ));
        }
        fields = match (kind, language) {
            (Kind::Text, Some(language)) => fields.text_in(name, language),
            (Kind::Text, None) => fields.text(name),
            (Kind::Keyword, _) => fields.keyword(name),
            (Kind::Integer, _) => fields.integer(name),
            (Kind::Number, _) => fields.number(name),
        };
    }
    Ok(fields)
}

/// A language by its name.
///
/// # Errors
/// It isn't known.
pub(crate) fn language(name: &str) -> Result<Language, String> {
    let known = LANGUAGES.map(|language| format!("{language:?}").to_lowercase());
    let found = known.iter().zip(LANGUAGES).find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, language)| language).ok_or_else(|| {
        format!("the language {name:?} is not known; there are {}", known.join(", "))
    })
}
