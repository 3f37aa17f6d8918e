//! Brings a board back from periods that a wrong clock has opened.

use std::ops::Bound;

use kvs_core::codec::Json;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Result, Scan, Value};

use super::calendar::Calendar;
use super::league::Seat;
use super::state::{Board, Series, Summary, confirmed_now_ms};
use super::{BoardRefusal, Closing, KEEP_MAX, Period, PeriodInfo, PeriodKind};

impl Board<'_> {
    /// Reopens the current period of each kind whose open period lies in the future, and returns those periods.
    ///
    /// The rows of future periods stay until they are garbage-collected. An empty summary with a higher number of clears
    /// hides them, and is used when the period opens.
    pub(super) async fn rewind(
        &mut self,
        discard: bool,
    ) -> Result<Vec<PeriodInfo>, OperationError> {
        let (now_ms, mut all) = (confirmed_now_ms(self.clock, "rewind")?, self.series().to_vec());
        let (mut batch, mut reopened) = (Batch::new(), Vec::new());
        for series in &mut all {
            let kind = series.open.kind;
            let Some(calendar) = Calendar::new(kind, self.rules())? else {
                series.open.starts_ms = series.open.starts_ms.min(now_ms);
                continue;
            };
            let current = calendar.index_at(now_ms)?;
            if current >= series.open.index || series.open.starts_ms <= now_ms {
                continue;
            }
            let mut open = Summary::of_calendar(kind, &calendar, current)?;
            let oldest = current.saturating_sub(self.rules().keep.min(KEEP_MAX));
            let mut end = series.open.index.saturating_add(1);
            while let Some((index, clears)) = self.last_stored(kind, oldest, end).await? {
                end = index;
                let summary = match self.stored_summary(series, index).await? {
                    Some(summary) if index <= current => summary,
                    Some(Summary { len: len @ 1.., .. }) if !discard => {
                        return Err(has_members(Period::at(kind, index), len).into());
                    }
                    // The period is in the future, or its deletion has begun.
                    stored => {
                        let clears = stored.map_or(clears, |it| it.clears.max(clears));
                        let clears = clears.wrapping_add(1);
                        let empty =
                            Summary { clears, ..Summary::of_calendar(kind, &calendar, index)? };
                        batch = batch.put(self.period_key(kind, index), empty.to_bytes()?);
                        empty
                    }
                };
                if index == current {
                    open = summary;
                }
            }
            if self.has_cohorts(kind) {
                open.rewinds = open.rewinds.wrapping_add(1);
                self.league_history_mut().end_at(current);
                let unapplied = &mut self.extension_mut().unapplied;
                *unapplied = (*unapplied).min((current, Seat::default()));
            }
            for (_, floor) in self.extension_mut().floors.iter_mut().filter(|it| it.0 == kind) {
                *floor = current.min(*floor);
            }
            if series.unpublished >= current
                && self.announcement().await?.is_some_and(|it| it.kind == kind)
            {
                batch = batch.delete(self.announcement_key());
            }
            let (first, unpublished) = (series.first.min(current), series.unpublished.min(current));
            *series = Series { first, unpublished, open };
            reopened.push(open);
        }
        let state = &mut self.header.state;
        state.series = all;
        state.tail.value.take_if(|outgoing| {
            Json::<Closing>::from_bytes(&outgoing.entry.0).is_ok_and(|Json(closing)| {
                closing.period.kind() != PeriodKind::Season && closing.ends_ms > now_ms
            })
        });
        self.commit(batch).await?;
        Ok(reopened.iter().map(|open| self.describe(open)).collect())
    }

    /// Returns the last period in `start..end` that has rows: its index, and the highest number of clears in their keys.
    pub(super) async fn last_stored(
        &self,
        kind: PeriodKind,
        start: u32,
        end: u32,
    ) -> Result<Option<(u32, u32)>> {
        if start >= end {
            return Ok(None);
        }
        let (start, end) = (self.period_key(kind, start), self.period_key(kind, end));
        let clears_at = start.len();
        let range = (Bound::Included(start), Bound::Excluded(end));
        let page = self.rows.scan(&Scan::range(range).descending().limit(1)).await?;
        Ok(page.first().and_then(|row| {
            let number =
                |at: usize| Some(u32::from_be_bytes(*row.clustering.get(at..)?.first_chunk()?));
            Some((number(clears_at - size_of::<u32>())?, number(clears_at).unwrap_or(0)))
        }))
    }
}

fn has_members(period: Period, members: u64) -> BoardRefusal {
    BoardRefusal::invalid(format!(
        "the future period {period} has {members} members; save their scores, and rewind with the discard option"
    ))
}
