//! Hours, days, weeks, months and years in a time zone.
//!
//! The periods of a kind have consecutive indexes, counted from Monday, 0001-01-01. A period has the index of the local day, ISO week,
//! month or year in which it [starts](Start). If a clock change skips that time, the start is later by the size of the change. If one
//! repeats it, the start is the earlier of the two. Hours are indexed in UTC, where none is skipped or repeated.
//!
//! The zone data is compiled in, so periods don't depend on what a machine has installed.

use jiff::civil::{Date, ISOWeekDate, Time, Weekday};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{SignedDuration, Timestamp};
use kvs_core::{DbaError, Result};

use super::error::quoted;
use super::{BoardRefusal, PeriodKind, Rules, Start};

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

/// The periods of one kind.
pub(super) struct Calendar {
    kind: PeriodKind,
    zone: TimeZone,
    start: Start,
}

impl Calendar {
    /// Returns `None` for a kind of period that doesn't follow the clock.
    pub(super) fn new(kind: PeriodKind, rules: &Rules) -> Result<Option<Self>> {
        if matches!(kind, PeriodKind::AllTime | PeriodKind::Season) {
            return Ok(None);
        }
        let zone = TimeZoneDatabase::bundled().get(&rules.zone).map_err(invalid)?;
        Ok(Some(Self { kind, zone, start: rules.period_start() }))
    }

    /// Returns the start of a period, in milliseconds since 1970 UTC.
    pub(super) fn start_ms(&self, index: u32) -> Result<u64> {
        Ok(u64::try_from(self.start_of(index).map_err(invalid)?.as_millisecond()).unwrap_or(0))
    }

    fn start_of(&self, index: u32) -> Result<Timestamp, jiff::Error> {
        let (Start { month, day, weekday, hour, minute }, first) =
            (self.start, first_day(self.kind, index));
        let in_month =
            |first: Date| after(first, i64::from(day).min(i64::from(first.days_in_month()) - 1));
        let date = match self.kind {
            PeriodKind::Hourly => {
                let utc = TimeZone::UTC.to_timestamp(first.at((index % 24) as i8, 0, 0, 0))?;
                let seconds = 60 * i32::from(minute) - self.zone.to_offset(utc).seconds();
                return utc
                    .checked_add(SignedDuration::from_secs(seconds.rem_euclid(3_600).into()));
            }
            PeriodKind::Weekly => after(first, weekday.into()),
            PeriodKind::Monthly => in_month(first),
            PeriodKind::Yearly => {
                in_month(Date::new(first.year(), month.saturating_add(1) as i8, 1)?)
            }
            _ => first,
        };
        self.zone.to_timestamp(date.to_datetime(Time::new(hour as i8, minute as i8, 0, 0)?))
    }

    /// Returns the end of a period, which is the start of the next.
    pub(super) fn end_ms(&self, index: u32) -> Result<u64> {
        self.start_ms(index.saturating_add(1))
    }

    /// Returns the index of the period that contains `now_ms`.
    pub(super) fn index_at(&self, now_ms: u64) -> Result<u32> {
        let now = Timestamp::from_millisecond(i64::try_from(now_ms).map_err(invalid)?);
        let is_hourly = self.kind == PeriodKind::Hourly;
        let zone = if is_hourly { TimeZone::UTC } else { self.zone.clone() };
        let now = zone.to_datetime(now.map_err(invalid)?);
        let mut index = index_of(self.kind, now.date()).unwrap_or(0)
            + if is_hourly { now.hour() as u32 } else { 0 };
        while index > 0 && self.start_ms(index)? > now_ms {
            index -= 1;
        }
        // A clock change shortly after midnight returns to the previous date, but not to its period.
        Ok(index + u32::from(self.end_ms(index)? <= now_ms))
    }
}

fn invalid(error: impl ToString) -> DbaError {
    DbaError::decode("board period", error)
}

fn index_of(kind: PeriodKind, date: Date) -> Option<u32> {
    let days = date.duration_since(EPOCH).as_hours() / 24;
    let index = match kind {
        PeriodKind::Monthly => 12 * (i64::from(date.year()) - 1) + i64::from(date.month()) - 1,
        PeriodKind::Yearly => i64::from(date.year()) - 1,
        PeriodKind::Hourly => 24 * days,
        PeriodKind::Weekly => days.div_euclid(7),
        _ => days,
    };
    u32::try_from(index).ok()
}

fn after(date: Date, days: i64) -> Date {
    date.saturating_add(SignedDuration::from_hours(24 * days))
}

fn first_day(kind: PeriodKind, index: u32) -> Date {
    match kind {
        PeriodKind::Yearly => first_day(PeriodKind::Monthly, index.saturating_mul(12)),
        PeriodKind::Hourly => after(EPOCH, (index / 24).into()),
        PeriodKind::Monthly => {
            let year = i16::try_from(index / 12 + 1).unwrap_or(i16::MAX);
            Date::new(year, (index % 12 + 1) as i8, 1).unwrap_or(Date::MAX)
        }
        PeriodKind::Weekly => after(EPOCH, 7 * i64::from(index)),
        _ => after(EPOCH, index.into()),
    }
}

/// Returns the part of a period's name that follows its kind.
pub(super) fn label(kind: PeriodKind, index: u32) -> String {
    let day = first_day(kind, index);
    match kind {
        PeriodKind::Hourly => format!("{day}T{:02}Z", index % 24),
        PeriodKind::Yearly => format!("{:04}", day.year()),
        PeriodKind::Daily => day.to_string(),
        PeriodKind::Weekly => {
            let week = day.iso_week_date();
            format!("{:04}-W{:02}", week.year(), week.week())
        }
        PeriodKind::Monthly => format!("{:04}-{:02}", day.year(), day.month()),
        PeriodKind::AllTime | PeriodKind::Season => index.to_string(),
    }
}

/// The inverse of [`label`].
pub(super) fn parse_label(kind: PeriodKind, text: &str) -> Option<u32> {
    let mut hour = 0_u8;
    let day = match kind {
        PeriodKind::Hourly => {
            hour = text.get(11..13)?.parse().ok()?;
            text.get(..10)?.parse().ok()?
        }
        PeriodKind::Yearly => Date::new(text.parse().ok()?, 1, 1).ok()?,
        PeriodKind::AllTime => return None,
        PeriodKind::Season => return text.parse().ok(),
        PeriodKind::Daily => text.parse().ok()?,
        PeriodKind::Weekly => {
            let (year, week) = text.split_once('-')?;
            let (year, week) = (year.parse().ok()?, week.get(1..)?.parse().ok()?);
            ISOWeekDate::new(year, week, Weekday::Monday).ok()?.date()
        }
        PeriodKind::Monthly => {
            let (year, month) = text.split_once('-')?;
            Date::new(year.parse().ok()?, month.parse().ok()?, 1).ok()?
        }
    };
    Some(index_of(kind, day)? + u32::from(hour))
        .filter(|index| label(kind, *index).eq_ignore_ascii_case(text))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(time: &str) -> u64 {
        time.parse::<Timestamp>().unwrap().as_millisecond() as u64
    }

    #[test]
    fn periods_follow_clock_changes() {
        use PeriodKind::{Daily, Hourly, Monthly, Weekly, Yearly};
        for (zone, kind, name, start, hours) in [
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
            ("Europe/London fri,18:30", Weekly, "2024-W13", "2024-03-29T18:30Z", 167),
            ("Europe/Berlin 04:00", Daily, "2024-03-30", "2024-03-30T03:00Z", 23),
            ("Europe/Berlin 02:30", Daily, "2024-03-31", "2024-03-31T01:30Z", 23),
            ("Europe/Berlin 02:30", Daily, "2024-10-27", "2024-10-27T00:30Z", 25),
            ("UTC 31", Monthly, "2024-02", "2024-02-29T00:00Z", 744),
            ("UTC feb,29,04:00", Yearly, "2023", "2023-02-28T04:00Z", 8_784),
            ("Europe/Berlin 00:15", Hourly, "2024-10-27T00Z", "2024-10-27T00:15Z", 1),
            ("Asia/Kolkata", Hourly, "2024-01-01T23Z", "2024-01-01T23:30Z", 1),
        ] {
            let (zone, at) = zone.split_once(' ').unwrap_or((zone, ""));
            let rules = Rules::default().zone(zone).start(at.parse().unwrap());
            let calendar = Calendar::new(kind, &rules).unwrap().unwrap();
            let index = parse_label(kind, name).unwrap();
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
        for kind in [
            PeriodKind::Daily,
            PeriodKind::Weekly,
            PeriodKind::Monthly,
            PeriodKind::Hourly,
            PeriodKind::Yearly,
        ] {
            let calendar = Calendar::new(kind, &Rules::default().zone("America/Los_Angeles"))
                .unwrap()
                .unwrap();
            for now in [0, CLOCK_MS_MAX] {
                let index = calendar.index_at(now).unwrap();
                let period = calendar.start_ms(index).unwrap()..calendar.end_ms(index).unwrap();
                assert!(period.contains(&now), "{kind} at {now}");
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
