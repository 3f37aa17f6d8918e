//! When calendar periods start.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::error::quoted;
use super::{BoardRefusal, PeriodKind};

const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];
const MONTHS: [&str; 12] = [
    "january",
    "february",
    "march",
    "april",
    "may",
    "june",
    "july",
    "august",
    "september",
    "october",
    "november",
    "december",
];

/// When a board's periods start, in its time zone. The text form lists any of these parts, separated by commas or spaces:
///
/// | part | applies to | default |
/// |---|---|---|
/// | a time, `18:30` | days, weeks, months and years; hours use its minutes | `00:00` |
/// | a weekday, `fri` | weeks | `mon` |
/// | a day, `15` | months and years; a shorter month uses its last day | `1` |
/// | a month, `aug` | years | `jan` |
///
/// ```
/// let start: kvs_sort::board::Start = "Friday 18:30".parse()?;
/// assert_eq!(start.to_string(), "fri,18:30");
/// # Ok::<(), kvs_sort::board::BoardRefusal>(())
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Start {
    // All fields count from 0.
    pub(super) month: u8,
    pub(super) day: u8,
    pub(super) weekday: u8,
    pub(super) hour: u8,
    pub(super) minute: u8,
}

impl Start {
    fn is_valid(self) -> bool {
        self.month < 12 && self.day < 31 && self.weekday < 7 && self.hour < 24 && self.minute < 60
    }

    /// Returns why this start doesn't fit these periods.
    pub(super) fn problem(self, kinds: &[PeriodKind]) -> Option<String> {
        use PeriodKind::{Daily, Hourly, Monthly, Weekly, Yearly};
        let parts: [(_, _, &[_]); 5] = [
            (self.month, "month", &[Yearly]),
            (self.day, "day", &[Monthly, Yearly]),
            (self.weekday, "weekday", &[Weekly]),
            (self.hour, "hour", &[Daily, Weekly, Monthly, Yearly]),
            (self.minute, "minute", &[Hourly, Daily, Weekly, Monthly, Yearly]),
        ];
        let unused = parts
            .iter()
            .find(|(value, _, users)| *value > 0 && !users.iter().any(|it| kinds.contains(it)));
        match unused {
            _ if !self.is_valid() => Some("the start is out of range".to_owned()),
            unused => unused.map(|(_, part, _)| {
                format!("none of the board's periods uses the {part} in the start {self}")
            }),
        }
    }

    fn parse(text: &str) -> Option<Self> {
        let (mut month, mut day, mut weekday, mut time) = (None, None, None, None);
        for part in text.to_ascii_lowercase().split([',', ' ']).filter(|it| !it.is_empty()) {
            let find = |names: &[&str]| {
                (0..)
                    .zip(names)
                    .find(|(_, name)| part.len() >= 3 && name.starts_with(part))
                    .map(|it| it.0)
            };
            let is_repeated = if let Some((hour, minute)) = part.split_once(':') {
                time.replace((hour.parse().ok()?, minute.parse().ok()?)).is_some()
            } else if let Some(found) = find(&WEEKDAYS) {
                weekday.replace(found).is_some()
            } else if let Some(found) = find(&MONTHS) {
                month.replace(found).is_some()
            } else {
                day.replace(part.parse::<u8>().ok()?.checked_sub(1)?).is_some()
            };
            if is_repeated {
                return None;
            }
        }
        let ([month, day, weekday], (hour, minute)) =
            ([month, day, weekday].map(Option::unwrap_or_default), time.unwrap_or_default());
        Some(Self { month, day, weekday, hour, minute }).filter(|start| start.is_valid())
    }
}

impl FromStr for Start {
    type Err = BoardRefusal;

    fn from_str(text: &str) -> Result<Self, BoardRefusal> {
        let forms = r#"use a form such as "04:00", "fri,18:30", "15" or "aug,1,04:00""#;
        Self::parse(text).ok_or_else(|| {
            BoardRefusal::invalid(format!("invalid start {}; {forms}", quoted(text)))
        })
    }
}

impl fmt::Display for Start {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (names, index) in [(&WEEKDAYS[..], self.weekday), (&MONTHS, self.month)] {
            if let Some(name) = names.get(usize::from(index)).filter(|_| index > 0) {
                write!(f, "{name:.3},")?;
            }
        }
        if self.day > 0 {
            write!(f, "{},", u16::from(self.day) + 1)?;
        }
        write!(f, "{:02}:{:02}", self.hour, self.minute)
    }
}
