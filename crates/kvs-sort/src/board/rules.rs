//! A board's declaration.

use std::fmt;
use std::str::FromStr;

use kvs_core::Database;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::error::quoted;
use super::extended::Extended;
use super::{
    BoardRefusal, COLUMNS_MAX, ColumnType, Cycle, Direction, KEEP_ALL, KEEP_MAX, League,
    LeagueOptions, Number, PeriodKind, Start, Ties, WINNERS_MAX, calendar,
};

/// The longest column name, in bytes.
const NAME_BYTES_MAX: usize = 64;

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

/// The declaration of a board. Only `keep`, `limit`, `winners` and the league can be [altered](super::Alteration) afterwards.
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
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Rules {
    /// 1 to 8 columns. Entries compare by the first, then by the second, and so on.
    pub columns: Vec<Column>,
    /// The order of entries with equal columns. Default: [`Ties::First`].
    pub ties: Ties,
    /// The kinds of periods, each at most once. Calls that name no period use the first. Default: all-time.
    /// Only [`kinds`](Self::kinds) includes hours and years.
    pub periods: Vec<Cycle>,
    /// The IANA time zone of days, weeks and months. Default: `UTC`.
    pub zone: String,
    /// How many closed periods of each kind stay readable, at most 1,000. Default: [`KEEP_ALL`].
    pub keep: u32,
    /// The maximum number of members in a period, at least 1. Default: none.
    pub limit: Option<u64>,
    /// `None` in place of the default.
    extension: Option<Box<Extension>>,
    pub(super) league_options: LeagueOptions,
    winners: u32,
}

/// The rules that the first format of a board lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Extension {
    /// The kinds of periods that are not a [`Cycle`], with their positions among all.
    periods: Vec<(usize, PeriodKind)>,
    start: Start,
    league: Option<League>,
    closings: Option<String>,
}

/// The form of [`Rules`] in JSON. Binary formats use [`Extended`].
#[derive(Serialize, Deserialize)]
#[serde(remote = "Rules", rename = "Rules")]
struct Readable {
    columns: Vec<Column>,
    ties: Ties,
    periods: Vec<Cycle>,
    zone: String,
    #[serde(serialize_with = "write_keep", deserialize_with = "read_keep")]
    keep: u32,
    limit: Option<u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    extension: Option<Box<Extension>>,
    #[serde(default, skip_serializing_if = "LeagueOptions::is_default")]
    league_options: LeagueOptions,
    #[serde(default, skip_serializing_if = "is_zero")]
    winners: u32,
}

/// Writes [`KEEP_ALL`] as `null`.
fn write_keep<S: Serializer>(keep: &u32, serializer: S) -> Result<S::Ok, S::Error> {
    (*keep != KEEP_ALL).then_some(keep).serialize(serializer)
}

fn read_keep<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u32, D::Error> {
    Ok(Option::deserialize(deserializer)?.unwrap_or(KEEP_ALL))
}

fn is_zero(number: &u32) -> bool {
    *number == 0
}

impl Serialize for Rules {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return Readable::serialize(self, serializer);
        }
        let Self { columns, ties, periods, zone, keep, limit, extension, .. } = self;
        let LeagueOptions { relegate_inactive, promote_min } = self.league_options;
        let options = (relegate_inactive, Extended { value: promote_min, extension: self.winners });
        let extension = Extended { value: extension.as_ref(), extension: options };
        let tail = Extended { value: *limit, extension };
        (columns, ties, periods, zone, keep, tail).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Rules {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            return Readable::deserialize(deserializer);
        }
        let (columns, ties, periods, zone, keep, Extended { value: limit, extension }) =
            Deserialize::deserialize(deserializer)?;
        let Extended { value: extension, extension: (relegate_inactive, options) } = extension;
        let Extended { value: promote_min, extension: winners } = options;
        let league_options = LeagueOptions { relegate_inactive, promote_min };
        Ok(Self { columns, ties, periods, zone, keep, limit, extension, league_options, winners })
    }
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
            keep: KEEP_ALL,
            limit: None,
            extension: None,
            league_options: LeagueOptions::default(),
            winners: 0,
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
        self.period_kinds(periods.into_iter().map(PeriodKind::of))
    }

    /// Like [`periods`](Self::periods()), but also takes hours and years.
    ///
    /// ```
    /// use kvs_sort::board::{PeriodKind, Rules};
    ///
    /// let rules = Rules::default().period_kinds([PeriodKind::Yearly]).start("aug,1".parse()?).closings("prizes");
    /// assert_eq!(rules.kinds(), [PeriodKind::Yearly]);
    /// assert_eq!(rules.closings_feed(b"cup"), b"prizes");
    /// # Ok::<(), kvs_sort::board::BoardRefusal>(())
    /// ```
    #[must_use]
    pub fn period_kinds(self, kinds: impl IntoIterator<Item = PeriodKind>) -> Self {
        let (cycles, others): (Vec<_>, _) = kinds
            .into_iter()
            .enumerate()
            .partition(|(_, kind)| *kind == kind.nearest_cycle().into());
        let periods = cycles.into_iter().map(|(_, kind)| kind.nearest_cycle()).collect();
        Self { periods, ..self }.extend(|it| it.periods = others)
    }

    /// Sets when calendar periods start.
    #[must_use]
    pub fn start(self, start: Start) -> Self {
        self.extend(|it| it.start = start)
    }

    /// Seats the members in cohorts, in the first kind of period that closes.
    #[must_use]
    pub fn league(self, league: League) -> Self {
        self.extend(|it| it.league = Some(league))
    }

    /// Sets whether a league's members fall one tier for each period that they don't play. See [`LeagueOptions`].
    #[must_use]
    pub fn relegate_inactive(mut self, is_on: bool) -> Self {
        self.league_options.relegate_inactive = is_on;
        self
    }

    /// Sets the value of the first column that a promotion needs. See [`LeagueOptions`].
    #[must_use]
    pub fn promote_min(mut self, score: impl Into<Number>) -> Self {
        self.league_options.promote_min = Some(score.into());
        self
    }

    /// Sends the closings to a feed in the board's database, which many boards may share.
    #[must_use]
    pub fn closings(self, feed: impl Into<String>) -> Self {
        self.extend(|it| it.closings = Some(feed.into()))
    }

    /// Lists the best `count` members of each period in [its closing](super::ClosingWithWinners), or those of each cohort in a
    /// league. At most 1,000; the default is 0.
    ///
    /// ```
    /// use kvs_sort::board::{Cycle, Rules};
    ///
    /// assert_eq!(Rules::default().periods([Cycle::Weekly]).winners(3).winner_count(), 3);
    /// ```
    #[must_use]
    pub fn winners(self, count: u32) -> Self {
        Self { winners: count, ..self }
    }

    /// Returns how many [winners](Self::winners) a closing lists.
    pub fn winner_count(&self) -> u32 {
        self.winners
    }

    fn extend(self, change: impl FnOnce(&mut Extension)) -> Self {
        let mut extension = self.extension.unwrap_or_default();
        change(&mut extension);
        Self { extension: Some(extension).filter(|it| **it != Extension::default()), ..self }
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

    /// Returns how many closed periods of each kind stay readable, or `None` if all do.
    ///
    /// ```
    /// use kvs_sort::board::Rules;
    ///
    /// assert_eq!(Rules::default().kept_periods(), None);
    /// assert_eq!(Rules::default().keep(4).kept_periods(), Some(4));
    /// ```
    pub fn kept_periods(&self) -> Option<u32> {
        (self.keep != KEEP_ALL).then_some(self.keep)
    }

    /// Keeps only the best `limit` members of each period.
    #[must_use]
    pub fn limit(self, limit: u64) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// Returns all kinds of periods, in their declared order.
    pub fn kinds(&self) -> Vec<PeriodKind> {
        let mut kinds: Vec<_> = self.periods.iter().copied().map(PeriodKind::of).collect();
        // Eight kinds already contain a repeated one.
        for &(position, kind) in self.extension.iter().flat_map(|it| &it.periods).take(8) {
            kinds.insert(position.min(kinds.len()), kind);
        }
        kinds
    }

    /// Returns when calendar periods [start](Self::start).
    pub fn period_start(&self) -> Start {
        self.extension.as_ref().map(|it| it.start).unwrap_or_default()
    }

    /// Returns the [league](Self::league), if the board has one.
    pub fn league_rules(&self) -> Option<League> {
        self.extension.as_ref()?.league
    }

    /// Returns the options of the league.
    pub fn league_options(&self) -> LeagueOptions {
        self.league_options
    }

    /// Returns the kind of period that has the league's cohorts.
    pub fn league_kind(&self) -> Option<PeriodKind> {
        self.league_rules().map(|_| {
            self.kinds()
                .into_iter()
                .find(|it| *it != PeriodKind::AllTime)
                .unwrap_or(PeriodKind::AllTime)
        })
    }

    /// Returns the name of the feed that receives the closings of the board with this name.
    pub fn closings_feed(&self, board: &[u8]) -> Vec<u8> {
        match self.shared_feed() {
            Some(feed) => Database::of(board).qualify(feed.as_bytes()),
            None => super::closings_feed(board),
        }
    }

    pub(super) fn column_names(&self) -> Vec<String> {
        self.columns.iter().map(|it| it.name.clone()).collect()
    }

    /// Returns the feed that [`closings`](Self::closings) has set.
    pub fn shared_feed(&self) -> Option<&str> {
        self.extension.as_ref()?.closings.as_deref()
    }

    /// Validates the rules, and returns them in the form that is stored and compared.
    pub(super) fn normalized(mut self) -> Result<Self, BoardRefusal> {
        if let Some(problem) = self.problem() {
            return Err(BoardRefusal::invalid(problem));
        }
        if self.kinds().is_empty() {
            self.periods.push(Cycle::AllTime);
        }
        self.zone = calendar::zone_name(&self.zone)?;
        self.league_options.promote_min =
            self.convert(self.league_options.promote_min.as_slice(), 0)?.pop();
        Ok(self)
    }

    /// Returns whether any period closes, so that the board writes to its [feed](super::closings_feed).
    /// See the [module](crate::board) for an example.
    pub fn has_closings(&self) -> bool {
        self.kinds().iter().any(|kind| *kind != PeriodKind::AllTime)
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
        if let Some(cycle) = repeated(&self.kinds()) {
            return Some(format!("period {cycle} is listed twice"));
        }
        if let Some(keep) = self.kept_periods().filter(|keep| *keep > KEEP_MAX) {
            return Some(format!("a board keeps all periods or at most {KEEP_MAX}, not {keep}"));
        }
        if self.winners > WINNERS_MAX {
            return Some(format!(
                "a board lists at most {WINNERS_MAX} winners, not {}",
                self.winners
            ));
        }
        if self.winners > 0 && !self.has_closings() {
            return Some("winners need a period that closes".to_owned());
        }
        if self.limit == Some(0) {
            return Some("the size limit must be at least 1".to_owned());
        }
        if let Some(feed) =
            self.shared_feed().filter(|it| it.is_empty() || it.contains(char::is_control))
        {
            return Some(format!("invalid name for the feed of closings: {}", quoted(feed)));
        }
        if self.league_rules().is_none() && !self.league_options.is_default() {
            return Some("promotion and relegation need cohorts".to_owned());
        }
        self.period_start().problem(&self.kinds()).or_else(|| self.league_rules()?.problem(self))
    }
}

/// Returns the first item that equals an earlier one.
fn repeated<T: PartialEq>(items: &[T]) -> Option<&T> {
    let mut numbered = items.iter().enumerate();
    numbered.find(|(at, item)| items.iter().take(*at).any(|other| other == *item)).map(|it| it.1)
}

impl fmt::Display for Rules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { columns, ties, zone, limit, .. } = self;
        f.write_str("columns")?;
        columns.iter().try_for_each(|column| write!(f, " {column}"))?;
        write!(f, ", ties {ties}, periods")?;
        self.kinds().iter().try_for_each(|cycle| write!(f, " {cycle}"))?;
        write!(f, ", zone {zone}")?;
        self.kept_periods().iter().try_for_each(|keep| write!(f, ", keep {keep}"))?;
        limit.iter().try_for_each(|limit| write!(f, ", limit {limit}"))?;
        if self.period_start() != Start::default() {
            write!(f, ", start {}", self.period_start())?;
        }
        self.league_rules().iter().try_for_each(|league| write!(f, ", {league}"))?;
        let LeagueOptions { relegate_inactive, promote_min } = self.league_options;
        if relegate_inactive {
            f.write_str(", relegate inactive")?;
        }
        promote_min.iter().try_for_each(|score| write!(f, ", promote min {score}"))?;
        if self.winners > 0 {
            write!(f, ", winners {}", self.winners)?;
        }
        self.shared_feed().iter().try_for_each(|feed| write!(f, ", closings {feed}"))
    }
}
