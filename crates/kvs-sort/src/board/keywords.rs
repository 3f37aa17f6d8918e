//! The keywords in a board's rules, calls and replies.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::BoardRefusal;
use super::error::quoted;

/// Implements `Display` and a case-insensitive `FromStr`. A variant's first keyword is the one displayed.
macro_rules! keywords {
    ($type:ty, $what:literal, $($variant:ident = $keyword:literal $(| $alias:literal)*),+) => {
        impl fmt::Display for $type {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(match self {
                    $(Self::$variant => $keyword,)+
                })
            }
        }

        impl FromStr for $type {
            type Err = BoardRefusal;

            fn from_str(text: &str) -> Result<Self, BoardRefusal> {
                match text.to_ascii_lowercase().as_str() {
                    $($keyword $(| $alias)* => Ok(Self::$variant),)+
                    _ => Err(BoardRefusal::invalid(format!(
                        "unknown {} {}; use one of {}", $what, quoted(text), [$($keyword),+].join(", ")
                    ))),
                }
            }
        }
    };
}

/// The type of a column's numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ColumnType {
    /// `i64`, compared exactly.
    Int,
    /// Finite `f64`. -0 counts as 0.
    Float,
}
keywords!(ColumnType, "column type", Int = "i64" | "int", Float = "f64" | "float");

/// Which end of a column ranks first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Direction {
    /// Higher is better, as with points.
    HighFirst,
    /// Lower is better, as with lap times.
    LowFirst,
}
keywords!(Direction, "direction", HighFirst = "high" | "desc", LowFirst = "low" | "asc");

/// The order of entries whose columns are all equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ties {
    /// The member that reached the score first is ahead.
    #[default]
    First,
    /// The member that reached the score last is ahead.
    Last,
    /// Members sort in ascending order.
    Name,
}
keywords!(Ties, "tie rule", First = "first", Last = "last", Name = "name");

/// The common kinds of periods. [`PeriodKind`] adds hours and years.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Cycle {
    /// One period that never closes.
    AllTime,
    /// Calendar days.
    Daily,
    /// ISO 8601 weeks, which start on Monday.
    Weekly,
    /// Calendar months.
    Monthly,
    /// Periods numbered from 1, which the application closes.
    Season,
}
keywords!(
    Cycle,
    "period",
    AllTime = "all" | "all-time",
    Daily = "day" | "daily",
    Weekly = "week" | "weekly",
    Monthly = "month" | "monthly",
    Season = "season" | "seasons"
);

/// A kind of [`Period`](super::Period). Calendar periods follow the board's time zone and [`Start`](super::Start).
///
/// ```
/// use kvs_sort::board::{Cycle, PeriodKind};
///
/// assert_eq!("week".parse(), Ok(PeriodKind::from(Cycle::Weekly)));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum PeriodKind {
    /// One period that never closes.
    AllTime,
    /// Days.
    Daily,
    /// Weeks.
    Weekly,
    /// Months.
    Monthly,
    /// Periods numbered from 1, which the application closes.
    Season,
    /// Hours.
    Hourly,
    /// Years.
    Yearly,
}

keywords!(
    PeriodKind,
    "period",
    AllTime = "all" | "all-time",
    Hourly = "hour" | "hourly",
    Daily = "day" | "daily",
    Weekly = "week" | "weekly",
    Monthly = "month" | "monthly",
    Yearly = "year" | "yearly",
    Season = "season" | "seasons"
);

impl PeriodKind {
    pub(super) const fn of(cycle: Cycle) -> Self {
        match cycle {
            Cycle::AllTime => Self::AllTime,
            Cycle::Daily => Self::Daily,
            Cycle::Weekly => Self::Weekly,
            Cycle::Monthly => Self::Monthly,
            Cycle::Season => Self::Season,
        }
    }

    pub(super) const fn nearest_cycle(self) -> Cycle {
        match self {
            Self::AllTime => Cycle::AllTime,
            Self::Hourly | Self::Daily => Cycle::Daily,
            Self::Weekly => Cycle::Weekly,
            Self::Monthly | Self::Yearly => Cycle::Monthly,
            Self::Season => Cycle::Season,
        }
    }
}

impl From<Cycle> for PeriodKind {
    fn from(cycle: Cycle) -> Self {
        Self::of(cycle)
    }
}

/// How a submitted score combines with the stored one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Mode {
    /// Replaces the stored score.
    Set,
    /// Adds to each column. A new member starts at 0.
    Add,
    /// Replaces the stored score if the new one, as a whole, ranks ahead of it.
    Best,
}
keywords!(Mode, "mode", Set = "set", Add = "add", Best = "best");

/// How a reader numbers entries with equal columns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RankStyle {
    /// Each entry has its own rank: 1, 2, 3.
    #[default]
    Position,
    /// Equal entries share the best of their positions: 1, 1, 3.
    Shared,
}
keywords!(RankStyle, "rank style", Position = "position", Shared = "shared");

/// Where a place in a cohort leads when the period closes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Movement {
    /// To the same tier.
    #[default]
    Stay,
    /// To the next higher tier.
    Up,
    /// To the next lower tier.
    Down,
}

keywords!(Movement, "movement", Stay = "stay", Up = "up", Down = "down");
