//! Parses a point in time, for arguments, query parameters and imported files.

use std::str::FromStr;

use jiff::Timestamp;
use jiff::civil::Date;
use kvs::DateOrder;

use crate::parse::date;

/// How far the clock that wrote a file may have been ahead. A later time is in the future.
pub const SKEW_MS_MAX: u64 = 60_000;

/// A point in time: Unix milliseconds, `@` and Unix seconds, or any [date](date::parse) with an optional time of day. Without
/// an offset, it is in UTC. A number that looks like a date or another unit is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Time {
    /// `None` before 1970.
    ms: Option<u64>,
}

/// What else a number of milliseconds looks like.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Resembles {
    Date,
    Seconds,
    Microseconds,
    Nanoseconds,
}

impl Time {
    /// Parses a time. `order` decides a date such as `01/02/2026`, which is otherwise an error.
    pub fn parse(text: &str, order: Option<DateOrder>) -> Result<Self, String> {
        let trimmed = text.trim();
        if let Ok(ms) = trimmed.parse() {
            return match Resembles::of(ms) {
                Some(resembles) => Err(resembles.problem(ms)),
                None => Ok(Self { ms: Some(ms) }),
            };
        }
        let ms = match trimmed.strip_prefix('@') {
            Some(seconds) => seconds.parse::<i64>().ok().and_then(|it| it.checked_mul(1_000)),
            // `Timestamp` adds the rarer forms of ISO 8601, such as `20260530T190000Z`.
            None => date::parse(trimmed, order)
                .map(|date| date.unix_ms())
                .or_else(|| trimmed.parse().ok().map(Timestamp::as_millisecond)),
        };
        match ms {
            Some(ms) => Ok(Self { ms: ms.try_into().ok() }),
            None if date::lacks_century(trimmed, order) => Err(format!(
                "invalid time: the century of {trimmed:?} is ambiguous; write it as YYYY-MM-DD"
            )),
            None if order.is_none() && date::is_local(trimmed) => Err(format!(
                "invalid time: {trimmed:?} may have the day or the month first; write it as YYYY-MM-DD"
            )),
            None => Err(format!(
                "invalid time {:?}; use a date such as 2026-05-30, a timestamp such as 2026-05-30T19:00:00Z, or Unix \
                 milliseconds",
                format!("{text:.40}")
            )),
        }
    }

    /// Returns the Unix time in milliseconds, or `None` before 1970.
    pub fn unix_ms(self) -> Option<u64> {
        self.ms
    }
}

impl FromStr for Time {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text, None)
    }
}

impl Resembles {
    fn problem(self, ms: u64) -> String {
        let advice = match self {
            Self::Date => "a date; write that as YYYY-MM-DD".to_owned(),
            Self::Seconds => format!("seconds; write those as @{ms}"),
            Self::Microseconds => "microseconds; divide those by 1000".to_owned(),
            Self::Nanoseconds => "nanoseconds; divide those by 1000000".to_owned(),
        };
        format!(
            "invalid time: {ms} would mean {}, because a number is Unix milliseconds, not {advice}",
            format(ms)
        )
    }

    fn of(number: u64) -> Option<Self> {
        // The date in `2026`, `202605`, `20260530`, `202605301900` or `20260530190000`.
        let date = match number.checked_ilog10()? + 1 {
            4 => number * 10_000 + 101,
            6 => number * 100 + 1,
            8 => number,
            12 => number / 10_000,
            14 => number / 1_000_000,
            _ => 0,
        };
        let (year, month, day) =
            ((date / 10_000) as i16, (date / 100 % 100) as i8, (date % 100) as i8);
        // The finer units cover the years 2001 to 2096, which leaves out bounds such as `i64::MAX`.
        match number {
            _ if (1970..2100).contains(&year) && Date::new(year, month, day).is_ok() => {
                Some(Self::Date)
            }
            10_000_000..10_000_000_000 => Some(Self::Seconds),
            1_000_000_000_000_000..4_000_000_000_000_000 => Some(Self::Microseconds),
            1_000_000_000_000_000_000..4_000_000_000_000_000_000 => Some(Self::Nanoseconds),
            _ => None,
        }
    }
}

/// Formats Unix milliseconds for a message.
pub fn format(ms: u64) -> String {
    let time = i64::try_from(ms).ok().and_then(|ms| Timestamp::from_millisecond(ms).ok());
    time.map_or_else(|| "a time after the year 9999".to_owned(), |time| time.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KICK_OFF_MS: u64 = 1_780_167_600_000;

    #[test]
    fn usual_spellings_give_the_same_time() {
        for text in [
            "1780167600000",
            "@1780167600",
            "2026-05-30T19:00:00Z",
            "2026-05-30t19:00:00z",
            "2026-05-30T19:00:00",
            " 2026-05-30 19:00 ",
            "30.05.2026 19:00",
            "5/30/2026 7:00 PM",
            "Sat, 30 May 2026 19:00:00 GMT",
            "2026-05-30T21:00:00+02:00[Europe/Berlin]",
            "20260530T190000Z",
        ] {
            assert_eq!(text.parse(), Ok(Time { ms: Some(KICK_OFF_MS) }), "{text}");
        }
        for (text, ms) in [
            ("1970-01-02", Some(86_400_000)),
            ("1970-01-01T00:00:01.5Z", Some(1_500)),
            ("1966-07-30", None),
        ] {
            assert_eq!(text.parse().map(Time::unix_ms), Ok(ms), "{text}");
        }
        for text in
            ["", "-1", "1.5", "@", "@1e3", "today", "2026-02-30", "2026-05-30T19:00:00 02:00"]
        {
            assert!(text.parse::<Time>().is_err(), "{text}");
        }
    }

    #[test]
    fn an_ambiguous_date_needs_an_order() {
        assert!("01/02/1970".parse::<Time>().unwrap_err().contains("day or the month first"));
        let time = Time::parse("01/02/1970", Some(DateOrder::Mdy));
        assert_eq!(time.map(Time::unix_ms), Ok(Some(86_400_000)));
    }

    #[test]
    fn a_number_is_milliseconds_unless_it_looks_like_something_else() {
        for (number, advice) in [
            (0, None),
            (1_500, None),
            (KICK_OFF_MS, None),
            (9_999_999_999_999, None),
            (u64::MAX / 2, None),
            (u64::MAX, None),
            (2026, Some("not a date")),
            (20_260_530, Some("not a date")),
            (20_260_530_190_000, Some("not a date")),
            (KICK_OFF_MS / 1_000, Some("not seconds; write those as @1780167600")),
            (KICK_OFF_MS * 1_000, Some("not microseconds")),
            (KICK_OFF_MS * 1_000_000, Some("not nanoseconds")),
        ] {
            match (number.to_string().parse::<Time>(), advice) {
                (Ok(time), None) => assert_eq!(time.unix_ms(), Some(number)),
                (Err(problem), Some(advice)) => assert!(problem.contains(advice), "{problem}"),
                (parsed, _) => panic!("{number}: {parsed:?}"),
            }
        }
    }
}
