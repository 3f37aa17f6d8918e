//! Restores seats, moves and tiers from an export.

use kvs_core::Batch;
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use serde::{Deserialize, Serialize};

use super::cohorts::set_move;
use super::rules::NUMBER_BITS;
use super::{Cohorts, Seat};
use crate::board::standings::Standings;
use crate::board::{BoardRefusal, Movement};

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
    pub(in crate::board) fn next_tier(self) -> u32 {
        Seat::new(self.tier, 0).tier_after(self.movement.unwrap_or_default())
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
        let seat = self.seat_of(placement).ok_or_else(|| refused("doesn't fit the league"))?;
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
            let (first, offset) = self.league.locate(seat);
            let key = self.moves_key(&period, first);
            let mut moves = self.get(&key).await?.unwrap_or_default();
            set_move(&mut moves, offset, movement);
            self.put(key, &moves)?;
        }
        if self.tier_row(&member).await?.is_none_or(|row| row.seated_in < period.index) {
            self.put_tier(&member, tier, period.index)?;
        }
        Ok(())
    }

    fn seat_of(&self, Placement { tier, cohort, rank, movement }: Placement) -> Option<Seat> {
        let offset = rank.checked_sub(1).filter(|it| *it < self.league.cohort)?;
        let first = cohort.checked_sub(1)?.checked_mul(self.league.cohort.into())?;
        // Half of the numbers stay free for new members.
        let seat =
            (first < 1 << (NUMBER_BITS - 1)).then(|| Seat::new(tier, first + u64::from(offset)))?;
        let tiers = [tier, seat.tier_after(movement.unwrap_or_default())];
        tiers.iter().all(|it| (1..=self.league.tiers).contains(it)).then_some(seat)
    }

    /// Sets the tiers of members that the league doesn't know.
    pub(in crate::board) async fn restore_tiers(
        mut self,
        tiers: Vec<(OrderedBytes, u32)>,
    ) -> Result<(), OperationError> {
        for (OrderedBytes(member), tier) in tiers {
            if !(1..=self.league.tiers).contains(&tier) {
                return Err(BoardRefusal::invalid(format!("the league has no tier {tier}")).into());
            }
            if self.tier_row(&member).await?.is_none() {
                self.put_tier(&member, tier, 0)?;
            }
        }
        let (board, mut batch) = (self.board, Batch::new());
        self.finish(&mut batch);
        Ok(board.commit(batch).await?)
    }
}
