//! Reads an export back, also after a spreadsheet has saved it.

use std::io::{self, BufRead, Read, Take};

use csv::{ReaderBuilder, StringRecord};
use kvs::limits::VALUE_BYTES_MAX;
use kvs_frontend::parse::json::standard;

use super::cell;
use super::description::{Description, MARKER};
use super::row::{self, Row};
use crate::records::{Position, Source};

/// The longest record. JSON takes up to six bytes for each byte of a string.
const RECORD_BYTES_MAX: u64 = 7 * VALUE_BYTES_MAX as u64;
/// The longest CSV header.
const HEADER_BYTES_MAX: u64 = 8 << 20;

/// Rows with their positions in the file, or messages that start with a position.
pub(super) type Records = Box<dyn Iterator<Item = Result<(Position, Row), String>> + Send>;

/// Starts reading an export. Returns `None` for any other file.
pub(super) fn open(source: &Source) -> Result<Option<(Description, Records)>, String> {
    let mut file = source.reader();
    let start = file.fill_buf().map_err(|error| error.to_string())?;
    let first_name = start.strip_prefix(b"{").map(<[u8]>::trim_ascii_start);
    let is_export = first_name.map(|name| name.starts_with(format!("\"{MARKER}\"").as_bytes()));
    match is_export {
        Some(true) => json_lines(file).map(Some),
        Some(false) => Ok(None),
        None => b",;\t".iter().find_map(|&it| csv(source, it).transpose()).transpose(),
    }
}

/// Returns whether an export is in CSV.
pub(super) fn is_csv(source: &Source) -> bool {
    source.reader().fill_buf().is_ok_and(|start| !start.starts_with(b"{"))
}

fn json_lines(mut file: impl BufRead + Send + 'static) -> Result<(Description, Records), String> {
    let mut number = 0;
    let mut next = move || loop {
        number += 1;
        let (position, mut line) = (Position::Line(number), String::new());
        let mut limited = file.by_ref().take(RECORD_BYTES_MAX);
        let read = limited.read_line(&mut line);
        check_length(&limited, position)?;
        if read.map_err(|error| format!("{position}: {error}"))? == 0 {
            return Ok(None);
        }
        if !line.trim().is_empty() {
            return parse(&line, position).map(|row| Some((position, row)));
        }
    };
    let (position, mut first) = next()?.ok_or("the file is empty")?;
    let description = Description::parse(&first.required(MARKER)?)?;
    let first = (!first.0.is_empty()).then_some(Ok((position, first)));
    let rest = std::iter::from_fn(move || next().transpose()).map(|record| match record {
        Ok((position, row)) if row.get(MARKER).is_some() => {
            Err(format!("{position}: a second export starts here; import each one separately"))
        }
        record => record,
    });
    Ok((description, Box::new(first.into_iter().chain(rest))))
}

fn csv(source: &Source, delimiter: u8) -> Result<Option<(Description, Records)>, String> {
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .from_reader(source.reader().take(HEADER_BYTES_MAX));
    let mut header = StringRecord::new();
    if reader.read_record(&mut header).is_err() {
        return Ok(None);
    }
    let names: Vec<_> = header.iter().map(|name| cell::unescape(name, true).to_owned()).collect();
    let described = names.iter().enumerate().rev().find_map(|(index, name)| {
        let json = name.strip_prefix(MARKER).filter(|json| json.starts_with(" {"))?;
        Some((index, Description::parse(json)))
    });
    let Some((rest_index, description)) = described else { return Ok(None) };
    let description = description?;
    let is_text: Vec<_> = names.iter().map(|name| description.text.contains(name)).collect();
    // The reader counts the LF of a CRLF only with the next record.
    let line_offset = u64::from(reader.position().line() == 1);
    let (mut cells, is_complete) = (StringRecord::new(), source.ends_with_line_break());
    let mut next = move || loop {
        let position = Position::Line(reader.position().line() + line_offset);
        reader.get_mut().set_limit(RECORD_BYTES_MAX);
        let read = reader.read_record(&mut cells);
        check_length(reader.get_ref(), position)?;
        if !read.map_err(|error| format!("{position}: {}", io::Error::from(error)))? {
            return Ok(None);
        }
        if cells.iter().all(str::is_empty) {
            continue;
        }
        // Spreadsheets may omit empty cells at the end, but a cut file or an unclosed quote also shortens a row.
        let may_be_short = is_complete && !cells.as_slice().contains('\n');
        if cells.len() > names.len() || cells.len() < names.len() && !may_be_short {
            let (found, expected) = (cells.len(), names.len());
            return Err(format!("{position}: the row has {found} cells instead of {expected}"));
        }
        let mut row = Row::default();
        for (index, ((name, is_text), cell)) in names.iter().zip(&is_text).zip(&cells).enumerate() {
            if index != rest_index {
                // Spreadsheets separate cells with semicolons where the comma is the decimal mark.
                let number = (delimiter == b';' && !is_text).then(|| cell::comma_number(cell));
                let value = number.flatten().or_else(|| cell::value(cell, *is_text));
                row.0.extend(value.map(|value| (name.clone(), value)));
            } else if !cell.is_empty() {
                row.0.extend(parse(cell, position)?.0);
            }
        }
        return Ok(Some((position, row)));
    };
    Ok(Some((description, Box::new(std::iter::from_fn(move || next().transpose())))))
}

fn parse(json: &str, position: Position) -> Result<Row, String> {
    serde_json::from_str(json)
        .or_else(|_| serde_json::from_str(&standard(json)))
        .map_err(|error| format!("{position}: invalid JSON: {}", row::problem(&error)))
}

fn check_length<R>(file: &Take<R>, position: Position) -> Result<(), String> {
    match file.limit() {
        0 => Err(format!("{position}: the record is longer than {} MiB", RECORD_BYTES_MAX >> 20)),
        _ => Ok(()),
    }
}
