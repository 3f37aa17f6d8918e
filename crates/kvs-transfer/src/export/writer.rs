//! Writes an entity as CSV or JSON Lines.

use std::str::FromStr;

use futures_util::{StreamExt, TryStreamExt, stream};
use kvs::{BoxStream, Kvs};
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;

use super::cell;
use super::columns::Columns;
use super::description::{Description, MARKER};
use super::row::Row;
use super::types::{self, Rows, Selection};

/// The size from which a chunk of output is passed on.
const CHUNK_BYTES: usize = 64 << 10;

/// The file format of an export.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values, with a header.
    Csv,
    /// One JSON object per line.
    #[default]
    JsonLines,
}

impl FromStr for Format {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.to_ascii_lowercase().as_str() {
            "csv" => Ok(Self::Csv),
            "jsonl" | "ndjson" => Ok(Self::JsonLines),
            _ => Err("use csv or jsonl"),
        }
    }
}

/// Whole lines of an export.
pub struct Chunk {
    /// The lines, each with its line break.
    pub text: String,
    /// The number of records in `text`.
    pub records: u64,
}

/// Streams the selected data. A bare export has no description, so it imports like any other file.
///
/// CSV reads the data twice, because the header must name all columns.
///
/// # Errors
/// Fails if the name doesn't exist, or if its type can't be exported.
#[boxed]
pub async fn export(
    kvs: &Kvs,
    selection: &Selection,
    format: Format,
    is_bare: bool,
) -> Result<BoxStream<'static, Chunk, Failure>> {
    let data_type = types::for_export(kvs, selection).await?;
    let columns = match format {
        Format::JsonLines => None,
        Format::Csv => {
            let (mut columns, mut first) =
                (Columns::default(), data_type.export(kvs, selection).await?);
            let mut is_empty = true;
            while let Some(row) = first.rows.try_next().await? {
                columns.add(&row);
                is_empty = false;
            }
            if is_empty {
                columns.add(
                    &first.columns.iter().fold(Row::default(), |row, name| row.with(name, ())),
                );
            }
            Some(columns)
        }
    };
    let export = data_type.export(kvs, selection).await?;
    let description = (!is_bare).then(|| Description::new(data_type.name(), export.declaration));
    let rows = Box::pin(export.rows.take(selection.limit.unwrap_or(usize::MAX)));
    let encoder = Encoder { rows, columns, description, is_bare, is_started: false };
    Ok(Box::pin(stream::try_unfold(Some(encoder), |encoder| async move {
        let Some(mut encoder) = encoder else { return Ok(None) };
        let chunk = encoder.chunk().await?;
        let rest = (chunk.text.len() >= CHUNK_BYTES).then_some(encoder);
        Ok((!chunk.text.is_empty()).then_some((chunk, rest)))
    })))
}

struct Encoder {
    rows: Rows,
    /// `None` for JSON Lines.
    columns: Option<Columns>,
    /// The description, until it is written.
    description: Option<Description>,
    is_bare: bool,
    is_started: bool,
}

impl Encoder {
    /// Returns the next chunk. Only the last one is shorter than [`CHUNK_BYTES`].
    async fn chunk(&mut self) -> Result<Chunk> {
        let mut chunk = Chunk { text: String::new(), records: 0 };
        if let Some(columns) = self.columns.as_ref().filter(|_| !self.is_started) {
            chunk.text = columns.header(self.description.take());
        }
        self.is_started = true;
        while chunk.text.len() < CHUNK_BYTES {
            let Some(row) = self.rows.try_next().await? else { break };
            self.write(row, &mut chunk.text)?;
            chunk.records += 1;
        }
        if self.description.is_some() {
            self.write(Row::default(), &mut chunk.text)?;
        }
        Ok(chunk)
    }

    fn write(&mut self, row: Row, out: &mut String) -> Result {
        let Some(columns) = &self.columns else {
            let mut line = Row::default().with_some(MARKER, self.description.take());
            line.0.extend(row.0);
            out.extend([&json(&line), "\n"]);
            return Ok(());
        };
        let (mut cells, rest) = columns.cells(row);
        match rest.0.first() {
            None if self.is_bare => {}
            None => cells.push(String::new()),
            Some(_) if !self.is_bare => cells.push(json(&rest)),
            Some((name, _)) => {
                return Err(Failure::Refused(format!(
                    "the field \"{name:.80}\" fits no column of a bare CSV export; export it as JSON Lines"
                )));
            }
        }
        cell::write_line(out, cells);
        Ok(())
    }
}

/// Returns a row as one line of JSON. A stored record may have line breaks between its tokens.
fn json(row: &Row) -> String {
    serde_json::to_string(row).unwrap_or_default().replace(['\n', '\r'], " ")
}
