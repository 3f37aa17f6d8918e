//! Submitting and removing entries.

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::lifecycle;
use kvs_core::entity::lifecycle::prefix_range;
use kvs_core::entity::operation::OperationError;
use kvs_core::entity::staging::{self, Staged};
use kvs_core::limits::at_most;
use kvs_core::{Batch, DbaError, Result};

use super::standings::{Record, Standings};
use super::state::{Board, Summary};
use super::{Mode, Number, Period, RankStyle, Submission, Submitted, UPDATES_MAX};
use crate::{CLEANUP_ROWS_MAX, Cleaned};

/// The arguments of a submit that apply to all of its members.
#[derive(Clone, Copy)]
pub(super) struct SubmitOptions {
    pub(super) period: Option<Period>,
    pub(super) mode: Mode,
    pub(super) ranks: RankStyle,
    /// Whether a score may omit trailing columns, which then keep their values.
    pub(super) is_partial: bool,
}

impl Board<'_> {
    /// Applies the submissions to all open periods, one after another, in one batch.
    pub(super) async fn submit(
        &mut self,
        options: SubmitOptions,
        mut submissions: Vec<Submission<OrderedBytes>>,
    ) -> Result<Vec<Submitted>, OperationError> {
        let named = self.open_period(options.period)?;
        let updates = submissions.len() * self.series().len();
        at_most("members times periods in a submit", updates, UPDATES_MAX)
            .map_err(DbaError::from)?;
        let required = if options.is_partial { 1 } else { self.rules().columns.len() };
        for submission in &mut submissions {
            submission.score = self.rules().convert(&submission.score, required)?;
        }

        let (mut batch, mut lengths) = (Batch::new(), Vec::new());
        let (mut replies, mut others) = (Vec::new(), Vec::new());
        for series in self.series() {
            let mut standings = Standings::new(self, &series.open);
            let mut results = Vec::with_capacity(submissions.len());
            for (submission, sequence) in submissions.iter().zip(self.header.state.sequence + 1..) {
                results.push(standings.submit(options, submission, sequence).await?);
            }
            lengths.push(standings.finish(&mut batch).await?);
            if series.open.cycle == named.cycle { replies = results } else { others.push(results) }
        }
        for results in others {
            for (reply, result) in replies.iter_mut().zip(results) {
                reply.other_periods.push(result);
            }
        }

        let state = &mut self.header.state;
        state.sequence += submissions.len() as u64;
        state.has_data |= submissions.iter().flat_map(|it| &it.data).any(|data| !data.is_empty());
        self.commit_entries(batch, lengths).await?;
        Ok(replies)
    }

    /// Removes a member from all open periods. Returns whether any of them had it.
    pub(super) async fn remove(
        &mut self,
        period: Option<Period>,
        member: &[u8],
    ) -> Result<bool, OperationError> {
        self.open_period(period)?;
        let (mut batch, mut lengths) = (Batch::new(), Vec::new());
        for series in self.series() {
            let mut standings = Standings::new(self, &series.open);
            if let Some(record) = standings.get(member).await? {
                standings.remove(&record.key)?;
            }
            lengths.push(standings.finish(&mut batch).await?);
        }
        let existed = !batch.is_empty();
        self.commit_entries(batch.making_room(), lengths).await?;
        Ok(existed)
    }

    /// Empties all open periods by changing their key prefixes. Returns the former size of the named one.
    pub(super) async fn clear(&mut self, period: Option<Period>) -> Result<u64, OperationError> {
        let removed = self.open_period(period)?.len;
        for series in self.header.state.series.iter_mut().filter(|series| series.open.len > 0) {
            (series.open.clears, series.open.len) = (series.open.clears.wrapping_add(1), 0);
        }
        self.commit(Batch::new().making_room()).await?;
        Ok(removed)
    }

    /// Deletes a page of the rows of cleared entries, or of periods that are no longer retained.
    pub(super) async fn cleanup(&self) -> Result<Cleaned> {
        let builds = Staged::all(self.rows).await?;
        for series in self.series() {
            let open = &series.open;
            let first_needed = self.first_needed(series)?;
            let expired = self.period_key(open.cycle, series.first)
                ..self.period_key(open.cycle, first_needed);
            // A replacement may have moved the entries in either direction.
            let (period, live) = (
                prefix_range(self.period_key(open.cycle, open.index)),
                prefix_range(self.entries_key(open)),
            );
            let first = self.entries_key(&Summary { clears: 0, ..*open });
            for range in [expired, first..live.start, live.end..period.end]
                .map(|it| staging::without(it, &builds))
                .concat()
            {
                let garbage = lifecycle::scan(range);
                let (batch, _) = self.rows.deletes(&garbage.limit(CLEANUP_ROWS_MAX)).await?;
                if !batch.is_empty() {
                    let removed = batch.len() as u64;
                    self.rows.write(batch.making_room()).await?;
                    return Ok(Cleaned { removed, more: true });
                }
            }
        }
        Ok(Cleaned::default())
    }

    /// Writes changed entries, if there are any, with the new sizes of the open periods.
    async fn commit_entries(&mut self, batch: Batch, lengths: Vec<u64>) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        for (series, len) in self.header.state.series.iter_mut().zip(lengths) {
            series.open.len = len;
        }
        self.commit(batch).await
    }
}

impl Standings<'_> {
    /// Applies one submission, whose columns are converted already.
    pub(super) async fn submit(
        &mut self,
        SubmitOptions { mode, ranks, .. }: SubmitOptions,
        Submission { member: OrderedBytes(member), score, data }: &Submission<OrderedBytes>,
        sequence: u64,
    ) -> Result<Submitted, OperationError> {
        let rules = self.rules;
        let stored = self.get(member).await?;
        let stored_key = stored.as_ref().map(|record| record.key.as_slice());
        let mut key = rules.encode(&self.combine(mode, stored_key, score)?)?;
        let mut reply = Submitted {
            is_changed: false,
            score: None,
            rank_before: None,
            rank: None,
            period: self.period(),
            other_periods: Vec::new(),
        };

        if let Some(stored) = &stored {
            reply.rank_before = Some(self.rank(&stored.key, ranks).await?);
            let order = key.as_slice().cmp(rules.score_of(&stored.key)?);
            if order.is_eq() || (mode == Mode::Best && order.is_gt()) {
                // The entry keeps its place. With `best`, the data belongs to the score that it came with.
                if let Some(data) =
                    data.as_ref().filter(|it| mode != Mode::Best && **it != stored.data)
                {
                    let record = Record { key: stored.key.clone(), data: data.clone() };
                    self.put(member, stored_key, record);
                    reply.is_changed = true;
                }
                let score = Some(rules.decode(&stored.key)?);
                return Ok(Submitted { score, rank: reply.rank_before, ..reply });
            }
        }

        rules.break_tie(&mut key, sequence);
        key.extend(member);
        if stored.is_none() && !self.admit(&key).await? {
            return Ok(reply);
        }
        let data = data.as_ref().or(stored.as_ref().map(|record| &record.data));
        let record = Record { key: key.clone(), data: data.cloned().unwrap_or_default() };
        self.put(member, stored_key, record);
        let (score, rank) = (Some(rules.decode(&key)?), Some(self.rank(&key, ranks).await?));
        Ok(Submitted { is_changed: true, score, rank, period: self.period(), ..reply })
    }

    /// Returns the columns that a submitted score would give the entry with this sort key, or a new entry.
    fn combine(
        &self,
        mode: Mode,
        stored: Option<&[u8]>,
        submitted: &[Number],
    ) -> Result<Vec<Number>, OperationError> {
        let columns = &self.rules.columns;
        let mut numbers = match stored {
            Some(key) => self.rules.decode(key)?,
            None => columns.iter().map(|column| column.zero()).collect(),
        };
        for ((number, submitted), column) in numbers.iter_mut().zip(submitted).zip(columns) {
            *number = match mode {
                Mode::Add => column.add(*number, *submitted)?,
                Mode::Set | Mode::Best => *submitted,
            };
        }
        Ok(numbers)
    }

    /// Returns whether a new entry gets within the size limit. If it displaces the last entry, removes that one.
    async fn admit(&mut self, key: &[u8]) -> Result<bool> {
        let len = self.ranking.len();
        if self.rules.limit.is_none_or(|limit| len < limit) {
            return Ok(true);
        }
        match self.ranking.select(len.saturating_sub(1)).await? {
            Some(last) if key < last.as_slice() => self.remove(&last).map(|()| true),
            _ => Ok(false),
        }
    }
}
