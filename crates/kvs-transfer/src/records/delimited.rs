//! Reads CSV with any of the usual delimiters.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::io::{BufRead, Read};
use std::sync::Arc;

use csv::{ReaderBuilder, StringRecord, StringRecordsIntoIter};

use super::quotes::{self, Quoting};
use super::source::{Reader, Source};
use super::{Position, RECORD_BYTES_MAX, Record, RecordSpec, Records, unreadable};

pub(super) const DELIMITERS: [u8; 4] = *b",;\t|";
/// The number of lines that are searched for the header, which may follow a title.
const TITLE_LINES_MAX: usize = 20;
/// The header must be within this many bytes of the start.
const TITLE_BYTES_MAX: u64 = 1 << 20;

/// How a file is delimited, and where its rows start.
#[derive(Clone)]
pub(super) struct Layout {
    pub(super) delimiter: u8,
    has_quotes: bool,
    /// The header as written, and the number of rows above it.
    header: StringRecord,
    titles: usize,
    /// The distinct, non-empty names of the columns.
    pub(super) names: Vec<String>,
}

impl Layout {
    /// Detects the delimiter and the header. Returns `None` if no line looks like the expected header.
    pub(super) fn of(
        source: &Source,
        spec: &impl RecordSpec,
        notes: &mut Vec<String>,
    ) -> Result<Option<Self>, String> {
        let start = source.start(TITLE_BYTES_MAX);
        let Some(mut layout) = Self::find(&start, spec, &DELIMITERS, true) else { return Ok(None) };
        let delimiter = layout.delimiter;
        let scan =
            |has_quotes| quotes::scan(source.reader(), delimiter, has_quotes).map_err(unreadable);
        let mut quoting = scan(true)?;
        // Many programs write tab-separated values without quoting.
        if delimiter == b'\t'
            && matches!(quoting, Quoting::Stray | Quoting::Unclosed(_))
            && let Some(unquoted) = Self::find(&start, spec, &[delimiter], false)
        {
            notes.push(
                "quotation marks don't always enclose whole cells, so all of them are kept as text"
                    .to_owned(),
            );
            (layout, quoting) = (unquoted, scan(false)?);
        }
        let line = |offset| Lines::new(source).position(offset);
        match quoting {
            Quoting::Regular | Quoting::Stray => {}
            Quoting::Unclosed(at) => {
                return Err(format!(
                    "{}: unclosed quotation mark; close it, or quote the cell and double the mark",
                    line(at)?
                ));
            }
            Quoting::TooLong(at) => {
                let mib = RECORD_BYTES_MAX >> 20;
                return Err(format!("{}: the row is longer than {mib} MiB", line(at)?));
            }
        }
        if layout.has_row_names(&start) {
            notes.push(
                "the header has no cell for the row numbers, which are read as column1".to_owned(),
            );
            layout.names = names(std::iter::once("").chain(&layout.header));
        }
        let cells = layout.header.iter().map(str::trim).rev();
        for (cell, name) in cells.zip(layout.names.iter().rev()).filter(|(cell, name)| cell != name)
        {
            if spec.must_be_unique(cell) {
                return Err(format!("two columns are named {cell:?}"));
            }
            if !cell.is_empty() {
                notes.push(format!("a repeated column {cell:?} is read as {name:?}"));
            }
        }
        Ok(Some(layout))
    }

    /// Looks for the header in the first rows of `text`.
    fn find(
        text: &str,
        spec: &impl RecordSpec,
        delimiters: &[u8],
        has_quotes: bool,
    ) -> Option<Self> {
        let candidates = delimiters.iter().flat_map(|&delimiter| {
            let rows = rows(text.as_bytes(), delimiter, has_quotes).take(TITLE_LINES_MAX);
            rows.map_while(Result::ok).enumerate().map(move |(titles, header)| Self {
                delimiter,
                has_quotes,
                names: names(&header),
                header,
                titles,
            })
        });
        let is_header = |layout: &Self| {
            let names: Vec<_> = layout.names.iter().map(String::as_str).collect();
            !is_blank(&layout.header) && spec.has(&names)
        };
        candidates.filter(is_header).min_by_key(|layout| {
            let cells = layout.header.iter().filter(|cell| !cell.trim().is_empty()).count();
            // If another line fits too, one with a single cell is probably a title.
            let is_title = cells < 2;
            (is_title, layout.titles, Reverse(cells))
        })
    }

    /// Returns whether the rows are numbered in a column that the header omits, as R's `write.table` does.
    fn has_row_names(&self, text: &str) -> bool {
        let rows = rows(text.as_bytes(), self.delimiter, self.has_quotes).skip(1);
        let rows: Vec<_> = rows.take(TITLE_LINES_MAX).map_while(Result::ok).collect();
        let width = self.header.len();
        let is_numbered = |row: &StringRecord| {
            row.len() == width + 1 && row.get(0).is_some_and(|cell| cell.parse::<u64>().is_ok())
        };
        text.starts_with('"')
            && rows.iter().all(is_numbered)
            && rows.iter().any(|row| row.get(width).is_some_and(|cell| !cell.is_empty()))
            && text.lines().nth(1).is_some_and(|line| line.starts_with('"'))
    }

    /// Reads the rows below the header. A short row lacks the fields of its missing cells.
    pub(super) fn records(&self, source: &Source, spec: Arc<dyn RecordSpec>) -> Records {
        let Self { delimiter, has_quotes, header, titles, names } = self.clone();
        let mut lines = Lines::new(source);
        let record = move |row: csv::Result<StringRecord>| -> Result<Option<Record>, String> {
            let row = row.map_err(unreadable)?;
            if row == header || is_blank(&row) {
                return Ok(None);
            }
            let position = lines.position(row.position().map_or(0, csv::Position::byte))?;
            spec.check(&names, &row, delimiter)
                .map_err(|problem| format!("{position}: {problem}"))?;
            let fields = names.iter().zip(&row).map(|(name, cell)| (name.clone(), cell.into()));
            Ok(Some(Record { position, fields: fields.collect() }))
        };
        let rows = rows(source.reader(), delimiter, has_quotes).skip(titles + 1);
        Box::new(rows.map(record).filter_map(Result::transpose))
    }
}

fn rows<R: Read>(input: R, delimiter: u8, has_quotes: bool) -> StringRecordsIntoIter<R> {
    let mut reader = ReaderBuilder::new();
    reader.delimiter(delimiter).quoting(has_quotes).has_headers(false).flexible(true);
    reader.from_reader(input).into_records()
}

/// Returns whether a row has no data: it has only empty cells, or is the end of a Markdown code block or a DOS file.
fn is_blank(row: &StringRecord) -> bool {
    row.iter().all(|cell| cell.trim().is_empty())
        || row.len() == 1 && matches!(row.as_slice().trim(), "```" | "\u{1a}")
}

/// Names the columns of a header. An unnamed first column becomes `column1`, and a second `name` becomes `name_2`.
fn names<'a>(header: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let cells: Vec<_> = header.into_iter().map(str::trim).collect();
    let written: HashSet<_> = cells.iter().copied().collect();
    let mut counts = HashMap::<String, usize>::new();
    let name = |(number, cell): (usize, &str)| {
        let stem = if cell.is_empty() { format!("column{number}") } else { cell.to_owned() };
        let count = counts.entry(stem.clone()).or_default();
        loop {
            *count += 1;
            let name = if *count == 1 { stem.clone() } else { format!("{stem}_{count}") };
            if name == cell || !written.contains(name.as_str()) {
                return name;
            }
        }
    };
    (1..).zip(cells.iter().copied()).map(name).collect()
}

/// Maps byte offsets to line numbers. A line ends with LF, CR or CRLF.
struct Lines {
    input: Reader,
    /// The number of bytes scanned so far, the last of them, and the line number at that offset.
    offset: u64,
    last: u8,
    line: u64,
}

impl Lines {
    fn new(source: &Source) -> Self {
        Self { input: source.reader(), offset: 0, last: 0, line: 1 }
    }

    /// Returns the line of the row that starts at `offset`, skipping blank lines. Offsets must be passed in increasing
    /// order.
    fn position(&mut self, offset: u64) -> Result<Position, String> {
        loop {
            let mut passed = 0;
            for &byte in self.input.fill_buf().map_err(unreadable)? {
                if self.offset >= offset && !matches!(byte, b'\r' | b'\n') {
                    break;
                }
                self.line += u64::from(byte == b'\r' || byte == b'\n' && self.last != b'\r');
                (self.last, self.offset, passed) = (byte, self.offset + 1, passed + 1);
            }
            if passed == 0 {
                return Ok(Position::Line(self.line));
            }
            self.input.consume(passed);
        }
    }
}
