//! Recognizes the rows that an import will skip, before the column types are known.
//!
//! The rule must never match a row that is imported. So a value that fits its column in any notation counts as valid.

use std::collections::BTreeMap;

use kvs::{Column, ColumnType};
use kvs_frontend::parse::date::{FIRST_YEAR, ORDERS};
use serde_json::{Map, Value};

use super::duration_evidence::is_time;
use super::number::MARKS;
use super::plan::{Known, ReadOptions, is_null};
use super::{convert_from, is_marker, visit};

/// What a row needs in order to be imported.
pub(super) struct SkipRule {
    /// The types that are declared, or that the destination remembers.
    types: BTreeMap<String, Column>,
    key: Vec<String>,
    scores: Vec<String>,
    nulls: Vec<String>,
    is_csv: bool,
}

impl SkipRule {
    pub(super) fn new(known: &Known, options: &ReadOptions, is_csv: bool) -> Self {
        let mut types = known.types.clone();
        types.extend(options.types.clone());
        let (key, scores) = (known.key.clone(), known.scores.clone());
        Self { types, key, scores, nulls: options.nulls.clone(), is_csv }
    }

    /// Returns whether a row lacks a key or a score, or has a value that can't have its declared type.
    pub(super) fn matches(&self, fields: &mut Map<String, Value>) -> bool {
        let mut declared = self.types.iter().filter(|(_, column)| column.is_declared);
        self.key.iter().any(|name| !self.has(fields, name, |_| true))
            || self.scores.iter().any(|name| !self.has(fields, name, may_be_score))
            || declared.any(|(name, column)| self.has(fields, name, |it| !may_fit(*column, it)))
    }

    /// Returns whether the field `name` has a value that isn't missing and passes `test`.
    fn has(
        &self,
        fields: &mut Map<String, Value>,
        name: &str,
        test: impl Fn(&Value) -> bool,
    ) -> bool {
        let mut is_found = false;
        visit(fields, name, &mut |value| is_found |= !self.is_missing(name, value) && test(value));
        is_found
    }

    fn is_missing(&self, name: &str, value: &Value) -> bool {
        let Some(text) = value.as_str() else { return value.is_null() };
        let has_markers = self.types.get(name).is_some_and(|it| it.kind != ColumnType::String);
        is_null(&self.nulls, text)
            || self.is_csv && text.trim().is_empty()
            || has_markers && is_marker(text)
    }
}

/// Returns `false` for a word such as `DNF`, but not for `inf`.
fn may_be_score(value: &Value) -> bool {
    value.as_str().is_none_or(|text| {
        text.bytes().any(|byte| byte.is_ascii_digit()) || text.trim().parse::<f64>().is_ok()
    })
}

/// Returns whether `value` fits in some notation. An unreadable time passes, because it must stop the import.
fn may_fit(mut column: Column, value: &Value) -> bool {
    for mark in MARKS {
        for order in ORDERS {
            (column.decimal_mark, column.date_order) = (Some(mark), Some(order));
            if convert_from(&column, value, Some(FIRST_YEAR)).is_some() {
                return true;
            }
        }
    }
    column.kind.is_numeric() && value.as_str().is_some_and(|text| is_time(text.trim()))
}
