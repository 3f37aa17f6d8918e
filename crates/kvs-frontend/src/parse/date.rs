//! Dates and times as people and spreadsheets write them, and the ISO 8601 strings that are stored for them.

use std::ops::{Range, RangeInclusive};

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::Offset;
use kvs::{Column, DateOrder};

use crate::parse::is_digits;

pub const ORDERS: [DateOrder; 3] = [DateOrder::Dmy, DateOrder::Mdy, DateOrder::Ymd];
/// The first of the hundred years that two digits stand for by default, as in POSIX.
pub const FIRST_YEAR: i16 = 1969;
/// The two-digit years that spreadsheets put in the 20th century, and POSIX in the 21st.
pub const AMBIGUOUS_YEARS: RangeInclusive<i16> = 30..=68;
/// The years of a month without a day. With others, `1/4000` is more likely a fraction.
const MONTH_YEARS: Range<i16> = 1900..2100;
/// No date is longer.
const TEXT_BYTES_MAX: usize = 64;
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
const WEEKDAYS: [&str; 7] =
    ["monday", "tuesday", "wednesday", "thursday", "friday", "saturday", "sunday"];

/// A date with an optional time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Parsed {
    /// In UTC if the text had an offset.
    time: DateTime,
    pub has_time: bool,
    pub has_offset: bool,
    pub fraction_digits: u8,
    pub has_short_year: bool,
    /// Whether the year is one of the [`AMBIGUOUS_YEARS`], so that its century is a guess.
    pub has_ambiguous_year: bool,
    /// Whether the text names a whole month. The date is then its first day.
    pub is_month: bool,
}

/// Parses a date with an optional time. Without an `order`, all usual orders that fit must give the same date. The year must
/// not be [ambiguous](AMBIGUOUS_YEARS).
pub fn parse(text: &str, order: Option<DateOrder>) -> Option<Parsed> {
    parse_from(text, order, FIRST_YEAR).filter(|date| !date.has_ambiguous_year)
}

/// Like [`parse`], but a two-digit year is one of the hundred from `first_year`.
pub fn parse_from(text: &str, order: Option<DateOrder>, first_year: i16) -> Option<Parsed> {
    let spelled = Spelled { first_year, ..Spelled::of(text)? };
    if let Some(order) = order {
        return spelled.read(order);
    }
    let mut readings = spelled.readings().into_iter().flatten();
    let first = readings.next()?;
    readings.all(|other| other == first).then_some(first)
}

/// Returns whether [`parse`] fails only because the century is ambiguous.
pub fn lacks_century(text: &str, order: Option<DateOrder>) -> bool {
    parse_from(text, order, FIRST_YEAR).is_some_and(|date| date.has_ambiguous_year)
}

/// Returns whether `text` is a date that doesn't start with its year, so that it sorts wrongly as a string.
pub fn is_local(text: &str) -> bool {
    let is_date = |order| parse_from(text, Some(order), FIRST_YEAR).is_some();
    text.find('-') != Some(4) && (is_date(DateOrder::Dmy) || is_date(DateOrder::Mdy))
}

impl Parsed {
    /// Returns the Unix time in milliseconds. A time without an offset counts as UTC.
    pub fn unix_ms(&self) -> i64 {
        let since = self.time.duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0));
        since.as_millis() as i64
    }

    pub fn is_midnight(&self) -> bool {
        self.time.time() == Time::midnight()
    }

    /// Formats the date as `2021-08-14`.
    pub fn date(&self) -> String {
        self.time.date().to_string()
    }

    /// Returns a string that sorts after every stored spelling of the day or the month, and before the next one.
    pub fn end(&self) -> String {
        let date = self.time.date();
        format!("{}T24", if self.is_month { date.last_of_month() } else { date })
    }

    /// Formats the date and time as `column` stores them, such as `2021-08-14T15:00:00.000Z`.
    pub fn date_time(&self, column: &Column) -> String {
        let zone = if column.is_utc { "Z" } else { "" };
        self.with_digits(column.fraction_digits) + zone
    }

    /// Formats the date and time with at least `digits` after the second.
    pub fn with_digits(&self, digits: u8) -> String {
        let nanoseconds = format!("{:09}", self.time.subsec_nanosecond());
        let (fraction, digits) = (nanoseconds.trim_end_matches('0'), usize::from(digits));
        let point = if fraction.is_empty() && digits == 0 { "" } else { "." };
        let (hour, minute, second) = (self.time.hour(), self.time.minute(), self.time.second());
        format!("{}T{hour:02}:{minute:02}:{second:02}{point}{fraction:0<digits$}", self.date())
    }
}

/// A date whose order may still be open.
pub struct Spelled {
    parts: [i16; 3],
    /// The order, if a month's name or a leading four-digit year decides it.
    order: Option<DateOrder>,
    has_short_year: bool,
    first_year: i16,
    is_month: bool,
    separator: char,
    clock: Option<Clock>,
}

#[derive(Clone, Copy)]
struct Clock {
    time: Time,
    offset: Option<Offset>,
    fraction_digits: u8,
}

impl Spelled {
    /// Splits a date such as `2021-08-14`, `14/8/21`, `14.08.2021 15:00`, `Sat, Aug 14th 2021`, `20210814` or `08/2021`.
    pub fn of(text: &str) -> Option<Self> {
        let text = text.trim();
        if !(6..=TEXT_BYTES_MAX).contains(&text.len())
            || !text.bytes().any(|byte| byte.is_ascii_digit())
        {
            return None;
        }
        let (date, clock) = match text.split_once(':') {
            None => (text, None),
            Some((before, _)) => {
                let date = before.trim_end_matches(|letter: char| letter.is_ascii_digit());
                let clock = Clock::of(text.get(date.len()..)?)?;
                let date = date.strip_suffix(['T', ' '])?;
                (date.strip_suffix(" at").unwrap_or(date).trim_end_matches([' ', ',']), Some(clock))
            }
        };
        let mut words: Vec<_> =
            date.split([' ', ',', '-', '/', '.']).filter(|word| !word.is_empty()).collect();
        if date.len() == 8 && is_digits(date) {
            words = vec![date.get(..4)?, date.get(4..6)?, date.get(6..)?];
        } else if words.first().is_some_and(|word| position(&WEEKDAYS, word).is_some()) {
            words.remove(0);
        }
        if let ([month, year], None) = (words.as_slice(), clock) {
            return Self::of_month(date, month, year);
        }
        let words: [&str; 3] = words.try_into().ok()?;
        let separator =
            date.chars().rev().find(|letter| !letter.is_ascii_alphanumeric()).unwrap_or('-');
        let order = match (words.iter().position(|word| position(&MONTHS, word).is_some()), words) {
            (Some(0), _) => Some(DateOrder::Mdy),
            (Some(1), [year, ..]) if year.len() == 4 && is_digits(year) => Some(DateOrder::Ymd),
            (Some(1), _) => Some(DateOrder::Dmy),
            (Some(_), _) => return None,
            _ if !"-/.".contains(separator) => return None,
            (None, [year, ..]) if year.len() == 4 => Some(DateOrder::Ymd),
            // Versions such as 1.2.10 and results such as 9-4-12 aren't dates.
            (None, [.., year])
                if year.len() < 4
                    && separator != '/'
                    && words.iter().any(|word| word.len() != 2) =>
            {
                return None;
            }
            _ => None,
        };
        let [first, second, third] = words;
        let year = if order == Some(DateOrder::Ymd) { first } else { third };
        if !matches!(year.len(), 2 | 4) || !is_digits(year) {
            return None;
        }
        let parts = [part(first)?, part(second)?, part(third)?];
        Some(Self {
            parts,
            order,
            has_short_year: year.len() == 2,
            first_year: FIRST_YEAR,
            is_month: false,
            separator,
            clock,
        })
    }

    /// Splits a month such as `8/2021`, `08.2021` or `Aug 2021`, whose `text` has these two words.
    fn of_month(text: &str, month: &str, year: &str) -> Option<Self> {
        let is_usual = match text.strip_prefix(month)?.strip_suffix(year)? {
            _ if position(&MONTHS, month).is_some() => true,
            "/" | "-" => month.len() <= 2 && is_digits(month),
            "." => month.len() == 2,
            _ => false,
        };
        let year = year.parse().ok().filter(|year| is_usual && MONTH_YEARS.contains(year))?;
        Some(Self {
            parts: [year, part(month)?, 1],
            order: Some(DateOrder::Ymd),
            has_short_year: false,
            first_year: FIRST_YEAR,
            is_month: true,
            separator: '-',
            clock: None,
        })
    }

    /// Returns the date in each of the [`ORDERS`] that fits and is usual for its separator.
    pub fn readings(&self) -> [Option<Parsed>; 3] {
        ORDERS.map(|order| {
            let is_usual = match order {
                DateOrder::Dmy => true,
                DateOrder::Mdy => self.separator != '.',
                DateOrder::Ymd => self.separator == '-',
            };
            self.read(order).filter(|_| is_usual || self.order.is_some())
        })
    }

    /// Returns the date in `order`, unless the spelling has its own.
    fn read(&self, order: DateOrder) -> Option<Parsed> {
        let (year, month, day) = match (self.order.unwrap_or(order), self.parts) {
            (DateOrder::Dmy, [day, month, year])
            | (DateOrder::Mdy, [month, day, year])
            | (DateOrder::Ymd, [year, month, day]) => (year, month, day),
        };
        let full_year = match self.has_short_year {
            true if year >= 100 => return None,
            true => {
                self.first_year.checked_add(year.checked_sub(self.first_year)?.rem_euclid(100))?
            }
            false => year,
        };
        let date = Date::new(full_year, month.try_into().ok()?, day.try_into().ok()?).ok()?;
        let local = date.to_datetime(self.clock.map_or(Time::midnight(), |clock| clock.time));
        let offset = self.clock.and_then(|clock| clock.offset);
        Some(Parsed {
            time: match offset {
                Some(offset) => Offset::UTC.to_datetime(offset.to_timestamp(local).ok()?),
                None => local,
            },
            has_time: self.clock.is_some(),
            has_offset: offset.is_some(),
            fraction_digits: self.clock.map_or(0, |clock| clock.fraction_digits),
            has_short_year: self.has_short_year,
            has_ambiguous_year: self.has_short_year && AMBIGUOUS_YEARS.contains(&year),
            is_month: self.is_month,
        })
    }
}

impl Clock {
    /// Parses `15:00`, `3:00:05 PM` or `15:00:05.250+02:00`.
    fn of(text: &str) -> Option<Self> {
        let end = text.find(|letter: char| !letter.is_ascii_digit() && !":.".contains(letter));
        let (time, rest) = text.split_at(end.unwrap_or(text.len()));
        let (time, fraction) = time.split_once('.').unwrap_or((time, ""));
        let numbers: Option<Vec<i8>> = time.split(':').map(|number| number.parse().ok()).collect();
        let (hour, minute, second) = match *numbers?.as_slice() {
            [hour, minute] if fraction.is_empty() => (hour, minute, 0),
            [hour, minute, second] => (hour, minute, second),
            _ => return None,
        };
        let rest = rest.trim().to_ascii_lowercase();
        let (hour, zone) = match (rest.strip_prefix("am"), rest.strip_prefix("pm")) {
            (None, None) => (hour, rest.as_str()),
            (Some(zone), _) if hour <= 12 => (hour % 12, zone.trim()),
            (_, Some(zone)) if hour <= 12 => (hour % 12 + 12, zone.trim()),
            _ => return None,
        };
        let fraction_digits = u8::try_from(fraction.len()).ok().filter(|digits| *digits <= 9)?;
        let time = Time::new(hour, minute, second, format!("{fraction:0<9}").parse().ok()?).ok()?;
        let offset = if zone.is_empty() { None } else { Some(offset(zone)?) };
        Some(Self { time, offset, fraction_digits })
    }
}

/// Parses `z`, `utc`, `+02`, `+0200` or `gmt-03:30`.
fn offset(zone: &str) -> Option<Offset> {
    let zone = ["z", "utc", "gmt"].iter().find_map(|name| zone.strip_prefix(name)).unwrap_or(zone);
    let (sign, digits) = match zone.split_at_checked(1) {
        None if zone.is_empty() => return Some(Offset::UTC),
        Some(("+", digits)) => (1, digits.replace(':', "")),
        Some(("-", digits)) => (-1, digits.replace(':', "")),
        _ => return None,
    };
    let number = i32::from(digits.parse::<u16>().ok()?);
    let minutes = if digits.len() <= 2 { number * 60 } else { number / 100 * 60 + number % 100 };
    Offset::from_seconds(sign * minutes * 60).ok()
}

/// Parses a year, a month or a day: `8`, `Aug` or `14th`.
fn part(word: &str) -> Option<i16> {
    let digits = ["st", "nd", "rd", "th"].iter().find_map(|suffix| word.strip_suffix(suffix));
    match digits.unwrap_or(word) {
        digits if digits.len() <= 4 && is_digits(digits) => digits.parse().ok(),
        _ => position(&MONTHS, word),
    }
}

/// Returns the 1-based position of the name that starts with `word`, which has at least three letters.
fn position(names: &[&str], word: &str) -> Option<i16> {
    let starts =
        |name: &str| name.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word));
    names.iter().zip(1..).find(|(name, _)| word.len() >= 3 && starts(name)).map(|(_, at)| at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Option<String> {
        parse(text, None).map(|parsed| parsed.with_digits(0))
    }

    #[test]
    fn usual_spellings_are_parsed() {
        for text in [
            "2021-08-14",
            "2021/8/14",
            "20210814",
            "14/08/2021",
            "8/14/21",
            "14.08.21",
            "14. August 2021",
            "14-Aug-21",
            "Sat, Aug 14th, 2021",
            "2021 Aug 14",
            "8/14/2021 12:00 AM",
        ] {
            assert_eq!(read(text).as_deref(), Some("2021-08-14T00:00:00"), "{text}");
        }
        for text in [
            "2021-08-14 15:05",
            "2021-08-14T15:05:00.000Z",
            "2021-08-15T00:35:00+09:30",
            "2021-08-14 13:05:00-02",
            "Aug 14, 2021 at 3:05 PM",
            "Sat, 14 Aug 2021 15:05:00 GMT",
        ] {
            assert_eq!(read(text).as_deref(), Some("2021-08-14T15:05:00"), "{text}");
        }
        assert_eq!(read("31/12/69").as_deref(), Some("1969-12-31T00:00:00"));
        assert_eq!(parse("1970-01-01 00:00:01.5", None).unwrap().unix_ms(), 1_500);
    }

    #[test]
    fn the_first_year_decides_an_ambiguous_century() {
        assert_eq!(read("31/12/29").as_deref(), Some("2029-12-31T00:00:00"));
        for text in ["13/07/30", "31/12/68"] {
            assert!(read(text).is_none() && lacks_century(text, None) && is_local(text), "{text}");
        }
        let year = |first_year| parse_from("13/07/30", None, first_year).unwrap().date();
        assert_eq!([1900, 1930, 1931].map(year), ["1930-07-13", "1930-07-13", "2030-07-13"]);
    }

    #[test]
    fn a_month_is_its_first_day() {
        for text in
            ["08/2021", "8/2021", "08-2021", "08.2021", "Aug 2021", "August, 2021", "Aug-2021"]
        {
            assert_eq!(read(text).as_deref(), Some("2021-08-01T00:00:00"), "{text}");
        }
        for text in ["13/2021", "1/4000", "8.2021", "-10.2021", "12 2021", "12,2021", "2005/06"] {
            assert_eq!(read(text), None, "{text}");
        }
    }

    #[test]
    fn the_order_decides_ambiguous_dates() {
        let found = ORDERS.map(|order| parse("01/02/03", Some(order)).unwrap().date());
        assert_eq!(found, ["2003-02-01", "2003-01-02", "2001-02-03"]);
        assert_eq!(read("01/02/03"), None);
    }

    #[test]
    fn other_text_is_not_a_date() {
        for text in [
            "",
            "2021",
            "2021-08",
            "2021-02-30",
            "2015/16",
            "1.2.10",
            "9-4-12",
            "15:00:00",
            "1 2 2021",
            "May Day 2021",
            "2021-08-14 25:00",
            "2021-08-14 15:00 CET",
            "२०१३-०७-२०",
            "2021-08-14 15:00é",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
