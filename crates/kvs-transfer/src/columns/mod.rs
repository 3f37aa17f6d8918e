//! Column types: inferring them from a file, and converting values to them.
//!
//! - [`number`], `duration` and [`date`] parse the spellings of values.
//! - `evidence` and `duration_evidence` sum up the values of a column, and `plan` decides on the types of a file.
//! - `skip_rule` keeps the rows that an import skips out of that decision.
//! - [`untyped`] reads CSV for tables that have records but no types.
//! - [`query`] converts the values in queries, and `range_warning` detects ranges that are compared as strings.
//! - [`list_warning`] detects the lists that an outdated index skips.

mod duration;
mod duration_evidence;
mod evidence;
pub mod list_warning;
pub mod number;
mod plan;
pub mod query;
mod range_warning;
mod skip_rule;
#[cfg(test)]
mod tests;
pub mod untyped;

use kvs::{Column, ColumnType, DateOrder, DecimalMark};
use kvs_frontend::parse::date;
use serde_json::{Map, Value};

pub use duration::DurationUnits;
pub use plan::{Known, Misfit, Plan, ReadOptions, RowOptions, Survey};

/// The number of characters of a value that a note quotes.
const EXAMPLE_CHARS_MAX: usize = 60;
/// The advice for an index that was created before release 0.1.3.
const REBUILD: &str = "drop the index and add it again";
/// Markers for a missing value.
const MISSING_MARKERS: [&str; 10] =
    ["", "-", "–", "NA", "N/A", "n/a", "#N/A", "NaN", "null", "NULL"];
/// Further markers in typed columns: those of databases, pandas and spreadsheets.
const TYPED_MARKERS: [&str; 13] = [
    "—", "--", "na", "nan", "NaT", "<NA>", "None", "\\N", "#DIV/0!", "#VALUE!", "#REF!", "#NUM!",
    "#NULL!",
];

/// Returns whether `text` marks a missing value.
pub fn is_missing_value(text: &str) -> bool {
    MISSING_MARKERS.contains(&text.trim())
}

/// Returns whether `text` marks a missing value in a typed column that doesn't hold strings.
fn is_marker(text: &str) -> bool {
    is_missing_value(text) || TYPED_MARKERS.contains(&text.trim())
}

/// Parses a declaration such as `zip=string` or `date=date:dmy`.
pub fn declaration(text: &str) -> Result<(String, Column), String> {
    let (name, kind) = text
        .rsplit_once('=')
        .ok_or_else(|| format!("{text:?} is not a column and its type, such as zip=string"))?;
    Ok((name.trim().to_owned(), declared(kind)?))
}

/// Parses a type with an optional notation, such as `date:dmy` or `number:comma`.
pub fn declared(text: &str) -> Result<Column, String> {
    let text = text.trim().to_ascii_lowercase();
    let (kind, notation) = text.split_once(':').unwrap_or((&text, ""));
    let mut column = Column::declared(match kind {
        "integer" | "int" => ColumnType::Integer,
        "number" | "float" | "duration" => ColumnType::Number,
        "boolean" | "bool" => ColumnType::Boolean,
        "date" => ColumnType::Date,
        "datetime" | "date-time" => ColumnType::DateTime,
        "string" | "text" => ColumnType::String,
        _ => {
            return Err(format!(
                "unknown type {kind:?}; the types are integer, number, duration, boolean, date, datetime and string"
            ));
        }
    });
    match notation {
        "" => {}
        _ if column.kind.is_temporal() => column.date_order = Some(date_order(notation)?),
        _ if column.kind.is_numeric() => column.decimal_mark = Some(decimal_mark(notation)?),
        _ => return Err(format!("the type {kind} has no notation {notation:?}")),
    }
    Ok(column)
}

/// Parses the name of a date order.
pub fn date_order(text: &str) -> Result<DateOrder, String> {
    match text {
        "dmy" => Ok(DateOrder::Dmy),
        "mdy" => Ok(DateOrder::Mdy),
        "ymd" => Ok(DateOrder::Ymd),
        _ => Err(format!("unknown date order {text:?}; the orders are dmy, mdy and ymd")),
    }
}

/// Parses the first of the hundred years that two-digit years stand for.
pub fn first_year(text: &str) -> Result<i16, String> {
    let year = text.parse().ok().filter(|year| (1_000..=9_900).contains(year));
    year.ok_or_else(|| format!("{text:?} is not a year with four digits, such as 1930"))
}

/// Parses the name of an encoding. Unicode is detected, so the only choice is Windows-1252.
pub fn encoding(text: &str) -> Result<&'static str, String> {
    match text.to_ascii_lowercase().as_str() {
        "windows-1252" | "cp1252" | "iso-8859-1" | "latin1" => Ok("windows-1252"),
        _ => Err(format!(
            "the only encoding to choose is windows-1252, not {text:?}; UTF-8 and UTF-16 are detected, so convert other files to UTF-8"
        )),
    }
}

/// Parses a decimal mark or its name.
pub fn decimal_mark(text: &str) -> Result<DecimalMark, String> {
    match text {
        "point" | "." => Ok(DecimalMark::Point),
        "comma" | "," => Ok(DecimalMark::Comma),
        _ => Err(format!("unknown decimal mark {text:?}; the marks are point and comma")),
    }
}

/// Converts a value to the column's type. Returns `null` for a missing value, and `None` if the value doesn't fit.
pub fn convert(column: &Column, value: &Value) -> Option<Value> {
    convert_from(column, value, None)
}

/// Like [`convert`], but two-digit years are among the hundred from `first_year`, if it is given.
fn convert_from(column: &Column, value: &Value, first_year: Option<i16>) -> Option<Value> {
    match (column.kind, value) {
        (_, Value::Null | Value::Array(_) | Value::Object(_))
        | (ColumnType::String, Value::String(_))
        | (ColumnType::Number, Value::Number(_))
        | (ColumnType::Boolean, Value::Bool(_)) => Some(value.clone()),
        (ColumnType::Integer, Value::Number(number)) => {
            number::as_integer(number).map(Value::Number)
        }
        (_, Value::String(text)) if is_marker(text) => Some(Value::Null),
        (_, Value::String(text)) => parse(column, text.trim(), first_year),
        (_, value) => parse(column, &value.to_string(), first_year),
    }
}

fn parse(column: &Column, text: &str, first_year: Option<i16>) -> Option<Value> {
    let number = || {
        let number = number::parse(text, column.decimal_mark.unwrap_or(DecimalMark::Point));
        match column.is_declared {
            true => number.or_else(|| duration::seconds(text, None)),
            false => number.filter(|_| !number::is_identifier(text)),
        }
    };
    let date = || match first_year {
        Some(first_year) => date::parse_from(text, column.date_order, first_year),
        None => date::parse(text, column.date_order),
    };
    Some(match column.kind {
        ColumnType::Integer => number::as_integer(&number()?)?.into(),
        ColumnType::Number => number()?.into(),
        ColumnType::Boolean => boolean(text)?.into(),
        ColumnType::Date => date().filter(date::Parsed::is_midnight)?.date().into(),
        ColumnType::DateTime => date()?.date_time(column).into(),
        _ => text.into(),
    })
}

/// Returns whether a column holds only numbers. Such a column reads durations as seconds.
fn is_declared_numeric(column: &Column) -> bool {
    column.is_declared && column.kind.is_numeric()
}

fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "1" => Some(true),
        "false" | "f" | "no" | "n" | "0" => Some(false),
        _ => None,
    }
}

/// Names a type in a sentence, as in "is not a date".
fn described(kind: ColumnType) -> String {
    format!("{} {kind}", if kind == ColumnType::Integer { "an" } else { "a" })
}

/// Shortens a value for a note.
fn example(text: &str) -> String {
    text.chars().take(EXAMPLE_CHARS_MAX).collect()
}

/// Calls `each` for the values at `path`, which is a member's name or a dotted path through objects and lists.
pub fn visit(fields: &mut Map<String, Value>, path: &str, each: &mut dyn FnMut(&mut Value)) {
    fn inside(value: &mut Value, path: &str, each: &mut dyn FnMut(&mut Value)) {
        match value {
            Value::Object(fields) => visit(fields, path, each),
            Value::Array(items) => items.iter_mut().for_each(|item| inside(item, path, each)),
            _ => {}
        }
    }
    if let Some(value) = fields.get_mut(path) {
        each(value);
    } else if let Some((first, rest)) = path.split_once('.')
        && let Some(value) = fields.get_mut(first)
    {
        inside(value, rest, each);
    }
}
