//! Queries on a league.

use std::ops::Bound;

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::{OperationError, Output};
use kvs_core::entity::within;
use kvs_core::{Result, Scan};
use serde::{Deserialize, Serialize};

use super::{Cohort, CohortEntry, CohortView, Cohorts, Results, Seat};
use crate::board::standings::Standings;
use crate::board::state::{Series, Summary};
use crate::board::winners::Placed;
use crate::board::{BoardRefusal, KEEP_MAX, Period, RankStyle};

/// The number of tier rows in a page. Each may need the table of a cohort.
const TIERS_PAGE: usize = 250;

/// A query on a league.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
#[doc(hidden)]
pub enum LeagueQuery {
    /// Returns a [`CohortView`], by default of the open period.
    Cohort { member: OrderedBytes },
    /// Returns a [`CohortView`] if the member has a seat, by default in the last closed period.
    Result { member: OrderedBytes },
    /// Returns [`Results`], by default of the last closed period.
    Results { cursor: u64, limit: u32 },
    /// Returns the next members that have a tier row, with their tiers in the period. That is 0 for a member whose tier follows from
    /// the readable periods. The last page is empty.
    Tiers { after: Option<OrderedBytes> },
    /// Returns the reply of `Describe`, and the [`LeagueHistory`](super::LeagueHistory).
    History,
}

impl Cohorts<'_> {
    pub(in crate::board) async fn query(
        mut self,
        period: Option<Period>,
        query: LeagueQuery,
    ) -> Result<Output, OperationError> {
        let (board, open) = (self.board, Period::from(self.series.open.kind));
        if let Some(period) = period.filter(|it| it.kind() != open.kind()) {
            return Err(
                BoardRefusal::unknown_period(period, format!("only {open} has cohorts")).into()
            );
        }
        // All-time has no earlier period.
        let or_ago = |n| {
            board.readable_period(period.or(Some(if open.is_relative() {
                open.ago(n)
            } else {
                open
            })))
        };
        Ok(match query {
            LeagueQuery::Cohort { member } => {
                Output::new(Some(self.view(&or_ago(0).await?, &member).await?))
            }
            LeagueQuery::Result { .. }
                if period.is_none() && self.series.open.index == self.series.first =>
            {
                Output::new(Some(None::<CohortView<OrderedBytes>>))
            }
            LeagueQuery::Result { member } => {
                let view = self.view(&or_ago(1).await?, &member).await?;
                Output::new(Some(view.rank.is_some().then_some(view)))
            }
            LeagueQuery::Results { cursor: 1.., .. } if period.unwrap_or(open).is_relative() => {
                return Err(BoardRefusal::invalid(
                    "a cursor needs the period's id from the first page, such as week:2026-W13",
                )
                .into());
            }
            LeagueQuery::Results { cursor, limit } => {
                Output::new(Some(self.results(&or_ago(1).await?, Seat(cursor), limit).await?))
            }
            LeagueQuery::Tiers { after } => {
                // The period may close during an export, whose tiers must still be those of that period.
                let series = Series { open: or_ago(0).await?, ..*self.series };
                let mut earlier = Cohorts::of(board)?;
                earlier.series = &series;
                Output::new(Some(earlier.tiers(after).await?))
            }
            LeagueQuery::History => {
                let info = board.info(KEEP_MAX).await?;
                Output::new(Some(((info.revisions.clone(), info), board.league_history().clone())))
            }
        })
    }

    async fn view(
        &mut self,
        period: &Summary,
        member: &OrderedBytes,
    ) -> Result<CohortView<OrderedBytes>> {
        let standings = Standings::new(self.board, period);
        let (tier, cohort) = match standings.get(&member.0).await?.and_then(|it| it.seat) {
            Some(seat) => (
                seat.tier(),
                Some(self.cohort(&standings, self.league_in(period).locate(seat).0, false).await?),
            ),
            None => (self.tier(&member.0).await?, None),
        };
        let own = cohort.iter().flat_map(|it| &it.entries).find(|it| it.member == *member);
        let (rank, movement) =
            (own.map(|it| it.rank), own.map(|it| it.movement).unwrap_or_default());
        Ok(CohortView {
            period: standings.period(),
            revision: period.revision,
            columns: standings.rules.column_names(),
            tier,
            rank,
            movement,
            cohort,
        })
    }

    async fn results(
        &self,
        period: &Summary,
        from: Seat,
        limit: u32,
    ) -> Result<Results<OrderedBytes>> {
        let (standings, mut cohorts) = (Standings::new(self.board, period), Vec::new());
        let league = self.league_in(period);
        let count = (limit / league.cohort.max(1)).max(1) as usize;
        let mut next = self.next_cohort(period, from).await?;
        while let Some(first) = next.filter(|_| cohorts.len() < count) {
            cohorts.push(self.cohort(&standings, first, true).await?);
            next = self.next_cohort(period, league.end_of(first)).await?;
        }
        Ok(Results {
            period: standings.period(),
            revision: period.revision,
            columns: standings.rules.column_names(),
            cohorts,
            next: next.map(|it| it.0),
        })
    }

    async fn cohort(
        &self,
        standings: &Standings<'_>,
        first: Seat,
        with_global_ranks: bool,
    ) -> Result<Cohort<OrderedBytes>> {
        let (places, mut entries) = (self.table(&standings.summary, first).await?, Vec::new());
        if self.board.header.state.has_data {
            standings.read_ahead_entries(places.iter().map(|place| &place.key)).await;
        }
        for (place, rank) in places.into_iter().zip(1..) {
            let member = standings.rules.split(&place.key)?.1;
            let record =
                if self.board.header.state.has_data { standings.get(member).await? } else { None };
            entries.push(CohortEntry {
                rank,
                global_rank: if with_global_ranks {
                    Some(standings.rank(&place.key, RankStyle::Position).await?)
                } else {
                    None
                },
                movement: place.movement,
                member: OrderedBytes(member.to_vec()),
                score: standings.rules.decode(&place.key)?,
                data: record.map(|it| it.data).unwrap_or_default(),
            });
        }
        let number = self.league_in(&standings.summary).cohort_number(first);
        Ok(Cohort { tier: first.tier(), number, entries })
    }

    /// Adds the best `count` places of the next cohort from the seat `from` on. Returns the seat after that cohort, if there was one.
    pub(in crate::board) async fn add_winners(
        &self,
        period: &Summary,
        from: Seat,
        count: usize,
        winners: &mut Vec<Placed>,
    ) -> Result<Option<Seat>> {
        let Some(first) = self.next_cohort(period, from).await?.filter(|_| count > 0) else {
            return Ok(None);
        };
        let league = self.league_in(period);
        let (tier, number) = (first.tier(), league.cohort_number(first));
        for (place, rank) in self.table(period, first).await?.into_iter().take(count).zip(1..) {
            let in_league = Some((tier, number, place.movement));
            winners.push(Placed { rank, key: place.key, in_league });
        }
        Ok(Some(league.end_of(first)))
    }

    async fn tiers(&mut self, after: Option<OrderedBytes>) -> Result<Vec<(OrderedBytes, u32)>> {
        let (prefix, mut tiers) = (self.board.tier_key(&[]), Vec::new());
        let start = after.map_or(Bound::Unbounded, |it| Bound::Excluded(it.0));
        let page = self
            .board
            .rows
            .scan(&Scan::range(within(&prefix, (start, Bound::Unbounded))).limit(TIERS_PAGE))
            .await?;
        let members: Vec<_> =
            page.rows().filter_map(|row| row.clustering.get(prefix.len()..)).collect();
        for member in members {
            tiers.push((
                OrderedBytes(member.to_vec()),
                self.exported_tier(member).await?.unwrap_or(0),
            ));
        }
        Ok(tiers)
    }

    /// Returns the member's tier, unless it follows from the readable periods.
    async fn exported_tier(&mut self, member: &[u8]) -> Result<Option<u32>> {
        let Some(row) = self.tier_row(member).await? else { return Ok(None) };
        let (first, open) = (self.board.first_retained(self.series), self.series.open.index);
        let is_placed = row.placed_in > first;
        // An entry of the open period may still be removed, and the placement must outlast that.
        let decides = |index| index >= first && !(is_placed && index == open);
        if self.last_seat(member, row).await?.is_some_and(|(period, _)| decides(period.index)) {
            return Ok(None);
        }
        Ok(Some(self.tier(member).await?).filter(|tier| *tier > 1 || is_placed))
    }
}
