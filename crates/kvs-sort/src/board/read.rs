//! Queries on one period.

use std::ops::{Bound, Range};

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Order, Result, prefix_end};

use super::standings::{Record, Standings};
use super::state::Board;
use super::{BoardRefusal, Direction, Entry, Number, Page, Period, Query, RankStyle};

/// Answers queries on the entries of one period.
pub(super) struct Reader<'a> {
    pub(super) standings: Standings<'a>,
    pub(super) ranks: RankStyle,
    /// Whether pages read each member's row for its data.
    pub(super) with_data: bool,
}

type Entries = Vec<Entry<OrderedBytes>>;

impl<'a> Reader<'a> {
    pub(super) async fn of(
        board: &'a Board<'_>,
        period: Option<Period>,
        ranks: RankStyle,
    ) -> Result<Self, OperationError> {
        let standings = Standings::new(board, &board.readable_period(period).await?);
        Ok(Self { standings, ranks, with_data: board.header.state.has_data })
    }

    pub(super) async fn run(&self, query: Query) -> Result<Page<OrderedBytes>, OperationError> {
        let len = self.standings.ranking.len();
        let (total, entries) = match query {
            Query::Page { rank, limit } => self.page(0..len, rank.saturating_sub(1), limit).await?,
            Query::Around { member, n, is_filled } => {
                (len, self.around(&member.0, n.into(), is_filled).await?)
            }
            Query::Among { members } => {
                let entries = self.among(members).await?;
                (entries.len() as u64, entries)
            }
            Query::Range { min, max, offset, limit } => {
                self.page(self.between(min, max).await?, offset, limit).await?
            }
            Query::TopPercent { percent, offset, limit } => {
                self.page(0..self.cutoff(percent).await?, offset, limit).await?
            }
        };
        let Standings { rules, summary, .. } = &self.standings;
        Ok(Page {
            period: self.standings.period(),
            columns: rules.column_names(),
            total,
            entries,
            revision: summary.revision,
        })
    }

    /// Returns the size of a selection of positions, and up to `limit` of its entries.
    async fn page(&self, selection: Range<u64>, offset: u64, limit: u32) -> Result<(u64, Entries)> {
        let total = selection.end.saturating_sub(selection.start);
        let start = selection.start.saturating_add(offset);
        let end = start.saturating_add(limit.into()).min(selection.end);
        let mut entries = Entries::new();
        if start >= end {
            return Ok((total, entries));
        }
        let Self { standings, ranks, with_data } = self;
        let keys = standings.ranking.page(start..end, Order::Ascending).await?;
        if *with_data {
            standings.read_ahead_entries(keys.iter()).await;
        }
        for (key, position) in keys.into_iter().zip(start + 1..) {
            let score = standings.rules.decode(&key)?;
            let rank = match (ranks, entries.last()) {
                (RankStyle::Shared, None) => standings.rank(&key, *ranks).await?,
                (RankStyle::Shared, Some(previous)) if previous.score == score => previous.rank,
                _ => position,
            };
            let member = standings.rules.split(&key)?.1;
            let record = if *with_data { standings.get(member).await? } else { None };
            let data = record.map(|record| record.data).unwrap_or_default();
            let list_rank = rank.saturating_sub(selection.start);
            entries.push(Entry { list_rank, ..self.entry(rank, member, score, data) });
        }
        Ok((total, entries))
    }

    async fn around(&self, member: &[u8], n: u64, is_filled: bool) -> Result<Entries> {
        let Some(record) = self.standings.get(member).await? else { return Ok(Vec::new()) };
        let ranking = &self.standings.ranking;
        let (position, len) = (ranking.rank(&record.key).await?, ranking.len());
        let (mut start, mut count) = (position.saturating_sub(n), 2 * n + 1);
        if is_filled {
            start = start.min(len.saturating_sub(count));
        } else {
            count = position - start + 1 + n;
        }
        Ok(self.page(0..len, start, u32::try_from(count).unwrap_or(u32::MAX)).await?.1)
    }

    async fn among(&self, mut members: Vec<OrderedBytes>) -> Result<Entries> {
        members.sort_unstable();
        members.dedup();
        self.standings.read_ahead(members.iter().map(|member| &*member.0)).await;
        let mut records = Vec::with_capacity(members.len());
        for member in &members {
            records.extend(self.standings.get(&member.0).await?);
        }
        records.sort_unstable_by(|one, other| one.key.cmp(&other.key));

        let rules = self.standings.rules;
        let mut entries = Entries::with_capacity(records.len());
        for (Record { key, data, .. }, position) in records.into_iter().zip(1..) {
            let rank = self.standings.rank(&key, self.ranks).await?;
            let tied = entries.last().filter(|previous| previous.rank == rank);
            let list_rank = tied.map_or(position, |previous| previous.list_rank);
            let entry = self.entry(rank, rules.split(&key)?.1, rules.decode(&key)?, data);
            entries.push(Entry { list_rank, ..entry });
        }
        Ok(entries)
    }

    fn entry(
        &self,
        rank: u64,
        member: &[u8],
        score: Vec<Number>,
        data: Vec<u8>,
    ) -> Entry<OrderedBytes> {
        let top_percent = 100.0 * rank as f64 / self.standings.ranking.len().max(rank) as f64;
        let member = OrderedBytes(member.to_vec());
        Entry { rank, list_rank: rank, top_percent, member, score, data }
    }

    /// Returns the positions of the entries between two scores.
    async fn between(
        &self,
        min: Bound<Vec<Number>>,
        max: Bound<Vec<Number>>,
    ) -> Result<Range<u64>, OperationError> {
        let rules = self.standings.rules;
        let (best, worst) = match rules.columns.first().map(|column| column.order) {
            Some(Direction::LowFirst) => (min, max),
            _ => (max, min),
        };
        let encode = |numbers: &[Number]| -> Result<_, OperationError> {
            Ok(rules.encode(&rules.convert(numbers, 1)?)?)
        };
        let ranking = &self.standings.ranking;
        let start = match best {
            Bound::Included(score) => ranking.count_before(&encode(&score)?).await?,
            Bound::Excluded(score) => self.count_through(&encode(&score)?).await?,
            Bound::Unbounded => 0,
        };
        let end = match worst {
            Bound::Included(score) => self.count_through(&encode(&score)?).await?,
            Bound::Excluded(score) => ranking.count_before(&encode(&score)?).await?,
            Bound::Unbounded => ranking.len(),
        };
        Ok(start..end)
    }

    /// Returns the number of entries in the top `percent`. Entries that share a rank are all in or all out.
    async fn cutoff(&self, percent: f64) -> Result<u64, OperationError> {
        if !(0.0..=100.0).contains(&percent) {
            let problem = format!("a percentage is between 0 and 100, not {percent:?}");
            return Err(BoardRefusal::invalid(problem).into());
        }
        let Standings { ranking, rules, .. } = &self.standings;
        // In millionths of a percent, so that a rounding error can't add an entry to, say, 1.1% of 3,000.
        let share = u128::from(ranking.len()) * (percent * 1e6).round() as u128;
        let count = u64::try_from(share.div_ceil(100_000_000)).unwrap_or(u64::MAX);
        if self.ranks == RankStyle::Shared
            && count > 0
            && let Some(last) = ranking.select(count - 1).await?
        {
            return Ok(self.count_through(rules.score_of(&last)?).await?);
        }
        Ok(count)
    }

    /// Counts the entries whose sort keys are before `prefix` or start with it.
    async fn count_through(&self, prefix: &[u8]) -> Result<u64> {
        match prefix_end(prefix) {
            Some(end) => self.standings.ranking.count_before(&end).await,
            None => Ok(self.standings.ranking.len()),
        }
    }
}
