//! A board's header, its row keys, and the rollover of its periods.

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::entity::outbox::Outgoing;
use kvs_core::entity::{Collection, CollectionState, Rows, lifecycle};
use kvs_core::env::Clock;
use kvs_core::limits::check_partition;
use kvs_core::{Batch, DbaError, Op, Outcome, Result, Value};
use serde::{Deserialize, Serialize};

use super::calendar::{CLOCK_MS_MAX, Calendar};
use super::extended::Extended;
use super::league::{LeagueHistory, Seat};
use super::{BoardInfo, BoardRefusal, KEEP_MAX, Period, PeriodInfo, PeriodKind, Rules};
use crate::Leaderboard;

/// The state in a board's header.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct State {
    pub(super) rules: Rules,
    /// One for each of the rules' periods, in their order.
    pub(super) series: Vec<Series>,
    /// The sequence number of the last submission or change of data.
    pub(super) sequence: u64,
    /// Whether any entry ever had data. If not, a page needs no member rows.
    pub(super) has_data: bool,
    /// The closing that is on its way to the feed, and the newer state.
    pub(super) tail: Extended<Outgoing, Extension>,
}

/// The state that the first format of a board lacks.
#[derive(Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Extension {
    /// Whether any summary has a revision, and a league's history. An optional `()` is encoded like a `bool`.
    head: Extended<(), LeagueHistory>,
    /// Earlier values of `keep` and `limit`, which a declaration may still name.
    pub(super) earlier_limits: Vec<(u32, Option<u64>)>,
    /// The oldest readable period of each kind when `keep` last changed. Older ones may be partly deleted.
    pub(super) floors: Vec<(PeriodKind, u32)>,
    /// The first period and cohort of a league whose moves have not been written to the tier rows.
    pub(super) unapplied: (u32, Seat),
}

impl CollectionState for State {
    const TYPE: &'static str = super::TYPE;
    const TAG: u8 = 0x81;
    const EXISTS_WHEN_EMPTY: bool = true;
}

/// Returns whether the board with this header has no members in any period, or `None` if the header isn't a board's.
pub(crate) fn is_empty(header: &[u8]) -> Option<bool> {
    let (Collection::<State> { state, .. }, _) =
        kvs_core::entity::header::read(header, &[], super::TYPE).ok()?;
    let is_unused = |series: &Series| series.open.len == 0 && series.open.index == series.first;
    Some(state.sequence == 0 || state.series.iter().all(is_unused))
}

/// The periods of one kind.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Series {
    /// The index of the period in which the board was declared.
    pub(super) first: u32,
    /// The index of the first period whose closing has not entered the outbox.
    pub(super) unpublished: u32,
    pub(super) open: Summary,
}

/// One period. The header holds the summaries of open periods, and each closed one has its own row.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(from = "StoredSummary", into = "StoredSummary")]
pub(super) struct Summary {
    pub(super) kind: PeriodKind,
    pub(super) index: u32,
    /// A part of the period's row keys, which changes when its entries are cleared or replaced.
    pub(super) clears: u32,
    pub(super) len: u64,
    pub(super) starts_ms: u64,
    pub(super) ends_ms: Option<u64>,
    /// The number of corrections and erasures.
    pub(super) revision: u64,
    /// How often a rewind has reopened this period of a league. A part of the keys of its final moves.
    pub(super) rewinds: u32,
}

type StoredSummary = (PeriodKind, u32, u32, u64, u64, Extended<u64, (u64, u32)>);

impl From<StoredSummary> for Summary {
    fn from((kind, index, clears, len, starts_ms, tail): StoredSummary) -> Self {
        let Extended { value: ends_ms, extension: (revision, rewinds) } = tail;
        Self { kind, index, clears, len, starts_ms, ends_ms, revision, rewinds }
    }
}

impl From<Summary> for StoredSummary {
    fn from(it: Summary) -> Self {
        let tail = Extended { value: it.ends_ms, extension: (it.revision, it.rewinds) };
        (it.kind, it.index, it.clears, it.len, it.starts_ms, tail)
    }
}

impl Summary {
    pub(super) fn empty(
        kind: PeriodKind,
        index: u32,
        starts_ms: u64,
        ends_ms: Option<u64>,
    ) -> Self {
        Self { kind, index, clears: 0, len: 0, starts_ms, ends_ms, revision: 0, rewinds: 0 }
    }

    pub(super) fn of_calendar(kind: PeriodKind, calendar: &Calendar, index: u32) -> Result<Self> {
        Ok(Self::empty(kind, index, calendar.start_ms(index)?, Some(calendar.end_ms(index)?)))
    }

    pub(super) fn id(&self) -> Period {
        Period::at(self.kind, self.index)
    }

    fn has_ended(&self, now_ms: u64) -> bool {
        self.ends_ms.is_some_and(|ends_ms| ends_ms <= now_ms)
    }
}

/// Returns the time for an `operation` that opens a period, and fails unless a majority has confirmed that time.
pub(super) fn confirmed_now_ms(clock: &dyn Clock, operation: &'static str) -> Result<u64> {
    if clock.is_confirmed() {
        return Ok(clock.now_ms().min(CLOCK_MS_MAX));
    }
    let reason =
        "a majority of the nodes has not confirmed the time yet; start the nodes that are down"
            .to_owned();
    Err(DbaError::Ring { operation, reason, outcome: Outcome::NotApplied, is_retryable: true })
}

/// A declared board, as one command sees it.
pub(super) struct Board<'a> {
    pub(super) rows: &'a Rows,
    pub(super) header: Collection<State>,
    pub(super) clock: &'a dyn Clock,
    /// The time that ends periods.
    pub(super) agreed_ms: u64,
}

impl<'a> Board<'a> {
    /// Reads the header. Returns `None` if the name is free or belongs to an undeclared leaderboard.
    pub(super) async fn load(rows: &'a Rows, clock: &'a dyn Clock) -> Result<Option<Self>> {
        let header = match Collection::load(rows).await {
            Err(DbaError::WrongType { found, .. }) if found == Leaderboard::<()>::TYPE => None,
            header => header?,
        };
        let agreed_ms = clock.agreed_ms().min(CLOCK_MS_MAX);
        Ok(header.map(|header| Self { rows, header, clock, agreed_ms }))
    }

    /// Decodes a board's header, as it is at the time `agreed_ms`.
    pub(super) fn of(
        rows: &'a Rows,
        header: &[u8],
        clock: &'a dyn Clock,
        agreed_ms: u64,
    ) -> Result<Self> {
        let header = Collection::decode_or_new(rows.name(), Some(header), || 0)?;
        Ok(Self { rows, header, clock, agreed_ms: agreed_ms.min(CLOCK_MS_MAX) })
    }

    /// Creates the board, unless it exists with the same rules. Returns whether it is new.
    pub(super) async fn declare(
        rows: &'a Rows,
        rules: Rules,
        clock: &'a dyn Clock,
    ) -> Result<bool, OperationError> {
        let rules = rules.normalized()?;
        if let Some(board) = Self::load(rows, clock).await? {
            if board.accepts(rules).await? {
                return Ok(false);
            }
            return Err(BoardRefusal::AlreadyDeclared { rules: board.rules().to_string() }.into());
        }
        let feed = rules.closings_feed(rows.name());
        if feed == rows.name() {
            return Err(BoardRefusal::invalid(
                "the feed of closings needs another name than the board",
            )
            .into());
        }
        if rules.has_closings() && check_partition(&feed).is_err() {
            return Err(BoardRefusal::invalid("the name is too long for a feed of closings").into());
        }
        let now_ms = confirmed_now_ms(clock, "declare")?;
        if rows.header().await?.is_some() {
            if !Leaderboard::<OrderedBytes>::new(rows.buffered().0, rows.name()).is_empty().await? {
                return Err(BoardRefusal::HasMembers.into());
            }
            lifecycle::delete(rows).await?;
        }

        let mut header = Collection::<State>::new(rows.random());
        for kind in rules.kinds() {
            let open = match Calendar::new(kind, &rules)? {
                Some(calendar) => {
                    Summary::of_calendar(kind, &calendar, calendar.index_at(now_ms)?)?
                }
                None => Summary::empty(kind, u32::from(kind == PeriodKind::Season), now_ms, None),
            };
            header.state.series.push(Series { first: open.index, unpublished: open.index, open });
        }
        header.state.rules = rules;
        header.commit(rows, Batch::new()).await?;
        Ok(true)
    }

    pub(super) fn rules(&self) -> &Rules {
        &self.header.state.rules
    }

    pub(super) fn series(&self) -> &[Series] {
        &self.header.state.series
    }

    pub(super) fn extension(&self) -> &Extension {
        &self.header.state.tail.extension
    }

    pub(super) fn extension_mut(&mut self) -> &mut Extension {
        &mut self.header.state.tail.extension
    }

    pub(super) fn league_history(&self) -> &LeagueHistory {
        &self.extension().head.extension
    }

    pub(super) fn league_history_mut(&mut self) -> &mut LeagueHistory {
        &mut self.extension_mut().head.extension
    }

    /// Returns the periods that have cohorts, if the board has a league.
    pub(super) fn league_series(&self) -> Option<&Series> {
        self.rules().league_rules()?;
        self.series()
            .iter()
            .find(|it| it.open.kind != PeriodKind::AllTime)
            .or(self.series().first())
    }

    pub(super) fn has_cohorts(&self, kind: PeriodKind) -> bool {
        self.league_series().is_some_and(|series| series.open.kind == kind)
    }

    /// Returns the key of a period's summary row, which is the prefix of the period's other rows.
    pub(super) fn period_key(&self, kind: PeriodKind, index: u32) -> Vec<u8> {
        let [a, b, c, d] = index.to_be_bytes();
        self.header.key(&[kind as u8, a, b, c, d])
    }

    /// Returns the prefix of a period's member rows and ranking.
    pub(super) fn entries_key(&self, period: &Summary) -> Vec<u8> {
        let mut key = self.period_key(period.kind, period.index);
        key.extend(period.clears.to_be_bytes());
        key
    }

    /// Returns whether the end time of an open period has passed.
    pub(super) fn is_rollover_due(&self) -> bool {
        self.series().iter().any(|series| series.open.has_ended(self.agreed_ms))
    }

    /// Opens the periods that the clock has reached, in memory. Returns the summary rows of those that it closed.
    pub(super) async fn advance(&mut self) -> Result<Batch> {
        let mut batch = Batch::new();
        while let Some(series @ Series { open, .. }) =
            self.series().iter().copied().find(|series| series.open.has_ended(self.agreed_ms))
        {
            let Some(calendar) = Calendar::new(open.kind, self.rules())? else { break };
            // The stored end time holds, even if this node's zone data differs from that of the node that stored it.
            let index = calendar.index_at(self.agreed_ms)?.max(open.index.saturating_add(1));
            let mut next = Summary::of_calendar(open.kind, &calendar, index)?;
            // A rewind may have left rows in the period.
            next.clears = self.stored_summary(&series, index).await?.map_or(0, |it| it.clears);
            if index - 1 == open.index {
                next.starts_ms = open.ends_ms.unwrap_or(next.starts_ms);
            }
            batch = self.replace_open(open, next, batch)?;
        }
        Ok(batch)
    }

    /// Stores the rollovers that are due.
    pub(super) async fn roll(&mut self) -> Result<()> {
        let summaries = self.advance().await?;
        // Reads wait for the rollover, so it must succeed on a nearly full disk.
        if summaries.is_empty() { Ok(()) } else { self.commit(summaries.making_room()).await }
    }

    /// Closes the open season and opens the next one. Returns the closed season.
    pub(super) async fn close_season(
        &mut self,
        period: Period,
    ) -> Result<PeriodInfo, OperationError> {
        if period.kind() != PeriodKind::Season {
            let problem = format!("only a season can be closed by hand, not {period}");
            return Err(BoardRefusal::invalid(problem).into());
        }
        let open = self.open_period(Some(period))?;
        let index = open.index.checked_add(1);
        let index = index.ok_or_else(|| BoardRefusal::invalid("the board has no more seasons"))?;
        let ends_ms = confirmed_now_ms(self.clock, "close season")?.max(open.starts_ms);
        let closed = Summary { ends_ms: Some(ends_ms), ..open };
        let next = Summary::empty(PeriodKind::Season, index, ends_ms, None);
        let batch = self.replace_open(closed, next, Batch::new())?;
        self.commit(batch).await?;
        Ok(self.describe(&closed))
    }

    /// Makes `next` the open period of its kind, and adds the summary row of `closed` to `batch`.
    fn replace_open(&mut self, closed: Summary, next: Summary, batch: Batch) -> Result<Batch> {
        for series in &mut self.header.state.series {
            if series.open.kind == next.kind {
                series.open = next;
            }
        }
        Ok(batch.put(self.period_key(closed.kind, closed.index), closed.to_bytes()?))
    }

    /// Updates a period's summary: in the header if the period is open, and otherwise in `batch`.
    pub(super) fn put_summary(&mut self, period: Summary, batch: &mut Batch) -> Result<()> {
        if period.revision > 0 {
            self.extension_mut().head.value = Some(());
        }
        match self.header.state.series.iter_mut().find(|it| it.open.id() == period.id()) {
            Some(series) => series.open = period,
            None => batch.push(Op::Put {
                clustering: self.period_key(period.kind, period.index),
                value: period.to_bytes()?,
            }),
        }
        Ok(())
    }

    /// Returns the error of a command whose caller has seen an older state.
    pub(super) fn conflict(&self) -> OperationError {
        DbaError::Changed { name: self.rows.name().escape_ascii().to_string() }.into()
    }

    /// Writes `batch` and the header.
    pub(super) async fn commit(&self, batch: Batch) -> Result<()> {
        self.header.commit(self.rows, batch).await
    }

    /// Returns the series of a period that has started, and the period's index. `None` stands for the board's first
    /// open period.
    pub(super) fn locate(&self, period: Option<Period>) -> Result<(&Series, u32), BoardRefusal> {
        let Some(period) = period else {
            let series = self.series().first().ok_or(BoardRefusal::NotDeclared)?;
            return Ok((series, series.open.index));
        };
        let unknown = |reason: String| BoardRefusal::unknown_period(period, reason);
        let Some(series) = self.series().iter().find(|it| it.open.kind == period.kind()) else {
            let declared: Vec<_> = self.rules().kinds().iter().map(PeriodKind::to_string).collect();
            return Err(unknown(format!("the board has only {}", declared.join(", "))));
        };
        let open = || Period::at(period.kind(), series.open.index);
        match period.index(series.open.index) {
            Some(index) if index > series.open.index => {
                Err(unknown(format!("it has not started; the open period is {}", open())))
            }
            Some(index) if index > 0 || period.kind() != PeriodKind::Season => Ok((series, index)),
            _ => Err(unknown(format!("it never existed; the open period is {}", open()))),
        }
    }

    /// Returns the period that a write names, which must be open.
    pub(super) fn open_period(&self, period: Option<Period>) -> Result<Summary, BoardRefusal> {
        match self.locate(period)? {
            (series, index) if index == series.open.index => Ok(series.open),
            (series, index) => {
                Err(BoardRefusal::PeriodClosed { period: Period::at(series.open.kind, index) })
            }
        }
    }

    /// Returns the period that a query names, which must be open or retained.
    pub(super) async fn readable_period(
        &self,
        period: Option<Period>,
    ) -> Result<Summary, OperationError> {
        let (series, index) = self.locate(period)?;
        if index < self.first_retained(series) {
            let kept = series.open.index - self.first_retained(series);
            let reason = format!("the board keeps only the last {kept} closed ones");
            let period = Period::at(series.open.kind, index);
            return Err(BoardRefusal::unknown_period(period, reason).into());
        }
        Ok(self.summary(series, index).await?)
    }

    /// Returns the index of the oldest readable period.
    pub(super) fn first_retained(&self, series: &Series) -> u32 {
        let floor = self.extension().floors.iter().find(|(kind, _)| *kind == series.open.kind);
        series
            .open
            .index
            .saturating_sub(self.rules().keep)
            .max(floor.map_or(0, |(_, index)| *index))
    }

    /// Reads a period's summary. A calendar period that passed without a command has no row, and is empty.
    pub(super) async fn summary(&self, series: &Series, index: u32) -> Result<Summary> {
        let kind = series.open.kind;
        if let Some(summary) = self.stored_summary(series, index).await? {
            return Ok(summary);
        }
        match Calendar::new(kind, self.rules())? {
            Some(calendar) => Summary::of_calendar(kind, &calendar, index),
            None => Err(DbaError::decode("board", format!("season {index} has no summary row"))),
        }
    }

    /// Reads a period's summary from the header or from its row.
    pub(super) async fn stored_summary(
        &self,
        series: &Series,
        index: u32,
    ) -> Result<Option<Summary>> {
        if index == series.open.index {
            return Ok(Some(series.open));
        }
        let row = self.rows.get(self.period_key(series.open.kind, index)).await?;
        row.map(|row| Summary::from_bytes(&row)).transpose()
    }

    /// Returns the index of the oldest period whose rows must stay. A calendar period stays until even the slowest clock
    /// is `keep` periods past it, so that a rewind finds it.
    pub(super) fn first_needed(&self, series: &Series) -> Result<u32> {
        // A closing needs its period's summary row, and its winners.
        let first = self.first_retained(series).min(series.unpublished);
        let confirmed_ms = self.clock.confirmed_ms();
        if series.open.starts_ms <= confirmed_ms {
            return Ok(first);
        }
        Ok(match Calendar::new(series.open.kind, self.rules())? {
            Some(calendar) => {
                first.min(calendar.index_at(confirmed_ms)?.saturating_sub(self.rules().keep))
            }
            None => first,
        })
    }

    pub(super) fn describe(&self, period: &Summary) -> PeriodInfo {
        let &Summary { kind, index, len, starts_ms, ends_ms, .. } = period;
        let is_closed =
            self.series().iter().any(|it| it.open.kind == kind && it.open.index > index);
        PeriodInfo { id: Period::at(kind, index), members: len, starts_ms, ends_ms, is_closed }
    }

    /// Returns the index of the oldest readable period among the last `closed` ones.
    fn first_recent(&self, series: &Series, closed: u32) -> u32 {
        series.open.index.saturating_sub(closed).max(self.first_retained(series)).max(series.first)
    }

    /// Returns the index of the period before `index`, down to `start`. Periods that may have passed in great numbers without a
    /// command are skipped unless they have rows: those that have expired, and those before the last [`KEEP_MAX`].
    pub(super) async fn previous(
        &self,
        series: &Series,
        start: u32,
        index: u32,
    ) -> Result<Option<u32>> {
        if index > self.first_recent(series, KEEP_MAX) {
            return Ok(Some(index - 1));
        }
        Ok(self.last_stored(series.open.kind, start, index).await?.map(|(index, _)| index))
    }

    /// Returns the rules, the open periods, and up to `closed` readable closed periods of each kind.
    pub(super) async fn info(&self, closed: u32) -> Result<BoardInfo> {
        let (mut periods, mut revisions) = (Vec::new(), Vec::new());
        for series in self.series() {
            for index in (self.first_recent(series, closed)..=series.open.index).rev() {
                let period = self.summary(series, index).await?;
                periods.push(self.describe(&period));
                revisions.push(period.revision);
            }
        }
        let closings = self.rules().closings_feed(self.rows.name());
        let league_history = self.league_history().clone();
        Ok(BoardInfo { rules: self.rules().clone(), periods, closings, revisions, league_history })
    }

    /// Returns up to [`KEEP_MAX`] readable periods that precede `before`, newest first, with their revisions.
    pub(super) async fn earlier(
        &self,
        before: Period,
    ) -> Result<Vec<(PeriodInfo, u64)>, OperationError> {
        let (series, mut index) = self.locate(Some(before))?;
        let (start, mut periods) = (self.first_recent(series, u32::MAX), Vec::new());
        while periods.len() < KEEP_MAX as usize
            && let Some(previous) = self.previous(series, start, index).await?
        {
            let period = self.summary(series, previous).await?;
            periods.push((self.describe(&period), period.revision));
            index = previous;
        }
        Ok(periods)
    }
}
