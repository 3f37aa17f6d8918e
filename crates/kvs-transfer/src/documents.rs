//! The input of `kvs table put` and `kvs index put`: typed records with a key.
//!
//! A file is read three times, one record at a time: to infer the column types, to check the converted records, and to
//! store them. So an invalid file stores nothing, and memory use doesn't grow with the file.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use kvs::Column;
use kvs_frontend::error::{Failure, Result};
use serde_json::{Map, Value};

use crate::columns::{
    Known, Misfit, Plan, ReadOptions, RowOptions, Survey, number, untyped, visit,
};
use crate::counts::{Counts, OnRepeat, Repeats};
use crate::coverage::{Coverage, Indexed};
use crate::invalid::{InvalidRow, InvalidRows};
use crate::records::{Keyed, Position, Record, RecordFile, Source, Totals, is_same_name, kind};

const UNCHANGED: &str = "; nothing was changed";

/// The documents of a file.
pub struct Documents {
    name: String,
    file: RecordFile,
    plan: Plan,
    key: Vec<String>,
    has_untyped_keys: bool,
    skip_invalid: bool,
    /// The number of invalid records that [`check`](Self::check) has found.
    invalid: u64,
    /// The number of documents, without those invalid records.
    pub count: usize,
    /// Notes for the user on the column types, and on how ambiguous input was interpreted.
    pub notes: Vec<String>,
}

/// A document, with its position in the file and the values of its key fields.
pub struct Document {
    pub position: Position,
    pub key: Vec<Value>,
    pub fields: Map<String, Value>,
    misfits: Vec<Misfit>,
}

impl Documents {
    /// Infers the column types of `source`. `known.key` names the fields that form each document's key, if any.
    ///
    /// # Errors
    /// Fails if the file is unreadable or malformed.
    pub fn read(
        source: Source,
        known: Known,
        options: ReadOptions,
        rows: RowOptions,
    ) -> Result<Self> {
        source.check_encoding(options.is_windows_1252)?;
        let (name, key) = (source.name().to_owned(), known.key.clone());
        let refused = |problem| Failure::Refused(format!("{name}: {problem}"));
        let spec = Keyed::new(&key).at(options.records.clone());
        let mut file =
            spec.open(source).and_then(|it| it.with_totals(rows.totals)).map_err(refused)?;
        let mut survey = Survey::new(known, options, file.delimiter()).with_rows(rows);
        let (mut count, mut totals, mut renamed) = (0, Totals::default(), BTreeSet::new());
        for record in file.records() {
            let mut record = record.map_err(refused)?;
            renamed.extend(respell_key(&mut record.fields, &key).into_iter().cloned());
            totals.add_record(&record);
            survey.add(record);
            count += 1;
        }
        let mut notes = std::mem::take(&mut file.notes);
        notes.extend(renamed.iter().map(|name| {
            format!(
                "the file spells the key field {name:?} in another case; it is stored as {name:?}"
            )
        }));
        totals.check(rows.totals).map_err(|problem| refused(problem + UNCHANGED))?;
        let plan = survey.finish(&mut notes).map_err(|problem| refused(problem + UNCHANGED))?;
        Ok(Self {
            name,
            file,
            plan,
            key,
            has_untyped_keys: false,
            skip_invalid: rows.skip_invalid,
            invalid: 0,
            count,
            notes,
        })
    }

    /// Makes keys independent of the column types, for a search index, which doesn't remember them.
    #[cfg(feature = "search")]
    pub fn with_untyped_keys(self) -> Self {
        Self { has_untyped_keys: true, ..self }
    }

    /// Returns the types of the file's columns.
    pub fn types(&self) -> &BTreeMap<String, Column> {
        &self.plan.types
    }

    /// Returns what became of the file's records, of which `added` had a new key.
    pub fn counts(&self, added: u64) -> Counts {
        Counts::new(self.count as u64, added, OnRepeat::Replace).with_invalid(self.invalid)
    }

    /// Reads the documents from the start of the file.
    pub fn iter(&self) -> impl Iterator<Item = Result<Document>> + Send {
        self.file.records().filter_map(|record| match record.map(|record| self.document(record)) {
            Ok(Ok(document)) => Some(Ok(document)),
            Ok(Err(_)) if self.skip_invalid => None,
            Ok(Err(row)) => Some(Err(self.refused(&row.to_string()))),
            Err(problem) => Some(Err(self.refused(&problem))),
        })
    }

    fn document(&self, Record { position, mut fields }: Record) -> Result<Document, InvalidRow> {
        respell_key(&mut fields, &self.key);
        let key = |fields: &mut Map<String, Value>| {
            let parts = self.key.iter().map(|name| key_part(fields, name));
            parts.collect::<Result<Vec<_>, _>>().map_err(|problem| InvalidRow {
                position,
                problem: format!("the record {problem}"),
            })
        };
        let written = self.has_untyped_keys.then(|| key(&mut fields)).transpose()?;
        let misfits = self.plan.convert(position, &mut fields);
        if let Some(Misfit { row, .. }) = misfits.iter().find(|misfit| misfit.is_declared) {
            let problem =
                format!("{}; if it marks a missing value, pass it to --null", row.problem);
            return Err(InvalidRow { position, problem });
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
    pub fn check(
        &mut self,
        indexes: &[Indexed],
        mut each: impl FnMut(&mut Document) -> Result<(), String>,
    ) -> Result {
        let mut repeats = Repeats::default();
        let mut misfits = BTreeMap::<String, (InvalidRow, u64)>::new();
        let mut coverage = Coverage::new(indexes);
        let mut invalid = InvalidRows::default();
        for record in self.file.records() {
            let record = record.map_err(|problem| self.refused(&problem))?;
            let mut document = match self.document(record) {
                Ok(document) => document,
                Err(row) => {
                    invalid.add(row);
                    continue;
                }
            };
            each(&mut document)
                .map_err(|problem| self.refused(&format!("{}: {problem}", document.position)))?;
            repeats.add(document.position, digest(&document.key));
            coverage.add(&mut document.fields, &document.position);
            for Misfit { column, row, .. } in document.misfits {
                misfits.entry(column).or_insert((row, 0)).1 += 1;
            }
        }
        self.invalid = invalid.count;
        self.count = self.count.saturating_sub(invalid.count as usize);
        let skipped = invalid.check(self.count as u64, self.skip_invalid);
        let skipped = skipped.map_err(|problem| self.refused(&(problem + UNCHANGED)))?;
        self.notes.extend(skipped);
        self.notes.extend(misfits.into_values().map(|(row, count)| {
            let problem = row.summary(count);
            format!("{problem}; it is kept as it is, and range queries skip it; --null drops such values")
        }));
        self.notes.extend(coverage.notes());
        let effect = "documents are replaced by a later one with the same key";
        self.notes.extend(repeats.note(self.count as u64, effect));
        Ok(())
    }

    /// Returns an error that names the file.
    pub fn refused(&self, problem: &str) -> Failure {
        Failure::Refused(format!("{}: {problem}", self.name))
    }
}

/// Renames the fields that differ from a missing key field only in case. Returns their new names.
fn respell_key<'a>(fields: &mut Map<String, Value>, key: &'a [String]) -> Vec<&'a String> {
    let respell = |name: &&String| {
        if fields.contains_key(*name) {
            return false;
        }
        let found = fields.keys().find(|it| is_same_name(it, name) && !key.contains(it)).cloned();
        let value = found.and_then(|found| fields.remove(&found));
        value.map(|value| fields.insert((*name).clone(), value)).is_some()
    };
    key.iter().filter(respell).collect()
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
pub fn values(fields: &mut Map<String, Value>, path: &str) -> Vec<Value> {
    let mut values = Vec::new();
    visit(fields, path, &mut |value| values.extend((!value.is_null()).then(|| value.clone())));
    values
}

/// Normalizes a value as a table does: 7.0 becomes 7.
pub fn canonical(value: Value) -> Value {
    value.as_number().and_then(number::as_integer).map_or(value, Value::Number)
}

/// Hashes values to 64 bits, so that a million of them fit in little memory and rarely collide.
pub fn digest(values: &[Value]) -> u64 {
    let mut hasher = DefaultHasher::new();
    values.iter().for_each(|value| canonical(value.clone()).to_string().hash(&mut hasher));
    hasher.finish()
}
