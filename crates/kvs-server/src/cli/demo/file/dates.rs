//! Parses the date formats found in data files.

use kvs_demo::season::{Date, with_century};
use kvs_frontend::parse::date::AMBIGUOUS_YEARS;

/// Whether the day or the month comes first in dates such as 01/02/2020.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Order {
    Day,
    Month,
    /// Every date in the file fits both orders.
    Unknown,
}

impl Order {
    /// Infers the order from all dates of a file.
    pub(super) fn of<'a>(dates: impl Iterator<Item = &'a str>) -> Self {
        let mut order = Self::Unknown;
        for date in dates {
            match parts(date) {
                Some((_, [13..=31, ..])) => return Self::Day,
                Some((_, [1..=12, 13..=31, _])) => order = Self::Month,
                _ => {}
            }
        }
        order
    }
}

/// Returns whether `text` looks like a date.
pub(super) fn is_like(text: &str) -> bool {
    parts(text).is_some()
}

/// Splits a date into its separator and three numbers, ignoring a trailing time.
fn parts(text: &str) -> Option<(char, [u16; 3])> {
    let (date, time) = text.split_once(['T', ' ']).unwrap_or((text, "0:00"));
    if !time.starts_with(|letter: char| letter.is_ascii_digit()) {
        return None;
    }
    let separator = date.chars().find(|letter| !letter.is_ascii_digit())?;
    let mut parts = date.split(separator).map(|part| {
        let is_number = part.len() <= 4 && part.bytes().all(|byte| byte.is_ascii_digit());
        if is_number { part.parse().ok() } else { None }
    });
    let numbers = [parts.next()??, parts.next()??, parts.next()??];
    let is_date = parts.next().is_none() && matches!(separator, '-' | '/' | '.');
    is_date.then_some((separator, numbers))
}

/// Parses 2016-05-02 (optionally with a time), 2016/05/02, 02.05.2016, and 02/05/2016 if the order is known.
pub(super) fn read(text: &str, order: Order) -> Result<Date, String> {
    let wrong = || format!("{text:?} is not a date such as 2016-05-02");
    let (separator, [first, second, third]) = parts(text).ok_or_else(wrong)?;
    let date = |year, month: u16, day: u16| {
        Date::new(year, u8::try_from(month).ok()?, u8::try_from(day).ok()?)
    };
    if first > 31 {
        return date(first, second, third).ok_or_else(wrong);
    }
    if separator == '-' && third < 100 {
        return Err(wrong());
    }
    if AMBIGUOUS_YEARS.contains(&third.cast_signed()) {
        return Err(format!(
            "the century of {text:?} is ambiguous; write the year with four digits"
        ));
    }
    let year = if third < 100 { with_century(third) } else { third };
    let [day_first, month_first] = [date(year, second, first), date(year, first, second)];
    let found = match order {
        _ if separator == '.' => day_first,
        Order::Day => day_first,
        Order::Month => month_first,
        Order::Unknown if day_first == month_first => day_first,
        Order::Unknown => {
            let days = day_first.zip(month_first).ok_or_else(wrong)?;
            return Err(format!(
                "{text:?} may be {} or {}; write it as YYYY-MM-DD",
                days.0, days.1
            ));
        }
    };
    found.ok_or_else(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_date_formats_parse() {
        for text in [
            "2016-05-02",
            "2016-05-02T18:30:00.000Z",
            "2016-05-02 18:30",
            "2016/05/02",
            "2016-5-2",
            "02.05.2016",
            "2.5.16",
            "02/05/2016",
            "02/05/16 18:30",
            "02-05-2016",
        ] {
            let date = read(text, Order::Day).map(|date| date.to_string());
            assert_eq!(date.as_deref(), Ok("2016-05-02"), "{text}");
        }
        assert_eq!(read("05/02/2016", Order::Month).unwrap().to_string(), "2016-05-02");
        assert_eq!(read("05/05/95", Order::Unknown).unwrap().to_string(), "1995-05-05");
        assert!(read("05/05/55", Order::Unknown).unwrap_err().contains("century"));
        for text in [
            "",
            "2016",
            "2016-05",
            "2016-02-30",
            "30/02/2016",
            "2016-05-02-01",
            "2/5",
            "May 2 2016",
            "२०१३-०७-२०",
            "-1-1-1",
            "13-07-20",
            "2016-05-02 or so",
        ] {
            assert!(read(text, Order::Day).is_err(), "{text}");
        }
    }

    #[test]
    fn day_month_order_is_inferred() {
        for (dates, order) in [
            (&["01/02/2020", "13/08/2020"][..], Order::Day),
            (&["01/02/2020", "08/13/2020"], Order::Month),
            (&["01/02/2020", "2020-12-31"], Order::Unknown),
        ] {
            assert_eq!(Order::of(dates.iter().copied()), order, "{dates:?}");
        }
        let open = read("01/02/2020", Order::Unknown).unwrap_err();
        assert_eq!(open, "\"01/02/2020\" may be 2020-02-01 or 2020-01-02; write it as YYYY-MM-DD");
    }
}
