//! Finds the indexed fields that no record has, and the records that an index leaves out.

use std::fmt::Display;

use serde_json::{Map, Number, Value};

use crate::columns::{number, visit};

/// Fields of an index, and what each of them needs for a record to be in the index.
pub struct Indexed {
    /// The index, as named in a note.
    name: String,
    fields: Vec<(String, Needs)>,
}

#[derive(Clone, Copy, PartialEq)]
#[cfg_attr(
    not(feature = "search"),
    expect(dead_code, reason = "only search indexes have typed fields")
)]
enum Needs {
    Nothing,
    Value,
    /// No value other than a number.
    Number,
    /// No value other than an integer.
    Integer,
}

impl Indexed {
    /// Describes a table's index.
    pub fn of_table(fields: &[String]) -> Self {
        let name = format!("the index on {}", fields.join(","));
        let fields = fields.iter().map(|field| (field.clone(), Needs::Value)).collect();
        Self { name, fields }
    }

    /// Describes a search index.
    #[cfg(feature = "search")]
    pub fn of_search(name: &str, fields: &kvs::search::Fields) -> Self {
        let needs = |field: &str| match field {
            _ if fields.is_integer(field) => Needs::Integer,
            _ if fields.is_number(field) => Needs::Number,
            _ => Needs::Nothing,
        };
        let fields = fields.names().map(|field| (field.to_owned(), needs(field))).collect();
        Self { name: format!("the search index {name:?}"), fields }
    }

    /// Returns the fields that support range queries.
    pub(crate) fn ranged(&self) -> impl Iterator<Item = String> {
        self.fields
            .iter()
            .filter(|(_, needs)| *needs != Needs::Nothing)
            .map(|(field, _)| field.clone())
    }
}

impl Needs {
    fn accepts(self, value: &Value) -> bool {
        let fits = |found: &Number| self == Self::Number || number::as_integer(found).is_some();
        match value {
            _ if matches!(self, Self::Nothing | Self::Value) => true,
            Value::Null => true,
            Value::Number(found) => fits(found),
            Value::String(text) => text.parse().is_ok_and(|found| fits(&found)),
            Value::Array(items) => items.iter().all(|item| self.accepts(item)),
            Value::Bool(_) | Value::Object(_) => false,
        }
    }
}

/// How well some indexes cover the records seen so far.
pub struct Coverage<'a> {
    indexes: Vec<Gaps<'a>>,
    records: usize,
    /// The fields of the first record, to suggest for a misspelled name.
    names: Vec<String>,
}

struct Gaps<'a> {
    index: &'a Indexed,
    /// For each field, whether some record has a value.
    is_seen: Vec<bool>,
    left_out: usize,
    /// Why the first record is left out.
    reason: Option<String>,
}

impl<'a> Coverage<'a> {
    pub fn new(indexes: &'a [Indexed]) -> Self {
        let gaps = |index: &'a Indexed| Gaps {
            index,
            is_seen: vec![false; index.fields.len()],
            left_out: 0,
            reason: None,
        };
        Self { indexes: indexes.iter().map(gaps).collect(), records: 0, names: Vec::new() }
    }

    /// Counts a record. `label` names it in a note.
    pub fn add(&mut self, record: &mut Map<String, Value>, label: &dyn Display) {
        if self.records == 0 {
            self.names.extend(record.keys().cloned());
        }
        self.records += 1;
        for Gaps { index, is_seen, left_out, reason } in &mut self.indexes {
            let mut is_covered = true;
            for ((field, needs), is_seen) in index.fields.iter().zip(is_seen) {
                let (mut has_value, mut fits) = (false, true);
                visit(record, field, &mut |value| {
                    has_value |=
                        !value.is_null() && value.as_array().is_none_or(|items| !items.is_empty());
                    fits &= needs.accepts(value);
                });
                *is_seen |= has_value;
                let lacks = match needs {
                    Needs::Value if !has_value => "value",
                    Needs::Number if !fits => "number",
                    Needs::Integer if !fits => "integer",
                    _ => continue,
                };
                is_covered = false;
                reason.get_or_insert_with(|| format!("{label} has no {lacks} for {field}"));
            }
            *left_out += usize::from(!is_covered);
        }
    }

    /// Describes the gaps.
    pub fn notes(&self) -> Vec<String> {
        let (records, mut notes) = (self.records, Vec::new());
        for Gaps { index, is_seen, left_out, reason } in self.indexes.iter().filter(|_| records > 0)
        {
            let mut is_explained = false;
            for ((field, needs), _) in
                index.fields.iter().zip(is_seen).filter(|(_, is_seen)| !**is_seen)
            {
                is_explained |= *needs == Needs::Value;
                let hint = self.similar(field).map(|name| format!("; did you mean {name:?}?"));
                let note = format!(
                    "no record has a value for the indexed field {field:?}{}",
                    hint.unwrap_or_default()
                );
                if !notes.contains(&note) {
                    notes.push(note);
                }
            }
            if let Some(reason) = reason.as_ref().filter(|_| !is_explained) {
                notes.push(format!(
                    "{left_out} of {records} records are left out of {}; {reason}",
                    index.name
                ));
            }
        }
        notes
    }

    fn similar(&self, field: &str) -> Option<&String> {
        let distance =
            |name: &str| strsim::levenshtein(&name.to_lowercase(), &field.to_lowercase());
        self.names.iter().find(|name| *name != field && distance(name) <= field.len() / 4)
    }
}
