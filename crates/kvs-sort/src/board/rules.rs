//! A board's declaration, and the options of its calls.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::error::quoted;
use super::{BoardRefusal, COLUMNS_MAX, KEEP_MAX, calendar};

/// The longest column name, in bytes.
const NAME_BYTES_MAX: usize = 64;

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

/// A kind of [`Period`](super::Period). Calendar periods start at midnight in the board's time zone.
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

/// A column of a board. Its text form is `name[:type[:direction]]`.
///
/// ```
/// use kvs_sort::board::Column;
///
/// assert_eq!("lap:f64:low".parse(), Ok(Column::float("lap").low_first()));
/// assert_eq!(Column::int("points").to_string(), "points:i64:high");
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// 1 to 64 bytes, without whitespace, control characters, `:` and `,`.
    pub name: String,
    /// The type of its numbers.
    pub kind: ColumnType,
    /// Which end ranks first.
    pub order: Direction,
}

impl Column {
    /// Returns a high-first column of `i64`.
    pub fn int(name: impl Into<String>) -> Self {
        Self { name: name.into(), kind: ColumnType::Int, order: Direction::HighFirst }
    }

    /// Returns a high-first column of `f64`.
    pub fn float(name: impl Into<String>) -> Self {
        Self { kind: ColumnType::Float, ..Self::int(name) }
    }

    /// Ranks lower numbers first.
    #[must_use]
    pub fn low_first(self) -> Self {
        Self { order: Direction::LowFirst, ..self }
    }

    /// Ranks higher numbers first.
    #[must_use]
    pub fn high_first(self) -> Self {
        Self { order: Direction::HighFirst, ..self }
    }
}

impl fmt::Display for Column {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}:{}", self.name, self.kind, self.order)
    }
}

impl FromStr for Column {
    type Err = BoardRefusal;

    fn from_str(text: &str) -> Result<Self, BoardRefusal> {
        let mut parts = text.splitn(3, ':');
        Ok(Self {
            name: parts.next().unwrap_or_default().to_owned(),
            kind: parts.next().map_or(Ok(ColumnType::Int), str::parse)?,
            order: parts.next().map_or(Ok(Direction::HighFirst), str::parse)?,
        })
    }
}

/// The declaration of a board. It can't change afterwards.
///
/// ```
/// use kvs_sort::board::{Column, Cycle, Rules, Ties};
///
/// let rules = Rules::new([Column::int("points"), Column::float("seconds").low_first()])
///     .ties(Ties::First)
///     .periods([Cycle::Weekly, Cycle::AllTime])
///     .zone("Europe/Berlin")
///     .keep(4)
///     .limit(10_000);
/// assert_eq!(rules.columns.len(), 2);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Rules {
    /// 1 to 8 columns. Entries compare by the first, then by the second, and so on.
    pub columns: Vec<Column>,
    /// The order of entries with equal columns. Default: [`Ties::First`].
    pub ties: Ties,
    /// The kinds of periods, each at most once. Calls that name no period use the first. Default: all-time.
    pub periods: Vec<Cycle>,
    /// The IANA time zone of days, weeks and months. Default: `UTC`.
    pub zone: String,
    /// How many closed periods of each kind stay readable, at most 1,000. Default: 10.
    pub keep: u32,
    /// The maximum number of members in a period, at least 1. Default: none.
    pub limit: Option<u64>,
}

impl Default for Rules {
    /// Returns rules with one high-first `i64` column, `score`.
    fn default() -> Self {
        Self::new([Column::int("score")])
    }
}

impl Rules {
    /// Returns the default rules with these columns.
    pub fn new(columns: impl IntoIterator<Item = Column>) -> Self {
        Self {
            columns: columns.into_iter().collect(),
            ties: Ties::First,
            periods: vec![Cycle::AllTime],
            zone: "UTC".to_owned(),
            keep: 10,
            limit: None,
        }
    }

    /// Sets the tie rule.
    #[must_use]
    pub fn ties(self, ties: Ties) -> Self {
        Self { ties, ..self }
    }

    /// Replaces the kinds of periods. List [`Cycle::AllTime`] to keep an all-time ranking as well.
    #[must_use]
    pub fn periods(self, periods: impl IntoIterator<Item = Cycle>) -> Self {
        Self { periods: periods.into_iter().collect(), ..self }
    }

    /// Sets the time zone, such as `America/New_York`.
    #[must_use]
    pub fn zone(self, zone: impl Into<String>) -> Self {
        Self { zone: zone.into(), ..self }
    }

    /// Sets how many closed periods of each kind stay readable.
    #[must_use]
    pub fn keep(self, keep: u32) -> Self {
        Self { keep, ..self }
    }

    /// Keeps only the best `limit` members of each period.
    #[must_use]
    pub fn limit(self, limit: u64) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// Validates the rules, and returns them in the form that is stored and compared.
    pub(super) fn normalized(mut self) -> Result<Self, BoardRefusal> {
        if let Some(problem) = self.problem() {
            return Err(BoardRefusal::invalid(problem));
        }
        if self.periods.is_empty() {
            self.periods.push(Cycle::AllTime);
        }
        self.zone = calendar::zone_name(&self.zone)?;
        Ok(self)
    }

    /// Returns whether any period closes, so that the board writes to its [feed](super::closings_feed).
    #[doc(hidden)]
    pub fn has_closings(&self) -> bool {
        self.periods.iter().any(|cycle| *cycle != Cycle::AllTime)
    }

    fn problem(&self) -> Option<String> {
        let count = self.columns.len();
        if !(1..=COLUMNS_MAX).contains(&count) {
            return Some(format!("a board has 1 to {COLUMNS_MAX} columns, not {count}"));
        }
        let names: Vec<_> = self.columns.iter().map(|column| column.name.as_str()).collect();
        let is_forbidden = |c: char| c.is_whitespace() || c.is_control() || c == ':' || c == ',';
        let is_invalid =
            |name: &str| !(1..=NAME_BYTES_MAX).contains(&name.len()) || name.contains(is_forbidden);
        if let Some(name) = names.iter().find(|name| is_invalid(name)) {
            return Some(format!(
                "invalid column name {}: use 1 to {NAME_BYTES_MAX} bytes without whitespace, `:` and `,`",
                quoted(name)
            ));
        }
        if let Some(name) = repeated(&names) {
            return Some(format!("column {name:?} is listed twice"));
        }
        if let Some(cycle) = repeated(&self.periods) {
            return Some(format!("period {cycle} is listed twice"));
        }
        if self.keep > KEEP_MAX {
            return Some(format!("a board keeps at most {KEEP_MAX} periods, not {}", self.keep));
        }
        (self.limit == Some(0)).then(|| "the size limit must be at least 1".to_owned())
    }
}

/// Returns the first item that equals an earlier one.
fn repeated<T: PartialEq>(items: &[T]) -> Option<&T> {
    let mut numbered = items.iter().enumerate();
    numbered.find(|(at, item)| items.iter().take(*at).any(|other| other == *item)).map(|it| it.1)
}

impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { columns, ties, periods, zone, keep, limit } = self;
        f.write_str("columns")?;
        columns.iter().try_for_each(|column| write!(f, " {column}"))?;
        write!(f, ", ties {ties}, periods")?;
        periods.iter().try_for_each(|cycle| write!(f, " {cycle}"))?;
        write!(f, ", zone {zone}, keep {keep}")?;
        limit.iter().try_for_each(|limit| write!(f, ", limit {limit}"))
    }
}
