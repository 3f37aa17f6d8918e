//! Reads CSV for a table that has records but no column types.
//!
//! Each cell is typed on its own, as it was for the table's existing records, so that keys and queries keep matching.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Number, Value};

use super::example;
use super::is_missing_value;
use crate::records::Position;

/// Counts of the cell types in a column.
#[derive(Default)]
struct Counts {
    numbers: usize,
    strings: usize,
    first_string: Option<(Position, String)>,
}

impl Counts {
    fn is_numeric(&self) -> bool {
        self.numbers > self.strings
    }
}

/// The cells of a file, as read with one decimal mark.
#[derive(Default)]
struct Reading {
    columns: BTreeMap<String, Counts>,
    /// Whether some number has the mark, and whether it can't be a thousands separator in one of them.
    has_mark: bool,
    is_proven: bool,
}

impl Reading {
    fn add(&mut self, position: Position, name: &str, text: &str, mark: char) {
        let counts = self.columns.entry(name.to_owned()).or_default();
        if number(text, mark).is_none() {
            counts.strings += 1;
            counts.first_string.get_or_insert_with(|| (position, example(text)));
            return;
        }
        counts.numbers += 1;
        if let Some((whole, fraction)) = text.trim_start_matches('-').split_once(mark) {
            self.has_mark = true;
            self.is_proven |= whole == "0" || fraction.len() != 3;
        }
    }
}

/// The cells of a file, as read with either decimal mark.
pub(super) struct Untyped {
    delimiter: u8,
    point: Reading,
    comma: Reading,
}

impl Untyped {
    pub(super) fn new(delimiter: u8) -> Self {
        Self { delimiter, point: Reading::default(), comma: Reading::default() }
    }

    pub(super) fn add(&mut self, position: Position, name: &str, text: &str) {
        if !is_missing_value(text) {
            self.point.add(position, name, text.trim(), '.');
            self.comma.add(position, name, text.trim(), ',');
        }
    }

    /// Detects the decimal mark. Semicolon-separated files often use a comma. In tab-separated files a comma may also
    /// be a thousands separator.
    fn reading(&self) -> (char, &Reading) {
        let is_comma = match self.delimiter {
            b';' => self.comma.has_mark,
            b'\t' => self.comma.is_proven && !self.point.is_proven,
            _ => false,
        };
        if is_comma { (',', &self.comma) } else { ('.', &self.point) }
    }

    /// Converts a numeric cell to a number, and a missing value in a mostly numeric column to `null`.
    pub(super) fn convert(&self, name: &str, cell: &mut Value) {
        let (mark, reading) = self.reading();
        let text = cell.as_str().unwrap_or_default();
        if let Some(number) = number(text, mark) {
            *cell = number.into();
        } else if is_missing_value(text)
            && reading.columns.get(name).is_some_and(Counts::is_numeric)
        {
            *cell = Value::Null;
        }
    }

    /// Returns a note for each mostly numeric column that contains strings.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let columns = self.reading().1.columns.iter().filter(|(_, counts)| counts.is_numeric());
        columns.filter_map(|(name, counts)| {
            let (position, text) = counts.first_string.as_ref()?;
            let more = match counts.strings {
                1 => String::new(),
                strings => format!(" (and {} more like this)", strings - 1),
            };
            Some(format!(
                "{position}: {text:?} is kept as a string, although {name} is mostly numeric{more}"
            ))
        })
    }
}

/// Returns the key part for a CSV cell that was converted to `value`: a plain number, or else the cell's text.
pub fn key(cell: &Value, value: Value) -> Value {
    let text = cell.as_str().unwrap_or_default().trim();
    let is_decimal_comma = value.is_f64() && number(text, ',').is_some();
    if is_decimal_comma {
        value
    } else {
        number(text, '.').map_or_else(|| text.into(), Value::Number)
    }
}

/// Parses a cell as a number if that loses nothing. `007`, 30-digit integers and codes such as `12E4` stay strings.
fn number(cell: &str, decimal: char) -> Option<Number> {
    let cell = match decimal {
        '.' => Cow::Borrowed(cell),
        _ if cell.contains('.') => return None,
        _ => Cow::Owned(cell.replace(decimal, ".")),
    };
    let number: Number = serde_json::from_str(&cell).ok()?;
    let is_whole = cell.trim_start_matches('-').bytes().all(|byte| byte.is_ascii_alphanumeric());
    (!is_whole || number.is_i64() || number.is_u64()).then_some(number)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::columns::Known;
    use crate::columns::tests::convert_column;

    /// Returns the converted values of a column, and the notes about it.
    fn column(cells: &[&str], delimiter: u8) -> (Vec<Value>, Vec<String>) {
        let known = Known { is_untyped: true, ..Known::default() };
        let cells = cells.iter().map(|cell| json!(cell)).collect();
        convert_column(cells, known, Default::default(), Some(delimiter))
    }

    #[test]
    fn cells_are_typed_individually() {
        let cells = ["87", " -1.5 ", "1e-3", "n/a", "", "007", "12E4", "123456789012345678901"];
        let expected =
            json!([87, -1.5, 0.001, "n/a", null, "007", "12E4", "123456789012345678901"]);
        assert_eq!(json!(column(&cells, b',').0), expected);
    }

    #[test]
    fn a_string_does_not_retype_a_numeric_column() {
        let (values, notes) = column(&["87", "n/a", "injured", "100", "ill", "3"], b',');
        assert_eq!(json!(values), json!([87, null, "injured", 100, "ill", 3]));
        let note = "line 4: \"injured\" is kept as a string, although x is mostly numeric (and 1 more like this)";
        assert_eq!(notes, [note]);
        // In a column of strings, NA (Namibia) is a value, and there is no note.
        assert_eq!(column(&["DE", "NA", "7"], b',').1, [""; 0]);
        assert_eq!(column(&["DE", "NA", "FR"], b',').0[1], "NA");
    }

    #[test]
    fn decimal_commas_are_detected() {
        assert_eq!(json!(column(&["1,5", "2", "-0,25"], b';').0), json!([1.5, 2, -0.25]));
        assert_eq!(json!(column(&["1.5", "2"], b';').0), json!([1.5, 2]));
        assert_eq!(json!(column(&["88,5", "1,250", "2"], b'\t').0), json!([88.5, 1.25, 2]));
        assert_eq!(json!(column(&["0,125"], b'\t').0), json!([0.125]));
        assert_eq!(json!(column(&["1,5"], b'|').0), json!(["1,5"]));
        // These commas separate thousands or list items.
        assert_eq!(json!(column(&["1,250", "2"], b'\t').0), json!(["1,250", 2]));
        assert_eq!(json!(column(&["1,2", "88.5"], b'\t').0), json!(["1,2", 88.5]));
        // `1.500` is ambiguous here: it could be 1.5 or 1500.
        let (values, notes) = column(&["1,5", "1.500", "2"], b';');
        assert_eq!((json!(values), notes.len()), (json!([1.5, "1.500", 2]), 1));
    }
}
