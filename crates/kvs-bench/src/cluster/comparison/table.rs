//! Collects figures, and prints one table of medians and one of their ratios for each unit.

use std::collections::BTreeMap;

use clap::ValueEnum;

use super::builds;
use super::columns::Column;
use super::options::Options;
use crate::measure::median;
use crate::report::{Report, note, print_table};

/// The unit of rates.
pub(super) const RATE: &str = "per second";
/// The unit for the CPU time of an HTTP call, divided by that of the same command.
pub(super) const HTTP_RATIO: &str = "CPU, HTTP / Redis port";
/// The unit for the CPU time of a transaction, divided by that of one write.
pub(super) const TRANSACTION_RATIO: &str = "CPU, transaction / one write";
/// The units of figures that are already ratios, so their columns aren't divided by each other.
const RATIO_UNITS: [&str; 2] = [HTTP_RATIO, TRANSACTION_RATIO];

/// The ratios to print, as numerator and denominator.
const RATIOS: [(Column, Column); 15] = [
    (Column::One, Column::Kvrocks),
    (Column::One, Column::Valkey),
    (Column::One, Column::Redis),
    (Column::One, Column::Rocksdb),
    (Column::Three, Column::One),
    (Column::Three, Column::KvrocksThree),
    (Column::Three, Column::ValkeyThree),
    (Column::ThreeRouted, Column::Three),
    (Column::ThreeRouted, Column::KvrocksThree),
    (Column::ThreeBuckets64, Column::Three),
    (Column::ThreeLeases, Column::Three),
    (Column::ThreeClusterKey, Column::Three),
    (Column::One, Column::BaselineOne),
    (Column::Three, Column::BaselineThree),
    (Column::TwoThreads, Column::OneThread),
];

/// One measurement of one column, in one run.
pub(super) struct Figure {
    pub(super) what: String,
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
    /// The value of each run.
    values: BTreeMap<Column, Vec<f64>>,
}

impl Line {
    fn value(&self, column: Column) -> Option<f64> {
        median(self.values.get(&column)?)
    }

    /// Prints a JSON line for each ratio, and for each value that is not the numerator of a ratio.
    fn print_json(&self, unit: &'static str, options: &Options) {
        for &column in self.values.keys() {
            let Some(value) = self.value(column) else { continue };
            let profile = builds::profile_of(column, options);
            let mut report = Report::new(&column.to_string(), true).with_profile(profile);
            let others =
                RATIOS.iter().filter(|(ours, _)| *ours == column && !RATIO_UNITS.contains(&unit));
            let mut references =
                others.filter_map(|(_, theirs)| Some((theirs.to_string(), self.value(*theirs)?)));
            report.add(&self.what, unit, references.next(), value, None);
            references.for_each(|other| report.add(&self.what, unit, Some(other), value, None));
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
            Some(line) => line.values.entry(column).or_default().push(value),
            None => lines.push(Line { what, values: BTreeMap::from([(column, vec![value])]) }),
        }
    }

    /// Removes a column's figures from these lines, so that no median is of fewer runs than the others.
    pub(super) fn discard(&mut self, column: Column, names: &[String]) {
        for line in self.0.values_mut().flatten().filter(|line| names.contains(&line.what)) {
            line.values.remove(&column);
        }
    }

    pub(super) fn print(&self, options: &Options) {
        for (&unit, lines) in self.0.iter().rev() {
            if options.json {
                lines.iter().for_each(|line| line.print_json(unit, options));
                continue;
            }
            print_table(values(unit, lines), 1);
            if !RATIO_UNITS.contains(&unit) {
                print_table(ratios(unit, lines), 1);
            }
        }
    }
}

fn values(unit: &str, lines: &[Line]) -> Vec<Vec<String>> {
    let columns = Column::value_variants()
        .iter()
        .map(|column| (column.to_string(), lines.iter().map(|line| line.value(*column)).collect()));
    let digits = match unit {
        RATE => 0,
        _ if RATIO_UNITS.contains(&unit) => 2,
        _ => 1,
    };
    grid(unit, lines, columns, digits)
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

    #[test]
    fn a_cell_shows_the_median_of_its_runs() {
        let mut table = Table::default();
        for (column, runs) in [(Column::Kvrocks, &[4.0, 2.0][..]), (Column::One, &[90.0, 1.0, 6.0])]
        {
            runs.iter().for_each(|value| table.add(column, Figure::new("get", RATE, *value)));
        }
        assert_eq!(values(RATE, &table.0[RATE])[1], ["get", "3", "6"]);
        assert_eq!(ratios(RATE, &table.0[RATE])[1], ["get", "2.00"]);
        table.discard(Column::One, &["get".to_owned()]);
        assert_eq!(values(RATE, &table.0[RATE]), [[RATE, "kvrocks"], ["get", "3"]]);
    }
}
