//! Selects the entries of a feed by time and id.

use std::str::FromStr;

use jiff::Timestamp;
use kvs::{Eid, FeedRange};

/// A time in milliseconds since 1970 UTC. Its text is that number, an RFC 3339 timestamp, or a date in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Time(u64);

impl FromStr for Time {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(ms) = text.parse() {
            return Ok(Self(ms));
        }
        let time = text.parse::<Timestamp>().or_else(|_| format!("{text}T00:00Z").parse());
        // No entry is older than 1970.
        time.map(|time| Self(time.as_millisecond().try_into().unwrap_or(0))).map_err(|_invalid| {
            "invalid time; use Unix milliseconds, a date such as 2026-05-30, or a timestamp such as \
             2026-05-30T19:00:00Z"
        })
    }
}

/// Returns the range from `since` (inclusive) to `until` (exclusive) that starts at the entry `from`.
pub(crate) fn range(
    since: Option<Time>,
    until: Option<Time>,
    from: Option<u64>,
    is_oldest_first: bool,
) -> FeedRange {
    let range = FeedRange { from: from.map(Eid), is_oldest_first, ..FeedRange::default() };
    let range = since.map_or(range, |Time(ms)| range.since_ms(ms));
    until.map_or(range, |Time(ms)| range.until_ms(ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_milliseconds_timestamps_or_dates() {
        for (text, ms) in [
            ("1500", 1_500),
            ("1970-01-02", 86_400_000),
            ("1970-01-01T00:00:01.5Z", 1_500),
            ("1970-01-01T02:00:00+01:00", 3_600_000),
            ("1966-07-30", 0),
        ] {
            assert_eq!(text.parse(), Ok(Time(ms)), "{text}");
        }
        for text in ["", "-1", "1.5", "today", "2026-02-30", "2026-05-30T19:00:00"] {
            assert!(text.parse::<Time>().is_err(), "{text}");
        }
    }
}
