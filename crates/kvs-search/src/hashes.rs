//! The schema of an index of hashes, as in RediSearch's `FT.CREATE`.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Number, Value as Json};
use tantivy::tokenizer::Language;

use crate::error::{Result, SearchError};
use crate::fields::Fields;

/// The internal field for a hash's expiry time, in milliseconds since the Unix epoch.
pub(crate) const EXPIRY_FIELD: &str = "hash.ends";
/// Text attributes sort by this many leading characters.
const ORDERED_LETTERS: usize = 256;

/// RediSearch's default stop words.
const STOP_WORDS: [&str; 33] = [
    "a", "is", "the", "an", "and", "are", "as", "at", "be", "but", "by", "for", "if", "in", "into",
    "it", "no", "not", "of", "on", "or", "such", "that", "their", "then", "there", "these", "they",
    "this", "to", "was", "will", "with",
];

/// The schema of an index of hashes: which hashes it follows, and which of their fields it indexes.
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
    /// Whether hashes that existed before the index are indexed too (the initial scan).
    finds_earlier: bool,
}

/// An indexed field of a hash.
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

    /// Creates a full-text attribute, with stemming.
    pub fn text(field: impl Into<String>) -> Self {
        Self::new(field, AttributeKind::Text { weight: 1.0, is_stemmed: true })
    }

    /// Creates an attribute of comma-separated tags, each of which matches only as a whole.
    pub fn tag(field: impl Into<String>) -> Self {
        Self::new(field, AttributeKind::Tag { separator: ',' })
    }

    /// Creates a numeric attribute.
    pub fn numeric(field: impl Into<String>) -> Self {
        Self::new(field, AttributeKind::Numeric)
    }

    /// Sets the name that queries use, if it differs from the field's name.
    #[must_use]
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Multiplies the score of matches in a text attribute.
    #[must_use]
    pub fn weight(mut self, by: f64) -> Self {
        if let AttributeKind::Text { weight, .. } = &mut self.kind {
            *weight = by;
        }
        self
    }

    /// Disables stemming for a text attribute.
    #[must_use]
    pub fn unstemmed(mut self) -> Self {
        if let AttributeKind::Text { is_stemmed, .. } = &mut self.kind {
            *is_stemmed = false;
        }
        self
    }

    /// Sets the separator of a tag attribute.
    #[must_use]
    pub fn separator(mut self, between: char) -> Self {
        if let AttributeKind::Tag { separator } = &mut self.kind {
            *separator = between;
        }
        self
    }

    /// Allows sorting by a text attribute. Tag and numeric attributes are always sortable.
    #[must_use]
    pub fn sortable(self) -> Self {
        Self { is_sortable: true, ..self }
    }

    /// Returns the name of the hash field.
    pub fn field(&self) -> &str {
        &self.field
    }

    /// Returns the name that queries use.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the attribute's type, as RediSearch names it.
    pub fn kind_name(&self) -> &'static str {
        match self.kind {
            AttributeKind::Text { .. } => "TEXT",
            AttributeKind::Tag { .. } => "TAG",
            AttributeKind::Numeric => "NUMERIC",
        }
    }

    /// Returns the options that have values, as RediSearch names them.
    pub fn options(&self) -> Vec<(&'static str, String)> {
        match self.kind {
            AttributeKind::Text { weight, .. } => vec![("WEIGHT", weight.to_string())],
            AttributeKind::Tag { separator } => vec![("SEPARATOR", separator.to_string())],
            AttributeKind::Numeric => Vec::new(),
        }
    }

    /// Returns the flags that are set, as RediSearch names them.
    pub fn flags(&self) -> Vec<&'static str> {
        let is_unstemmed = matches!(self.kind, AttributeKind::Text { is_stemmed: false, .. });
        let flags = [("SORTABLE", self.is_sortable), ("NOSTEM", is_unstemmed)];
        flags.into_iter().filter(|(_, is_set)| *is_set).map(|(flag, _)| flag).collect()
    }

    /// Returns the internal field for the stemmed words, if the attribute is stemmed.
    pub(crate) fn stems(&self) -> Option<String> {
        let is_stemmed = matches!(self.kind, AttributeKind::Text { is_stemmed: true, .. });
        is_stemmed.then(|| format!("{}.stem", self.name))
    }

    /// Returns the internal field to sort by, if the attribute is sortable.
    pub(crate) fn order(&self) -> Option<String> {
        match self.kind {
            AttributeKind::Text { .. } => self.is_sortable.then(|| format!("{}.order", self.name)),
            AttributeKind::Tag { .. } | AttributeKind::Numeric => Some(self.name.clone()),
        }
    }

    /// Adds the indexed forms of `value` to `document`.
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
            // A value that isn't a number stays a string, so the hash is rejected like any other invalid document.
            AttributeKind::Numeric => {
                let number = text.trim().parse().ok().and_then(Number::from_f64);
                number.map_or_else(|| text.into(), Json::Number)
            }
        };
        document.insert(self.name.clone(), value);
    }
}

impl HashSchema {
    /// Creates a schema for the hashes whose names start with one of `prefixes`, or for all hashes if there are none.
    pub fn new(prefixes: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let mut prefixes: Vec<String> = prefixes.into_iter().map(Into::into).collect();
        if prefixes.is_empty() {
            prefixes.push(String::new());
        }
        let (attributes, language) = (Vec::new(), Language::English);
        Self { prefixes, attributes, language, stop_words: None, finds_earlier: true }
    }

    /// Adds an attribute.
    #[must_use]
    pub fn with(mut self, attribute: Attribute) -> Self {
        self.attributes.push(attribute);
        self
    }

    /// Sets the stemming language. The default is English.
    #[must_use]
    pub fn language(self, language: Language) -> Self {
        Self { language, ..self }
    }

    /// Sets the stop words, which a query ignores unless it has no other words.
    #[must_use]
    pub fn stop_words(self, words: impl IntoIterator<Item = impl Into<String>>) -> Self {
        let words = words.into_iter().map(|word| word.into().to_lowercase());
        Self { stop_words: Some(words.collect()), ..self }
    }

    /// Skips the initial scan: an existing hash is indexed only when it next changes.
    #[must_use]
    pub fn only_later(self) -> Self {
        Self { finds_earlier: false, ..self }
    }

    /// Undoes [`only_later`](Self::only_later).
    pub(crate) fn finding_earlier(self) -> Self {
        Self { finds_earlier: true, ..self }
    }

    /// Returns the name prefixes of the followed hashes.
    pub fn prefixes(&self) -> &[String] {
        &self.prefixes
    }

    /// Returns the attributes.
    pub fn attributes(&self) -> &[Attribute] {
        &self.attributes
    }

    /// Returns whether hashes that existed before the index are indexed.
    pub fn finds_earlier(&self) -> bool {
        self.finds_earlier
    }

    /// Returns whether `word` is a stop word.
    pub(crate) fn is_stop_word(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        match &self.stop_words {
            Some(words) => words.contains(&word),
            None => STOP_WORDS.contains(&word.as_str()),
        }
    }

    /// Returns the fields of the underlying index.
    ///
    /// # Errors
    /// Fails with [`SearchError::Field`] if two fields have the same name, or if a weight is negative or not finite.
    pub(crate) fn fields(&self) -> Result<Fields> {
        let (mut fields, mut names) =
            (Fields::new().integer(EXPIRY_FIELD), BTreeSet::from([EXPIRY_FIELD.into()]));
        for attribute in &self.attributes {
            let name = attribute.name.clone();
            let (stems, order) = (attribute.stems(), attribute.order());
            for name in BTreeSet::from_iter([Some(name.clone()), stems.clone(), order.clone()]) {
                if let Some(name) = name.filter(|name| !names.insert(name.clone())) {
                    let problem = "the name is already in use".to_owned();
                    return Err(SearchError::Field { name, problem });
                }
            }
            fields = match attribute.kind {
                AttributeKind::Text { weight, .. } if !(weight.is_finite() && weight >= 0.0) => {
                    let problem =
                        format!("the weight must be a finite, non-negative number, not {weight}");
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

    /// Builds the JSON document for a hash, from the values of its attributes and its expiry time.
    pub fn document(&self, values: Vec<Option<Vec<u8>>>, end_ms: Option<u64>) -> String {
        let mut document = Map::new();
        if let Some(end_ms) = end_ms.and_then(|end_ms| i64::try_from(end_ms).ok()) {
            document.insert(EXPIRY_FIELD.to_owned(), end_ms.into());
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
    fn a_hash_document_has_all_indexed_fields() {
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
        // The indexer rejects and logs this document later.
        let many = vec![None, None, None, Some(b"many".to_vec())];
        assert_eq!(schema().document(many, None), r#"{"goals":"many"}"#);
    }

    #[test]
    fn index_field_names_are_unique() {
        let fields = schema().fields().unwrap().to_string();
        let expected = "goals: number, hash.ends: integer, name: text, name.order: keyword, \
                        name.stem: text in english, note: text, team: keyword";
        assert_eq!(fields, expected);
        for name in ["team", "name.stem", EXPIRY_FIELD] {
            let error = schema().with(Attribute::tag("other").named(name)).fields().unwrap_err();
            assert!(matches!(&error, SearchError::Field { name: it, .. } if it == name), "{error}");
        }
    }
}
