//! Restores seats, moves and tiers from an export.

use kvs_core::Batch;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use serde::{Deserialize, Serialize};

use super::cohorts::set_move;
use super::rules::NUMBER_BITS;
use super::tiers::TierRow;
use super::{Cohorts, League, LeagueHistory, Seat};
use crate::board::standings::Standings;
use crate::board::state::Board;
use crate::board::{BoardRefusal, Movement, Period};

/// An entry's place in a league, as [`Results`](super::Results) give it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    /// The cohort's tier.
    pub tier: u32,
    /// The cohort's number.
    pub cohort: u64,
    /// The rank within the cohort.
    pub rank: u32,
    /// `None` if the period was open.
    pub movement: Option<Movement>,
}

impl Placement {
    fn seat(self, league: League) -> Option<Seat> {
        let Self { tier, cohort, rank, movement } = self;
        let offset = rank.checked_sub(1).filter(|it| *it < league.cohort)?;
        let first = cohort.checked_sub(1)?.checked_mul(league.cohort.into())?;
        // Half of the numbers stay free for new members.
        let seat =
            (first < 1 << (NUMBER_BITS - 1)).then(|| Seat::new(tier, first + u64::from(offset)))?;
        let tiers = [tier, seat.tier_after(movement.unwrap_or_default())];
        tiers.iter().all(|it| (1..=league.tiers).contains(it)).then_some(seat)
    }

    pub(in crate::board) fn next_tier(self) -> u32 {
        Seat::new(self.tier, 0).tier_after(self.movement.unwrap_or_default())
    }
}

impl Board<'_> {
    /// Gives an unused league the earlier rules of its original.
    pub(in crate::board) async fn restore_history(
        &mut self,
        history: LeagueHistory,
    ) -> Result<(), OperationError> {
        let open = Cohorts::of(self)?.series.open.index;
        if self.header.state.sequence > 0 {
            let problem = "the league is in use, and lacks the earlier rules of the export; restore into a new board";
            return if self.league_history().is_empty() {
                Err(BoardRefusal::invalid(problem).into())
            } else {
                Ok(())
            };
        }
        let mut history = history.normalized(self.rules())?;
        history.end_at(open);
        *self.league_history_mut() = history;
        Ok(self.commit(Batch::new()).await?)
    }
}

impl Cohorts<'_> {
    /// Gives the member that `standings` has just received the seat of its placement, unless it has a seat.
    pub(in crate::board) async fn restore(
        &mut self,
        standings: &mut Standings<'_>,
        placement: Placement,
    ) -> Result<(), OperationError> {
        let Some(member) = standings.unseated.pop() else { return Ok(()) };
        let (period, Placement { tier, cohort, rank, movement }) = (standings.summary, placement);
        let refused = |problem| {
            BoardRefusal::invalid(format!(
                "rank {rank} of cohort {cohort} in tier {tier} {problem}"
            ))
        };
        let league = self.league_in(&period);
        let seat = placement.seat(league).ok_or_else(|| refused("doesn't fit the league"))?;
        let key = self.taken_key(&period, tier);
        if seat.number() >= self.get::<u64>(&key).await?.unwrap_or(0) {
            self.put(key, &(seat.number() + 1))?;
        } else if standings.changed_seats().contains(&seat)
            || !self.seats(&period, seat..Seat(seat.0 + 1), 1).await?.is_empty()
        {
            return Err(refused("is taken; restore into a new board").into());
        }
        standings.seat(&member, seat);
        if let Some(movement) = movement.filter(|_| standings.period().is_closed) {
            let (first, offset) = league.locate(seat);
            let key = self.moves_key(&period, first);
            let mut moves = self.get(&key).await?.unwrap_or_default();
            set_move(&mut moves, offset, movement);
            self.put(key, &moves)?;
        }
        if self.tier_row(&member).await?.is_none_or(|row| row.as_of < period.index) {
            self.put_tier(&member, TierRow::new(tier, period.index))?;
        }
        Ok(())
    }

    /// Sets the tiers of members that the league doesn't know, as they were `after` an expired period, or as they are now.
    pub(in crate::board) async fn restore_tiers(
        self,
        after: Option<Period>,
        tiers: Vec<(OrderedBytes, u32)>,
    ) -> Result<(), OperationError> {
        let open = self.series.open.index;
        let as_of = after.and_then(|it| it.index(open)?.checked_add(1)).unwrap_or(open);
        // With 0, a lookup needn't search any period for a seat.
        let as_of = if self.tiers_lost_since(0) == 0 { 0 } else { as_of };
        self.restore_rows(tiers, |row, tier| row.is_none().then(|| TierRow::new(tier, as_of))).await
    }

    /// Sets the tiers that members had in `period`, unless the league has newer ones.
    pub(in crate::board) async fn restore_tiers_in(
        self,
        period: Period,
        tiers: Vec<(OrderedBytes, u32)>,
    ) -> Result<(), OperationError> {
        let index = self.board.locate(Some(period))?.1.min(self.series.open.index);
        self.restore_rows(tiers, |row, tier| {
            let is_newest =
                row.is_none_or(|it| it.as_of < index || (it.as_of, it.tier) == (index, tier));
            is_newest.then(|| TierRow::placed(tier, index))
        })
        .await
    }

    async fn restore_rows(
        mut self,
        tiers: Vec<(OrderedBytes, u32)>,
        restored: impl Fn(Option<TierRow>, u32) -> Option<TierRow>,
    ) -> Result<(), OperationError> {
        for (OrderedBytes(member), tier) in tiers {
            self.check_tier(tier)?;
            if let Some(row) = restored(self.tier_row(&member).await?, tier) {
                self.put_tier(&member, row)?;
            }
        }
        let (board, mut batch) = (self.board, Batch::new());
        self.finish(&mut batch);
        Ok(board.commit(batch).await?)
    }
}
