//! Numbers as people and spreadsheets write them.

use kvs::DecimalMark;
use kvs_frontend::parse::is_digits;
use serde_json::Number;

pub(super) const MARKS: [DecimalMark; 2] = [DecimalMark::Point, DecimalMark::Comma];
/// 2^53. Integers below this are exact as `f64`.
const EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;
/// The hyphen, the minus sign and the en dash.
const MINUS_SIGNS: [char; 3] = ['-', '−', '–'];
/// Thousands separators other than the point and the comma.
const GROUP_MARKS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '’'];

/// Parses `12`, `+12`, `.312`, `1e-3` or `1,234.5`. An integer must fit in 64 bits.
pub fn parse(text: &str, mark: DecimalMark) -> Option<Number> {
    let text = text.trim();
    if let Ok(integer) = text.parse::<i64>() {
        return Some(integer.into());
    }
    let (sign, text) = split_sign(text);
    let (decimal, group) = match mark {
        DecimalMark::Point => ('.', ','),
        DecimalMark::Comma => (',', '.'),
    };
    if !text.starts_with(|first: char| first.is_ascii_digit() || first == decimal) {
        return None;
    }
    let (text, exponent) = text.split_at(text.find(['e', 'E']).unwrap_or(text.len()));
    let (whole, fraction) = match text.split_once(decimal) {
        Some((whole, fraction)) if is_digits(fraction) => (whole, fraction),
        Some(_) => return None,
        None => (text, ""),
    };
    let whole = ungroup(whole, group)?;
    if fraction.is_empty() && exponent.is_empty() {
        let text = format!("{sign}{whole}");
        return text
            .parse::<i64>()
            .map(Number::from)
            .or_else(|_| text.parse::<u64>().map(Number::from))
            .ok();
    }
    Number::from_f64(format!("{sign}0{whole}.{fraction}0{exponent}").parse().ok()?)
}

/// Returns `-` or an empty string, and the text after its sign.
pub(super) fn split_sign(text: &str) -> (&'static str, &str) {
    match text.strip_prefix(MINUS_SIGNS) {
        Some(rest) => ("-", rest),
        None => ("", text.strip_prefix('+').unwrap_or(text)),
    }
}

/// Removes the thousands separators from digits in groups of three.
fn ungroup(text: &str, group: char) -> Option<String> {
    let Some(separator) = text.chars().find(|letter| !letter.is_ascii_digit()) else {
        return Some(text.to_owned());
    };
    let (first, rest) = text.split_once(separator)?;
    let is_grouped = (separator == group || GROUP_MARKS.contains(&separator))
        && (1..=3).contains(&first.len())
        && !first.starts_with('0')
        && rest.split(separator).all(|digits| digits.len() == 3 && is_digits(digits));
    is_grouped.then(|| text.replace(separator, ""))
}

/// Returns whether `text` is a code that would lose something as a number: `02134`, `12E4`, a phone number, or an
/// integer beyond 64 bits.
pub(super) fn is_identifier(text: &str) -> bool {
    if let Some(digits) = text.strip_prefix('+') {
        return digits.len() >= 10 && is_digits(digits);
    }
    match text.split_once(['e', 'E']) {
        Some((digits, exponent)) => is_digits(digits) && is_digits(exponent),
        None if is_digits(text) => {
            text.len() > 1 && text.starts_with('0')
                || text.len() >= 20 && text.parse::<u64>().is_err()
        }
        None => false,
    }
}

/// Converts a float without a fraction to an integer, if that is exact.
pub fn as_integer(number: &Number) -> Option<Number> {
    match number.as_f64().filter(|_| number.is_f64()) {
        None => Some(number.clone()),
        Some(float) => {
            (float.fract() == 0.0 && float.abs() < EXACT_INTEGER_MAX).then(|| (float as i64).into())
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn spellings_are_parsed_with_either_mark() {
        let no = Value::Null;
        for (text, expected) in [
            ("+12", json!([12, 12])),
            ("-.312", json!([-0.312, no])),
            ("−7,25", json!([no, -7.25])),
            ("12,500", json!([12_500, 12.5])),
            ("0,125", json!([no, 0.125])),
            ("1.234.567,5", json!([no, 1_234_567.5])),
            ("1\u{a0}234,5", json!([no, 1_234.5])),
            ("1.5E+03", json!([1_500.0, no])),
            ("18446744073709551615", json!([u64::MAX, u64::MAX])),
        ] {
            let found = [DecimalMark::Point, DecimalMark::Comma].map(|mark| parse(text, mark));
            assert_eq!(json!(found), expected, "{text}");
        }
        for text in [
            "",
            ".",
            "1.",
            "-",
            "+-1",
            "1e",
            "1e999",
            "inf",
            "1,23,4",
            "2-1",
            "18446744073709551616",
        ] {
            assert_eq!(parse(text, DecimalMark::Point), None, "{text}");
        }
    }
}
