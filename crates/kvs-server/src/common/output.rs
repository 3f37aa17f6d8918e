//! Answers: lines of text, or with `--json` lines of JSON.

use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Write};

use comfy_table::ColumnConstraint::LowerBoundary;
use comfy_table::{CellAlignment, ContentArrangement, Table, Width, presets};
use console::{Term, measure_text_width, truncate_str};
use serde::Serialize;

use crate::common::error::{Failure, Result};

/// The space between columns.
const GAP: u16 = 2;
/// A column up to this width, as one of dates, stays whole on a narrow terminal.
const WHOLE: u16 = 12;

/// Where answers go.
pub(crate) struct Output {
    json: bool,
    /// Whether a person reads it.
    on_terminal: bool,
    out: BufWriter<Box<dyn Write>>,
}

impl Output {
    /// The standard output.
    pub(crate) fn new(json: bool) -> Self {
        let on_terminal = io::stdout().is_terminal();
        Self { on_terminal, ..Self::to(io::stdout().lock(), json) }
    }

    /// Something else.
    pub(crate) fn to(out: impl Write + 'static, json: bool) -> Self {
        Self { json, on_terminal: false, out: BufWriter::new(Box::new(out)) }
    }

    /// Whether answers are JSON.
    pub(crate) fn is_json(&self) -> bool {
        self.json
    }

    /// Prints an answer, or one of a list, in a line.
    pub(crate) fn line(&mut self, plain: impl Display, json: &impl Serialize) -> Result {
        if self.json { self.json(json) } else { self.plain(plain) }
    }

    /// Prints what is of use to machines only.
    pub(crate) fn quiet(&mut self, json: &impl Serialize) -> Result {
        if self.json { self.json(json) } else { Ok(()) }
    }

    /// Prints a line of text. On a terminal, what would command it is shown instead: a stored text may be
    /// anybody's.
    pub(crate) fn plain(&mut self, text: impl Display) -> Result {
        let written = match self.on_terminal {
            true => writeln!(self.out, "{}", shown(&text.to_string(), &['\n', '\t'])),
            false => writeln!(self.out, "{text}"),
        };
        written.map_err(Failure::Output)
    }

    /// Prints a value as a line of JSON.
    pub(crate) fn json(&mut self, value: &impl Serialize) -> Result {
        let written = serde_json::to_writer(&mut self.out, value).map_err(io::Error::from);
        written.and_then(|()| writeln!(self.out)).map_err(Failure::Output)
    }

    /// Prints rows as aligned columns of text, or nothing if there are no rows.
    pub(crate) fn columns<const N: usize>(
        &mut self,
        header: Option<[&str; N]>,
        alignments: [CellAlignment; N],
        rows: impl IntoIterator<Item = [String; N]>,
    ) -> Result {
        let header = header.map(|header| header.map(str::to_owned).into());
        self.table(header, &alignments, rows.into_iter().map(Vec::from))
    }

    /// The same for any number of columns.
    pub(crate) fn table(
        &mut self,
        mut header: Option<Vec<String>>,
        alignments: &[CellAlignment],
        rows: impl IntoIterator<Item = Vec<String>>,
    ) -> Result {
        let cell = |cell: String| shown(&cell, &[]);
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
            // Headers give way first: those are cut whose words have no room. Long names go on in their own column.
            let all = widths.iter().fold(0_u16, |all, width| all.saturating_add(*width));
            let most = if all <= terminal { terminal } else { WHOLE };
            let mut room = terminal.saturating_sub(all);
            for (width, title) in widths.iter_mut().zip(header.iter_mut().flatten()) {
                let word = title.split(' ').map(measure_text_width).max().unwrap_or_default();
                let word = u16::try_from(word).unwrap_or(u16::MAX).saturating_add(GAP);
                let missing = word.saturating_sub(*width);
                if missing <= room {
                    room -= missing;
                    *width += missing;
                } else {
                    *title = truncate_str(title, usize::from(*width - GAP), "").into_owned();
                }
            }
            for (column, width) in table.column_iter_mut().zip(widths) {
                column.set_constraint(LowerBoundary(Width::Fixed(width.min(most))));
            }
            table.set_width(terminal).set_content_arrangement(ContentArrangement::Dynamic);
        }
        if let Some(header) = header {
            table.set_header(header);
        }
        self.plain(table.trim_fmt())
    }

    /// Writes bytes as they are.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result {
        self.out.write_all(bytes).map_err(Failure::Output)
    }

    /// Writes what was printed so far.
    pub(crate) fn flush(&mut self) -> Result {
        self.out.flush().map_err(Failure::Output)
    }

    /// Sees to it that all is written.
    pub(crate) fn finish(mut self) -> Result {
        self.flush()
    }
}

/// A text with its control characters written out, but for some: in a table a line break or a colour would be
/// the table's.
fn shown(text: &str, but: &[char]) -> String {
    let letter = |letter: char| match letter.is_control() && !but.contains(&letter) {
        true => letter.escape_default().collect(),
        false => String::from(letter),
    };
    text.chars().map(letter).collect()
}
