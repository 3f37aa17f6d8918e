//! Dates and seasons.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use jiff::civil;
use serde::{Deserialize, Serialize};

/// A Gregorian date, formatted as 2016-05-02.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Date(civil::Date);

/// A season that spans two years (2015/16) or one calendar year (2016).
///
/// It is stored as its starting year, plus 10,000 for a calendar-year season.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Season(u16);

/// The earliest month in which a two-year season starts.
pub(crate) const FIRST_MONTH: u8 = 7;
/// The offset that marks a calendar-year season.
const ONE_YEAR: u16 = 10_000;

impl Season {
    /// The smallest stored value, for range scans.
    pub(crate) const FIRST: Self = Self(0);
    /// The largest stored value, for range scans.
    pub(crate) const LAST: Self = Self(u16::MAX);

    /// Returns the two-year season that starts in `year`.
    pub fn from_year(year: u16) -> Self {
        Self(year % ONE_YEAR)
    }

    /// Returns the calendar-year season `year`.
    pub fn within_year(year: u16) -> Self {
        Self(year % ONE_YEAR + ONE_YEAR)
    }

    /// Returns the starting year.
    pub(crate) fn year(self) -> u16 {
        self.0 % ONE_YEAR
    }

    /// Returns whether this is a calendar-year season.
    pub(crate) fn is_within_year(self) -> bool {
        self.0 >= ONE_YEAR
    }

    /// Returns whether this season, as typed by the user, selects `season`. A bare year selects either season that
    /// starts in it.
    pub(crate) fn means(self, season: Self) -> bool {
        self == season || self.is_within_year() && self.year() == season.year()
    }
}

impl Ord for Season {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.year(), self.0).cmp(&(other.year(), other.0))
    }
}

impl PartialOrd for Season {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Date {
    /// Returns the date, if it is valid.
    pub fn new(year: u16, month: u8, day: u8) -> Option<Self> {
        let date =
            civil::Date::new(year.try_into().ok()?, month.try_into().ok()?, day.try_into().ok()?);
        date.ok().filter(|_| year > 0).map(Self)
    }

    pub(crate) fn year(self) -> u16 {
        self.0.year().unsigned_abs()
    }

    pub(crate) fn month(self) -> u8 {
        self.0.month().unsigned_abs()
    }

    /// Returns the season of this date, assuming that seasons start in July.
    pub(crate) fn season(self) -> Season {
        Season::from_year(self.year() - u16::from(self.month() < FIRST_MONTH))
    }

    /// Returns the number of days after `earlier`.
    pub(crate) fn days_since(self, earlier: Self) -> i32 {
        (self.0 - earlier.0).get_days()
    }
}

/// Expands a two-digit year to the range 1970 to 2069.
pub fn with_century(year: u16) -> u16 {
    if year < 70 { 2_000 + year } else { 1_900 + year }
}

/// Parses a number of exactly `count` digits.
fn digits<T: FromStr>(text: &str, count: usize) -> Option<T> {
    let is_number = text.len() == count && text.bytes().all(|byte| byte.is_ascii_digit());
    if is_number { text.parse().ok() } else { None }
}

impl FromStr for Date {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let date = || {
            let (year, rest) = text.split_once('-')?;
            let (month, day) = rest.split_once('-')?;
            Self::new(digits(year, 4)?, digits(month, 2)?, digits(day, 2)?)
        };
        date().ok_or_else(|| format!("{text:?} is not a date such as 2016-05-02"))
    }
}

impl TryFrom<String> for Date {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Date> for String {
    fn from(date: Date) -> Self {
        date.to_string()
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl FromStr for Season {
    type Err = String;

    /// Parses 2015/16, 2015-16, 2015–16, 2015/2016, 15/16 and 2015.
    fn from_str(text: &str) -> Result<Self, String> {
        let season = || {
            let Some((first, second)) = text.split_once(['/', '-', '–']) else {
                return digits(text, 4).map(Self::within_year);
            };
            let first = digits(first, 4).or_else(|| digits(first, 2).map(with_century))?;
            let next = first + 1;
            let fits = digits(second, 2) == Some(next % 100) || digits(second, 4) == Some(next);
            fits.then(|| Self::from_year(first))
        };
        season().ok_or_else(|| format!("{text:?} is not a season such as 2015/16 or 2016"))
    }
}

impl fmt::Display for Season {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let year = self.year();
        if self.is_within_year() {
            write!(f, "{year:04}")
        } else {
            write!(f, "{year:04}/{:02}", (year % 100 + 1) % 100)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_valid_iso_dates_parse() {
        for text in ["2013-07-20", "2016-02-29", "2000-02-29", "0001-01-01", "9999-12-31"] {
            assert_eq!(text.parse::<Date>().map(|date| date.to_string()).as_deref(), Ok(text));
        }
        for text in [
            "",
            "2013",
            "2013-07",
            "2013-7-20",
            "13-07-20",
            "2013-13-01",
            "2013-00-10",
            "2013-04-31",
            "2015-02-29",
            "1900-02-29",
            "2013-07-00",
            "2013-07-32",
            "0000-01-01",
            "2013/07/20",
            "20.07.2013",
            "2013-07-20T15:00",
            "+013-07-20",
            "2013-07-2a",
            "२०१३-०७-२०",
        ] {
            assert!(text.parse::<Date>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn dates_sort_chronologically() {
        let date = |text: &str| text.parse::<Date>().unwrap();
        for (earlier, later) in [
            ("2015-12-31", "2016-01-01"),
            ("2015-09-30", "2015-10-01"),
            ("2015-10-09", "2015-10-10"),
        ] {
            assert!(date(earlier) < date(later));
        }
    }

    #[test]
    fn days_are_counted_over_the_years() {
        let date = |text: &str| text.parse::<Date>().unwrap();
        for (earlier, later, days) in [
            ("2020-06-20", "2020-07-19", 29),
            ("2019-12-31", "2020-01-01", 1),
            ("2020-01-01", "2021-01-01", 366),
            ("1899-03-01", "1900-03-01", 365),
            ("1999-03-01", "2000-03-01", 366),
            ("0001-01-01", "9999-12-31", 3_652_058),
        ] {
            assert_eq!(date(later).days_since(date(earlier)), days, "{earlier} {later}");
        }
    }

    #[test]
    fn season_spellings_parse() {
        for text in ["2015/16", "2015-16", "2015–16", "2015/2016", "2015-2016", "15/16"] {
            assert_eq!(text.parse(), Ok(Season::from_year(2015)), "{text:?}");
        }
        assert_eq!("1999/00".parse(), Ok(Season::from_year(1999)));
        assert_eq!("99/00".parse(), Ok(Season::from_year(1999)));
        assert_eq!("2015".parse(), Ok(Season::within_year(2015)));
        for text in ["2015/16", "1999/00", "2016"] {
            assert_eq!(text.parse::<Season>().unwrap().to_string(), text);
        }
        for text in
            ["", "15", "15/17", "2015/17", "2015/15", "2015/6", "2015/016", "x", "2015/16/17"]
        {
            assert!(text.parse::<Season>().is_err(), "{text:?}");
        }
    }

    #[test]
    fn seasons_sort_chronologically() {
        let mut seasons = ["2016", "2015/16", "2014/15", "2015", "2016/17"]
            .map(|text| text.parse::<Season>().unwrap());
        seasons.sort();
        let seasons = seasons.map(|season| season.to_string());
        assert_eq!(seasons, ["2014/15", "2015/16", "2015", "2016/17", "2016"]);
    }
}
