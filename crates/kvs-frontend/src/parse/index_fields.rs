//! Parses the field definitions of a search index.

use std::collections::HashMap;

use kvs::search::{Fields, LANGUAGES, Language};

/// How a field is indexed.
#[derive(Clone, Copy, PartialEq)]
pub enum Kind {
    /// Split into words. The definition may name a language for stemming, such as `report:english`.
    Text,
    /// Matched only on its exact value.
    Keyword,
    /// An integer.
    Integer,
    /// A floating-point number.
    Number,
}

/// Builds the schema of an index from field definitions.
///
/// # Errors
/// Fails if a language is unknown, or if a field is given two different kinds.
pub fn fields(definitions: impl IntoIterator<Item = (Kind, String)>) -> Result<Fields, String> {
    let (mut fields, mut kinds) = (Fields::new(), HashMap::new());
    for (kind, definition) in definitions {
        let (name, language) = match definition.split_once(':').filter(|_| kind == Kind::Text) {
            Some((name, language)) => (name.to_owned(), Some(self::language(language)?)),
            None => (definition, None),
        };
        if kinds.insert(name.clone(), kind).is_some_and(|other| other != kind) {
            return Err(format!(
                "{name:?} is listed twice; a field must be exactly one of text, keyword, integer and number"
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

/// Looks up a stemming language by name, ignoring case.
///
/// # Errors
/// Returns a message that lists the supported languages.
pub fn language(name: &str) -> Result<Language, String> {
    let known = LANGUAGES.map(|language| format!("{language:?}").to_lowercase());
    let found = known.iter().zip(LANGUAGES).find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, language)| language).ok_or_else(|| {
        format!("unknown language {name:?}; supported languages: {}", known.join(", "))
    })
}
