//! Converts the keys, records and query values that clients send to the types of a table's columns.
//!
//! A *word* is a value as the client wrote it. In a column without a type, the front end's `plain` function reads it. A
//! word in JSON's quotation marks is a string, or a date in a column of dates. An integer beyond 64 bits matches both the number and
//! the string of its digits, because imports store it as a string.

use std::borrow::Cow;
use std::ops::Bound::{Included, Unbounded};

use kvs::{Column, ColumnType, Columns, DecimalMark, JsonRecord, Table, TableError, TableQuery};
use kvs_frontend::parse::date::{self, ORDERS, Parsed, Spelled};
use kvs_frontend::parse::{is_digits, json};
use serde::Serialize;
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use super::{boolean, convert, described, duration, is_declared_numeric, number};

/// Reads a word for a column without a type.
pub type Plain = fn(&str) -> Value;

type Query = TableQuery<Value, JsonRecord>;

/// The words of a query: values of an index's leading fields, and inclusive bounds of the next field.
#[derive(Default)]
pub struct Words {
    pub equal: Vec<String>,
    pub from: Option<String>,
    pub to: Option<String>,
}

/// A bound of a range.
#[derive(Serialize)]
#[serde(untagged)]
enum Operand {
    Value(Value),
    /// An integer that [`Value`] would round.
    Long(Box<RawValue>),
}

/// Reads an integer beyond 64 bits, if the field `name` of an index may hold numbers.
pub(super) fn long_integer(
    columns: &Columns,
    name: Option<&String>,
    word: &str,
) -> Option<Box<RawValue>> {
    let is_long = json::is_too_long(word)
        && word.parse::<f64>().is_ok_and(f64::is_finite)
        && columns.types.get(name?).is_none_or(|column| column.kind.is_numeric());
    is_long.then(|| RawValue::from_string(word.to_owned()).ok())?
}

impl Words {
    /// Adds these conditions to a query on the index with `fields`, or on the key if there are none.
    ///
    /// # Errors
    /// Explains why a word can't be a value of its column.
    pub fn apply(
        &self,
        mut query: Query,
        columns: &Columns,
        fields: &[String],
        plain: Plain,
    ) -> Result<Query, String> {
        let indexed = fields;
        let long = |at: usize, word: &str| long_integer(columns, indexed.get(at), word);
        let fields =
            if fields.is_empty() && columns.key.len() == 1 { &columns.key } else { fields };
        let field = |at: usize| {
            let name = fields.get(at)?;
            Some(Field { name, column: *columns.types.get(name)? })
        };
        let untyped = |word: &str| match fields.is_empty() {
            true => key(columns, word, plain),
            false => quoted(word).map_or_else(|| plain(word), Value::String),
        };
        let (mut equal, mut bounds) =
            (self.equal.as_slice(), [self.from.as_deref(), self.to.as_deref()]);
        // A year, a month, or a date among date-times stands for all of that period.
        if let (Some((last, others)), [None, None]) = (equal.split_last(), bounds)
            && field(others.len()).is_some_and(|field| field.is_period(last))
        {
            (equal, bounds) = (others, [Some(last.as_str()); 2]);
        }
        for (at, word) in equal.iter().enumerate() {
            if let Some(number) = long(at, word) {
                query = query.equal(number).or_digits();
                continue;
            }
            query = query.equal(match field(at) {
                Some(field) if field.is_whole_day(word) => {
                    return Err(format!(
                        "{} holds date-times, so {word:?} needs a time if conditions follow",
                        field.name
                    ));
                }
                Some(field) => field.value(word)?,
                None => untyped(word),
            });
        }
        let [long_from, long_to] = bounds.map(|word| long(equal.len(), word?));
        if long_from.is_some() || long_to.is_some() {
            query = query.or_digits();
        }
        let others = bounds.map(|word| word.filter(|word| long(equal.len(), word).is_none()));
        let [from, to] = match field(equal.len()) {
            Some(field) => field.bounds(others)?,
            None => others.map(|word| word.map(untyped)),
        };
        let is_numeric = from.iter().chain(&to).all(Value::is_number);
        let [from, to] = [(from, long_from), (to, long_to)].map(|(value, long)| match long {
            Some(long) if is_numeric => Some(Operand::Long(long)),
            Some(long) => Some(Operand::Value(long.get().into())),
            None => value.map(Operand::Value),
        });
        Ok(query.range((from.map_or(Unbounded, Included), to.map_or(Unbounded, Included))))
    }
}

/// Reads a whole key: a word, or a JSON array for a composite key.
pub fn key(columns: &Columns, word: &str, plain: Plain) -> Value {
    match (columns.key.as_slice(), plain(word)) {
        (names @ [_, _, ..], Value::Array(parts)) if parts.len() == names.len() => {
            let part = |(name, part): (&String, Value)| {
                let converted = columns.types.get(name).and_then(|column| convert(column, &part));
                converted.filter(|value| !value.is_null()).unwrap_or(part)
            };
            names.iter().zip(parts).map(part).collect()
        }
        ([name], value) if !value.is_array() => key_part(columns, name, word).unwrap_or(value),
        (_, value) => value,
    }
}

/// Returns the key with which to put a record: `7` for `"7"` if both name one record.
///
/// # Errors
/// Fails if the table can't be read.
pub async fn canonical_key(
    table: &Table<Value, JsonRecord>,
    columns: &Columns,
    key: &Value,
) -> Result<Value, TableError> {
    let is_numeric = |name: &String| columns.types.get(name).is_some_and(|it| it.kind.is_numeric());
    match key.is_string() && columns.key.iter().any(is_numeric) {
        true => table.canonical_key(key).await,
        false => Ok(key.clone()),
    }
}

/// Reads the value of the key field `name`, or returns `None` if the field has no type that the word fits.
pub fn key_part(columns: &Columns, name: &str, word: &str) -> Option<Value> {
    Field { name, column: *columns.types.get(name)? }.value(word).ok()
}

/// Converts the values of a JSON record. The text stays as it is if all of them already have their column's type.
///
/// # Errors
/// Names a value that doesn't fit a declared type.
pub fn record(columns: &Columns, text: String) -> Result<String, String> {
    let parsed = (!columns.types.is_empty()).then(|| json::read(&text));
    // The table rejects anything but an object.
    let Some(Ok(Value::Object(mut fields))) = parsed else { return Ok(text) };
    // In `fields`, integers beyond 64 bits are strings. This copy tells them from real strings.
    let mut rounded: Map<String, Value> = match json::exact(&text) {
        Cow::Borrowed(_) => Map::new(),
        Cow::Owned(_) => serde_json::from_str(&text).unwrap_or_default(),
    };
    let (mut is_changed, mut problem) = (false, None);
    for (name, column) in &columns.types {
        let (is_string, mut numbers) = (column.kind == ColumnType::String, Vec::new());
        super::visit(&mut rounded, name, &mut |value| {
            numbers.push(value.is_number());
            if is_string && value.is_number() {
                (*value, is_changed) = (Value::Null, true);
            }
        });
        let mut numbers = numbers.into_iter();
        super::visit(&mut fields, name, &mut |value| {
            let is_long = numbers.next() == Some(true) && value.is_string();
            match convert(column, value) {
                _ if is_long && column.kind.is_numeric() => {}
                Some(converted) if converted != *value => (*value, is_changed) = (converted, true),
                None if column.kind.is_temporal()
                    && value
                        .as_str()
                        .is_some_and(|it| date::lacks_century(it, column.date_order)) =>
                {
                    problem =
                        Some(format!("the century of {name} is ambiguous; write it as YYYY-MM-DD"))
                }
                None if column.is_declared => {
                    problem = Some(format!("{name} must be {}", described(column.kind)))
                }
                _ => {}
            }
        });
    }
    match problem {
        Some(problem) => Err(problem),
        None if is_changed => Ok(with_long_integers(&fields.into(), Some(&rounded.into()))),
        None => Ok(text),
    }
}

/// Formats `value` as JSON. An integer beyond 64 bits loses its quotation marks where `rounded` has a number.
fn with_long_integers(value: &Value, rounded: Option<&Value>) -> String {
    match (value, rounded) {
        (Value::String(digits), Some(Value::Number(_))) if json::is_too_long(digits) => {
            digits.clone()
        }
        (Value::Array(items), Some(rounded)) => {
            let item = |(at, item): (usize, &Value)| with_long_integers(item, rounded.get(at));
            format!("[{}]", items.iter().enumerate().map(item).collect::<Vec<_>>().join(","))
        }
        (Value::Object(members), Some(rounded)) => {
            let member = |(name, value): (&String, &Value)| {
                format!(
                    "{}:{}",
                    Value::from(name.as_str()),
                    with_long_integers(value, rounded.get(name))
                )
            };
            format!("{{{}}}", members.iter().map(member).collect::<Vec<_>>().join(","))
        }
        _ => value.to_string(),
    }
}

/// A column with a type.
struct Field<'a> {
    name: &'a str,
    column: Column,
}

impl Field<'_> {
    /// Reads a word to compare for equality. If it doesn't fit the type, it finds the values that didn't fit either.
    fn value(&self, word: &str) -> Result<Value, String> {
        let text = unquoted(word);
        let value = match self.column.kind {
            kind if kind.is_temporal() => match self.dates([Some(&text), None])? {
                [Some(date), _] => Some(self.stored(date).into()),
                _ => None,
            },
            _ if quoted(word).is_some() => None,
            _ if number::is_identifier(word) && !self.column.is_declared => None,
            _ => self.duration(word)?.or_else(|| self.literal(word)),
        };
        Ok(value.unwrap_or(Value::String(text)))
    }

    /// Reads the bounds of a range.
    fn bounds(&self, words: [Option<&str>; 2]) -> Result<[Option<Value>; 2], String> {
        let kind = self.column.kind;
        let texts = words.map(|word| word.map(unquoted));
        let [start, end] = match kind.is_temporal() {
            true => self.dates(texts.each_ref().map(Option::as_deref))?,
            false => [None, None],
        };
        let [start, end] = [
            // Without a zone and trailing zeros, the bound precedes all stored spellings of its time.
            start.map(|date| if date.is_midnight() { date.date() } else { date.with_digits(0) }),
            end.map(|date| if date.has_time { date.date_time(&self.column) } else { date.end() }),
        ];
        let bound = |word: Option<&str>, date: Option<String>| match (word, date) {
            (None, _) => Ok(None),
            (_, Some(date)) => Ok(Some(Value::String(date))),
            (Some(word), None) => {
                let is_string = kind == ColumnType::String
                    || quoted(word).is_some()
                    || kind.is_temporal() && is_iso_like(word);
                let value = if is_string {
                    Some(unquoted(word).into())
                } else {
                    self.duration(word)?.or_else(|| self.literal(word))
                };
                value.map(Some).ok_or_else(|| self.misfit(word))
            }
        };
        let [from, to] = words;
        // A year or a month includes its last day. `~` sorts after every character of a date.
        let period = to.filter(|word| kind.is_temporal() && is_iso_like(word));
        let end = end.or_else(|| period.map(|word| format!("{word}~")));
        Ok([bound(from, start)?, bound(to, end)?])
    }

    /// Reads a duration as seconds, if the column is declared as numeric.
    fn duration(&self, word: &str) -> Result<Option<Value>, String> {
        if !is_declared_numeric(&self.column) {
            return Ok(None);
        }
        if duration::is_ambiguous(word) {
            return Err(format!(
                "{word:?} is ambiguous for {}; write {word}.0 for minutes and seconds, or {word}:00 for hours and minutes",
                self.name
            ));
        }
        Ok(duration::seconds(word, None).map(Value::Number))
    }

    /// Reads a number or a boolean, if the column holds those.
    fn literal(&self, word: &str) -> Option<Value> {
        let [point, comma] =
            [DecimalMark::Point, DecimalMark::Comma].map(|mark| number::parse(word, mark));
        // Records are printed with decimal points, so `1.250` has one unless the column holds integers.
        let prefers_comma = self.column.decimal_mark == Some(DecimalMark::Comma)
            && (word.contains(',') || self.column.kind == ColumnType::Integer);
        match self.column.kind {
            ColumnType::Boolean => boolean(word).map(Value::Bool),
            kind if !kind.is_numeric() => None,
            _ if prefers_comma => comma.or(point).map(Value::Number),
            _ => point.or(comma).map(Value::Number),
        }
    }

    /// Reads the words that are spelled like dates. If the column has no date order, they must imply one together.
    fn dates(&self, words: [Option<&str>; 2]) -> Result<[Option<Parsed>; 2], String> {
        let is_date = |word: &&str| {
            Spelled::of(word).is_some() && (!is_iso_like(word) || date::parse(word, None).is_some())
        };
        let words = words.map(|word| word.filter(is_date));
        let Some(first) = words.into_iter().flatten().next() else { return Ok([None, None]) };
        let read = |word: &str, at: usize| match self.column.date_order {
            Some(order) => date::parse_from(word, Some(order), date::FIRST_YEAR),
            None => *Spelled::of(word)?.readings().get(at)?,
        };
        let readings = (0..ORDERS.len()).map(|at| words.map(|word| read(word?, at)));
        let mut readings = readings
            .filter(|dates| dates.map(|date| date.is_some()) == words.map(|word| word.is_some()));
        match readings.next() {
            Some(dates) if dates.iter().flatten().any(|date| date.has_ambiguous_year) => Err(
                format!("the century is ambiguous for {}; write dates as YYYY-MM-DD", self.name),
            ),
            Some(dates) if readings.all(|other| other == dates) => Ok(dates),
            Some(_) => Err(format!(
                "{first:?} is ambiguous for {}; write the date as YYYY-MM-DD",
                self.name
            )),
            None => {
                let words = words.into_iter().flatten().collect::<Vec<_>>().join("..");
                Err(format!(
                    "{words:?} doesn't fit the date order of {}; write dates as YYYY-MM-DD",
                    self.name
                ))
            }
        }
    }

    fn stored(&self, date: Parsed) -> String {
        match self.column.kind {
            ColumnType::Date if date.is_midnight() => date.date(),
            _ => date.date_time(&self.column),
        }
    }

    fn is_period(&self, word: &str) -> bool {
        let is_month = || date::parse(&unquoted(word), None).is_some_and(|date| date.is_month);
        let is_longer = || is_iso_like(word) && word.len() <= "2021-08".len() || is_month();
        self.column.kind.is_temporal() && is_longer() || self.is_whole_day(word)
    }

    fn is_whole_day(&self, word: &str) -> bool {
        self.column.kind == ColumnType::DateTime
            && matches!(self.dates([Some(&unquoted(word)), None]), Ok([Some(date), _]) if !date.has_time)
    }

    fn misfit(&self, word: &str) -> String {
        format!("{word:?} is not {}, the type of {}", described(self.column.kind), self.name)
    }
}

/// Returns whether a word starts with a year, as `2021` and `2021-08` do. It can bound stored dates as a string.
pub(super) fn is_iso_like(word: &str) -> bool {
    word.split('-').next().is_some_and(|year| year.len() == 4 && is_digits(year))
}

fn quoted(word: &str) -> Option<String> {
    serde_json::from_str(word).ok()
}

pub(super) fn unquoted(word: &str) -> String {
    quoted(word).unwrap_or_else(|| word.to_owned())
}
