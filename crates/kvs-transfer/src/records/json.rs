//! Reads JSON records: an array, a sequence such as JSON Lines, or arrays inside an API response.
//!
//! `serde_json` can't iterate over a nested array without holding it in memory. So a [`Scanner`] finds where each record
//! starts and ends, and `serde_json` parses it.

use std::collections::BTreeSet;
use std::io::BufRead;

use kvs_frontend::parse::json;
use serde_json::Value;

use super::source::{Reader, Source};
use super::{
    Position, RECORD_BYTES_MAX, Record, RecordSpec, Records, kind, not_an_array, unreadable,
};

/// The limits of the search for records: the levels of nesting, the items per array, and the names per object.
const DEPTH_MAX: usize = 12;
const ITEMS_MAX: usize = 20;
const NAMES_MAX: usize = 10_000;

/// The names of the members that lead to the records. Arrays on the way need no step.
type Path = Vec<String>;

/// Where a file has its records.
#[derive(Default)]
pub(super) struct Layout {
    path: Path,
    /// The `name` field of the object that wraps the records.
    pub(super) title: Option<String>,
}

/// Returns the first byte of `source` that isn't white space.
pub(super) fn first_byte(source: &Source) -> Result<Option<u8>, String> {
    Scanner::new(source).peek()
}

impl Layout {
    /// Finds the records that `spec` describes, by looking at the file's first value.
    pub(super) fn of(
        source: &Source,
        spec: &impl RecordSpec,
        notes: &mut Vec<String>,
    ) -> Result<Self, String> {
        if let Some(path) = spec.path() {
            let path = path.split('.').filter(|name| !name.is_empty()).map(str::to_owned).collect();
            let layout = Self { path, title: None };
            return match layout.records(source).next() {
                None => Err(format!("the file has no records in {:?}", layout.path.join("."))),
                Some(_) => Ok(layout),
            };
        }
        let mut scanner = Scanner::new(source);
        if scanner.peek()? == Some(b'[') {
            return Ok(Self::default());
        }
        let mut survey = Survey::default();
        let names = survey.value(&mut scanner, spec)?;
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let is_alone = scanner.peek()?.is_none();
        let Survey { matching, arrays, title, .. } = survey;
        let depth = matching.iter().map(Vec::len).min();
        let matching: Vec<_> =
            matching.into_iter().filter(|path| Some(path.len()) == depth).collect();
        let listed = matching.iter().map(|path| path.join(".")).collect::<Vec<_>>().join(", ");
        if spec.has(&names) {
            if is_alone && !matching.is_empty() {
                notes.push(format!(
                    "the file is read as one record; to read the records in {listed} instead, pass --records with that name"
                ));
            }
            return Ok(Self::default());
        }
        // The output of `kvs table query --json`.
        let inner: Vec<_> = names.iter().filter_map(|name| name.strip_prefix("record.")).collect();
        if names.contains(&"key") && spec.has(&inner) {
            return Ok(Self { path: vec!["record".to_owned()], title: None });
        }
        match (matching.as_slice(), arrays.as_slice()) {
            ([path], _) => {
                if path.len() > 1 || arrays.len() > 1 || !is_alone {
                    notes.push(format!("the records are read from {listed}"));
                }
                Ok(Self { path: path.clone(), title })
            }
            ([_, ..], _) => {
                Err(format!("the file has records in {listed}; choose one with --records"))
            }
            _ if !is_alone => Ok(Self::default()),
            (_, [name]) => Ok(Self { path: vec![name.clone()], title }),
            _ => {
                let names = names.iter().take(ITEMS_MAX).copied().collect::<Vec<_>>().join(", ");
                let fields =
                    if names.is_empty() { names } else { format!("; its fields are {names}") };
                Err(not_an_array("an object", spec) + &fields)
            }
        }
    }

    pub(super) fn records(&self, source: &Source) -> Records {
        let mut walk =
            Walk { scanner: Scanner::new(source), path: self.path.clone(), open: Vec::new() };
        let values = std::iter::from_fn(move || walk.next_value().transpose());
        Box::new(values.zip(1..).map(|(value, number)| {
            let position = Position::Record(number);
            match value? {
                Value::Object(fields) => Ok(Record { position, fields }),
                other => Err(format!("{position}: expected an object, found {}", kind(&other))),
            }
        }))
    }
}

/// The arrays within a JSON object.
#[derive(Default)]
struct Survey {
    path: Path,
    depth: usize,
    /// The arrays that have a record with the required fields.
    matching: BTreeSet<Path>,
    /// The object's own members that are arrays.
    arrays: Vec<String>,
    title: Option<String>,
}

impl Survey {
    /// Reads the next value. If it is an object, returns the dotted names of its fields.
    fn value(
        &mut self,
        scanner: &mut Scanner,
        spec: &impl RecordSpec,
    ) -> Result<Vec<String>, String> {
        let mut names = Vec::new();
        let first = scanner.peek()?.filter(|_| self.depth < DEPTH_MAX);
        self.depth += 1;
        match first {
            Some(b'{') => {
                let mut object = scanner.open(b'}')?;
                while scanner.next_item(&mut object)? {
                    let name = scanner.name()?;
                    let next = scanner.peek()?.filter(|_| self.depth == 1);
                    if names.len() >= NAMES_MAX {
                        scanner.skip()?;
                        continue;
                    }
                    names.push(name.clone());
                    if next == Some(b'"') && name == "name" {
                        self.title = scanner.value()?.as_str().map(str::to_owned);
                        continue;
                    }
                    self.arrays.extend((next == Some(b'[')).then(|| name.clone()));
                    self.path.push(name.clone());
                    let inner = self.value(scanner, spec)?;
                    self.path.pop();
                    names.extend(inner.iter().map(|inner| format!("{name}.{inner}")));
                }
            }
            Some(b'[') => {
                let mut array = scanner.open(b']')?;
                while scanner.next_item(&mut array)? {
                    if array.items > ITEMS_MAX || self.matching.len() >= ITEMS_MAX {
                        scanner.skip()?;
                        continue;
                    }
                    let names = self.value(scanner, spec)?;
                    let names: Vec<_> = names.iter().map(String::as_str).collect();
                    if !names.is_empty() && spec.has(&names) {
                        self.matching.insert(self.path.clone());
                    }
                }
            }
            _ => scanner.skip()?,
        }
        self.depth -= 1;
        Ok(names)
    }
}

/// Visits the values at a path in each of a file's top-level values. An array there stands for its items.
struct Walk {
    scanner: Scanner,
    path: Path,
    /// The arrays and objects that enclose the current position.
    open: Vec<Container>,
}

impl Walk {
    fn next_value(&mut self) -> Result<Option<Value>, String> {
        loop {
            let steps = self.open.iter().filter(|container| container.end == b'}').count();
            let mut is_item = false;
            match self.open.last_mut() {
                None if self.scanner.peek()?.is_none() => return Ok(None),
                None => {}
                Some(container) => {
                    if !self.scanner.next_item(container)? {
                        self.open.pop();
                        continue;
                    }
                    is_item = container.end == b']';
                    if !is_item && self.path.get(steps - 1) != Some(&self.scanner.name()?) {
                        self.scanner.skip()?;
                        continue;
                    }
                }
            }
            match (self.scanner.peek()?, steps == self.path.len()) {
                (Some(b'['), _) if !is_item => self.open.push(self.scanner.open(b']')?),
                (Some(b'n'), true) if !is_item && steps > 0 => self.scanner.skip()?,
                (_, true) => return self.scanner.value().map(Some),
                (Some(b'{'), false) => self.open.push(self.scanner.open(b'}')?),
                (_, false) => self.scanner.skip()?,
            }
        }
    }
}

/// An array or object that is being read.
struct Container {
    /// The closing bracket.
    end: u8,
    /// The number of items that have started.
    items: usize,
}

/// Splits JSON text into values without parsing them.
struct Scanner {
    input: Reader,
    line: usize,
}

impl Scanner {
    fn new(source: &Source) -> Self {
        Self { input: source.reader(), line: 1 }
    }

    /// Consumes bytes while `takes` returns true, and passes them to `keep`. Returns the next byte.
    fn take_while(
        &mut self,
        mut takes: impl FnMut(u8) -> bool,
        mut keep: impl FnMut(&[u8]),
    ) -> Result<Option<u8>, String> {
        loop {
            let bytes = self.input.fill_buf().map_err(unreadable)?;
            let (taken, rest) =
                bytes.split_at(bytes.iter().take_while(|byte| takes(**byte)).count());
            keep(taken);
            self.line += taken.iter().filter(|byte| **byte == b'\n').count();
            let (length, next) = (taken.len(), rest.first().copied());
            self.input.consume(length);
            if next.is_some() || length == 0 {
                return Ok(next);
            }
        }
    }

    /// Skips white space, and returns the next byte.
    fn peek(&mut self) -> Result<Option<u8>, String> {
        self.take_while(|byte| byte.is_ascii_whitespace(), |_| {})
    }

    /// Consumes the bracket that starts a container.
    fn open(&mut self, end: u8) -> Result<Container, String> {
        self.expect(if end == b']' { b'[' } else { b'{' })?;
        Ok(Container { end, items: 0 })
    }

    /// Moves to the container's next item. Returns `false` after consuming its closing bracket.
    fn next_item(&mut self, container: &mut Container) -> Result<bool, String> {
        if self.peek()? == Some(container.end) {
            self.input.consume(1);
            return Ok(false);
        }
        if container.items > 0 {
            self.expect(b',')?;
        }
        container.items += 1;
        Ok(true)
    }

    /// Reads a member's name and the colon after it.
    fn name(&mut self) -> Result<String, String> {
        let Value::String(name) = self.value()? else {
            return Err(format!("invalid JSON: key must be a string at line {}", self.line));
        };
        self.expect(b':')?;
        Ok(name)
    }

    fn expect(&mut self, wanted: u8) -> Result<(), String> {
        let problem = match self.peek()? {
            Some(byte) if byte == wanted => {
                self.input.consume(1);
                return Ok(());
            }
            Some(_) => format!("expected `{}`", char::from(wanted)),
            None => "the file ends early".to_owned(),
        };
        Err(format!("invalid JSON: {problem} at line {}", self.line))
    }

    /// Parses the next value.
    fn value(&mut self) -> Result<Value, String> {
        self.peek()?;
        let (line, mut bytes) = (self.line, Vec::new());
        self.pass(|part| {
            if bytes.len() <= RECORD_BYTES_MAX {
                bytes.extend_from_slice(part);
            }
        })?;
        if bytes.len() > RECORD_BYTES_MAX {
            return Err(format!(
                "line {line}: the record is longer than {} MiB",
                RECORD_BYTES_MAX >> 20
            ));
        }
        let text = String::from_utf8_lossy(&bytes);
        json::read(&text).or_else(|_| json::read(&json::standard(&text))).map_err(|error| {
            let problem = json::problem(&error);
            format!("invalid JSON: {problem} at line {}", line + error.line().saturating_sub(1))
        })
    }

    fn skip(&mut self) -> Result<(), String> {
        self.peek()?;
        self.pass(|_| {})
    }

    /// Consumes one value, and passes its text to `keep`.
    fn pass(&mut self, keep: impl FnMut(&[u8])) -> Result<(), String> {
        let (mut depth, mut is_string, mut is_escaped) = (0_usize, false, false);
        let (mut is_first, mut is_done) = (true, false);
        let takes = |byte: u8| {
            let is_first = std::mem::take(&mut is_first);
            match byte {
                _ if is_done => return false,
                _ if is_escaped => is_escaped = false,
                b'\\' if is_string => is_escaped = true,
                b'"' => (is_done, is_string) = (is_string && depth == 0, !is_string),
                _ if is_string => {}
                b'[' | b'{' => depth += 1,
                b']' | b'}' if depth > 0 => (is_done, depth) = (depth == 1, depth - 1),
                // The end of a number or a literal. A stray delimiter is passed on, for the parser to reject.
                b']' | b'}' | b',' | b' ' | b'\t' | b'\r' | b'\n' if depth == 0 => {
                    is_done = true;
                    return is_first;
                }
                _ => {}
            }
            true
        };
        self.take_while(takes, keep).map(drop)
    }
}
