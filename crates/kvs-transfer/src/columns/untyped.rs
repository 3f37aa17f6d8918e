//! Reads CSV for a table that has records but no column types.
//!
//! Such a table remembers no type, and its queries can only tell numbers from strings. So a column holds numbers if all its cells
//! are numbers, and otherwise keeps its text. A key is read as the word of a query is, so that it names the existing record.

use std::borrow::Cow;

use kvs::{Column, ColumnType, DecimalMark};
use serde_json::{Number, Value};

use super::evidence::Evidence;

/// How the cells of a column without a type are converted.
#[derive(Clone, Copy)]
pub(super) enum Untyped {
    Key { has_decimal_comma: bool },
    Numbers(DecimalMark),
    Text,
}

impl Untyped {
    /// Decides on a column that isn't part of the key. Its decimal mark is `mark`, or else the file's `usual_mark`.
    ///
    /// # Errors
    /// Fails if only some cells are numbers, because the stored records may have either type. Also fails if a number is ambiguous.
    pub(super) fn of(
        name: &str,
        evidence: &Evidence,
        mark: Option<DecimalMark>,
        usual_mark: DecimalMark,
    ) -> Result<Self, String> {
        let read_mark = mark.unwrap_or(usual_mark);
        let numbers = evidence.numbers(read_mark);
        if numbers == 0 {
            return Ok(Self::Text);
        }
        if numbers < evidence.values || evidence.version(name, false).is_some() {
            let example = evidence.first_string.as_ref();
            let example = example.map(|(position, text)| format!(" ({position}: {text:?})"));
            return Err(format!(
                "{name} mixes numbers and strings{}, and the table has no type for it; decide with --type {name:?}=string, \
                 or with --type {name:?}=number and --null for the other values",
                example.unwrap_or_default()
            ));
        }
        evidence.check_mark(name, mark)?;
        Ok(Self::Numbers(read_mark))
    }

    pub(super) fn convert(self, cell: &mut Value) {
        let text = cell.as_str().unwrap_or_default();
        let converted = match self {
            Self::Key { has_decimal_comma } => number(text, '.')
                .or_else(|| number(text, ',').filter(|_| has_decimal_comma))
                .map(Value::Number),
            Self::Numbers(mark) => {
                let mut column = Column::inferred(ColumnType::Number);
                column.decimal_mark = Some(mark);
                super::convert(&column, cell)
            }
            Self::Text => None,
        };
        if let Some(converted) = converted {
            *cell = converted;
        }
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
    use crate::columns::tests::{convert_column, problem};
    use crate::columns::{Known, ReadOptions};

    fn untyped() -> Known {
        Known { is_untyped: true, ..Known::default() }
    }

    fn column(known: Known, cells: &[&str], delimiter: u8) -> Value {
        let cells = cells.iter().map(|cell| json!(cell)).collect();
        json!(convert_column(cells, known, ReadOptions::default(), Some(delimiter)).0)
    }

    #[test]
    fn a_column_holds_numbers_or_keeps_its_text() {
        for (cells, delimiter, expected) in [
            (["87", " -1.5 ", "n/a"], b',', json!([87, -1.5, null])),
            (["1,5", "1.500", "2"], b';', json!([1.5, 1_500, 2])),
            (["88,5", "1,250", "2"], b'\t', json!([88.5, 1.25, 2])),
            (["DE", "NA", "007"], b',', json!(["DE", "NA", "007"])),
            (["02/09/2021", "true", ""], b',', json!(["02/09/2021", "true", null])),
        ] {
            assert_eq!(column(untyped(), &cells, delimiter), expected);
        }
    }

    #[test]
    fn a_mixed_or_ambiguous_column_stops_the_import() {
        for (cells, advice) in [
            (["87", "injured"], "(line 3: \"injured\")"),
            (["02134", "10001"], "--type \"x\"=string"),
            (["14.9", "14.10"], "--type \"x\"=string"),
            (["12.500", "2"], "--decimal"),
        ] {
            let problem = problem(untyped(), &cells);
            assert!(problem.contains(advice), "{problem}");
        }
    }

    #[test]
    fn each_key_is_read_as_in_a_query() {
        let known = || Known { key: vec!["x".to_owned()], ..untyped() };
        let cells = ["87", "1e-3", "NA", "007", "12E4", "123456789012345678901"];
        let expected = json!([87, 0.001, "NA", "007", "12E4", "123456789012345678901"]);
        assert_eq!(column(known(), &cells, b','), expected);
        assert_eq!(column(known(), &["1,5", "2"], b';'), json!([1.5, 2]));
        assert_eq!(column(known(), &["1,5", "2"], b','), json!(["1,5", 2]));
    }
}
