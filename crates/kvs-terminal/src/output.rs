//! Command output: lines of text, or lines of JSON with `--json`.

use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Write};

use comfy_table::ColumnConstraint::LowerBoundary;
use comfy_table::{CellAlignment, ContentArrangement, Table, Width, presets};
use console::{Term, measure_text_width, truncate_str};
use kvs_frontend::error::{Failure, Result};
use serde::Serialize;

/// The number of spaces between columns.
const GAP: u16 = 2;
/// Columns up to this width, such as dates, are never wrapped on a narrow terminal.
const UNWRAPPED_WIDTH: u16 = 12;

/// A buffered writer for command output.
pub struct Output {
    json: bool,
    /// Whether the output is a terminal, where control characters are escaped.
    on_terminal: bool,
    out: BufWriter<io::StdoutLock<'static>>,
}

impl Output {
    /// Creates an output that writes to stdout.
    pub fn new(json: bool) -> Self {
        let stdout = io::stdout();
        Self { json, on_terminal: stdout.is_terminal(), out: BufWriter::new(stdout.lock()) }
    }

    /// Returns whether the output format is JSON.
    pub fn is_json(&self) -> bool {
        self.json
    }

    /// Prints one line: `plain` or `json`, depending on the output format.
    pub fn line(&mut self, plain: impl Display, json: &impl Serialize) -> Result {
        if self.json { self.json(json) } else { self.plain(plain) }
    }

    /// Prints a line in JSON mode, and nothing otherwise.
    pub fn quiet(&mut self, json: &impl Serialize) -> Result {
        if self.json { self.json(json) } else { Ok(()) }
    }

    /// Prints a line of text. On a terminal, control characters are escaped, because stored values are untrusted.
    pub fn plain(&mut self, text: impl Display) -> Result {
        let written = match self.on_terminal {
            true => writeln!(self.out, "{}", escape_controls(&text.to_string(), &['\n', '\t'])),
            false => writeln!(self.out, "{text}"),
        };
        written.map_err(Failure::Output)
    }

    /// Prints a value as a line of JSON.
    pub fn json(&mut self, value: &impl Serialize) -> Result {
        let written = serde_json::to_writer(&mut self.out, value).map_err(io::Error::from);
        written.and_then(|()| writeln!(self.out)).map_err(Failure::Output)
    }

    /// Prints rows as aligned columns of text, or nothing if there are no rows.
    pub fn columns<const N: usize>(
        &mut self,
        header: Option<[&str; N]>,
        alignments: [CellAlignment; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) -> Result {
        let header = header.map(|header| header.map(str::to_owned).into());
        self.table(header, &alignments, rows.into_iter().map(Vec::from))
    }

    /// Like [`columns`](Self::columns), for a column count that is only known at run time.
    pub fn table(
        &mut self,
        mut header: Option<Vec<String>>,
        alignments: &[CellAlignment],
        rows: impl IntoIterator<Item = Vec<String>>,
    ) -> Result {
        let cell = |cell: String| escape_controls(&cell, &[]);
        let rows = rows.into_iter().map(|row| row.into_iter().map(cell).collect::<Vec<_>>());
        let mut table = Table::new();
        table.load_style(presets::NOTHING).add_rows(rows);
        if table.is_empty() {
            return Ok(());
        }
        let mut widths: Vec<_> = table
            .column_max_content_widths()
            .iter()
            .map(|width| width.saturating_add(GAP))
            .collect();
        for (column, alignment) in table.column_iter_mut().zip(alignments) {
            column.set_padding((0, GAP));
            column.set_cell_alignment(*alignment);
        }
        if let Some((_, terminal)) = Term::stdout().size_checked() {
            // Shrink headers first: truncate those whose longest word does not fit. Long values wrap within their
            // column.
            let total = widths.iter().fold(0_u16, |total, width| total.saturating_add(*width));
            let width_max = if total <= terminal { terminal } else { UNWRAPPED_WIDTH };
            let mut spare = terminal.saturating_sub(total);
            for (width, title) in widths.iter_mut().zip(header.iter_mut().flatten()) {
                let word = title.split(' ').map(measure_text_width).max().unwrap_or_default();
                let word = u16::try_from(word).unwrap_or(u16::MAX).saturating_add(GAP);
                let missing = word.saturating_sub(*width);
                if missing <= spare {
                    spare -= missing;
                    *width += missing;
                } else {
                    *title = truncate_str(title, usize::from(*width - GAP), "").into_owned();
                }
            }
            for (column, width) in table.column_iter_mut().zip(widths) {
                column.set_constraint(LowerBoundary(Width::Fixed(width.min(width_max))));
            }
            table.set_width(terminal).set_content_arrangement(ContentArrangement::Dynamic);
        }
        if let Some(header) = header {
            table.set_header(header);
        }
        self.plain(table.trim_fmt())
    }

    /// Writes bytes unchanged.
    pub fn bytes(&mut self, bytes: &[u8]) -> Result {
        self.out.write_all(bytes).map_err(Failure::Output)
    }

    /// Flushes the buffer.
    pub fn flush(&mut self) -> Result {
        self.out.flush().map_err(Failure::Output)
    }

    /// Flushes the buffer and closes the output.
    pub fn finish(mut self) -> Result {
        self.flush()
    }
}

/// Formats a value, or `-` if there is none.
pub fn or_dash(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Escapes all control characters in `text` except those in `keep`, so that a value cannot move the cursor, change
/// colours or break a table.
fn escape_controls(text: &str, keep: &[char]) -> String {
    let character = |character: char| match character.is_control() && !keep.contains(&character) {
        true => character.escape_default().collect(),
        false => String::from(character),
    };
    text.chars().map(character).collect()
}
