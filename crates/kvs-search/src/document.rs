//! Converts keyed JSON documents into tantivy documents.

use std::borrow::{Borrow, Cow};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tantivy::schema::{Field, Schema, Value};
use tantivy::{TantivyDocument, Term};

use crate::analysis::{Analysis, WORD_BYTES_MAX, too_long};
use crate::error::{Result, SearchError};
use crate::fields::{Fields, KEY, Kind, RECORD, lengths_field};
use crate::skipped;

/// The maximum length of a document key, in bytes.
pub const KEY_BYTES_MAX: usize = 1_024;
/// The maximum size of a document as JSON, in bytes.
pub const DOCUMENT_BYTES_MAX: usize = 8 << 20;
/// The maximum length of a keyword, in bytes.
pub const KEYWORD_BYTES_MAX: usize = 8 << 10;

/// A change to one document.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Change {
    /// Inserts the JSON document, replacing any with the same key.
    Put { key: String, record: String },
    /// Deletes the document with this key.
    Delete { key: String },
    /// Deletes the document with this key, and counts its record as [skipped](crate::skipped).
    Skip { key: String },
}

impl Change {
    /// Validates and encodes a put.
    pub(crate) fn put<T: Serialize>(key: String, document: &T) -> Result<Self> {
        let refused = |problem: String| SearchError::Document { key: key.clone(), problem };
        check_key(&key)?;
        let record = serde_json::to_string(document).map_err(|error| refused(error.to_string()))?;
        if !record.starts_with('{') {
            return Err(refused("it is not a JSON object".to_owned()));
        }
        if record.len() > DOCUMENT_BYTES_MAX {
            let length = record.len();
            return Err(refused(format!(
                "its JSON is {length} bytes long, the limit is {DOCUMENT_BYTES_MAX}"
            )));
        }
        Ok(Self::Put { key, record })
    }

    pub(crate) fn delete(key: String) -> Result<Self> {
        check_key(&key)?;
        Ok(Self::Delete { key })
    }

    pub(crate) fn key(&self) -> &str {
        let (Self::Put { key, .. } | Self::Delete { key } | Self::Skip { key }) = self;
        key
    }

    /// Returns an upper bound on the encoded size.
    pub(crate) fn bytes(&self) -> usize {
        const HEAD_BYTES: usize = 8;
        match self {
            Self::Put { key, record } => HEAD_BYTES + key.len() + record.len(),
            Self::Delete { key } | Self::Skip { key } => HEAD_BYTES + key.len(),
        }
    }

    /// Like [`apply`](Self::apply), but lenient, for table records and hashes, which the index can't reject. Skips a
    /// record that can't be indexed, or just a word that is too long, and logs a warning that names `index`.
    pub(crate) fn apply_lenient(
        &self,
        handles: &FieldHandles,
        index: &str,
        table: Option<&str>,
    ) -> Result<(Term, Option<TantivyDocument>)> {
        let on_long_word = |word: SearchError| {
            tracing::warn!(index, table, error = %word, "skipped a word that is too long to index");
            Ok(())
        };
        let skip = |record| {
            let marker = skipped::marker(handles, self.key(), record);
            Ok((Term::from_field_text(handles.key, self.key()), Some(marker)))
        };
        match (self, self.make(handles, true, on_long_word)) {
            (Self::Skip { .. }, _) => skip(""),
            (Self::Put { key, record }, _) if skipped::is_marker(key) => skip(record),
            (Self::Put { record, .. }, Err(error)) => {
                tracing::warn!(index, table, %error, "skipped a record that can't be indexed");
                skip(record)
            }
            (_, made) => made,
        }
    }

    /// Returns the term to delete and the document to add, if any.
    pub(crate) fn apply(&self, handles: &FieldHandles) -> Result<(Term, Option<TantivyDocument>)> {
        self.make(handles, false, Err)
    }

    /// Like [`apply`](Self::apply), and calls `on_long_word` for words that are too long, which tantivy drops silently.
    fn make(
        &self,
        handles: &FieldHandles,
        parses_numbers: bool,
        on_long_word: impl Fn(SearchError) -> Result<()>,
    ) -> Result<(Term, Option<TantivyDocument>)> {
        match self {
            Self::Delete { key } | Self::Skip { key } => {
                Ok((Term::from_field_text(handles.key, key), None))
            }
            Self::Put { key, record } => {
                let refused = |problem| SearchError::Document { key: key.clone(), problem };
                let object: Json =
                    serde_json::from_str(record).map_err(|error| refused(error.to_string()))?;
                let mut document = TantivyDocument::new();
                document.add_text(handles.key, key);
                document.add_bytes(handles.record, record.as_bytes());
                for (name, kind, field) in &handles.fields {
                    if let Some(value) = member(&object, name) {
                        let number = parses_numbers.then(|| parse_number(*kind, &value)).flatten();
                        let value = number.map_or(value, Cow::Owned);
                        if let Some(bytes) = long_word(*kind, &value) {
                            let problem = format!(
                                "{name}: a word has {bytes} bytes, the limit is {WORD_BYTES_MAX}"
                            );
                            on_long_word(refused(problem))?;
                        }
                        add(&mut document, *field, *kind, &value)
                            .map_err(|problem| refused(format!("{name}: {problem}")))?;
                    }
                }
                handles.add_lengths(&mut document);
                Ok((Term::from_field_text(handles.key, key), Some(document)))
            }
        }
    }
}

/// Encodes documents as put changes.
pub(crate) fn changes<T: Serialize, K: Into<String>, D: Borrow<T>>(
    documents: impl IntoIterator<Item = (K, D)>,
) -> Result<Vec<Change>> {
    let put = |(key, document): (K, D)| Change::put(key.into(), document.borrow());
    documents.into_iter().map(put).collect()
}

/// The tantivy handles of an index's fields.
#[derive(Clone)]
pub(crate) struct FieldHandles {
    pub(crate) key: Field,
    pub(crate) record: Field,
    pub(crate) fields: Vec<(String, Kind, Field)>,
    /// Each text field whose lengths are stored, with the field that stores them.
    lengths: Vec<(Field, Field)>,
}

impl FieldHandles {
    pub(crate) fn new(fields: &Fields, schema: &Schema) -> Result<Self> {
        let field = |name: &str| schema.get_field(name);
        let fields = fields.iter().map(|(name, kind)| Ok((name.to_owned(), kind, field(name)?)));
        let lengths = |(text, _)| Some((text, field(&lengths_field(text)).ok()?));
        Ok(Self {
            key: field(KEY)?,
            record: field(RECORD)?,
            fields: fields.collect::<Result<_>>()?,
            lengths: schema.fields().filter_map(lengths).collect(),
        })
    }

    /// Adds the length of each text value, by which a text search recognizes the match of a whole value.
    fn add_lengths(&self, document: &mut TantivyDocument) {
        /// Ranking looks at the first 64 positions only, so longer values needn't be told apart.
        const LENGTH_MAX: usize = 65;
        for (text, lengths) in &self.lengths {
            let values = document.get_all(*text).filter_map(|value| value.as_str());
            let counts = values.map(|value| Analysis::V2.units(value).take(LENGTH_MAX).count());
            for count in counts.take(LENGTH_MAX).collect::<Vec<_>>() {
                document.add_u64(*lengths, count as u64);
            }
        }
    }
}

fn check_key(key: &str) -> Result<()> {
    match key.len() {
        1..=KEY_BYTES_MAX => Ok(()),
        length => {
            let problem =
                format!("its key is {length} bytes long, but must be 1 to {KEY_BYTES_MAX}");
            let key = key.chars().take(40).collect();
            Err(SearchError::Document { key, problem })
        }
    }
}

/// Returns the member `name`, or else the value at the dotted path `name`. A path through a list gives a list.
pub(crate) fn member<'a>(object: &'a Json, name: &str) -> Option<Cow<'a, Json>> {
    if let Json::Array(items) = object {
        let values = items.iter().filter_map(|item| member(item, name));
        return Some(Cow::Owned(values.map(Cow::into_owned).collect()));
    }
    object.get(name).map(Cow::Borrowed).or_else(|| {
        let (first, rest) = name.split_once('.')?;
        member(object.get(first)?, rest)
    })
}

/// Parses a string such as `"81"` for a numeric field. A table's column holds strings if only some values are numbers.
fn parse_number(kind: Kind, value: &Json) -> Option<Json> {
    let text = value.as_str().filter(|_| matches!(kind, Kind::Integer | Kind::Number))?;
    text.parse().ok().map(Json::Number)
}

/// Converts a float without a fraction to an integer, because some programs write 5 as `5.0`.
fn as_integer(value: &Json) -> Option<i64> {
    const EXACT_MAX: f64 = (1_u64 << 53) as f64;
    let number = value.as_f64()?;
    (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)
}

/// Returns the length of the first word in `value` that is too long to index.
fn long_word(kind: Kind, value: &Json) -> Option<usize> {
    match (kind, value) {
        (_, Json::Array(items)) => items.iter().find_map(|item| long_word(kind, item)),
        (Kind::Text, Json::String(text)) => too_long(text, None),
        (Kind::Stemmed(language), Json::String(text)) => too_long(text, Some(language)),
        _ => None,
    }
}

fn add(
    document: &mut TantivyDocument,
    field: Field,
    kind: Kind,
    value: &Json,
) -> Result<(), String> {
    match (kind, value) {
        (_, Json::Null) => {}
        (_, Json::Array(items)) => {
            items.iter().try_for_each(|item| add(document, field, kind, item))?;
        }
        (Kind::Integer, value) => match value.as_i64().or_else(|| as_integer(value)) {
            Some(number) => document.add_i64(field, number),
            None => return Err(format!("{value} is not a 64-bit integer")),
        },
        (Kind::Number, value) => match value.as_f64() {
            // Adding 0.0 normalizes -0.0.
            Some(number) => document.add_f64(field, number + 0.0),
            None => return Err(format!("{value} is not a number")),
        },
        (Kind::Keyword, Json::String(text)) if text.len() > KEYWORD_BYTES_MAX => {
            return Err(format!(
                "the keyword has {} bytes, the limit is {KEYWORD_BYTES_MAX}",
                text.len()
            ));
        }
        (_, Json::String(text)) => document.add_text(field, text),
        (_, Json::Number(_) | Json::Bool(_)) => document.add_text(field, value.to_string()),
        (_, Json::Object(_)) => {
            return Err(
                "an object can't be indexed; declare its members as fields instead".to_owned()
            );
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_word_that_is_too_long_is_rejected_or_skipped() {
        let fields =
            Fields::new().text("name").text_in("report", tantivy::tokenizer::Language::German);
        let handles = FieldHandles::new(&fields, &fields.schema(Analysis::V2).unwrap()).unwrap();
        let word = |letter: &str, bytes: usize| letter.repeat(bytes / letter.len());
        for (field, text, is_fine) in [
            ("name", word("x", WORD_BYTES_MAX), true),
            ("name", word("x", WORD_BYTES_MAX + 1), false),
            ("name", word("x ", 2 * WORD_BYTES_MAX), true),
            // Folding can shorten or lengthen a word.
            ("name", word("ä", WORD_BYTES_MAX + 10), true),
            ("name", word("⒇", WORD_BYTES_MAX - 10), false),
            ("name", word("ﷺ", WORD_BYTES_MAX / 10), false),
            ("report", word("x", WORD_BYTES_MAX + 1), false),
        ] {
            let change = Change::put("7".to_owned(), &json!({ field: [text] })).unwrap();
            match change.apply(&handles) {
                Ok(_) => assert!(is_fine, "{field}"),
                Err(SearchError::Document { problem, .. }) => {
                    assert!(!is_fine && problem.contains(field), "{problem}");
                }
                Err(error) => panic!("{error}"),
            }
            let (_, document) = change.apply_lenient(&handles, "any", None).unwrap();
            assert!(document.is_some(), "{field}");
        }
    }
}
