//! Floating-point numbers in the notation of Redis 7.2.

/// Integers up to this magnitude are written with all their digits.
const INTEGER_MAX: f64 = (1_u64 << 62) as f64;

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

/// Formats a number with the fewest digits that identify it, and with an exponent where Redis uses one.
pub(crate) fn format(number: f64) -> String {
    if let Some(integer) = as_integer(number, INTEGER_MAX) {
        return itoa::Buffer::new().format(integer).to_owned();
    }
    let scientific = format!("{number:e}");
    // `inf`, `-inf` and `nan` have no exponent.
    let Some((mantissa, exponent)) = split(&scientific) else { return scientific.to_lowercase() };
    let decimals = mantissa.split_once('.').map_or(0, |(_, decimals)| decimals.len() as i32);
    if exponent.abs() < 4 || (-6..8).contains(&(exponent - decimals)) {
        number.to_string()
    } else {
        format!("{mantissa}e{exponent:+}")
    }
}

/// Splits a number in scientific notation into its mantissa and its exponent.
fn split(scientific: &str) -> Option<(&str, i32)> {
    let (mantissa, exponent) = scientific.split_once('e')?;
    Some((mantissa, exponent.parse().ok()?))
}

/// Formats a number with 1 to 17 significant digits, as C's `%g` does.
pub(crate) fn with_digits(number: f64, digits: i32) -> String {
    if let Some(integer) = as_integer(number, 10_f64.powi(digits).next_down()) {
        return itoa::Buffer::new().format(integer).to_owned();
    }
    let scientific = format!("{number:.*e}", digits as usize - 1);
    match split(&scientific) {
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
    match as_integer(number, INTEGER_MAX) {
        Some(integer) => write(itoa::Buffer::new().format(integer)),
        None => write(&format(number)),
    }
}

/// Returns the number if it is written like an integer. Negative zero isn't, because it keeps its sign.
fn as_integer(number: f64, max: f64) -> Option<i64> {
    let is_negative_zero = number == 0.0 && number.is_sign_negative();
    let is_integer = number.fract() == 0.0 && !is_negative_zero && number.abs() <= max;
    is_integer.then_some(number as i64)
}

fn without_trailing_zeros(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_formatted_in_their_shortest_form() {
        for (number, text) in [
            (0.0, "0"),
            (-0.0, "-0"),
            (-120.0, "-120"),
            (2.5, "2.5"),
            (0.1, "0.1"),
            (0.0001, "0.0001"),
            (1e-6, "0.000001"),
            (1e-7, "1e-7"),
            (1e-310, "1e-310"),
            (0.1 + 0.2, "0.30000000000000004"),
            (12_345.123_456, "12345.123456"),
            (12_345.123_456_7, "1.23451234567e+4"),
            (INTEGER_MAX, "4611686018427387904"),
            (2.0 * INTEGER_MAX, "9223372036854776000"),
            (5e18, "5e+18"),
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
