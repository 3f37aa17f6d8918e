//! Parses durations with a unit.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::Serialize;

/// A positive duration, such as `3s` or `500ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(into = "String")]
pub struct Period(pub Duration);

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}ms", self.0.as_millis())
    }
}

impl FromStr for Period {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let unit = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
        let (number, unit) = text.split_at(unit);
        let ms_each: Option<u64> = match unit {
            "ms" => Some(1),
            "s" => Some(1_000),
            "m" => Some(60_000),
            "h" => Some(3_600_000),
            "d" => Some(86_400_000),
            _ => None,
        };
        let number = number.parse::<u64>().ok();
        let ms = number.zip(ms_each).and_then(|(number, each)| number.checked_mul(each));
        let ms = ms.filter(|ms| *ms > 0);
        ms.map(|ms| Self(Duration::from_millis(ms))).ok_or_else(|| {
            format!("{text:?} is not a valid duration; use e.g. 3s, 500ms, 12h or 7d")
        })
    }
}

impl From<Period> for String {
    fn from(period: Period) -> Self {
        period.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_need_a_unit() {
        for (text, ms) in [("3s", 3_000), ("500ms", 500), ("2m", 120_000), ("1d", 86_400_000)] {
            assert_eq!(text.parse(), Ok(Period(Duration::from_millis(ms))));
        }
        for text in ["", "3", "s", "3 h", "-3s", "3.5s", "0s", "99999999999999999999s"] {
            assert!(text.parse::<Period>().is_err(), "{text}");
        }
    }
}
