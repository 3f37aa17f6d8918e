//! The terms and rows that a record has in an index.

use std::collections::{BTreeMap, BTreeSet};

use kvs_core::codec::JsonRecord;
use kvs_core::{DbaError, Result, Value as _};
use serde_json::Value;
use serde_json::value::RawValue;

use super::index::{INDEX_ROWS_MAX, TERM_AND_KEY_BYTES_MAX};
use super::state::{Index, State, precision};
use super::term::{self, Precision, Problem};

/// The concatenated terms of each row that a record has in an index.
pub(super) type IndexRows = BTreeSet<Vec<u8>>;

/// A parsed record.
pub(super) struct Object<'a> {
    text: &'a str,
    value: Value,
}

impl<'a> Object<'a> {
    /// Parses a record, which must be a JSON object.
    pub(super) fn parse(text: &'a str) -> Result<Self, Problem> {
        match serde_json::from_str(text) {
            Ok(value @ Value::Object(_)) => Ok(Self { text, value }),
            Ok(_) => Err("it isn't a JSON object".to_owned()),
            Err(error) => Err(format!("it isn't valid JSON: {error}")),
        }
    }

    /// Returns the values in a column, optionally including the items of lists.
    pub(super) fn values(&self, column: &str, covers_lists: bool) -> Vec<&Value> {
        Gathered::new(&self.value, column, covers_lists).values
    }
}

/// The exact terms of a record's values in the fields of an index.
#[derive(Default)]
pub(super) struct Terms {
    /// The terms of each field, up to the first field that has none.
    pub(super) fields: Vec<BTreeSet<Vec<u8>>>,
    has_list: bool,
    /// Why a value has no term.
    problem: Option<Problem>,
}

impl Terms {
    fn new(record: &Object<'_>, names: &[String], covers_lists: bool) -> Self {
        let (mut all, mut spelled) = (Self::default(), None);
        for name in names {
            let found = Gathered::new(&record.value, name, covers_lists);
            all.has_list |= found.has_list;
            let mut terms = Vec::new();
            for value in found.values {
                let mut term = Vec::new();
                if let Err(problem) = term::write(&mut term, value) {
                    all.problem
                        .get_or_insert_with(|| format!("its {name} can't be indexed: {problem}"));
                }
                // A long integer was parsed as a float. -2^63 - 1 even rounds to a 64-bit integer.
                let is_rounded = value.is_f64() && value.as_f64().is_some_and(|it| it.abs() > 9e18);
                terms.push((term, is_rounded));
            }
            if terms.iter().any(|(_, is_rounded)| *is_rounded) {
                let spelled =
                    spelled.get_or_insert_with(|| spellings(record.text).unwrap_or_default());
                let texts = Gathered::new(spelled, name, covers_lists).values;
                for ((term, _), text) in terms.iter_mut().zip(texts) {
                    if let Some(exact) = text.as_str().and_then(term::long) {
                        *term = exact;
                    }
                }
            }
            let terms = terms.into_iter().map(|(term, _)| term).filter(|term| !term.is_empty());
            all.fields.push(terms.collect());
            if all.fields.last().is_some_and(BTreeSet::is_empty) {
                break;
            }
        }
        all
    }

    /// Returns the terms of an encoded record.
    pub(super) fn of_stored(record: &[u8], names: &[String], covers_lists: bool) -> Result<Self> {
        let record = JsonRecord::from_bytes(record)?;
        let object = Object::parse(&record.text).map_err(|it| DbaError::decode("table", it))?;
        Ok(Self::new(&object, names, covers_lists))
    }

    /// Returns whether both records have the same value in every field.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.fields.iter().zip(&other.fields).all(|(one, other)| !one.is_disjoint(other))
    }

    /// Returns every combination of the fields' terms, unless that exceeds the limits of an index.
    fn rows(
        &self,
        names: &[String],
        key: &[u8],
        precision: Precision,
    ) -> Result<IndexRows, Problem> {
        let mut rows = BTreeSet::from([Vec::new()]);
        for terms in &self.fields {
            let mut longer = BTreeSet::new();
            for term in terms {
                let term = precision.apply(term);
                longer.extend(rows.iter().map(|row| [&row[..], &term].concat()));
                if longer.len() > INDEX_ROWS_MAX {
                    let fields = names.join(",");
                    return Err(format!(
                        "it has more than {INDEX_ROWS_MAX} values of {fields} to index"
                    ));
                }
            }
            rows = longer;
        }
        let length = rows.iter().map(Vec::len).max().unwrap_or_default() + key.len();
        if length > TERM_AND_KEY_BYTES_MAX && !rows.is_empty() {
            let fields = names.join(",");
            return Err(format!(
                "its {fields} and its key have {length} bytes in the index, the limit is {TERM_AND_KEY_BYTES_MAX}"
            ));
        }
        Ok(rows)
    }
}

impl State {
    /// Returns a record's rows in an index, or `None` if it belongs in the [overflow list](super::overflow). An exact index
    /// refuses only records that an outdated one refuses too.
    pub(super) fn index_rows(
        &self,
        index: &Index,
        record: &Object<'_>,
        key: &[u8],
    ) -> Result<Option<IndexRows>, Problem> {
        let (names, precision) = (&index.on.fields, precision(index.number));
        let mut terms = Terms::new(record, names, self.covers_lists(index.number));
        let is_lenient = terms.has_list && !self.is_typed;
        if let Some(problem) = terms.problem.take().filter(|_| !is_lenient) {
            return Err(problem);
        }
        match terms.rows(names, key, precision) {
            Ok(rows) => Ok(Some(rows)),
            Err(_) if is_lenient => Ok(None),
            Err(_) => terms.rows(names, key, Precision::Rounded).map(|_| None),
        }
    }
}

/// The values at a path, except `null`.
struct Gathered<'a> {
    values: Vec<&'a Value>,
    covers_lists: bool,
    /// Whether the items of a list were visited.
    has_list: bool,
}

impl<'a> Gathered<'a> {
    /// `path` is a member's name or, if there is no such member, a dotted sequence of names.
    fn new(record: &'a Value, path: &str, covers_lists: bool) -> Self {
        let mut found = Self { values: Vec::new(), covers_lists, has_list: false };
        found.add(record, Some(path));
        found
    }

    fn add(&mut self, value: &'a Value, path: Option<&str>) {
        match (value, path) {
            (Value::Null, _) => {}
            (Value::Array(items), _) if self.covers_lists => {
                self.has_list = true;
                items.iter().for_each(|item| self.add(item, path));
            }
            (_, None) => self.values.push(value),
            (_, Some(path)) => {
                let inner = value.get(path).map(|inner| (inner, None)).or_else(|| {
                    let (first, rest) = path.split_once('.')?;
                    Some((value.get(first)?, Some(rest)))
                });
                if let Some((inner, rest)) = inner {
                    self.add(inner, rest);
                }
            }
        }
    }
}

/// Parses JSON, but keeps each number, string and boolean as a string with its JSON text. [`Object::parse`] has limited the depth.
fn spellings(json: &str) -> Option<Value> {
    match json.trim_start().as_bytes().first()? {
        b'{' => {
            let members: BTreeMap<String, &RawValue> = serde_json::from_str(json).ok()?;
            members.into_iter().map(|(name, it)| Some((name, spellings(it.get())?))).collect()
        }
        b'[' => {
            let items: Vec<&RawValue> = serde_json::from_str(json).ok()?;
            items.into_iter().map(|item| spellings(item.get())).collect()
        }
        b'n' => Some(Value::Null),
        _ => Some(json.into()),
    }
}
