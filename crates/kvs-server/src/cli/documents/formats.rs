//! A text to records: JSON, JSON Lines or CSV.

use std::fmt;

use csv::{ReaderBuilder, StringRecord};
use serde_json::{Deserializer, Map, Value};

use super::quotes;
use crate::common::json;

/// How many lines may stand above the names of a table's columns.
const TITLE_LINES_MAX: usize = 20;

/// What tells the records that are sought from whatever else a file has.
pub(crate) trait Sought {
    /// What they are called.
    fn what(&self) -> String;

    /// The columns that a table of them has.
    fn columns(&self) -> String;

    /// Whether they have fields of these names.
    fn has(&self, names: &[&str]) -> bool;

    /// Whether a column of a table is of use.
    fn uses(&self, _column: &str) -> bool {
        true
    }

    /// Refuses a row that can't be one below these columns, which this delimiter separates.
    fn check(
        &self,
        columns: &StringRecord,
        row: &StringRecord,
        delimiter: u8,
    ) -> Result<(), String>;
}

/// What a text holds.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) records: Vec<Record>,
    /// The name of the object that has the records, as in files of OpenFootball.
    pub(crate) name: Option<String>,
    /// What separates the cells of a table, whose values are all texts.
    pub(crate) delimiter: Option<u8>,
}

/// A record, and where it is.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) place: Place,
    pub(crate) fields: Map<String, Value>,
}

/// Where a record is in its file, counted from 1.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Place {
    Record(usize),
    Line(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(number) => write!(f, "record {number}"),
            Self::Line(number) => write!(f, "line {number}"),
        }
    }
}

/// The records of a text.
pub(crate) fn records(text: &str, sought: &impl Sought) -> Result<Found, String> {
    let problem = match json::read(text) {
        Ok(json) => return of_json(json, sought),
        Err(problem) => problem,
    };
    match text.trim_start().bytes().next() {
        Some(b'{') => Ok(Found { records: lines(text)?, ..Found::default() }),
        Some(b'[') => Err(format!("it is no JSON: {problem}")),
        None => Err("it is empty".to_owned()),
        _ => table(text, sought).ok_or_else(|| {
            let columns = sought.columns();
            format!("it is no JSON: {problem}; nor a table: no line has the columns {columns}")
        })?,
    }
}

/// The records of an array, or of an object that has one, as public sources write it.
fn of_json(json: Value, sought: &impl Sought) -> Result<Found, String> {
    let not_an_array = |found: &str| format!("it is {found}, not an array of {}", sought.what());
    let mut object = match json {
        Value::Array(records) => {
            return Ok(Found { records: numbered(records)?, ..Found::default() });
        }
        Value::Object(object) => object,
        other => return Err(not_an_array(kind(&other))),
    };
    if sought.has(&object.keys().map(String::as_str).collect::<Vec<_>>()) {
        return Ok(Found { records: numbered(vec![Value::Object(object)])?, ..Found::default() });
    }
    let name = object.get("name").and_then(Value::as_str).map(str::to_owned);
    let records = match (object.remove("matches"), object.remove("rounds")) {
        (Some(Value::Array(matches)), _) => matches,
        (None, Some(Value::Array(rounds))) => rounds.into_iter().flat_map(matches).collect(),
        _ => only_array(object).ok_or_else(|| not_an_array("an object"))?,
    };
    Ok(Found { records: numbered(records)?, name, delimiter: None })
}

/// The array in an object that has just one.
fn only_array(object: Map<String, Value>) -> Option<Vec<Value>> {
    let mut arrays = object.into_iter().filter_map(|(_, value)| match value {
        Value::Array(values) => Some(values),
        _ => None,
    });
    arrays.next().filter(|_| arrays.next().is_none())
}

/// The matches of a round.
fn matches(mut round: Value) -> Vec<Value> {
    match round.get_mut("matches").map(Value::take) {
        Some(Value::Array(matches)) => matches,
        _ => Vec::new(),
    }
}

fn numbered(records: Vec<Value>) -> Result<Vec<Record>, String> {
    let record = |(number, record)| {
        let place = Place::Record(number);
        match record {
            Value::Object(fields) => Ok(Record { place, fields }),
            other => Err(format!("{place}: it is {}, not an object", kind(&other))),
        }
    };
    (1..).zip(records).map(record).collect()
}

/// The records of JSON Lines.
fn lines(text: &str) -> Result<Vec<Record>, String> {
    let text = json::exact(text);
    let records = Deserializer::from_str(&text).into_iter::<Map<String, Value>>();
    let record = |(number, record): (_, Result<_, serde_json::Error>)| {
        let fields = record.map_err(|problem| format!("it is no JSON: {problem}"))?;
        Ok(Record { place: Place::Record(number), fields })
    };
    (1..).zip(records).map(record).collect()
}

/// The records of CSV, whatever separates its columns; `None` if it isn't a table of them.
fn table(text: &str, sought: &impl Sought) -> Option<Result<Found, String>> {
    [b',', b';', b'\t', b'|'].into_iter().find_map(|delimiter| {
        let mut reader = ReaderBuilder::new();
        let reader = reader.delimiter(delimiter).has_headers(false).flexible(true);
        let mut rows = reader.from_reader(text.as_bytes()).into_records();
        let is_header =
            |row: &StringRecord| sought.has(&row.iter().map(str::trim).collect::<Vec<_>>());
        let mut first = rows.by_ref().take(TITLE_LINES_MAX).map_while(Result::ok);
        let header = first.find(is_header)?;
        if let Some(name) = twice(&header, sought) {
            return Some(Err(format!("two columns are called {name:?}")));
        }
        let mut lines = Lines { text: text.as_bytes(), counted: 0, line: 1 };
        if let Some(at) = quotes::unclosed(text.as_bytes(), delimiter) {
            let place = Place::Line(lines.of(at as u64));
            return Some(Err(format!(
                "{place}: a quotation mark isn't closed; close it, or quote the cell and double the mark"
            )));
        }
        let mut is_first = true;
        let record = |row: csv::Result<StringRecord>| {
            let row = row.map_err(|problem| problem.to_string())?;
            let place = Place::Line(lines.of(row.position().map_or(0, csv::Position::byte)));
            if row == header || row.iter().all(|cell| cell.trim().is_empty()) {
                return Ok(None);
            }
            let checked = sought.check(&header, &row, delimiter);
            checked.map_err(|problem| format!("{place}: {problem}"))?;
            // The first one tells which columns are of no use.
            let is_first = std::mem::take(&mut is_first);
            let is_kept = |column: &str| !column.is_empty() && (is_first || sought.uses(column));
            let cells = header.iter().map(str::trim).zip(&row);
            let cells = cells.filter(|(column, _)| is_kept(column));
            let fields = cells.map(|(column, cell)| (column.to_owned(), cell.into()));
            Ok(Some(Record { place, fields: fields.collect() }))
        };
        let records = rows.map(record).filter_map(Result::transpose).collect::<Result<_, _>>();
        Some(records.map(|records| Found { records, name: None, delimiter: Some(delimiter) }))
    })
}

/// Counts lines as editors do. They end with a line feed, a carriage return, or both.
struct Lines<'a> {
    text: &'a [u8],
    /// How many bytes are counted, and the line behind them.
    counted: usize,
    line: u64,
}

impl Lines<'_> {
    /// The line of the row that begins at this byte, or behind blank lines there. Rows come in their order.
    fn of(&mut self, byte: u64) -> u64 {
        let byte = usize::try_from(byte).unwrap_or(usize::MAX);
        let is_end = |byte: &&u8| matches!(**byte, b'\r' | b'\n');
        let blank = self.text.get(byte..).unwrap_or_default().iter().take_while(is_end).count();
        let start = byte.saturating_add(blank);
        let passed = self.text.get(self.counted..start).unwrap_or_default();
        let ends = passed.iter().filter(is_end).count();
        let pairs = passed.windows(2).filter(|pair| *pair == b"\r\n").count();
        self.counted = start;
        self.line += (ends - pairs) as u64;
        self.line
    }
}

/// A name that two columns of use have.
fn twice<'a>(columns: &'a StringRecord, sought: &impl Sought) -> Option<&'a str> {
    let names = || columns.iter().map(str::trim).filter(|name| !name.is_empty());
    let mut at = names().enumerate().filter(|(_, name)| sought.uses(name));
    at.find(|(at, name)| names().take(*at).any(|other| other == *name)).map(|(_, name)| name)
}

/// What a value is, to people.
pub(crate) fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "true or false",
        Value::Number(_) => "a number",
        Value::String(_) => "a text",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}
