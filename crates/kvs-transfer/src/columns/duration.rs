//! Durations as sports publish them, such as `1:30.031` and `2:10:30`. They are stored as numbers of seconds.

use std::str::FromStr;

use kvs::DecimalMark;
use kvs_frontend::parse::is_digits;
use serde_json::Number;

use super::number;

/// The units of a duration such as `1:30`, which has two parts and no fraction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DurationUnits {
    /// `m:s`: `1:30` is 90 seconds.
    MinutesSeconds,
    /// `h:m`: `1:30` is 5,400 seconds.
    HoursMinutes,
}

impl FromStr for DurationUnits {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text {
            "m:s" | "m:ss" | "mm:ss" => Ok(Self::MinutesSeconds),
            "h:m" | "h:mm" | "hh:mm" => Ok(Self::HoursMinutes),
            _ => Err(format!("unknown units {text:?}; durations are in m:s or h:m")),
        }
    }
}

/// Parses a duration with either decimal mark. Without `units`, an ambiguous one yields `None`.
pub(super) fn seconds(text: &str, units: Option<DurationUnits>) -> Option<Number> {
    let (sign, text) = number::split_sign(text.trim());
    let (first, rest) = text.split_once(':').filter(|(first, _)| is_digits(first))?;
    let (rest, fraction) = match rest.split_once(['.', ',']) {
        Some((rest, digits)) if is_digits(digits) => (rest, format!(".{digits}")),
        _ => (rest, String::new()),
    };
    let first = u64::from(first.parse::<u32>().ok()?);
    let whole = match rest.split_once(':') {
        Some((minutes, seconds)) => first * 3_600 + base_60(minutes)? * 60 + base_60(seconds)?,
        None if fraction.is_empty() && units? == DurationUnits::HoursMinutes => {
            first * 3_600 + base_60(rest)? * 60
        }
        None => first * 60 + base_60(rest)?,
    };
    // Adding the fraction as a float would round twice.
    number::parse(&format!("{sign}{whole}{fraction}"), DecimalMark::Point)
}

/// Returns whether `text` is a duration whose value depends on the [`DurationUnits`].
pub(super) fn is_ambiguous(text: &str) -> bool {
    seconds(text, Some(DurationUnits::MinutesSeconds)).is_some() && seconds(text, None).is_none()
}

/// Parses `00` to `59`.
fn base_60(text: &str) -> Option<u64> {
    text.parse().ok().filter(|value| *value < 60 && text.len() == 2 && is_digits(text))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_two_whole_parts_need_units() {
        let units = [None, Some(DurationUnits::MinutesSeconds), Some(DurationUnits::HoursMinutes)];
        for (text, expected) in [
            ("1:30", json!([null, 90, 5_400])),
            ("1:30.031", json!([90.031, 90.031, 90.031])),
            ("−0:01,5", json!([-1.5, -1.5, -1.5])),
            ("82:05:42", json!([295_542, 295_542, 295_542])),
        ] {
            assert_eq!(json!(units.map(|units| seconds(text, units))), expected, "{text}");
        }
        for text in
            ["2:1", "1:60", ":30", "1:+3", "1:30.", "1:30.1e3", "1:02:03:04", "9999999999:00"]
        {
            assert_eq!(units.map(|units| seconds(text, units)), [None, None, None], "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn milliseconds_are_exact(ms in 0..600_000_u32) {
            let text = format!("{}:{:02}.{:03}", ms / 60_000, ms / 1_000 % 60, ms % 1_000);
            proptest::prop_assert_eq!(seconds(&text, None), Number::from_f64(f64::from(ms) / 1e3));
        }
    }
}
