//! Streams records from JSON, JSON Lines and CSV, as written by editors, spreadsheets and public data sources.
//!
//! A [`Source`] is text that can be read several times. [`RecordFile`] detects its format, and iterates over its
//! records while holding only one of them in memory. The parsers are `json` and `delimited`, with `quotes`.
//! `totals` recognizes rows that sum up the others.

mod delimited;
mod json;
mod quotes;
mod source;
#[cfg(test)]
mod tests;
mod totals;

use std::fmt;
use std::sync::Arc;

use csv::StringRecord;
use serde_json::{Map, Value};

pub use source::Source;
pub use totals::{TotalRows, Totals};

/// The maximum size of a record or a CSV row in a file.
const RECORD_BYTES_MAX: usize = 32 << 20;

/// Describes the expected records, so that the parser can tell them from titles and wrapper objects.
pub trait RecordSpec: Send + Sync + 'static {
    /// Returns a name for the records, for error messages.
    fn what(&self) -> String;

    /// Returns the required columns, for error messages.
    fn columns(&self) -> String;

    /// Returns whether `names` includes the required fields. Nested fields have dotted names.
    fn has(&self, names: &[&str]) -> bool;

    /// Returns the dotted path of the records within a JSON object, if the user gave one.
    fn path(&self) -> Option<&str> {
        None
    }

    /// Returns whether a second CSV column with this name is an error. Otherwise it is renamed.
    fn must_be_unique(&self, _column: &str) -> bool {
        false
    }

    /// Validates a CSV row against the header `columns`.
    fn check(&self, columns: &[String], row: &StringRecord, delimiter: u8) -> Result<(), String>;
}

/// Expects records that have certain fields.
#[derive(Clone)]
pub struct Keyed {
    names: Vec<String>,
    path: Option<String>,
    ignores_case: bool,
}

impl Keyed {
    /// Requires the fields `names`, which may be none.
    pub fn new(names: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self { names: names.into_iter().map(Into::into).collect(), path: None, ignores_case: false }
    }

    /// Sets the [path](RecordSpec::path) of the records.
    pub fn at(self, path: Option<String>) -> Self {
        Self { path, ..self }
    }

    /// Finds the records in `source`. If none have the fields as they are spelled, their case is ignored.
    pub fn open(self, source: Source) -> Result<RecordFile, String> {
        RecordFile::new(source.clone(), self.clone())
            .or_else(|_| RecordFile::new(source, Self { ignores_case: true, ..self }))
    }
}

impl RecordSpec for Keyed {
    fn what(&self) -> String {
        format!("documents with {}", self.columns())
    }

    fn columns(&self) -> String {
        self.names.join(", ")
    }

    fn has(&self, names: &[&str]) -> bool {
        let is_same =
            |one: &str, other: &str| one == other || self.ignores_case && is_same_name(one, other);
        self.names.iter().all(|wanted| names.iter().any(|name| is_same(name, wanted)))
    }

    fn path(&self) -> Option<&str> {
        self.path.as_deref()
    }

    /// Rejects a row with more values than the header has columns, because its cells have probably shifted.
    fn check(&self, columns: &[String], row: &StringRecord, _: u8) -> Result<(), String> {
        match row.iter().skip(columns.len()).find(|cell| !cell.trim().is_empty()) {
            Some(cell) => Err(format!(
                "{cell:?} is beyond the header's {} columns; quote cells that contain the delimiter",
                columns.len()
            )),
            None => Ok(()),
        }
    }
}

/// Returns whether two column names differ at most in case.
pub(crate) fn is_same_name(one: &str, other: &str) -> bool {
    one.chars().flat_map(char::to_lowercase).eq(other.chars().flat_map(char::to_lowercase))
}

/// A record and its position in the file.
#[derive(Debug)]
pub struct Record {
    pub position: Position,
    pub fields: Map<String, Value>,
}

/// The 1-based position of a record in its file.
#[derive(Clone, Copy, Debug)]
pub enum Position {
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

/// The records of a file. Stop at the first error.
pub type Records = Box<dyn Iterator<Item = Result<Record, String>> + Send>;

/// A file of records in a known format.
pub struct RecordFile {
    source: Source,
    spec: Arc<dyn RecordSpec>,
    format: Format,
    skips_totals: bool,
    /// Notes for the user on how ambiguous input was interpreted.
    pub notes: Vec<String>,
}

enum Format {
    Json(json::Layout),
    Delimited(delimited::Layout),
}

impl RecordFile {
    /// Detects the format of `source`, and finds the records that `spec` describes.
    pub fn new(source: Source, spec: impl RecordSpec) -> Result<Self, String> {
        let mut notes: Vec<_> = source.note().into_iter().collect();
        let format = match json::first_byte(&source)? {
            None => return Err("the file is empty".to_owned()),
            Some(b'{' | b'[') => Format::Json(json::Layout::of(&source, &spec, &mut notes)?),
            Some(_) => match delimited::Layout::of(&source, &spec, &mut notes)? {
                Some(layout) => Format::Delimited(layout),
                None => return Err(unknown_format(&source, &spec)),
            },
        };
        Ok(Self { source, spec: Arc::new(spec), format, skips_totals: false, notes })
    }

    /// Returns the delimiter, if the file is CSV. All values are then the unmodified cells, as strings.
    pub fn delimiter(&self) -> Option<u8> {
        match &self.format {
            Format::Json(_) => None,
            Format::Delimited(layout) => Some(layout.delimiter),
        }
    }

    /// Returns the names of the columns, if the file is CSV.
    pub(crate) fn header(&self) -> Option<Vec<String>> {
        match &self.format {
            Format::Json(_) => None,
            Format::Delimited(layout) => Some(layout.names.clone()),
        }
    }

    /// Returns the `name` field of the JSON object that wraps the records, as in OpenFootball files.
    pub fn title(&self) -> Option<&str> {
        match &self.format {
            Format::Json(layout) => layout.title.as_deref(),
            Format::Delimited(_) => None,
        }
    }

    /// Reads the records from the start of the file.
    pub fn records(&self) -> Records {
        let records = match &self.format {
            Format::Json(layout) => layout.records(&self.source),
            Format::Delimited(layout) => layout.records(&self.source, self.spec.clone()),
        };
        match self.skips_totals {
            true => Box::new(records.filter(|it| !it.as_ref().is_ok_and(totals::is_total))),
            false => records,
        }
    }

    /// Leaves the totals out of the [records](Self::records) if that is the user's `choice`, which takes a pass over the file.
    pub(crate) fn with_totals(mut self, choice: Option<TotalRows>) -> Result<Self, String> {
        if choice == Some(TotalRows::Skip) {
            let mut totals = Totals::default();
            for record in self.records() {
                totals.add_record(&record?);
            }
            let found = totals.found();
            self.skips_totals = found.is_some();
            self.notes.extend(found.map(|found| format!("{found}, and was left out")));
        }
        Ok(self)
    }
}

/// Explains why a file is neither JSON records nor CSV with the expected header.
fn unknown_format(source: &Source, spec: &impl RecordSpec) -> String {
    let start = source.start(4 << 10);
    let problem = match kvs_frontend::parse::json::read(&start) {
        Ok(value) => return not_an_array(kind(&value), spec),
        Err(problem) => problem,
    };
    let mut lines = start.split(['\r', '\n']).filter(|line| !line.trim().is_empty());
    let line: String = lines.next().unwrap_or_default().chars().take(200).collect();
    let missing = format!("no line has the columns {}; the first line is {line:?}", spec.columns());
    let is_table =
        lines.next().is_some() || line.bytes().any(|it| delimited::DELIMITERS.contains(&it));
    if is_table { missing } else { format!("invalid JSON: {problem}; not CSV either: {missing}") }
}

fn not_an_array(found: &str, spec: &impl RecordSpec) -> String {
    format!("the file contains {found}, not an array of {}", spec.what())
}

fn unreadable(error: impl fmt::Display) -> String {
    format!("cannot read the file: {error}")
}

/// Returns the type of a JSON value, for error messages.
pub fn kind(value: &Value) -> &'static str {
    match value {
        Value::Null => "null",
        Value::Bool(_) => "a boolean",
        Value::Number(_) => "a number",
        Value::String(_) => "a string",
        Value::Array(_) => "an array",
        Value::Object(_) => "an object",
    }
}
