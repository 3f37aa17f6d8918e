//! The column types that a table remembers.
//!
//! A table stores the types, and refuses values that a query of their type would miss. Clients that turn text into records or queries apply them, so that every file and
//! every query agrees on what `01/02/2021` means.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::index::FIELD_BYTES_MAX;
use super::record::Object;
use super::state::State;
use super::write::PendingWrite;
use super::{Table, TableError};

/// The maximum number of columns whose types a table remembers.
pub const COLUMNS_MAX: usize = 2_000;

/// The type of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ColumnType {
    /// A 64-bit integer.
    Integer,
    /// An integer or a floating-point number.
    Number,
    /// `true` or `false`.
    Boolean,
    /// A string such as `2021-08-14`.
    Date,
    /// A string such as `2021-08-14T15:00:00`.
    DateTime,
    /// Any other string.
    String,
}

/// How to read a date such as `01/02/03`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DateOrder {
    /// Day, month, year.
    Dmy,
    /// Month, day, year.
    Mdy,
    /// Year, month, day.
    Ymd,
}

/// The character before the fraction of a number. The other one separates thousands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum DecimalMark {
    /// `1,234.5`
    Point,
    /// `1.234,5`
    Comma,
}

/// A column's type and notation.
///
/// ```
/// use kvs_sort::table::{Column, ColumnType, DateOrder};
///
/// let mut date = Column::declared(ColumnType::Date);
/// date.date_order = Some(DateOrder::Dmy);
/// assert_eq!(date.kind.to_string(), "date");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Column {
    /// The type of the values.
    #[serde(rename = "type")]
    pub kind: ColumnType,
    /// Whether the user chose the type. Otherwise it was inferred from a file.
    pub is_declared: bool,
    /// How to read dates that fit several orders, if known.
    pub date_order: Option<DateOrder>,
    /// How to read numbers that fit both decimal marks, if known.
    pub decimal_mark: Option<DecimalMark>,
    /// Whether date-times are in UTC, and stored with a final `Z`.
    pub is_utc: bool,
    /// The minimum number of digits with which the fraction of a second is stored.
    pub fraction_digits: u8,
}

/// The typed columns of a table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Columns {
    /// The columns by name. `team.name` is the member `name` of the nested object `team`.
    pub types: BTreeMap<String, Column>,
    /// Whether the table got its types while it was empty. Imports infer the types of new columns only for such a
    /// table. An [outdated](super::TableCommand::OutdatedIndexes) index covers lists only in such a table.
    pub is_typed: bool,
    /// The fields that form a record's key, if declared.
    pub key: Vec<String>,
}

impl ColumnType {
    /// Returns whether this is [`Integer`](Self::Integer) or [`Number`](Self::Number).
    pub fn is_numeric(self) -> bool {
        matches!(self, Self::Integer | Self::Number)
    }

    /// Returns whether this is [`Date`](Self::Date) or [`DateTime`](Self::DateTime).
    pub fn is_temporal(self) -> bool {
        matches!(self, Self::Date | Self::DateTime)
    }

    /// Returns whether a query of this type converts `value` to another JSON type, and so would miss it.
    fn converts(self, value: &Value) -> bool {
        match (self, value) {
            (Self::String, Value::Number(_) | Value::Bool(_)) => true,
            (Self::Integer | Self::Number, Value::String(text)) => {
                text.parse::<i64>().is_ok_and(|number| number.to_string() == *text)
            }
            (Self::Boolean, Value::String(text)) => text == "true" || text == "false",
            _ => false,
        }
    }

    /// Returns whether a query of this type can find `value`. An object fits every type, because no index has it.
    fn is_type_of(self, value: &Value) -> bool {
        let is_digit = |byte: &u8| byte.is_ascii_digit();
        match (self, value) {
            (Self::Integer, Value::Number(number)) => {
                number.as_f64().is_some_and(|it| it.fract() == 0.0)
            }
            // An import stores an integer beyond 64 bits as a string.
            (Self::Integer | Self::Number, Value::String(text)) => {
                let digits = text.strip_prefix('-').unwrap_or(text).as_bytes();
                let is_short = text.parse::<i64>().is_ok() || text.parse::<u64>().is_ok();
                !is_short && !digits.is_empty() && digits.iter().all(is_digit)
            }
            (Self::Date | Self::DateTime, Value::String(text)) => {
                let Some(([a, b, c, d, b'-', e, f, b'-', g, h], time)) =
                    text.as_bytes().split_first_chunk::<10>()
                else {
                    return false;
                };
                [a, b, c, d, e, f, g, h].into_iter().all(is_digit)
                    && time.first().is_none_or(|mark| *mark == b'T' && self == Self::DateTime)
            }
            (_, Value::Object(_))
            | (Self::Number, Value::Number(_))
            | (Self::Boolean, Value::Bool(_))
            | (Self::String, Value::String(_)) => true,
            _ => false,
        }
    }
}

impl Object<'_> {
    /// Returns the first column in which this record has a value that it may not have. A declared column takes only its type. An
    /// inferred one takes any value that a query doesn't convert, and anything if it is in the `key`, which has aliases.
    ///
    /// Values that are unchanged from the record `before` pass, so that a record that predates its column's type can still be updated.
    pub(super) fn misfit<'a>(
        &self,
        types: &'a BTreeMap<String, Column>,
        key: &[String],
        before: Option<&Object<'_>>,
    ) -> Option<(&'a str, ColumnType)> {
        let found = types.iter().find(|&(name, &Column { kind, is_declared, .. })| {
            let values = self.values(name, is_declared);
            let fits = match is_declared {
                true => values.iter().all(|value| kind.is_type_of(value)),
                false => key.contains(name) || !values.iter().any(|value| kind.converts(value)),
            };
            !fits && before.is_none_or(|before| before.values(name, is_declared) != values)
        });
        found.map(|(name, column)| (name.as_str(), column.kind))
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Boolean => "boolean",
            Self::Date => "date",
            Self::DateTime => "datetime",
            Self::String => "string",
        })
    }
}

impl Column {
    /// Returns a column whose type the user chose.
    pub fn declared(kind: ColumnType) -> Self {
        Self { is_declared: true, ..Self::inferred(kind) }
    }

    /// Returns a column whose type was inferred from data.
    pub fn inferred(kind: ColumnType) -> Self {
        Self {
            kind,
            is_declared: false,
            date_order: None,
            decimal_mark: None,
            is_utc: false,
            fraction_digits: 0,
        }
    }

    /// Returns whether a table can remember a column with this name: it has 1 to 256 bytes.
    pub fn is_valid_name(name: &str) -> bool {
        (1..=FIELD_BYTES_MAX).contains(&name.len())
    }

    /// Returns whether `new` may replace this column.
    fn yields_to(self, new: Self) -> bool {
        let is_wider = matches!(
            (self.kind, new.kind),
            (ColumnType::Integer, ColumnType::Number) | (ColumnType::Date, ColumnType::DateTime)
        );
        new.is_declared || self.kind == new.kind || is_wider && !self.is_declared
    }
}

impl Table {
    /// Returns the table's column types. Costs one small read.
    pub async fn columns(&self) -> Result<Columns, TableError> {
        let State { columns, is_typed, key, .. } = self.state().await?;
        Ok(Columns { types: columns, is_typed, key })
    }

    /// Stores the types of these columns, without checking the records.
    pub(super) async fn store_columns(
        &self,
        mut pending: PendingWrite,
        types: &BTreeMap<String, Column>,
    ) -> Result<(), TableError> {
        let refused = |problem| TableError::Declaration { name: self.name(), problem };
        let state = &mut pending.state;
        state.is_typed |= state.len() == 0;
        for (name, new) in types {
            if !Column::is_valid_name(name) {
                let length = name.len();
                return Err(refused(format!(
                    "the name of a column has 1 to {FIELD_BYTES_MAX} bytes, not {length}"
                )));
            }
            let mut new = *new;
            if let Some(old) = state.columns.get(name) {
                let (from, to) = (old.kind, new.kind);
                if !old.yields_to(new) {
                    return Err(refused(format!(
                        "its column {name} has the type {from}, not {to}"
                    )));
                }
                let keeps_keys = from == to || from.is_numeric() && to.is_numeric();
                if !keeps_keys && state.len() > 0 && state.key.contains(name) {
                    return Err(refused(format!(
                        "{name} is part of the key of existing records, so its type can't change from {from} to {to}"
                    )));
                }
                if from == to {
                    new.is_declared |= old.is_declared;
                    new.date_order = new.date_order.or(old.date_order);
                    new.decimal_mark = new.decimal_mark.or(old.decimal_mark);
                    if state.len() > 0 {
                        (new.is_utc, new.fraction_digits) = (old.is_utc, old.fraction_digits);
                    }
                }
            }
            state.columns.insert(name.clone(), new);
        }
        if state.columns.len() > COLUMNS_MAX {
            return Err(refused(format!("a table has at most {COLUMNS_MAX} typed columns")));
        }
        pending.write(false).await
    }
}
