//! Days, weeks and months in a time zone.
//!
//! The periods of a kind have consecutive indexes, counted from Monday, 0001-01-01. A period starts at the first instant
//! of its first local day. If a clock change skips midnight, that is the time of the change. If one repeats midnight, it
//! is the earlier of the two.
//!
//! The zone data is compiled in, so periods don't depend on what a machine has installed.

use jiff::civil::{Date, ISOWeekDate, Weekday};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use kvs_core::{DbaError, Result};

use super::error::quoted;
use super::{BoardRefusal, Cycle};

const EPOCH: Date = Date::constant(1, 1, 1);
/// The latest clock reading that a board follows, in the year 9000. The calendar ends with the year 9999.
pub(super) const CLOCK_MS_MAX: u64 = 221_850_000_000_000;

/// Returns the standard spelling of a zone's name.
pub(super) fn zone_name(name: &str) -> Result<String, BoardRefusal> {
    let zone = TimeZoneDatabase::bundled().get(name).ok();
    zone.as_ref().and_then(TimeZone::iana_name).map(str::to_owned).ok_or_else(|| {
        let name = quoted(name);
        BoardRefusal::invalid(format!(
            "unknown time zone {name}; use an IANA name like Europe/Paris"
        ))
    })
}

/// The daily, weekly or monthly periods of one zone.
pub(super) struct Calendar {
    cycle: Cycle,
    zone: TimeZone,
}

impl Calendar {
    /// Returns `None` for a kind of period that doesn't follow the clock.
    pub(super) fn new(cycle: Cycle, zone: &str) -> Result<Option<Self>> {
        if matches!(cycle, Cycle::AllTime | Cycle::Season) {
            return Ok(None);
        }
        Ok(Some(Self { cycle, zone: TimeZoneDatabase::bundled().get(zone).map_err(invalid)? }))
    }

    /// Returns the start of a period, in milliseconds since 1970 UTC.
    pub(super) fn start_ms(&self, index: u32) -> Result<u64> {
        let start = first_day(self.cycle, index).to_zoned_datetime(self.zone.clone());
        Ok(u64::try_from(start.map_err(invalid)?.timestamp().as_millisecond()).unwrap_or(0))
    }

    /// Returns the end of a period, which is the start of the next.
    pub(super) fn end_ms(&self, index: u32) -> Result<u64> {
        self.start_ms(index.saturating_add(1))
    }

    /// Returns the index of the period that contains `now_ms`.
    pub(super) fn index_at(&self, now_ms: u64) -> Result<u32> {
        let now = Timestamp::from_millisecond(i64::try_from(now_ms).map_err(invalid)?);
        let today = self.zone.to_datetime(now.map_err(invalid)?).date();
        let index = index_of(self.cycle, today).unwrap_or(0);
        // A clock change shortly after midnight returns to the previous date, but not to its period.
        Ok(index + u32::from(self.end_ms(index)? <= now_ms))
    }
}

fn invalid(error: impl ToString) -> DbaError {
    DbaError::decode("board period", error)
}

fn index_of(cycle: Cycle, date: Date) -> Option<u32> {
    let days = date.duration_since(EPOCH).as_hours() / 24;
    let index = match cycle {
        Cycle::Monthly => 12 * (i64::from(date.year()) - 1) + i64::from(date.month()) - 1,
        Cycle::Weekly => days.div_euclid(7),
        _ => days,
    };
    u32::try_from(index).ok()
}

fn first_day(cycle: Cycle, index: u32) -> Date {
    let after = |days: i64| EPOCH.saturating_add(SignedDuration::from_hours(24 * days));
    match cycle {
        Cycle::Monthly => {
            let year = i16::try_from(index / 12 + 1).unwrap_or(i16::MAX);
            Date::new(year, (index % 12 + 1) as i8, 1).unwrap_or(Date::MAX)
        }
        Cycle::Weekly => after(7 * i64::from(index)),
        _ => after(index.into()),
    }
}

/// Returns the part of a period's name that follows its kind.
pub(super) fn label(cycle: Cycle, index: u32) -> String {
    let day = first_day(cycle, index);
    match cycle {
        Cycle::Daily => day.to_string(),
        Cycle::Weekly => {
            let week = day.iso_week_date();
            format!("{:04}-W{:02}", week.year(), week.week())
        }
        Cycle::Monthly => format!("{:04}-{:02}", day.year(), day.month()),
        Cycle::AllTime | Cycle::Season => index.to_string(),
    }
}

/// The inverse of [`label`].
pub(super) fn parse_label(cycle: Cycle, text: &str) -> Option<u32> {
    let day = match cycle {
        Cycle::AllTime => return None,
        Cycle::Season => return text.parse().ok(),
        Cycle::Daily => text.parse().ok()?,
        Cycle::Weekly => {
            let (year, week) = text.split_once('-')?;
            let (year, week) = (year.parse().ok()?, week.get(1..)?.parse().ok()?);
            ISOWeekDate::new(year, week, Weekday::Monday).ok()?.date()
        }
        Cycle::Monthly => {
            let (year, month) = text.split_once('-')?;
            Date::new(year.parse().ok()?, month.parse().ok()?, 1).ok()?
        }
    };
    index_of(cycle, day).filter(|index| label(cycle, *index).eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> u64 {
        time.parse::<Timestamp>().unwrap().as_millisecond() as u64
    }

    #[test]
    fn periods_follow_clock_changes() {
        use Cycle::{Daily, Monthly, Weekly};
        for (zone, cycle, name, start, hours) in [
            ("Europe/Berlin", Daily, "2024-03-31", "2024-03-30T23:00Z", 23),
            ("Europe/Berlin", Daily, "2024-10-27", "2024-10-26T22:00Z", 25),
            ("Europe/Berlin", Weekly, "2024-W13", "2024-03-24T23:00Z", 167),
            ("Europe/Berlin", Monthly, "2024-10", "2024-09-30T22:00Z", 745),
            // Midnight is skipped, and then repeated.
            ("America/Havana", Daily, "2024-03-10", "2024-03-10T05:00Z", 23),
            ("America/Havana", Daily, "2024-11-03", "2024-11-03T04:00Z", 25),
            // At 00:01, the clock returned to 23:01 of the day before.
            ("America/St_Johns", Daily, "2010-11-07", "2010-11-07T02:30Z", 25),
            // The day before was skipped.
            ("Pacific/Apia", Daily, "2011-12-31", "2011-12-30T10:00Z", 24),
            ("UTC", Weekly, "2020-W53", "2020-12-28T00:00Z", 168),
        ] {
            let calendar = Calendar::new(cycle, zone).unwrap().unwrap();
            let index = parse_label(cycle, name).unwrap();
            let (start, end) = (ms(start), ms(start) + hours * 3_600_000);
            assert_eq!(calendar.start_ms(index).unwrap(), start, "{zone} {name}");
            assert_eq!(calendar.end_ms(index).unwrap(), end, "{zone} {name}");
            for now in (start..end).step_by(1_800_000).chain([end - 1]) {
                assert_eq!(calendar.index_at(now).unwrap(), index, "{zone} {name} at {now}");
            }
            assert!(calendar.index_at(start - 1).unwrap() < index, "{zone} {name}");
            assert_eq!(calendar.index_at(end).unwrap(), index + 1, "{zone} {name}");
        }
    }

    #[test]
    fn every_clock_reading_has_a_period() {
        for cycle in [Cycle::Daily, Cycle::Weekly, Cycle::Monthly] {
            let calendar = Calendar::new(cycle, "America/Los_Angeles").unwrap().unwrap();
            for now in [0, CLOCK_MS_MAX] {
                let index = calendar.index_at(now).unwrap();
                let period = calendar.start_ms(index).unwrap()..calendar.end_ms(index).unwrap();
                assert!(period.contains(&now), "{cycle} at {now}");
            }
        }
    }

    #[test]
    fn zone_names_are_normalized() {
        assert_eq!(zone_name("europe/berlin").unwrap(), "Europe/Berlin");
        assert_eq!(zone_name("utc").unwrap(), "UTC");
        for name in ["", "Mars/Olympus", "Etc/Unknown", "+02:00"] {
            assert!(zone_name(name).is_err(), "{name}");
        }
    }
}
