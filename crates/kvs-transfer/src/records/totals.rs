//! Recognizes the rows in which a spreadsheet sums up the others.

use super::Position;

/// The labels of such a row, besides two words that end in `total`.
const LABELS: [&str; 9] =
    ["total", "totals", "subtotal", "sum", "gesamt", "gesamtergebnis", "summe", "totaal", "totale"];
/// No label is longer.
const LABEL_BYTES_MAX: usize = 32;

/// The rows of a file that have a cell such as `Total` or `Grand Total:`.
#[derive(Default)]
pub struct Totals {
    rows: u64,
    labelled: u64,
    last: Option<(Position, String)>,
}

impl Totals {
    /// Looks at the text cells of the next row.
    pub fn add<'a>(&mut self, position: Position, mut cells: impl Iterator<Item = &'a str>) {
        self.rows += 1;
        if let Some(label) = cells.find(|cell| is_label(cell)) {
            self.labelled += 1;
            self.last = Some((position, label.to_owned()));
        }
    }

    /// Returns a warning, unless so many rows have such a cell that it is an ordinary value.
    pub fn note(&self) -> Option<String> {
        let (position, label) = self.last.as_ref().filter(|_| self.labelled * 2 <= self.rows)?;
        let more = match self.labelled - 1 {
            0 => String::new(),
            more => format!(" (and {more} more like this)"),
        };
        Some(format!(
            "{position}: {label:?} looks like the total of other rows{more}, but is imported like any record; delete it if \
             it isn't one"
        ))
    }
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
            assert_eq!(totals.note().is_some(), is_reported, "{cells:?}");
        }
    }
}
