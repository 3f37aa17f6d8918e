//! Compares and converts JSON numbers of any size.

use std::cmp::Ordering;

use serde_json::value::RawValue;

use super::json::is_too_long;

/// 2^53. From here on, several integers round to the same `f64`.
const EXACT_INTEGER_MAX: f64 = 9_007_199_254_740_992.0;

/// Compares two numbers without rounding integers. Returns `None` unless both are JSON numbers.
///
/// ```
/// use std::cmp::Ordering;
/// use kvs_frontend::parse::json_number::compare;
///
/// assert_eq!(compare("18446744073709551616", "18446744073709551617"), Some(Ordering::Less));
/// assert_eq!(compare("1e20", "100000000000000000000"), Some(Ordering::Equal));
/// ```
pub fn compare(one: &str, other: &str) -> Option<Ordering> {
    let rounded = to_float(one)?;
    let order = rounded.partial_cmp(&to_float(other)?)?;
    // A float within 64 bits may be printed with other digits than the integer that it equals.
    let is_exact = [one, other].into_iter().any(is_too_long)
        || [one, other].iter().all(|text| text.parse::<i128>().is_ok());
    if order.is_ne() || !is_exact || rounded.abs() < EXACT_INTEGER_MAX {
        return Some(order);
    }
    let order = magnitude(one)?.cmp(&magnitude(other)?);
    Some(if rounded < 0.0 { order.reverse() } else { order })
}

/// Returns the nearest float, if `text` is a JSON number. Only an integer may exceed the range of floats.
///
/// ```
/// assert_eq!(kvs_frontend::parse::json_number::to_float("1e3"), Some(1000.0));
/// ```
pub fn to_float(text: &str) -> Option<f64> {
    serde_json::from_str::<&RawValue>(text).ok()?;
    text.parse::<f64>().ok().filter(|float| float.is_finite() || is_too_long(text))
}

/// Returns the `i64` that the JSON number `text` equals. A float counts only if it is too small to have been rounded.
///
/// ```
/// use kvs_frontend::parse::json_number::to_integer;
///
/// assert_eq!(["7", "7.0", "7.5", "1e18"].map(to_integer), [Some(7), Some(7), None, None]);
/// ```
pub fn to_integer(text: &str) -> Option<i64> {
    let float = to_float(text)?;
    let is_exact = float.fract() == 0.0 && float.abs() < EXACT_INTEGER_MAX;
    text.parse().ok().or(is_exact.then_some(float as i64))
}

/// Returns the number of digits before the decimal point, and the significant digits.
fn magnitude(number: &str) -> Option<(i64, String)> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{whole}{fraction}");
    let digits = digits.trim_start_matches(['-', '0']);
    let length =
        exponent.parse::<i64>().ok()?.checked_add(digits.len() as i64 - fraction.len() as i64)?;
    Some((length, digits.trim_end_matches('0').to_owned()))
}
