//! JSON parsing that never rounds large integers.

use std::borrow::Cow;

use serde_json::Value;
use serde_json::value::{RawValue, to_raw_value};

/// Parses JSON. An integer that does not fit in 64 bits becomes a string instead of being rounded.
pub fn read(text: &str) -> serde_json::Result<Value> {
    serde_json::from_str(&exact(text))
}

/// Formats JSON as one line, without rounding integers.
///
/// ```
/// let line = kvs_frontend::parse::json::one_line("[1,\n18446744073709551617]")?;
/// assert_eq!(line.get(), "[1,18446744073709551617]");
/// # Ok::<(), serde_json::Error>(())
/// ```
pub fn one_line(text: &str) -> serde_json::Result<Box<RawValue>> {
    match exact(text) {
        Cow::Borrowed(_) => to_raw_value(&serde_json::from_str::<Value>(text)?),
        // JSON has line breaks only between tokens.
        Cow::Owned(_) => RawValue::from_string(text.replace(['\n', '\r'], "")),
    }
}

/// Describes a JSON error without its position, for text that is only a part of a file.
pub fn problem(error: &serde_json::Error) -> String {
    let message = error.to_string();
    message.rsplit_once(" at line ").map_or(message.as_str(), |(problem, _)| problem).to_owned()
}

/// Parses a table key or value given as an argument. Valid JSON such as `7` keeps its type, except for `null` and
/// objects. Anything else is a string.
pub fn value(word: &str) -> Value {
    match read(word) {
        Ok(Value::Null | Value::Object(_)) | Err(_) => word.into(),
        Ok(value) => value,
    }
}

/// Formats a value as an argument. This is the inverse of [`value`].
pub fn word(value: &Value) -> String {
    match value.as_str() {
        Some(text) if serde_json::from_str::<Value>(text).is_err() => text.to_owned(),
        _ => value.to_string(),
    }
}

/// Returns `text` with quotes around every integer that does not fit in 64 bits.
pub fn exact(text: &str) -> Cow<'_, str> {
    let (mut out, mut copied, mut at) = (String::new(), 0, 0);
    while let Some(rest) = text.get(at..).filter(|rest| !rest.is_empty()) {
        let length = match rest.as_bytes() {
            [b'"', ..] => string_length(rest),
            [b'-' | b'0'..=b'9', ..] => {
                let is_number_byte = |byte: &u8| byte.is_ascii_digit() || b"+-.eE".contains(byte);
                let length = rest.bytes().take_while(is_number_byte).count();
                let (number, _) = rest.split_at(length);
                if is_too_long(number) {
                    out.extend([text.get(copied..at).unwrap_or_default(), "\"", number, "\""]);
                    copied = at + length;
                }
                length
            }
            _ => rest
                .find(['"', '-', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9'])
                .unwrap_or(rest.len()),
        };
        at += length;
    }
    if copied == 0 {
        return Cow::Borrowed(text);
    }
    out.push_str(text.get(copied..).unwrap_or_default());
    Cow::Owned(out)
}

/// Replaces the numbers that Python and others write although JSON lacks them. `NaN` marks a missing value, so it becomes
/// `null`. Infinities become strings, as in an export.
pub fn standard(text: &str) -> String {
    const WORDS: [(&str, &str); 3] =
        [("NaN", "null"), ("Infinity", "\"Infinity\""), ("-Infinity", "\"-Infinity\"")];
    let (mut out, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(first) = rest.chars().next() {
        let word = WORDS.iter().find(|(word, _)| rest.starts_with(word));
        let (taken, after) = rest.split_at(match word {
            Some((word, _)) => word.len(),
            None if first == '"' => string_length(rest),
            None => first.len_utf8(),
        });
        out.push_str(word.map_or(taken, |(_, replacement)| replacement));
        rest = after;
    }
    out
}

/// Returns the length of the string literal at the start of `text`, including its quotes.
fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.bytes().skip(1).position(|byte| {
        let is_end = byte == b'"' && !is_escaped;
        is_escaped = byte == b'\\' && !is_escaped;
        is_end
    });
    end.map_or(text.len(), |end| end + 2)
}

/// Returns whether `number` is an integer that does not fit in 64 bits.
///
/// ```
/// assert!(kvs_frontend::parse::json::is_too_long("18446744073709551616"));
/// ```
pub fn is_too_long(number: &str) -> bool {
    let digits = number.strip_prefix('-').unwrap_or(number);
    digits.len() >= 19
        && !digits.starts_with('0')
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && number.parse::<i64>().is_err()
        && number.parse::<u64>().is_err()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn large_integers_stay_exact() {
        let text = r#"{"a": 18446744073709551616, "b": [-9223372036854775809, 18446744073709551615,
            -9223372036854775808, 1.8446744073709551616, 1e30], "18446744073709551616": "\" 18446744073709551617"}"#;
        let expected = json!({
            "a": "18446744073709551616",
            "b": ["-9223372036854775809", u64::MAX, i64::MIN, 1.8446744073709552, 1e30],
            "18446744073709551616": "\" 18446744073709551617",
        });
        assert_eq!(read(text).unwrap(), expected);
        assert_eq!(exact("18446744073709551616"), "\"18446744073709551616\"");
    }

    #[test]
    fn non_finite_numbers_are_replaced_outside_of_strings() {
        let text = standard(r#"{"NaN": [NaN, Infinity,-Infinity, -1], "é\"": "NaN"}"#);
        assert_eq!(text, r#"{"NaN": [null, "Infinity","-Infinity", -1], "é\"": "NaN"}"#);
    }

    #[test]
    fn other_input_is_unchanged() {
        for text in [
            "",
            "7",
            "[1, \"é\\\\\", -0.5]",
            "\"open",
            "\"\\",
            "né 7",
            "1234567890123456789",
            "0000000000000000000000",
        ] {
            assert!(matches!(exact(text), Cow::Borrowed(same) if same == text), "{text}");
        }
    }
}
