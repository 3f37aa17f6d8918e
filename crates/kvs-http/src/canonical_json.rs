//! The canonical form of JSON, by which a retry is recognized.

use kvs_frontend::parse::json;
use serde_json::Value;

/// Returns the same value for JSON that differs only in whitespace, escapes, the order of fields and the notation of numbers.
pub(crate) fn parse(body: &[u8]) -> Option<Value> {
    let mut value = json::read(std::str::from_utf8(body).ok()?).ok()?;
    normalize_numbers(&mut value);
    value.sort_all_objects();
    Some(value)
}

/// Replaces `1.0` with `1`, because JavaScript can't tell them apart.
fn normalize_numbers(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(normalize_numbers),
        Value::Object(fields) => fields.values_mut().for_each(normalize_numbers),
        Value::Number(number) if number.is_f64() => {
            let is_integer = |float: &f64| float.fract() == 0.0 && float.abs() < i64::MAX as f64;
            if let Some(float) = number.as_f64().filter(is_integer) {
                *number = (float as i64).into();
            }
        }
        _ => {}
    }
}
