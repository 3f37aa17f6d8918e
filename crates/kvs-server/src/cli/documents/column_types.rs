//! Infers which CSV cells are numbers.
//!
//! Each cell is typed on its own, so one bad cell does not turn the rest of its column into strings.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Number, Value};

use super::formats::{Position, Record};

/// Markers for a missing value in a numeric column.
const MISSING_MARKERS: [&str; 10] =
    ["", "-", "–", "NA", "N/A", "n/a", "#N/A", "NaN", "null", "NULL"];

/// Returns whether `text` marks a missing value.
pub(crate) fn is_missing_value(text: &str) -> bool {
    MISSING_MARKERS.contains(&text.trim())
}

/// Counts of the cell types in a column.
#[derive(Default)]
struct Column {
    numbers: usize,
    strings: usize,
    first_string: Option<(Position, String)>,
}

/// Converts numeric cells to numbers and drops empty cells. Returns a note for each mostly numeric column that contains
/// strings.
pub(super) fn read(records: &mut [Record], delimiter: u8) -> Vec<String> {
    let decimal = decimal(records, delimiter);
    let mut columns = BTreeMap::<String, Column>::new();
    for Record { position, fields } in &mut *records {
        fields.retain(|_, cell| cell.as_str().is_some_and(|text| !text.trim().is_empty()));
        for (name, cell) in fields {
            let text = cell.as_str().unwrap_or_default().trim();
            let column = columns.entry(name.clone()).or_default();
            let value = match number(text, decimal) {
                Some(number) => {
                    column.numbers += 1;
                    Value::Number(number)
                }
                None => {
                    if !is_missing_value(text) {
                        column.strings += 1;
                        column.first_string.get_or_insert_with(|| (*position, text.to_owned()));
                    }
                    text.into()
                }
            };
            *cell = value;
        }
    }
    columns.retain(|_, column| column.numbers > column.strings);
    for Record { fields, .. } in records {
        let is_missing = |cell: &Value| cell.as_str().is_some_and(is_missing_value);
        fields.retain(|name, cell| !(is_missing(cell) && columns.contains_key(name)));
    }
    let note = |(name, column): (String, Column)| {
        let (position, text) = column.first_string?;
        let more = match column.strings {
            1 => String::new(),
            strings => format!(" (and {} more like this)", strings - 1),
        };
        Some(format!(
            "{position}: {text:?} is kept as a string, although {name} is mostly numeric{more}"
        ))
    };
    columns.into_iter().filter_map(note).collect()
}

/// Detects the decimal separator. Semicolon-separated files often use a comma. In tab-separated files a comma may also
/// be a thousands separator.
fn decimal(records: &[Record], delimiter: u8) -> char {
    let any = |has: &dyn Fn(&str) -> bool| {
        let mut cells = records.iter().flat_map(|record| record.fields.values());
        cells.any(|cell| cell.as_str().is_some_and(|cell| has(cell.trim())))
    };
    let has = |cell: &str, sign: char| cell.contains(sign) && number(cell, sign).is_some();
    let has_no_thousands = |cell: &str, sign: char| {
        let parts = cell.trim_start_matches('-').split_once(sign);
        has(cell, sign) && parts.is_some_and(|(whole, rest)| whole == "0" || rest.len() != 3)
    };
    let is_comma = match delimiter {
        b';' => any(&|cell| has(cell, ',')),
        b'\t' => {
            any(&|cell| has_no_thousands(cell, ',')) && !any(&|cell| has_no_thousands(cell, '.'))
        }
        _ => false,
    };
    if is_comma { ',' } else { '.' }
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
    use serde_json::{Map, json};

    use super::*;

    /// Returns the converted values of a column, and the notes about it.
    fn column(cells: &[&str], delimiter: u8) -> (Vec<Value>, Vec<String>) {
        let record = |(line, cell): (u64, &&str)| Record {
            position: Position::Line(line),
            fields: Map::from_iter([("x".to_owned(), Value::from(*cell))]),
        };
        let mut records: Vec<_> = (2..).zip(cells).map(record).collect();
        let notes = read(&mut records, delimiter);
        let values =
            records.into_iter().map(|mut record| record.fields.remove("x").unwrap_or_default());
        (values.collect(), notes)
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
