//! Parses JSON, JSON Lines and CSV into records.

use std::fmt;

use csv::{ReaderBuilder, StringRecord};
use serde_json::{Deserializer, Map, Value};

use super::quotes;
use crate::common::json;

/// The number of lines that are searched for the CSV header, which may follow a title.
const TITLE_LINES_MAX: usize = 20;

/// Describes the expected records, so that the parser can tell them from titles and wrapper objects.
pub(crate) trait RecordSpec {
    /// Returns a name for the records, for error messages.
    fn what(&self) -> String;

    /// Returns the required columns, for error messages.
    fn columns(&self) -> String;

    /// Returns whether `names` includes the required fields.
    fn has(&self, names: &[&str]) -> bool;

    /// Returns whether a CSV column is needed.
    fn uses(&self, _column: &str) -> bool {
        true
    }

    /// Validates a CSV row against the header `columns`.
    fn check(
        &self,
        columns: &StringRecord,
        row: &StringRecord,
        delimiter: u8,
    ) -> Result<(), String>;
}

/// The contents of a parsed file.
#[derive(Debug, Default)]
pub(crate) struct Parsed {
    pub(crate) records: Vec<Record>,
    /// The `name` field of the JSON object that wraps the records, as in OpenFootball files.
    pub(crate) name: Option<String>,
    /// The delimiter, if the file is CSV. All values are then strings.
    pub(crate) delimiter: Option<u8>,
}

/// A record and its position in the file.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) position: Position,
    pub(crate) fields: Map<String, Value>,
}

/// The 1-based position of a record in its file.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Position {
    Record(usize),
    Line(u64),
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Record(number) => write!(f, "record {number}"),
            Self::Line(number) => write!(f, "line {number}"),
        }
    }
}

/// Detects the format of `text` and parses its records.
pub(crate) fn records(text: &str, spec: &impl RecordSpec) -> Result<Parsed, String> {
    let problem = match json::read(text) {
        Ok(json) => return from_json(json, spec),
        Err(problem) => problem,
    };
    match text.trim_start().bytes().next() {
        Some(b'{') => Ok(Parsed { records: lines(text)?, ..Parsed::default() }),
        Some(b'[') => Err(format!("invalid JSON: {problem}")),
        None => Err("the file is empty".to_owned()),
        _ => table(text, spec).ok_or_else(|| {
            let columns = spec.columns();
            format!("invalid JSON: {problem}; not CSV either: no line has the columns {columns}")
        })?,
    }
}

/// Extracts records from a JSON array, a single record, or an object that wraps an array.
fn from_json(json: Value, spec: &impl RecordSpec) -> Result<Parsed, String> {
    let not_an_array =
        |found: &str| format!("the file contains {found}, not an array of {}", spec.what());
    let mut object = match json {
        Value::Array(records) => {
            return Ok(Parsed { records: numbered(records)?, ..Parsed::default() });
        }
        Value::Object(object) => object,
        other => return Err(not_an_array(kind(&other))),
    };
    if spec.has(&object.keys().map(String::as_str).collect::<Vec<_>>()) {
        return Ok(Parsed { records: numbered(vec![Value::Object(object)])?, ..Parsed::default() });
    }
    let name = object.get("name").and_then(Value::as_str).map(str::to_owned);
    let records = match (object.remove("matches"), object.remove("rounds")) {
        (Some(Value::Array(matches)), _) => matches,
        (None, Some(Value::Array(rounds))) => rounds.into_iter().flat_map(matches).collect(),
        _ => only_array(object).ok_or_else(|| not_an_array("an object"))?,
    };
    Ok(Parsed { records: numbered(records)?, name, delimiter: None })
}

/// Returns the array in an object that contains exactly one.
fn only_array(object: Map<String, Value>) -> Option<Vec<Value>> {
    let mut arrays = object.into_iter().filter_map(|(_, value)| match value {
        Value::Array(values) => Some(values),
        _ => None,
    });
    arrays.next().filter(|_| arrays.next().is_none())
}

/// Returns the matches of an OpenFootball round.
fn matches(mut round: Value) -> Vec<Value> {
    match round.get_mut("matches").map(Value::take) {
        Some(Value::Array(matches)) => matches,
        _ => Vec::new(),
    }
}

fn numbered(records: Vec<Value>) -> Result<Vec<Record>, String> {
    let record = |(number, record)| {
        let position = Position::Record(number);
        match record {
            Value::Object(fields) => Ok(Record { position, fields }),
            other => Err(format!("{position}: expected an object, found {}", kind(&other))),
        }
    };
    (1..).zip(records).map(record).collect()
}

/// Parses JSON Lines.
fn lines(text: &str) -> Result<Vec<Record>, String> {
    let text = json::exact(text);
    let records = Deserializer::from_str(&text).into_iter::<Map<String, Value>>();
    let record = |(number, record): (_, Result<_, serde_json::Error>)| {
        let fields = record.map_err(|problem| format!("invalid JSON: {problem}"))?;
        Ok(Record { position: Position::Record(number), fields })
    };
    (1..).zip(records).map(record).collect()
}

/// Parses CSV, detecting the delimiter. Returns `None` if no line looks like the expected header.
fn table(text: &str, spec: &impl RecordSpec) -> Option<Result<Parsed, String>> {
    [b',', b';', b'\t', b'|'].into_iter().find_map(|delimiter| {
        let mut reader = ReaderBuilder::new();
        let reader = reader.delimiter(delimiter).has_headers(false).flexible(true);
        let mut rows = reader.from_reader(text.as_bytes()).into_records();
        let is_header =
            |row: &StringRecord| spec.has(&row.iter().map(str::trim).collect::<Vec<_>>());
        let mut first = rows.by_ref().take(TITLE_LINES_MAX).map_while(Result::ok);
        let header = first.find(is_header)?;
        if let Some(name) = duplicate_column(&header, spec) {
            return Some(Err(format!("two columns are named {name:?}")));
        }
        let mut lines = Lines { text: text.as_bytes(), counted: 0, line: 1 };
        if let Some(at) = quotes::unclosed(text.as_bytes(), delimiter) {
            let position = Position::Line(lines.of(at as u64));
            return Some(Err(format!(
                "{position}: unclosed quotation mark; close it, or quote the cell and double the mark"
            )));
        }
        let mut is_first = true;
        let record = |row: csv::Result<StringRecord>| {
            let row = row.map_err(|problem| problem.to_string())?;
            let position = Position::Line(lines.of(row.position().map_or(0, csv::Position::byte)));
            if row == header || row.iter().all(|cell| cell.trim().is_empty()) {
                return Ok(None);
            }
            let checked = spec.check(&header, &row, delimiter);
            checked.map_err(|problem| format!("{position}: {problem}"))?;
            // The first record keeps all columns, so that notes can name the unused ones.
            let is_first = std::mem::take(&mut is_first);
            let is_kept = |column: &str| !column.is_empty() && (is_first || spec.uses(column));
            let cells = header.iter().map(str::trim).zip(&row);
            let cells = cells.filter(|(column, _)| is_kept(column));
            let fields = cells.map(|(column, cell)| (column.to_owned(), cell.into()));
            Ok(Some(Record { position, fields: fields.collect() }))
        };
        let records = rows.map(record).filter_map(Result::transpose).collect::<Result<_, _>>();
        Some(records.map(|records| Parsed { records, name: None, delimiter: Some(delimiter) }))
    })
}

/// Maps byte offsets to line numbers. A line ends with LF, CR or CRLF.
struct Lines<'a> {
    text: &'a [u8],
    /// The number of bytes scanned so far, and the line number at that offset.
    counted: usize,
    line: u64,
}

impl Lines<'_> {
    /// Returns the line of the row that starts at `byte`, skipping blank lines. Offsets must be passed in increasing
    /// order.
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

/// Returns the name of a needed column that appears twice.
fn duplicate_column<'a>(columns: &'a StringRecord, spec: &impl RecordSpec) -> Option<&'a str> {
    let names = || columns.iter().map(str::trim).filter(|name| !name.is_empty());
    let mut at = names().enumerate().filter(|(_, name)| spec.uses(name));
    at.find(|(at, name)| names().take(*at).any(|other| other == *name)).map(|(_, name)| name)
}

/// Returns the type of a JSON value, for error messages.
pub(crate) fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}
