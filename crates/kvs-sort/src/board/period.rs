//! The names of periods.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::error::quoted;
use super::{BoardRefusal, Cycle, PeriodKind, calendar};

/// Names a period of a board: the open one of its kind, an earlier one, or a specific one.
///
/// | text | period |
/// |---|---|
/// | `all`, `hour`, `day`, `week`, `month`, `year`, `season` | the open period of that kind |
/// | `week:-1` | the one before it |
/// | `hour:2026-03-29T14Z`, `day:2026-03-29`, `week:2026-W13`, `month:2026-03`, `year:2026`, `season:3` | that period |
///
/// ```
/// use kvs_sort::board::Period;
///
/// assert_eq!("week:-1".parse(), Ok(Period::WEEK.ago(1)));
/// let first: Period = "week:2027-W01".parse()?;
/// assert_eq!(first.ago(1).to_string(), "week:2026-W53");
/// assert!(Period::WEEK.ago(1).is_relative() && !first.is_relative());
/// # Ok::<(), kvs_sort::board::BoardRefusal>(())
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Period {
    kind: PeriodKind,
    which: Which,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Which {
    /// This many periods before the open one.
    Ago(u32),
    /// A season's number, or an index in the [`calendar`].
    Index(u32),
}

impl Period {
    /// The all-time period.
    pub const ALL_TIME: Self = Self::open(Cycle::AllTime);
    /// The open hour.
    pub const HOUR: Self = Self::of(PeriodKind::Hourly);
    /// The open day.
    pub const DAY: Self = Self::open(Cycle::Daily);
    /// The open week.
    pub const WEEK: Self = Self::open(Cycle::Weekly);
    /// The open month.
    pub const MONTH: Self = Self::open(Cycle::Monthly);
    /// The open year.
    pub const YEAR: Self = Self::of(PeriodKind::Yearly);
    /// The open season.
    pub const SEASON: Self = Self::open(Cycle::Season);

    /// Returns the open period of a kind.
    pub const fn open(cycle: Cycle) -> Self {
        Self::of(PeriodKind::of(cycle))
    }

    const fn of(kind: PeriodKind) -> Self {
        Self { kind, which: Which::Ago(0) }
    }

    /// Returns the season with this number. The first is 1.
    pub const fn season(number: u32) -> Self {
        Self::at(PeriodKind::Season, number)
    }

    /// Returns the period that is `n` periods earlier.
    #[must_use]
    pub const fn ago(self, n: u32) -> Self {
        let which = match self.which {
            Which::Ago(ago) => Which::Ago(ago.saturating_add(n)),
            Which::Index(index) => Which::Index(index.saturating_sub(n)),
        };
        Self { which, ..self }
    }

    /// Returns the period's kind.
    pub const fn kind(self) -> PeriodKind {
        self.kind
    }

    /// Like [`kind`](Self::kind), but an hour counts as daily, and a year as monthly.
    pub const fn cycle(self) -> Cycle {
        self.kind.nearest_cycle()
    }

    pub(super) const fn at(kind: PeriodKind, index: u32) -> Self {
        match kind {
            PeriodKind::AllTime => Self::ALL_TIME,
            _ => Self { kind, which: Which::Index(index) },
        }
    }

    /// Returns whether the name refers to another period after a rollover.
    /// See [`Period`] for an example.
    pub fn is_relative(self) -> bool {
        matches!(self.which, Which::Ago(_)) && self.kind != PeriodKind::AllTime
    }

    /// Returns the period's index, given that of the open period.
    pub(super) fn index(self, open: u32) -> Option<u32> {
        match self.which {
            Which::Ago(ago) => open.checked_sub(ago),
            Which::Index(index) => Some(index),
        }
    }
}

impl From<Cycle> for Period {
    fn from(cycle: Cycle) -> Self {
        Self::open(cycle)
    }
}

impl From<PeriodKind> for Period {
    fn from(kind: PeriodKind) -> Self {
        Self::of(kind)
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let cycle = self.kind;
        match self.which {
            Which::Ago(0) => write!(f, "{cycle}"),
            Which::Ago(ago) => write!(f, "{cycle}:-{ago}"),
            Which::Index(index) => write!(f, "{cycle}:{}", calendar::label(cycle, index)),
        }
    }
}

impl fmt::Debug for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl FromStr for Period {
    type Err = BoardRefusal;

    fn from_str(text: &str) -> Result<Self, BoardRefusal> {
        let parse = || {
            let Some((cycle, label)) = text.split_once(':') else {
                return text.parse().ok().map(Self::of);
            };
            let cycle = cycle.parse().ok()?;
            match label.strip_prefix('-') {
                Some(ago) => Some(Self::of(cycle).ago(ago.parse().ok()?)),
                None => Some(Self::at(cycle, calendar::parse_label(cycle, label)?)),
            }
        };
        let forms = "use all, hour, day, week, month, year or season, or a form such as week:-1, day:2026-03-29, \
                     week:2026-W13, month:2026-03, year:2026, hour:2026-03-29T14Z or season:3";
        parse().ok_or_else(|| BoardRefusal::unknown_period(quoted(text), forms))
    }
}

impl From<Period> for String {
    fn from(period: Period) -> Self {
        period.to_string()
    }
}

impl TryFrom<String> for Period {
    type Error = BoardRefusal;

    fn try_from(text: String) -> Result<Self, BoardRefusal> {
        text.parse()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip() {
        for text in [
            "all",
            "day",
            "week:-2",
            "day:2028-02-29",
            "day:0001-01-01",
            "day:9999-12-31",
            "week:2026-W01",
            "week:2026-W53",
            "month:2026-12",
            "season:3",
        ] {
            assert_eq!(text.parse::<Period>().unwrap().to_string(), text);
        }
        assert_eq!("Weekly:2026-w01".parse::<Period>(), "week:2026-W01".parse());
    }

    #[test]
    fn invalid_names_are_refused() {
        for text in [
            "",
            "decade",
            "all:1",
            "day:",
            "day:2026-02-30",
            "day:2026-03-01T10:00",
            "day:0000-01-01",
            "week:2025-W53",
            "week:2026-03",
            "month:2026-13",
            "season:x",
            "season:-99999999999",
        ] {
            let refusal = text.parse::<Period>().unwrap_err();
            assert!(matches!(refusal, BoardRefusal::UnknownPeriod { .. }), "{text}");
        }
    }
}
