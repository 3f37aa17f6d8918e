//! Sums up the values of one column, in constant space.

use std::cmp::Ordering;

use kvs::{ColumnType, DateOrder, DecimalMark};
use kvs_frontend::parse::date::{ORDERS, Spelled};
use kvs_frontend::parse::is_digits;
use serde_json::Value;

use super::duration_evidence::DurationEvidence;
use super::number::{self, MARKS};
use super::{example, is_marker};
use crate::records::Position;

/// Words in the name of a column whose values identify something.
const IDENTIFIER_WORDS: [&str; 8] =
    ["build", "code", "id", "patch", "release", "section", "ver", "version"];

/// What the values of a column could be.
#[derive(Default)]
pub(super) struct Evidence {
    /// The number of values that aren't missing, and the number of markers such as `NA`.
    pub(super) values: u64,
    pub(super) markers: u64,
    /// Whether some value is a JSON number or boolean, and whether some is an array or object.
    pub(super) has_literals: bool,
    pub(super) has_containers: bool,
    booleans: u64,
    /// For each of the [`MARKS`]: how many values are numbers, and whether one of them isn't an integer.
    numbers: [u64; 2],
    has_fractions: [bool; 2],
    /// For each of the [`ORDERS`]: how many values are dates.
    dates: [u64; 3],
    pub(super) has_time: bool,
    pub(super) has_offset: bool,
    has_short_year: bool,
    pub(super) has_months: bool,
    pub(super) fraction_digits: u8,
    pub(super) has_identifiers: bool,
    pub(super) durations: DurationEvidence,
    versions: Versions,
    /// The first value whose meaning depends on the decimal mark, and on the date order.
    ambiguous_number: Option<String>,
    pub(super) ambiguous_date: Option<String>,
    /// For each of the [`ORDERS`]: the first date whose century is ambiguous.
    ambiguous_years: [Option<String>; 3],
    /// The first value that can only be a string.
    pub(super) first_string: Option<(Position, String)>,
}

impl Evidence {
    pub(super) fn add(&mut self, position: Position, value: &Value) {
        match value {
            Value::Null => {}
            Value::Array(_) | Value::Object(_) => self.has_containers = true,
            Value::String(text) if is_marker(text) => {
                self.markers += u64::from(!text.trim().is_empty())
            }
            Value::String(text) => {
                self.values += 1;
                self.add_text(position, text.trim());
            }
            Value::Bool(_) => {
                (self.values, self.has_literals) = (self.values + 1, true);
                self.booleans += 1;
            }
            Value::Number(number) => {
                (self.values, self.has_literals) = (self.values + 1, true);
                self.numbers = self.numbers.map(|count| count + 1);
                self.has_fractions = self.has_fractions.map(|has| has || number.is_f64());
                self.versions.is_ruled_out = true;
                self.durations.add_number(position, number);
            }
        }
    }

    fn add_text(&mut self, position: Position, text: &str) {
        self.durations.add(position, text);
        if number::is_identifier(text) {
            self.has_identifiers = true;
        } else if ["true", "false"].iter().any(|word| word.eq_ignore_ascii_case(text)) {
            self.booleans += 1;
        } else if matches!(text.as_bytes(), [_, _, b'.', _, _, _, _]) && self.add_date(text) {
            // `11.2006` is a number too. Only a month such as `02.2006` tips the balance.
            if !text.starts_with('0') {
                self.add_number(text);
            }
        } else if !self.add_number(text) && !self.add_date(text) {
            self.first_string.get_or_insert_with(|| (position, example(text)));
        }
    }

    fn add_number(&mut self, text: &str) -> bool {
        let readings = MARKS.map(|mark| number::parse(text, mark));
        let tallies = self.numbers.iter_mut().zip(&mut self.has_fractions);
        for ((count, has_fractions), reading) in tallies.zip(&readings) {
            *count += u64::from(reading.is_some());
            *has_fractions |= reading.as_ref().is_some_and(|number| number.is_f64());
        }
        match readings {
            [None, None] => return false,
            [Some(one), Some(other)] if one != other => {
                self.ambiguous_number.get_or_insert_with(|| example(text));
            }
            _ => {}
        }
        self.versions.add(text);
        true
    }

    fn add_date(&mut self, text: &str) -> bool {
        let readings = Spelled::of(text).map(|date| date.readings()).unwrap_or_default();
        let Some(first) = readings.iter().flatten().next() else { return false };
        for (count, reading) in self.dates.iter_mut().zip(&readings) {
            *count += u64::from(reading.is_some());
        }
        for (found, reading) in self.ambiguous_years.iter_mut().zip(&readings) {
            if reading.is_some_and(|date| date.has_ambiguous_year) {
                found.get_or_insert_with(|| example(text));
            }
        }
        if readings.iter().flatten().any(|other| other != first) {
            self.ambiguous_date.get_or_insert_with(|| example(text));
        }
        self.has_time |= first.has_time;
        self.has_offset |= first.has_offset;
        self.has_short_year |= first.has_short_year;
        self.has_months |= first.is_month;
        self.fraction_digits = self.fraction_digits.max(first.fraction_digits);
        true
    }

    /// Fails if a number has two readings, and nothing has decided on the decimal `mark`.
    pub(super) fn check_mark(&self, name: &str, mark: Option<DecimalMark>) -> Result<(), String> {
        let (Some(text), None) = (self.ambiguous_number.as_deref(), mark) else { return Ok(()) };
        let read = |mark| number::parse(text, mark).map(|it| it.to_string()).unwrap_or_default();
        Err(format!(
            "{text:?} in {name} is ambiguous; decide with --decimal point ({}) or --decimal comma ({})",
            read(DecimalMark::Point),
            read(DecimalMark::Comma)
        ))
    }

    /// Checks that the user's `first_year`, or else the dates in this `order`, decide each century. Returns a note on two-digit years.
    pub(super) fn check_years(
        &self,
        name: &str,
        order: Option<DateOrder>,
        first_year: Option<i16>,
    ) -> Result<Option<String>, String> {
        let years = ORDERS.iter().zip(&self.ambiguous_years);
        let mut years = years.filter(|(it, _)| order.is_none_or(|order| order == **it));
        match (first_year, years.find_map(|(_, text)| text.as_deref())) {
            (Some(_), _) => Ok(None),
            (None, Some(text)) => Err(format!(
                "the century of {text:?} in {name} is ambiguous; decide with --years-from 1930 (1930 to 2029), \
                 or with another first year"
            )),
            (None, None) => Ok(self
                .has_short_year
                .then(|| format!("{name} has two-digit years, which are read as 1969 to 2029"))),
        }
    }

    /// Returns the decimal marks under which the most values are numbers.
    pub(super) fn marks(&self) -> Vec<DecimalMark> {
        self.best(MARKS, self.numbers)
    }

    /// Like [`marks`](Self::marks), for a column that is numeric however few of its values are numbers.
    pub(super) fn numeric_marks(&self) -> Vec<DecimalMark> {
        let [by_point, by_comma] = self.numbers;
        match by_point.cmp(&by_comma) {
            Ordering::Greater => vec![DecimalMark::Point],
            Ordering::Less => vec![DecimalMark::Comma],
            Ordering::Equal => self.durations.mark.map_or(MARKS.to_vec(), |mark| vec![mark]),
        }
    }

    /// Returns whether most values are durations or seconds. Times such as `15:00` count only if durations `are_expected`.
    pub(super) fn suggests_durations(&self, are_expected: bool) -> bool {
        let numbers = self.numbers.into_iter().max().unwrap_or_default();
        self.durations.count > 0
            && (self.durations.count + numbers) * 2 > self.values
            && (are_expected || numbers > 0 || self.durations.is_unlike_clock)
    }

    /// Returns the orders under which the most values are dates.
    pub(super) fn orders(&self) -> Vec<DateOrder> {
        self.best(ORDERS, self.dates)
    }

    /// Returns the candidates with the highest count, or all of them if none fits most values.
    fn best<T, const N: usize>(&self, candidates: [T; N], counts: [u64; N]) -> Vec<T> {
        let highest = counts.into_iter().max().filter(|highest| highest * 2 > self.values);
        let is_best = |count: u64| highest.is_none_or(|highest| highest == count);
        let all = candidates.into_iter().zip(counts);
        all.filter(|(_, count)| is_best(*count)).map(|(candidate, _)| candidate).collect()
    }

    /// Returns the type other than string that the most values have, and their number.
    pub(super) fn likeliest(&self, mark: DecimalMark) -> (ColumnType, u64) {
        let numbers = self.numbers(mark);
        let number =
            if self.has_fractions(mark) { ColumnType::Number } else { ColumnType::Integer };
        let date = if self.has_time { ColumnType::DateTime } else { ColumnType::Date };
        let dates = self.dates.into_iter().max().unwrap_or_default();
        let others = [(date, dates), (ColumnType::Boolean, self.booleans)];
        others.into_iter().fold((number, numbers), |best, it| if it.1 > best.1 { it } else { best })
    }

    /// Returns how many values are numbers with this decimal mark.
    pub(super) fn numbers(&self, mark: DecimalMark) -> u64 {
        let [by_point, by_comma] = self.numbers;
        if mark == DecimalMark::Point { by_point } else { by_comma }
    }

    pub(super) fn has_fractions(&self, mark: DecimalMark) -> bool {
        let [by_point, by_comma] = self.has_fractions;
        if mark == DecimalMark::Point { by_point } else { by_comma }
    }

    /// Returns a value such as `14.10` if the column seems to hold versions, in which it differs from `14.1`.
    pub(super) fn version(&self, name: &str, is_key: bool) -> Option<&str> {
        let Versions { is_ruled_out, is_irregular, short, tens, example } = &self.versions;
        let name = name.to_lowercase();
        let mut words = name.split(|letter: char| !letter.is_alphabetic());
        let is_named = is_key || words.any(|word| IDENTIFIER_WORDS.contains(&word));
        example
            .as_deref()
            .filter(|_| !is_ruled_out && (is_named || !is_irregular && short & tens != 0))
    }
}

/// Evidence for version numbers.
#[derive(Default)]
struct Versions {
    /// Whether some number isn't written as digits with an optional point between them.
    is_ruled_out: bool,
    /// Whether some number is unusual for a version, as `3`, `2.05` and `1.125` are.
    is_irregular: bool,
    /// The major versions, modulo 128, that occur with a one-digit minor version, and with 10 or 20.
    short: u128,
    tens: u128,
    /// The first value with a trailing zero, other than a whole number.
    example: Option<String>,
}

impl Versions {
    fn add(&mut self, text: &str) {
        let (major, minor) = text.split_once('.').unwrap_or((text, "000"));
        let (Ok(major), true) = (major.parse::<u64>(), is_digits(minor)) else {
            self.is_ruled_out = true;
            return;
        };
        match minor.as_bytes() {
            [_] => self.short |= 1 << (major % 128),
            b"10" | b"20" => self.tens |= 1 << (major % 128),
            [b'1' | b'2', _] => {}
            _ => self.is_irregular = true,
        }
        if minor.ends_with('0') && !minor.trim_matches('0').is_empty() {
            self.example.get_or_insert_with(|| example(text));
        }
    }
}
