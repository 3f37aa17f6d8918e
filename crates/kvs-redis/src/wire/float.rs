//! Floating-point numbers in the notation of Redis 7.0.

/// The number of significant digits that identify every `f64`.
const DIGITS: i32 = 17;

/// Parses a number, which may be `inf`. Rejects NaN, and a number that would overflow or become 0.
pub(crate) fn parse(word: &[u8]) -> Option<f64> {
    let number = parse_rounded(word)?;
    let mut digits = word.iter().take_while(|byte| !byte.eq_ignore_ascii_case(&b'e'));
    let is_out_of_range =
        (number == 0.0 || number.is_infinite()) && digits.any(|digit| matches!(digit, b'1'..=b'9'));
    (!is_out_of_range).then_some(number)
}

/// Parses the bound of a range, for which Redis also accepts leading spaces, an empty word and any magnitude.
pub(crate) fn parse_bound(word: &[u8]) -> Option<f64> {
    if word.is_empty() { Some(0.0) } else { parse_rounded(word.trim_ascii_start()) }
}

fn parse_rounded(word: &[u8]) -> Option<f64> {
    str::from_utf8(word).ok()?.parse().ok().filter(|number: &f64| !number.is_nan())
}

/// Formats a number as C's `%.17g` does.
pub(crate) fn format(number: f64) -> String {
    with_digits(number, DIGITS)
}

/// Formats a number with 1 to 17 significant digits, as C's `%g` does.
pub(crate) fn with_digits(number: f64, digits: i32) -> String {
    if let Some(integer) = as_integer(number, digits) {
        return itoa::Buffer::new().format(integer).to_owned();
    }
    let scientific = format!("{number:.*e}", digits as usize - 1);
    let parts = scientific.split_once('e');
    let parts = parts.and_then(|(mantissa, exponent)| Some((mantissa, exponent.parse().ok()?)));
    match parts {
        Some((_, exponent)) if (-4..digits).contains(&exponent) => {
            let decimals = (digits - 1).abs_diff(exponent) as usize;
            without_trailing_zeros(&format!("{number:.decimals$}")).to_owned()
        }
        Some((mantissa, exponent)) => {
            format!("{}e{exponent:+03}", without_trailing_zeros(mantissa))
        }
        // `inf` or `-inf`.
        None => scientific,
    }
}

/// Passes the [formatted](format()) number to `write`. Most scores are integers, which need no allocation.
pub(crate) fn write_with(number: f64, write: impl FnOnce(&str)) {
    match as_integer(number, DIGITS) {
        Some(integer) => write(itoa::Buffer::new().format(integer)),
        None => write(&format(number)),
    }
}

/// Returns the number if it is written like an integer. Negative zero isn't, because it keeps its sign.
fn as_integer(number: f64, digits: i32) -> Option<i64> {
    let is_negative_zero = number == 0.0 && number.is_sign_negative();
    let is_integer =
        number.fract() == 0.0 && !is_negative_zero && number.abs() < 10_f64.powi(digits);
    is_integer.then_some(number as i64)
}

fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_with_seventeen_digits() {
        for (number, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (-120.0, "-120"),
            (2.5, "2.5"),
            (0.1, "0.10000000000000001"),
            (0.0001, "0.0001"),
            (1e-5, "1.0000000000000001e-05"),
            (1e-310, "9.9999999999999694e-311"),
            (1e16, "10000000000000000"),
            (1e17, "1e+17"),
            (123_456_789_012_345_678.0, "1.2345678901234568e+17"),
            (f64::NEG_INFINITY, "-inf"),
        ] {
            assert_eq!(format(number), text);
            assert_eq!(parse(text.as_bytes()), Some(number));
        }
    }

    #[test]
    fn bounds_are_parsed_more_leniently_than_scores() {
        for (word, score, bound) in [
            ("+Infinity", Some(f64::INFINITY), Some(f64::INFINITY)),
            ("0e5", Some(0.0), Some(0.0)),
            ("1e400", None, Some(f64::INFINITY)),
            ("1e-400", None, Some(0.0)),
            (" 1", None, Some(1.0)),
            ("", None, Some(0.0)),
            ("1 ", None, None),
            ("nan", None, None),
        ] {
            let bytes = word.as_bytes();
            assert_eq!((parse(bytes), parse_bound(bytes)), (score, bound), "{word:?}");
        }
    }
}
