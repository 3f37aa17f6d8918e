//! Collects figures, and prints one table of values and one of ratios for each unit.

use std::collections::BTreeMap;

use clap::ValueEnum;

use super::columns::Column;
use crate::report::{Report, note, print_table};

/// The unit of rates.
pub(super) const RATE: &str = "per second";

/// The ratios to print, as numerator and denominator.
const RATIOS: [(Column, Column); 7] = [
    (Column::One, Column::Kvrocks),
    (Column::One, Column::Valkey),
    (Column::One, Column::Redis),
    (Column::Three, Column::One),
    (Column::One, Column::BaselineOne),
    (Column::Three, Column::BaselineThree),
    (Column::TwoThreads, Column::OneThread),
];

/// One measurement of one column.
pub(super) struct Figure {
    what: String,
    unit: &'static str,
    value: f64,
}

impl Figure {
    pub(super) fn new(what: &str, unit: &'static str, value: f64) -> Self {
        Self { what: what.to_owned(), unit, value }
    }
}

/// One measurement of all columns.
struct Line {
    what: String,
    values: BTreeMap<Column, f64>,
}

impl Line {
    fn value(&self, column: Column) -> Option<f64> {
        self.values.get(&column).copied()
    }

    /// Prints a JSON line for each ratio, and for each value that is not the numerator of a ratio.
    fn print_json(&self, unit: &'static str) {
        for (column, value) in &self.values {
            let mut report = Report::new(&column.to_string(), true);
            let others = RATIOS.iter().filter(|(ours, _)| ours == column);
            let mut references =
                others.filter_map(|(_, theirs)| Some((theirs.to_string(), self.value(*theirs)?)));
            report.add(&self.what, unit, references.next(), *value, None);
            references.for_each(|other| report.add(&self.what, unit, Some(other), *value, None));
        }
    }
}

/// The lines of each unit, in the order in which they were measured.
#[derive(Default)]
pub(super) struct Table(BTreeMap<&'static str, Vec<Line>>);

impl Table {
    /// Records a figure, and shows it as progress.
    pub(super) fn add(&mut self, column: Column, Figure { what, unit, value }: Figure) {
        note(format_args!("{what} on {column}: {value:.1} {unit}"));
        let lines = self.0.entry(unit).or_default();
        match lines.iter_mut().find(|line| line.what == what) {
            Some(line) => line.values.extend([(column, value)]),
            None => lines.push(Line { what, values: BTreeMap::from([(column, value)]) }),
        }
    }

    pub(super) fn print(&self, json: bool) {
        for (&unit, lines) in self.0.iter().rev() {
            if json {
                lines.iter().for_each(|line| line.print_json(unit));
                continue;
            }
            for rows in [values(unit, lines), ratios(unit, lines)] {
                print_table(rows, 1);
            }
        }
    }
}

fn values(unit: &str, lines: &[Line]) -> Vec<Vec<String>> {
    let columns = Column::value_variants()
        .iter()
        .map(|column| (column.to_string(), lines.iter().map(|line| line.value(*column)).collect()));
    grid(unit, lines, columns, usize::from(unit != RATE))
}

fn ratios(unit: &str, lines: &[Line]) -> Vec<Vec<String>> {
    let columns = RATIOS.into_iter().map(|(ours, theirs)| {
        let ratio = |line: &Line| Some(line.value(ours)? / line.value(theirs)?);
        (format!("{ours} / {theirs}"), lines.iter().map(ratio).collect())
    });
    grid(unit, lines, columns, 2)
}

/// Returns a header and the rows, without empty rows and columns. Each column has a name and a number for each line.
fn grid(
    unit: &str,
    lines: &[Line],
    columns: impl Iterator<Item = (String, Vec<Option<f64>>)>,
    digits: usize,
) -> Vec<Vec<String>> {
    let mut header = vec![unit.to_owned()];
    let mut rows: Vec<_> = lines.iter().map(|line| vec![line.what.clone()]).collect();
    for (name, numbers) in columns.filter(|(_, numbers)| numbers.iter().any(Option::is_some)) {
        header.push(name);
        for (row, number) in rows.iter_mut().zip(numbers) {
            row.push(number.map_or_else(String::new, |number| format!("{number:.digits$}")));
        }
    }
    rows.retain(|row| row.iter().skip(1).any(|cell| !cell.is_empty()));
    rows.insert(0, header);
    rows
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_measured_columns_and_their_ratios_are_shown() {
        let mut table = Table::default();
        table.add(Column::One, Figure::new("get", RATE, 30.0));
        table.add(Column::Kvrocks, Figure::new("get", RATE, 20.0));
        table.add(Column::One, Figure::new("rank", RATE, 5.0));
        let lines = &table.0[RATE];
        let expected = [[RATE, "kvrocks", "one"], ["get", "20", "30"], ["rank", "", "5"]];
        assert_eq!(values(RATE, lines), expected);
        assert_eq!(ratios(RATE, lines), [[RATE, "one / kvrocks"], ["get", "1.50"]]);
    }
}
