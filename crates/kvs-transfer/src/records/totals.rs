//! Recognizes the rows in which a spreadsheet sums up the others.

use std::str::FromStr;

use serde_json::Value;

use super::{Position, Record};

/// The labels of such a row, besides two words that end in `total`.
const LABELS: [&str; 9] =
    ["total", "totals", "subtotal", "sum", "gesamt", "gesamtergebnis", "summe", "totaal", "totale"];
/// No label is longer.
const LABEL_BYTES_MAX: usize = 32;

/// What to do with a row that looks like the total of other rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TotalRows {
    /// `skip`: leave it out.
    Skip,
    /// `keep`: import it like any record.
    Keep,
}

impl FromStr for TotalRows {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "skip" => Ok(Self::Skip),
            "keep" => Ok(Self::Keep),
            _ => Err(format!("unknown choice {text:?}; the choices for totals are skip and keep")),
        }
    }
}

/// The rows of a file that have a number, and a cell such as `Total` or `Grand Total:`.
#[derive(Default)]
pub struct Totals {
    rows: u64,
    labelled: u64,
    last: Option<(Position, String)>,
}

impl Totals {
    /// Looks at the cells of the next row.
    pub fn add<'a>(&mut self, position: Position, cells: impl Iterator<Item = &'a str>) {
        self.rows += 1;
        if let Some(label) = label(cells) {
            self.labelled += 1;
            self.last = Some((position, label.to_owned()));
        }
    }

    /// Like [`add`](Self::add), for a record.
    pub fn add_record(&mut self, record: &Record) {
        self.add(record.position, cells(record));
    }

    /// Describes the totals, unless so many rows have such a cell that it is an ordinary value.
    pub(super) fn found(&self) -> Option<String> {
        let (position, label) = self.last.as_ref().filter(|_| self.labelled * 2 <= self.rows)?;
        let more = match self.labelled - 1 {
            0 => String::new(),
            more => format!(" (and {more} more like this)"),
        };
        Some(format!("{position}: {label:?} looks like the total of other rows{more}"))
    }

    /// Fails if there are totals, and the user has made no `choice`.
    pub fn check(&self, choice: Option<TotalRows>) -> Result<(), String> {
        match self.found().filter(|_| choice.is_none()) {
            Some(found) => Err(format!("{found}; decide with --totals skip or --totals keep")),
            None => Ok(()),
        }
    }
}

/// Returns whether `record` looks like a total.
pub(super) fn is_total(record: &Record) -> bool {
    label(cells(record)).is_some()
}

/// Returns the strings of a record, and a digit for each number.
fn cells(record: &Record) -> impl Iterator<Item = &str> {
    let values = record.fields.values();
    values.filter_map(|value: &Value| value.as_str().or(value.is_number().then_some("0")))
}

/// Returns the label of a total. A row without a digit sums up nothing.
fn label<'a>(cells: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let (mut label, mut has_digit) = (None, false);
    for cell in cells {
        label = label.or_else(|| is_label(cell).then_some(cell));
        has_digit = has_digit || cell.bytes().any(|byte| byte.is_ascii_digit());
    }
    label.filter(|_| has_digit)
}

fn is_label(cell: &str) -> bool {
    if cell.len() > LABEL_BYTES_MAX {
        return false;
    }
    let text = cell.trim_matches([' ', ':', '*']);
    match text.split_once(' ') {
        Some((_, rest)) => rest.eq_ignore_ascii_case("total"),
        None => LABELS.iter().any(|label| label.eq_ignore_ascii_case(text)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rare_label_is_reported() {
        for (cells, is_reported) in [
            (&["ann", "bob", "Total"][..], true),
            (&["TOTAL:", "ann"], true),
            (&["ann", "Grand Total"], true),
            (&["ann", "Total Recall", "Dim Sum", "Tottenham"], false),
            (&["total", "total", "home"], false),
        ] {
            let mut totals = Totals::default();
            for (line, cell) in (2..).zip(cells) {
                totals.add(Position::Line(line), ["7", *cell].into_iter());
            }
            assert_eq!(totals.check(None).is_err(), is_reported, "{cells:?}");
        }
        assert_eq!(label(["total", "noun"].into_iter()), None);
    }
}
