//! Submitting and removing entries.

use kvs_core::codec::ordered::OrderedBytes;

use kvs_core::entity::operation::OperationError;

use kvs_core::limits::at_most;
use kvs_core::{Batch, DbaError, Result};

use super::standings::{Record, Standings};
use super::state::{Board, Summary};
use super::{Mode, Number, Period, RankStyle, Submission, Submitted, UPDATES_MAX, Updated};

/// The arguments of a submit that apply to all of its members.
#[derive(Clone, Copy)]
pub(super) struct SubmitOptions {
    pub(super) mode: Mode,
    /// `None` leaves the ranks and the score out of the reply.
    pub(super) ranks: Option<RankStyle>,
    /// Whether a score may omit trailing columns, which then keep their values.
    pub(super) is_partial: bool,
    /// Whether the reply has the data that a new score has displaced.
    pub(super) with_displaced: bool,
}

impl SubmitOptions {
    pub(super) fn ranked(mode: Mode, ranks: RankStyle) -> Self {
        Self { ranks: Some(ranks), ..Self::unranked(mode) }
    }

    pub(super) fn unranked(mode: Mode) -> Self {
        Self { mode, ranks: None, is_partial: false, with_displaced: false }
    }
}

/// A period after a submit, and the result of each submission there.
type Applied = (Summary, Vec<Submitted>);

impl Board<'_> {
    /// Applies the submissions to all open periods. Each reply leads with `period`.
    pub(super) async fn submit(
        &mut self,
        period: Option<Period>,
        options: SubmitOptions,
        submissions: Vec<Submission<OrderedBytes>>,
    ) -> Result<Vec<Submitted>, OperationError> {
        let (named, mut periods) = (self.open_period(period)?, self.open_periods());
        periods.sort_by_key(|it| it.kind != named.kind);
        let mut results = self
            .apply(periods, options, submissions, false)
            .await?
            .into_iter()
            .map(|(_, results)| results);
        let mut replies = results.next().unwrap_or_default();
        for others in results {
            replies
                .iter_mut()
                .zip(others)
                .for_each(|(reply, other)| reply.other_periods.push(other));
        }
        Ok(replies)
    }

    /// Applies the submissions to `periods` without computing ranks.
    pub(super) async fn update(
        &mut self,
        periods: Vec<Summary>,
        mode: Mode,
        submissions: Vec<Submission<OrderedBytes>>,
        is_correction: bool,
    ) -> Result<Updated, OperationError> {
        let mut reply = Updated { changed: vec![false; submissions.len()], periods: Vec::new() };
        for (period, results) in
            self.apply(periods, SubmitOptions::unranked(mode), submissions, is_correction).await?
        {
            reply.periods.push((self.describe(&period), period.revision));
            reply
                .changed
                .iter_mut()
                .zip(results)
                .for_each(|(any, result)| *any |= result.is_changed);
        }
        Ok(reply)
    }

    pub(super) fn open_periods(&self) -> Vec<Summary> {
        self.series().iter().map(|series| series.open).collect()
    }

    /// Applies the submissions to `periods`, one after another, in one batch.
    async fn apply(
        &mut self,
        periods: Vec<Summary>,
        options: SubmitOptions,
        mut submissions: Vec<Submission<OrderedBytes>>,
        is_correction: bool,
    ) -> Result<Vec<Applied>, OperationError> {
        check_updates(submissions.len(), periods.len())?;
        let required = if options.is_partial { 1 } else { self.rules().columns.len() };
        for submission in &mut submissions {
            submission.score = self.rules().convert(&submission.score, required)?;
        }

        let (mut batch, mut applied) = (Batch::new(), Vec::with_capacity(periods.len()));
        for mut period in periods {
            let mut standings = Standings::new(self, &period);
            standings.read_ahead(submissions.iter().map(|it| &*it.member.0)).await;
            let mut results = Vec::with_capacity(submissions.len());
            for (submission, sequence) in submissions.iter().zip(self.header.state.sequence + 1..) {
                results.push(standings.submit(options, submission, sequence).await?);
            }
            if standings.is_changed() {
                period = self.finish(standings, &mut batch).await?;
                period.revision = period.revision.saturating_add(is_correction.into());
                self.put_summary(period, &mut batch)?;
            }
            applied.push((period, results));
        }

        if !batch.is_empty() {
            let state = &mut self.header.state;
            state.sequence += submissions.len() as u64;
            state.has_data |=
                submissions.iter().flat_map(|it| &it.data).any(|data| !data.is_empty());
            self.rows.write(self.header.add_to(batch)?.keeping_due_time()).await?;
        }
        Ok(applied)
    }

    /// Removes a member from all open periods. Returns whether any of them had it.
    pub(super) async fn remove(
        &mut self,
        period: Option<Period>,
        member: &[u8],
    ) -> Result<bool, OperationError> {
        self.open_period(period)?;
        let mut batch = Batch::new();
        for period in self.open_periods() {
            self.remove_from(period, member, &mut batch).await?;
        }
        let existed = !batch.is_empty();
        if existed {
            self.commit(batch.making_room()).await?;
        }
        Ok(existed)
    }

    /// If `period` has the member, adds its removal to `batch`, updates the summary and returns it.
    pub(super) async fn remove_from(
        &mut self,
        period: Summary,
        member: &[u8],
        batch: &mut Batch,
    ) -> Result<Option<Summary>, OperationError> {
        let mut standings = Standings::new(self, &period);
        let Some(record) = standings.get(member).await? else { return Ok(None) };
        standings.remove(&record.key, record.seat)?;
        let period = self.finish(standings, batch).await?;
        self.put_summary(period, batch)?;
        Ok(Some(period))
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
}

pub(super) fn check_updates(members: usize, periods: usize) -> Result<(), DbaError> {
    Ok(at_most(
        "members times periods in a submit",
        members.max(1).saturating_mul(periods),
        UPDATES_MAX,
    )?)
}

impl Standings<'_> {
    /// Applies one submission, whose columns are converted already.
    pub(super) async fn submit(
        &mut self,
        SubmitOptions { mode, ranks, with_displaced, .. }: SubmitOptions,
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
            displaced: None,
            keep_displaced: false,
        };

        if let Some(stored) = &stored {
            if let Some(ranks) = ranks {
                reply.rank_before = Some(self.rank(&stored.key, ranks).await?);
            }
            let order = key.as_slice().cmp(rules.score_of(&stored.key)?);
            if order.is_eq() || (mode == Mode::Best && order.is_gt()) {
                // The entry keeps its place. With `best`, the data belongs to the score that it came with.
                if let Some(data) =
                    data.as_ref().filter(|it| mode != Mode::Best && **it != stored.data)
                {
                    let record =
                        Record { key: stored.key.clone(), data: data.clone(), seat: stored.seat };
                    self.put(member, stored_key, record);
                    reply.is_changed = true;
                }
                let score = ranks.map(|_| rules.decode(&stored.key)).transpose()?;
                return Ok(Submitted { score, rank: reply.rank_before, ..reply });
            }
        }

        rules.break_tie(&mut key, sequence);
        key.extend(member);
        if stored.is_none() && !self.admit(&key).await? {
            return Ok(reply);
        }
        let data = data.as_ref().or(stored.as_ref().map(|record| &record.data));
        let record = Record {
            key: key.clone(),
            data: data.cloned().unwrap_or_default(),
            seat: stored.as_ref().and_then(|it| it.seat),
        };
        if with_displaced {
            let before = stored.as_ref().map(|it| &it.data);
            reply.displaced = before.filter(|it| !it.is_empty() && **it != record.data).cloned();
        }
        self.put(member, stored_key, record);
        if let Some(ranks) = ranks {
            (reply.score, reply.rank) =
                (Some(rules.decode(&key)?), Some(self.rank(&key, ranks).await?));
        }
        Ok(Submitted { is_changed: true, period: self.period(), ..reply })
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
            Some(last) if key < last.as_slice() => self.remove(&last, None).map(|()| true),
            _ => Ok(false),
        }
    }
}
