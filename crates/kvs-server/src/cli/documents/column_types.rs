//! Which cells of a table are numbers.
//!
//! Each cell tells by itself, so that a record is the same whatever stands below it.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde_json::{Number, Value};

use super::formats::{Place, Record};

/// What stands for nothing in a column of numbers.
const NOTHING: [&str; 10] = ["", "-", "–", "NA", "N/A", "n/a", "#N/A", "NaN", "null", "NULL"];

/// Whether a text stands for nothing.
pub(crate) fn is_nothing(text: &str) -> bool {
    NOTHING.contains(&text.trim())
}

/// What the cells of a column are.
#[derive(Default)]
struct Column {
    numbers: usize,
    texts: usize,
    first_text: Option<(Place, String)>,
}

/// Makes numbers of the cells that are some, and leaves out the empty ones. Gives what is to be said about texts in
/// columns of numbers.
pub(super) fn read(records: &mut [Record], delimiter: u8) -> Vec<String> {
    let decimal = decimal(records, delimiter);
    let mut columns = BTreeMap::<String, Column>::new();
    for Record { place, fields } in &mut *records {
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
                    if !is_nothing(text) {
                        column.texts += 1;
                        column.first_text.get_or_insert_with(|| (*place, text.to_owned()));
                    }
                    text.into()
                }
            };
            *cell = value;
        }
    }
    columns.retain(|_, column| column.numbers > column.texts);
    for Record { fields, .. } in records {
        let is_missing = |cell: &Value| cell.as_str().is_some_and(is_nothing);
        fields.retain(|name, cell| !(is_missing(cell) && columns.contains_key(name)));
    }
    let note = |(name, column): (String, Column)| {
        let (place, text) = column.first_text?;
        let more = match column.texts {
            1 => String::new(),
            texts => format!(" (and {} more like this)", texts - 1),
        };
        Some(format!("{place}: {text:?} stays a text, though {name} has numbers{more}"))
    };
    columns.into_iter().filter_map(note).collect()
}

/// What begins the decimals: a comma in tables that need semicolons because of it. Tables with tabs may have it as well,
/// or have commas between thousands.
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

/// A number that loses nothing: `007` and numbers of 30 digits are texts, and so are codes like `12E4`.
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

    /// The values of a column, and what is said about it.
    fn column(cells: &[&str], delimiter: u8) -> (Vec<Value>, Vec<String>) {
        let record = |(line, cell): (u64, &&str)| Record {
            place: Place::Line(line),
            fields: Map::from_iter([("x".to_owned(), Value::from(*cell))]),
        };
        let mut records: Vec<_> = (2..).zip(cells).map(record).collect();
        let notes = read(&mut records, delimiter);
        let values =
            records.into_iter().map(|mut record| record.fields.remove("x").unwrap_or_default());
        (values.collect(), notes)
    }

    #[test]
    fn each_cell_is_a_number_or_not() {
        let cells = ["87", " -1.5 ", "1e-3", "n/a", "", "007", "12E4", "123456789012345678901"];
        let expected =
            json!([87, -1.5, 0.001, "n/a", null, "007", "12E4", "123456789012345678901"]);
        assert_eq!(json!(column(&cells, b',').0), expected);
    }

    #[test]
    fn one_text_leaves_a_column_of_numbers_as_it_is() {
        let (values, notes) = column(&["87", "n/a", "injured", "100", "ill", "3"], b',');
        assert_eq!(json!(values), json!([87, null, "injured", 100, "ill", 3]));
        let note = "line 4: \"injured\" stays a text, though x has numbers (and 1 more like this)";
        assert_eq!(notes, [note]);
        // Namibia is no gap, and nobody is told that a name is one.
        assert_eq!(column(&["DE", "NA", "7"], b',').1, [""; 0]);
        assert_eq!(column(&["DE", "NA", "FR"], b',').0[1], "NA");
    }

    #[test]
    fn decimals_may_follow_a_comma_where_something_else_separates() {
        assert_eq!(json!(column(&["1,5", "2", "-0,25"], b';').0), json!([1.5, 2, -0.25]));
        assert_eq!(json!(column(&["1.5", "2"], b';').0), json!([1.5, 2]));
        assert_eq!(json!(column(&["88,5", "1,250", "2"], b'\t').0), json!([88.5, 1.25, 2]));
        assert_eq!(json!(column(&["0,125"], b'\t').0), json!([0.125]));
        assert_eq!(json!(column(&["1,5"], b'|').0), json!(["1,5"]));
        // These commas are between thousands, or in a list.
        assert_eq!(json!(column(&["1,250", "2"], b'\t').0), json!(["1,250", 2]));
        assert_eq!(json!(column(&["1,2", "88.5"], b'\t').0), json!(["1,2", 88.5]));
        // Whether that is 1.5 or 1500, the file doesn't say.
        let (values, notes) = column(&["1,5", "1.500", "2"], b';');
        assert_eq!((json!(values), notes.len()), (json!([1.5, "1.500", 2]), 1));
    }
}
