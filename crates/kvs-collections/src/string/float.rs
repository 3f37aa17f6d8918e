//! Exact decimal arithmetic for `INCRBYFLOAT`. Redis uses `long double` instead, whose results vary by processor.

use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// The number of decimal places that Redis prints.
const FRACTION_DIGITS_MAX: u32 = 17;

/// The reason why two decimal numbers can't be added. Not applied; final.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[non_exhaustive]
pub enum FloatError {
    /// The stored value is not a number.
    #[error("the stored value is not a decimal number; nothing was changed")]
    InvalidValue,
    /// The increment is not a number.
    #[error("the increment is not a decimal number; nothing was changed")]
    InvalidIncrement,
    /// The stored value or the increment is infinite.
    #[error("the sum would not be finite; nothing was changed")]
    Infinite,
    /// One of the numbers, or their sum, is too large.
    #[error("decimal numbers must be between -{max} and {max}; nothing was changed", max = Decimal::MAX)]
    OutOfRange,
}

/// Adds two numbers in decimal or scientific notation, and formats the sum as Redis does. A missing value counts as 0.
///
/// ```
/// use kvs_collections::string::{FloatError, add_floats};
///
/// assert_eq!(add_floats(Some(b"0.1".as_slice()), b"2e-1"), Ok("0.3".to_owned()));
/// assert_eq!(add_floats(None, b"many"), Err(FloatError::InvalidIncrement));
/// ```
pub fn add_floats(value: Option<&[u8]>, by: &[u8]) -> Result<String, FloatError> {
    let value = parse(value.unwrap_or(b"0"), FloatError::InvalidValue)?;
    let by = parse(by, FloatError::InvalidIncrement)?;
    let (value, by) = value.zip(by).ok_or(FloatError::Infinite)?;
    let sum = value.checked_add(by).ok_or(FloatError::OutOfRange)?;
    Ok(sum.round_dp(FRACTION_DIGITS_MAX).normalize().to_string())
}

/// Parses a number, and returns `None` for infinity. `invalid` is the error for anything else.
fn parse(word: &[u8], invalid: FloatError) -> Result<Option<Decimal>, FloatError> {
    let text = str::from_utf8(word).ok().filter(|text| !text.contains('_')).ok_or(invalid)?;
    let number = text.parse().or_else(|_not_plain| Decimal::from_scientific_lossy(text));
    number.map(Some).or_else(|_unparsed| match text.parse().map(f64::abs) {
        // Too small to affect the printed sum.
        Ok(..1e-20) => Ok(Some(Decimal::ZERO)),
        Ok(1e28..) if text.contains(|letter: char| letter.is_ascii_digit()) => {
            Err(FloatError::OutOfRange)
        }
        Ok(f64::INFINITY) => Ok(None),
        _ => Err(invalid),
    })
}
