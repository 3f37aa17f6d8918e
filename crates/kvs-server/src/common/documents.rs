//! The input of `kvs table put` and `kvs index put`: typed records with a key.
//!
//! A file is read three times, one record at a time: to infer the column types, to check the converted records, and to
//! store them. So an invalid file stores nothing, and memory use doesn't grow with the file.

use std::collections::{BTreeMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use kvs::Column;
use serde_json::{Map, Value};

use crate::common::columns::{Known, Misfit, Plan, ReadOptions, Survey, number, untyped, visit};
use crate::common::error::{Failure, Result};
use crate::common::records::{Keyed, Position, Record, RecordFile, Source, kind};

/// The checks that compare records with each other remember this many keys.
pub(crate) const KEYS_TRACKED_MAX: usize = 1_000_000;

/// The documents of a file.
pub(crate) struct Documents {
    name: String,
    file: RecordFile,
    plan: Plan,
    key: Vec<String>,
    has_untyped_keys: bool,
    /// The number of documents.
    pub(crate) count: usize,
    /// Notes for the user on the column types, and on how ambiguous input was interpreted.
    pub(crate) notes: Vec<String>,
}

/// A document, with its position in the file and the values of its key fields.
pub(crate) struct Document {
    pub(crate) position: Position,
    pub(crate) key: Vec<Value>,
    pub(crate) fields: Map<String, Value>,
    misfits: Vec<Misfit>,
}

/// Fields of an index that the documents should have.
pub(crate) struct Indexed {
    /// The index, as named in a note.
    pub(crate) name: String,
    pub(crate) fields: Vec<String>,
    pub(crate) needs: Needs,
}

/// What an index needs to cover a document.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Needs {
    Nothing,
    /// A value in each field.
    Values,
    /// No string other than a number in any field.
    Numbers,
}

impl Documents {
    /// Infers the column types of `source`. `known.key` names the fields that form each document's key, if any.
    ///
    /// # Errors
    /// Fails if the file is unreadable or malformed.
    pub(crate) fn read(source: Source, known: Known, options: ReadOptions) -> Result<Self> {
        let (name, key) = (source.name().to_owned(), known.key.clone());
        let refused = |problem| Failure::Refused(format!("{name}: {problem}"));
        let spec = Keyed::new(&key).at(options.records.clone());
        let mut file = RecordFile::new(source, spec).map_err(refused)?;
        let mut survey = Survey::new(known, options, file.delimiter());
        let mut count = 0;
        for record in file.records() {
            survey.add(record.map_err(refused)?);
            count += 1;
        }
        let mut notes = std::mem::take(&mut file.notes);
        let plan = survey.finish(&mut notes).map_err(refused)?;
        Ok(Self { name, file, plan, key, has_untyped_keys: false, count, notes })
    }

    /// Makes keys independent of the column types, for a search index, which doesn't remember them.
    #[cfg(feature = "search")]
    pub(crate) fn with_untyped_keys(self) -> Self {
        Self { has_untyped_keys: true, ..self }
    }

    /// Returns the types of the file's columns.
    pub(crate) fn types(&self) -> &BTreeMap<String, Column> {
        &self.plan.types
    }

    /// Reads the documents from the start of the file.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Result<Document>> + Send {
        self.file.records().map(|record| {
            record
                .and_then(|record| self.document(record))
                .map_err(|problem| self.refused(&problem))
        })
    }

    fn document(&self, Record { position, mut fields }: Record) -> Result<Document, String> {
        let key = |fields: &mut Map<String, Value>| {
            let parts = self.key.iter().map(|name| key_part(fields, name));
            parts.collect::<Result<Vec<_>, _>>().map_err(|problem| format!("{position} {problem}"))
        };
        let written = self.has_untyped_keys.then(|| key(&mut fields)).transpose()?;
        let misfits = self.plan.convert(position, &mut fields);
        if let Some(Misfit { problem, .. }) = misfits.iter().find(|misfit| misfit.is_declared) {
            return Err(format!("{problem}; if it marks a missing value, pass it to --null"));
        }
        let converted = key(&mut fields)?;
        let key = match written {
            None => converted,
            Some(written) if self.file.delimiter().is_none() => written,
            Some(written) => written
                .iter()
                .zip(converted)
                .map(|(cell, value)| untyped::key(cell, value))
                .collect(),
        };
        Ok(Document { position, key, fields, misfits })
    }

    /// Checks all documents, also with `each`, and adds notes on repeated keys, on values that don't fit their column,
    /// and on documents that `indexes` can't cover.
    pub(crate) fn check(
        &mut self,
        indexes: &[Indexed],
        mut each: impl FnMut(&mut Document) -> Result<(), String>,
    ) -> Result {
        let (mut keys, mut replaced) = (HashSet::new(), 0);
        let mut misfits = BTreeMap::<String, (String, usize)>::new();
        let mut coverage: Vec<_> = indexes.iter().map(Coverage::new).collect();
        let mut names = Vec::new();
        for document in self.iter() {
            let mut document = document?;
            each(&mut document)
                .map_err(|problem| self.refused(&format!("{}: {problem}", document.position)))?;
            let key = digest(&document.key);
            if keys.contains(&key) {
                replaced += 1;
            } else if keys.len() < KEYS_TRACKED_MAX {
                keys.insert(key);
            }
            if names.is_empty() {
                names.extend(document.fields.keys().cloned());
            }
            coverage.iter_mut().for_each(|index| index.add(&mut document));
            for Misfit { column, problem, .. } in document.misfits {
                misfits.entry(column).or_insert((problem, 0)).1 += 1;
            }
        }
        let count = self.count;
        self.notes.extend(misfits.into_values().map(|(problem, count)| {
            let more = if count > 1 { format!(" (and {} more like this)", count - 1) } else { String::new() };
            format!("{problem}{more}; it is kept as it is, and range queries skip it; --null drops such values")
        }));
        for note in
            coverage.iter().filter(|_| count > 0).flat_map(|index| index.notes(count, &names))
        {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        if replaced > 0 {
            let at_least = if keys.len() == KEYS_TRACKED_MAX { "at least " } else { "" };
            self.notes.push(format!(
                "{at_least}{replaced} of {count} documents are replaced by a later one with the same key"
            ));
        }
        Ok(())
    }

    /// Returns an error that names the file.
    pub(crate) fn refused(&self, problem: &str) -> Failure {
        Failure::Refused(format!("{}: {problem}", self.name))
    }
}

/// Returns the value of a key field.
fn key_part(fields: &mut Map<String, Value>, name: &str) -> Result<Value, String> {
    match values(fields, name).as_slice() {
        [value @ (Value::String(_) | Value::Number(_) | Value::Bool(_))] => Ok(value.clone()),
        [] => Err(format!("has no field {name:?}, which is part of the key")),
        [value] => Err(format!("has {} as {name:?}, which cannot be part of a key", kind(value))),
        _ => Err(format!("has several values of {name:?}, which cannot be part of a key")),
    }
}

/// Returns the values at a dotted path, except `null`.
pub(crate) fn values(fields: &mut Map<String, Value>, path: &str) -> Vec<Value> {
    let mut values = Vec::new();
    visit(fields, path, &mut |value| values.extend((!value.is_null()).then(|| value.clone())));
    values
}

/// Normalizes a value as a table does: 7.0 becomes 7.
pub(crate) fn canonical(value: Value) -> Value {
    value.as_number().and_then(number::as_integer).map_or(value, Value::Number)
}

/// Hashes values to 64 bits, so that a million of them fit in little memory and rarely collide.
pub(crate) fn digest(values: &[Value]) -> u64 {
    let mut hasher = DefaultHasher::new();
    values.iter().for_each(|value| canonical(value.clone()).to_string().hash(&mut hasher));
    hasher.finish()
}

/// Counts the documents that an index leaves out.
struct Coverage<'a> {
    index: &'a Indexed,
    /// Whether some document has each of the index's fields.
    is_seen: Vec<bool>,
    left_out: usize,
    /// The first document that is left out, and the field that causes it.
    first: Option<(Position, &'a str)>,
}

impl<'a> Coverage<'a> {
    fn new(index: &'a Indexed) -> Self {
        Self { index, is_seen: vec![false; index.fields.len()], left_out: 0, first: None }
    }

    fn add(&mut self, document: &mut Document) {
        let index = self.index;
        let mut cause = None;
        for (name, is_seen) in index.fields.iter().zip(&mut self.is_seen) {
            let (mut has_value, mut has_text) = (false, false);
            visit(&mut document.fields, name, &mut |value| {
                has_value |=
                    !value.is_null() && value.as_array().is_none_or(|items| !items.is_empty());
                has_text |=
                    value.as_str().is_some_and(|text| text.parse::<serde_json::Number>().is_err());
            });
            *is_seen |= has_value;
            if index.needs == Needs::Values && !has_value
                || index.needs == Needs::Numbers && has_text
            {
                cause.get_or_insert(name.as_str());
            }
        }
        if let Some(name) = cause {
            self.left_out += 1;
            self.first.get_or_insert((document.position, name));
        }
    }

    /// Describes the gaps of the index. `names` are fields of the file.
    fn notes(&self, count: usize, names: &[String]) -> Vec<String> {
        let Indexed { name: index, fields, needs } = self.index;
        let absent = fields.iter().zip(&self.is_seen).filter(|(_, is_seen)| !**is_seen);
        let absent = absent.map(|(field, _)| {
            let is_similar = |name: &&String| {
                *name != field
                    && strsim::levenshtein(&name.to_lowercase(), &field.to_lowercase())
                        <= field.len() / 4
            };
            let hint = names.iter().find(is_similar).map(|name| format!("; the file has {name:?}"));
            format!(
                "no record has a value for the indexed field {field:?}{}",
                hint.unwrap_or_default()
            )
        });
        let mut notes: Vec<_> = absent.collect();
        if let Some((position, field)) =
            self.first.filter(|_| notes.is_empty() || *needs == Needs::Numbers)
        {
            let (left_out, what) =
                (self.left_out, if *needs == Needs::Values { "value" } else { "number" });
            notes.push(format!("{left_out} of {count} records are left out of {index}; {position} has no {what} for {field}"));
        }
        notes
    }
}
