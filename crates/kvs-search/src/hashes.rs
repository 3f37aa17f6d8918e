//! Indexes of hashes: which ones they follow, and by which fields these are found.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Number, Value as Json};
use tantivy::tokenizer::Language;

use crate::error::{Result, SearchError};
use crate::fields::Fields;

/// When a hash ends, in milliseconds since 1970 UTC.
pub(crate) const ENDS: &str = "hash.ends";
/// Texts are in an order by so many of their first letters.
const ORDERED_LETTERS: usize = 256;

/// What RediSearch doesn't look for, unless an index says otherwise.
const STOP_WORDS: [&str; 33] = [
    "a", "is", "the", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into",
    "it", "no", "not", "of", "on", "or", "such", "that", "their", "then", "there", "these", "they",
    "this", "to", "was", "will", "with",
];

/// Which hashes an index follows, and by which of their fields it finds them.
///
/// ```
/// use kvs_search::{Attribute, HashSchema};
///
/// let schema = HashSchema::new(["player:"])
///     .with(Attribute::text("name").weight(2.0))
///     .with(Attribute::tag("teams").separator(';').named("team"))
///     .with(Attribute::numeric("goals"));
/// assert_eq!(schema.attributes()[1].name(), "team");
/// ```
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct HashSchema {
    prefixes: Vec<String>,
    attributes: Vec<Attribute>,
    language: Language,
    stop_words: Option<Vec<String>>,
    /// Whether it finds hashes that were there before it, and not changed since.
    finds_earlier: bool,
}

/// A field of hashes by which an index finds them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Attribute {
    field: String,
    name: String,
    pub(crate) kind: AttributeKind,
    is_sortable: bool,
}

/// How an attribute is indexed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum AttributeKind {
    Text { weight: f64, is_stemmed: bool },
    Tag { separator: char },
    Numeric,
}

impl Attribute {
    fn new(field: impl Into<String>, kind: AttributeKind) -> Self {
        let field = field.into();
        Self { name: field.clone(), field, kind, is_sortable: false }
    }

    /// A field that is found by its words, and by others with the same stems.
    pub fn text(field: impl Into<String>) -> Self {
        Self::new(field, AttributeKind::Text { weight: 1.0, is_stemmed: true })
    }

    /// A field with tags between commas, each of which is found as a whole.
    pub fn tag(field: impl Into<String>) -> Self {
        Self::new(field, AttributeKind::Tag { separator: ',' })
    }

    /// A field that holds a number.
    pub fn numeric(field: impl Into<String>) -> Self {
        Self::new(field, AttributeKind::Numeric)
    }

    /// Has another name in queries than the field has.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Its words count so many times as much.
    #[must_use]
    pub fn weight(mut self, by: f64) -> Self {
        if let AttributeKind::Text { weight, .. } = &mut self.kind {
            *weight = by;
        }
        self
    }

    /// Finds words only as they are.
    #[must_use]
    pub fn unstemmed(mut self) -> Self {
        if let AttributeKind::Text { is_stemmed, .. } = &mut self.kind {
            *is_stemmed = false;
        }
        self
    }

    /// What is between tags.
    #[must_use]
    pub fn separator(mut self, between: char) -> Self {
        if let AttributeKind::Tag { separator } = &mut self.kind {
            *separator = between;
        }
        self
    }

    /// Lets hashes be sorted by a text. By tags and numbers they always can be.
    #[must_use]
    pub fn sortable(self) -> Self {
        Self { is_sortable: true, ..self }
    }

    /// The field of the hashes.
    pub fn field(&self) -> &str {
        &self.field
    }

    /// Its name in queries.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// What RediSearch calls its type.
    pub fn kind_name(&self) -> &'static str {
        match self.kind {
            AttributeKind::Text { .. } => "TEXT",
            AttributeKind::Tag { .. } => "TAG",
            AttributeKind::Numeric => "NUMERIC",
        }
    }

    /// What RediSearch calls the options that have values, each with its value.
    pub fn options(&self) -> Vec<(&'static str, String)> {
        match self.kind {
            AttributeKind::Text { weight, .. } => vec![("WEIGHT", weight.to_string())],
            AttributeKind::Tag { separator } => vec![("SEPARATOR", separator.to_string())],
            AttributeKind::Numeric => Vec::new(),
        }
    }

    /// What RediSearch calls the other options that are set.
    pub fn flags(&self) -> Vec<&'static str> {
        let is_unstemmed = matches!(self.kind, AttributeKind::Text { is_stemmed: false, .. });
        let flags = [("SORTABLE", self.is_sortable), ("NOSTEM", is_unstemmed)];
        flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).collect()
    }

    /// The index's field of the words' stems, if it has one.
    pub(crate) fn stems(&self) -> Option<String> {
        let is_stemmed = matches!(self.kind, AttributeKind::Text { is_stemmed: true, .. });
        is_stemmed.then(|| format!("{}.stem", self.name))
    }

    /// The index's field by which hashes are sorted, if they can be.
    pub(crate) fn order(&self) -> Option<String> {
        match self.kind {
            AttributeKind::Text { .. } => self.is_sortable.then(|| format!("{}.order", self.name)),
            AttributeKind::Tag { .. } | AttributeKind::Numeric => Some(self.name.clone()),
        }
    }

    /// Adds what is indexed of a value.
    fn add(&self, value: &[u8], document: &mut Map<String, Json>) {
        let text = String::from_utf8_lossy(value);
        let value = match self.kind {
            AttributeKind::Text { .. } => {
                if let Some(stems) = self.stems() {
                    document.insert(stems, text.clone().into());
                }
                if let Some(order) = self.order() {
                    let beginning: String = text.chars().take(ORDERED_LETTERS).collect();
                    document.insert(order, beginning.into());
                }
                text.into()
            }
            AttributeKind::Tag { separator } => {
                let tags = text.split(separator).map(str::trim).filter(|tag| !tag.is_empty());
                tags.collect()
            }
            // What is no number keeps the hash from being indexed, as with any other document.
            AttributeKind::Numeric => {
                let number = text.trim().parse().ok().and_then(Number::from_f64);
                number.map_or_else(|| text.into(), Json::Number)
            }
        };
        document.insert(self.name.clone(), value);
    }
}

impl HashSchema {
    /// The hashes whose names begin with one of these; all if there are none.
    pub fn new(prefixes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let mut prefixes: Vec<String> = prefixes.into_iter().map(Into::into).collect();
        if prefixes.is_empty() {
            prefixes.push(String::new());
        }
        let (attributes, language) = (Vec::new(), Language::English);
        Self { prefixes, attributes, language, stop_words: None, finds_earlier: true }
    }

    /// Finds them by one more field.
    #[must_use]
    pub fn with(mut self, attribute: Attribute) -> Self {
        self.attributes.push(attribute);
        self
    }

    /// The language of the texts, English unless it is said.
    #[must_use]
    pub fn language(self, language: Language) -> Self {
        Self { language, ..self }
    }

    /// The words that queries leave out, unless they have no others.
    #[must_use]
    pub fn stop_words(self, words: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let words = words.into_iter().map(|word| word.into().to_lowercase());
        Self { stop_words: Some(words.collect()), ..self }
    }

    /// Finds hashes that are there already only once they are changed.
    #[must_use]
    pub fn only_later(self) -> Self {
        Self { finds_earlier: false, ..self }
    }

    /// Undoes [`only_later`](Self::only_later).
    pub(crate) fn finding_earlier(self) -> Self {
        Self { finds_earlier: true, ..self }
    }

    /// What the names of the hashes begin with.
    pub fn prefixes(&self) -> &[String] {
        &self.prefixes
    }

    /// The fields by which they are found.
    pub fn attributes(&self) -> &[Attribute] {
        &self.attributes
    }

    /// Whether it finds hashes that were there before it.
    pub fn finds_earlier(&self) -> bool {
        self.finds_earlier
    }

    /// Whether queries leave out this word.
    pub(crate) fn is_stop_word(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        match &self.stop_words {
            Some(words) => words.contains(&word),
            None => STOP_WORDS.contains(&word.as_str()),
        }
    }

    /// The fields of the index.
    ///
    /// # Errors
    /// [`SearchError::Field`] if two of them would have the same name, or a weight is no number.
    pub(crate) fn fields(&self) -> Result<Fields> {
        let (mut fields, mut names) = (Fields::new().integer(ENDS), BTreeSet::from([ENDS.into()]));
        for attribute in &self.attributes {
            let name = attribute.name.clone();
            let (stems, order) = (attribute.stems(), attribute.order());
            for name in BTreeSet::from_iter([Some(name.clone()), stems.clone(), order.clone()]) {
                if let Some(name) = name.filter(|name| !names.insert(name.clone())) {
                    let problem = "another one has this name".to_owned();
                    return Err(SearchError::Field { name, problem });
                }
            }
            fields = match attribute.kind {
                AttributeKind::Text { weight, .. } if !(weight.is_finite() && weight >= 0.0) => {
                    let problem = format!("its weight is {weight}, not a number from 0 on");
                    return Err(SearchError::Field { name, problem });
                }
                AttributeKind::Text { .. } => {
                    let fields = match stems {
                        Some(stems) => fields.text(name).text_in(stems, self.language),
                        None => fields.text(name),
                    };
                    order.map_or(fields.clone(), |order| fields.keyword(order))
                }
                AttributeKind::Tag { .. } => fields.keyword(name),
                AttributeKind::Numeric => fields.number(name),
            };
        }
        Ok(fields)
    }

    /// What is indexed of a hash: the values of its attributes, and when it ends.
    pub fn document(&self, values: Vec<Option<Vec<u8>>>, end_ms: Option<u64>) -> String {
        let mut document = Map::new();
        if let Some(end_ms) = end_ms.and_then(|end_ms| i64::try_from(end_ms).ok()) {
            document.insert(ENDS.to_owned(), end_ms.into());
        }
        for (attribute, value) in self.attributes.iter().zip(values) {
            if let Some(value) = value {
                attribute.add(&value, &mut document);
            }
        }
        Json::Object(document).to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schema() -> HashSchema {
        HashSchema::new(["p:"])
            .with(Attribute::text("name").sortable())
            .with(Attribute::text("note").unstemmed())
            .with(Attribute::tag("teams").separator(';').named("team"))
            .with(Attribute::numeric("goals"))
    }

    #[test]
    fn a_document_has_what_is_looked_for() {
        let values = ["Bukayo Saka", "", "Arsenal; England ;", " 58.50"];
        let values = values.map(|value| Some(value.as_bytes().to_vec()));
        let document: Json =
            serde_json::from_str(&schema().document(values.into(), Some(7))).unwrap();
        let expected = serde_json::json!({
            "name": "Bukayo Saka", "name.stem": "Bukayo Saka", "name.order": "Bukayo Saka",
            "note": "", "team": ["Arsenal", "England"], "goals": 58.5, "hash.ends": 7,
        });
        assert_eq!(document, expected);
        assert_eq!(schema().document(vec![None; 4], None), "{}");
        // It can't be indexed, which is told elsewhere.
        let many = vec![None, None, None, Some(b"many".to_vec())];
        assert_eq!(schema().document(many, None), r#"{"goals":"many"}"#);
    }

    #[test]
    fn each_field_of_the_index_has_a_name_of_its_own() {
        let fields = schema().fields().unwrap().to_string();
        let expected = "goals: number, hash.ends: integer, name: text, name.order: keyword, \
                        name.stem: text in english, note: text, team: keyword";
        assert_eq!(fields, expected);
        for name in ["team", "name.stem", ENDS] {
            let error = schema().with(Attribute::tag("other").named(name)).fields().unwrap_err();
            assert!(matches!(&error, SearchError::Field { name: it, .. } if it == name), "{error}");
        }
    }
}
