//! Restores the entries of one period, open or closed, from a copy such as an export.

use kvs_core::Batch;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use serde::{Deserialize, Serialize};

use super::league::{Cohorts, Placement};
use super::standings::Standings;
use super::state::{Board, Series, Summary};
use super::write::SubmitOptions;
use super::{BoardRefusal, Mode, PeriodInfo, PeriodKind, Submission, Ties};

/// The highest position of a restored entry. With [`Ties::Last`], sequence numbers count down from here.
const POSITION_MAX: u64 = 1 << 40;

/// An entry of a copy.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Restored {
    /// Its position in the original; 1 is the best.
    pub position: u64,
    /// Its member, score and data.
    pub submission: Submission<OrderedBytes>,
    /// Its place, if the board is a league.
    pub placement: Option<Placement>,
}

impl Board<'_> {
    /// Sets entries of `period`, and raises its revision to the given one. Returns `false` if
    /// the board no longer retains the period.
    pub(super) async fn restore(
        &mut self,
        period: PeriodInfo,
        revision: u64,
        entries: Vec<Restored>,
    ) -> Result<bool, OperationError> {
        let mut batch = Batch::new();
        let Some((series, mut summary)) = self.series_with(period).await? else {
            // The tiers that the period led to still count. An export has its newest period first.
            let tiers = Vec::from_iter(
                entries
                    .into_iter()
                    .filter_map(|it| Some((it.submission.member, it.placement?.next_tier()))),
            );
            if let Ok(cohorts) = Cohorts::of(self)
                && !tiers.is_empty()
            {
                cohorts.restore_tiers(Some(period.id), tiers).await?;
            }
            return Ok(false);
        };
        for stored in self.header.state.series.iter_mut().filter(|it| it.open.kind == summary.kind)
        {
            *stored = series;
        }
        summary.revision = summary.revision.max(revision);
        let has_data =
            entries.iter().flat_map(|it| &it.submission.data).any(|data| !data.is_empty());
        let mut last_sequence = self.header.state.sequence;
        let mut standings = Standings::new(self, &summary);
        let mut cohorts = Cohorts::of(self).ok();
        for Restored { position, mut submission, placement } in entries {
            let position = position.min(POSITION_MAX);
            let is_reversed = self.rules().ties == Ties::Last;
            let sequence = if is_reversed { POSITION_MAX - position } else { position };
            last_sequence = last_sequence.max(sequence);
            submission.score =
                self.rules().convert(&submission.score, self.rules().columns.len())?;
            standings.submit(SubmitOptions::unranked(Mode::Set), &submission, sequence).await?;
            match (&mut cohorts, placement) {
                (Some(cohorts), Some(placement)) => {
                    cohorts.restore(&mut standings, placement).await?
                }
                (Some(cohorts), None) => cohorts.seat_new_members(&mut standings).await?,
                (None, _) => {}
            }
        }
        if let Some(cohorts) = cohorts {
            cohorts.finish(&mut batch);
        }
        let summary = standings.finish(&mut batch).await?;
        self.put_summary(summary, &mut batch)?;

        let state = &mut self.header.state;
        state.sequence = last_sequence;
        state.has_data |= has_data;
        self.commit(batch).await?;
        Ok(true)
    }

    /// Returns the series of `period`, extended to include it, and the period's summary. Returns `None` if the period is
    /// too old to be retained.
    async fn series_with(
        &self,
        period: PeriodInfo,
    ) -> Result<Option<(Series, Summary)>, OperationError> {
        let kind = period.id.kind();
        let open = self.open_period(Some(kind.into()))?;
        let series = self.series().iter().find(|it| it.open.kind == kind);
        let mut series = *series.ok_or(BoardRefusal::NotDeclared)?;
        let Some(index) = period.id.index(open.index) else { return Ok(None) };
        let is_season = kind == PeriodKind::Season;
        if index < self.first_retained(&series) || (is_season && index < series.first) {
            return Ok(None);
        }
        if is_season && (index > open.index || (index == open.index && period.is_closed)) {
            return Ok(Some(skip_to_season(series, index, period)?));
        }
        let mut summary = self.readable_period(Some(period.id)).await?;
        if summary.ends_ms.is_none() {
            summary.starts_ms = summary.starts_ms.min(period.starts_ms);
        }
        series.first = series.first.min(index);
        Ok(Some((series, summary)))
    }
}

/// Advances an unused series to the season `index`, or past it if it is closed, without announcing a closing.
fn skip_to_season(
    Series { first, unpublished, open }: Series,
    index: u32,
    period: PeriodInfo,
) -> Result<(Series, Summary), BoardRefusal> {
    // Each season from the first to the open one must have a summary row.
    let is_skipping = index > open.index;
    let leaves_gap = is_skipping && (first < open.index || open.clears > 0);
    let open_index = index.checked_add(period.is_closed.into());
    let Some(open_index) =
        open_index.filter(|_| open.len == 0 && unpublished == open.index && !leaves_gap)
    else {
        return Err(BoardRefusal::invalid(format!(
            "{} can't be restored, because this board is in season {}; restore into a new board",
            period.id, open.index
        )));
    };
    let ends_ms = period.is_closed.then(|| period.ends_ms.unwrap_or(period.starts_ms));
    let summary = Summary { index, starts_ms: period.starts_ms, ends_ms, ..open };
    let next = |starts_ms| Summary::empty(PeriodKind::Season, open_index, starts_ms, None);
    let series = Series {
        first: if is_skipping { index } else { first },
        unpublished: open_index,
        open: ends_ms.map_or(summary, next),
    };
    Ok((series, summary))
}
