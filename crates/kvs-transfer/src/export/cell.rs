//! Converts between JSON values and CSV cells.
//!
//! A string is written as it is, and any other value as JSON. An apostrophe goes before a string that a spreadsheet would
//! evaluate, or that would read back as something else. In a *text column*, which has only strings, `7` needs none.

use std::borrow::Cow;

use serde_json::value::{RawValue, to_raw_value};

/// The characters that start a formula, with the full-width forms that some spreadsheets accept.
const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];

/// Returns the cell for a string.
pub(super) fn escape(text: &str, is_text_column: bool) -> Cow<'_, str> {
    if needs_escape(text, is_text_column) { format!("'{text}").into() } else { text.into() }
}

/// Reverses [`escape`].
pub(super) fn unescape(cell: &str, is_text_column: bool) -> &str {
    cell.strip_prefix('\'').filter(|text| needs_escape(text, is_text_column)).unwrap_or(cell)
}

/// Returns the value in a cell, or `None` if the cell is empty.
pub(super) fn value(cell: &str, is_text_column: bool) -> Option<Box<RawValue>> {
    if cell.is_empty() {
        return None;
    }
    let json = if is_text_column { None } else { json(cell) };
    json.map(RawValue::to_owned).or_else(|| to_raw_value(unescape(cell, is_text_column)).ok())
}

/// Parses a number with a decimal comma.
pub(super) fn comma_number(cell: &str) -> Option<Box<RawValue>> {
    let text = Some(cell.replacen(',', ".", 1)).filter(|text| text.parse::<f64>().is_ok())?;
    json(&text).map(RawValue::to_owned)
}

/// Parses a cell that is exactly one JSON value other than a string, or a boolean as spreadsheets save it.
pub(super) fn json(cell: &str) -> Option<&RawValue> {
    let cell = match cell {
        "TRUE" => "true",
        "FALSE" => "false",
        cell => cell,
    };
    let starts_json = |it: char| it.is_ascii_digit() || "-[{tfn".contains(it);
    let value: &RawValue =
        serde_json::from_str(Some(cell).filter(|it| it.starts_with(starts_json))?).ok()?;
    (value.get().len() == cell.len()).then_some(value)
}

/// Appends a line of cells. It also quotes `;` and tabs, at which a spreadsheet might otherwise start a cell, and a
/// leading `{`, with which a header would look like JSON.
pub(super) fn write_line(out: &mut String, cells: impl IntoIterator<Item = impl AsRef<str>>) {
    for (index, cell) in cells.into_iter().enumerate() {
        let cell = cell.as_ref();
        if index > 0 {
            out.push(',');
        }
        if cell.contains([',', ';', '\t', '"', '\r', '\n']) || cell.starts_with('{') {
            out.extend(["\"", &cell.replace('"', "\"\""), "\""]);
        } else {
            out.push_str(cell);
        }
    }
    out.push('\n');
}

fn needs_escape(text: &str, is_text_column: bool) -> bool {
    let text = text.trim_start_matches('\'');
    text.is_empty()
        || text.starts_with(['\t', '\r', '\n', '\u{feff}'])
        || text.trim_start().starts_with(FORMULA_STARTS)
        || (!is_text_column && json(text).is_some())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn only_ambiguous_strings_are_escaped() {
        for text in ["", "=1+1", "+44", "-", "@a", " =1", "\t1", "'", "'=1", "7", "null", "[1]"] {
            assert_eq!(escape(text, false), format!("'{text}"));
        }
        for text in ["a=1", "'Til Dawn", "007", "7 ", "nil", "\"a\"", "[a]"] {
            assert_eq!(escape(text, false), text);
        }
        assert_eq!(escape("7", true), "7");
        assert_eq!(escape("-7", true), "'-7");
    }

    proptest! {
        #[test]
        fn strings_round_trip(text in r#"['=\-7a ,;"\[\]\n]{0,5}"#, is_text_column: bool) {
            let read = value(&escape(&text, is_text_column), is_text_column).unwrap();
            prop_assert_eq!(serde_json::from_str::<String>(read.get()).unwrap(), text);
        }
    }
}
