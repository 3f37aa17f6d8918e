//! The tiers of members, which outlast the periods that they played.

use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use super::cohorts::Place;
use super::{Cohorts, Seat};
use crate::board::standings::Standings;
use crate::board::state::{Board, Summary};
use crate::board::{ENTRIES_MAX, Movement};

/// The byte before the member in a tier row's key. It follows all kinds of periods.
const TIERS: u8 = 0x10;

/// A member without such a row is in tier 1.
#[derive(Serialize, Deserialize)]
pub(super) struct TierRow {
    /// The member's tier, unless a period with unapplied moves has its entry.
    tier: u32,
    /// The index of the last period in which it was seated.
    pub(super) seated_in: u32,
}

impl Board<'_> {
    pub(in crate::board) fn tier_key(&self, member: &[u8]) -> Vec<u8> {
        self.header.key_of(&[&[TIERS], member])
    }

    /// Applies a page of the moves of expired periods, so that those can be deleted. Returns whether there was such a period.
    pub(in crate::board) async fn apply_expired_moves(&mut self) -> Result<bool> {
        let Ok(mut cohorts) = Cohorts::of(self) else { return Ok(false) };
        let (end, (mut index, mut from), mut work) =
            (self.first_needed(cohorts.series)?, cohorts.unapplied(), 0);
        while index < end && work < ENTRIES_MAX {
            work += 1;
            if cohorts.league.tiers > 1
                && let Some(period) = self.stored_summary(cohorts.series, index).await?
                && let Some(first) = cohorts.next_cohort(&period, from).await?
            {
                for place in cohorts.table(&period, first).await? {
                    cohorts.apply_move(&period, place).await?;
                    work += 1;
                }
                from = cohorts.league.end_of(first);
            } else {
                (index, from) = (index + 1, Seat::default());
            }
        }
        if work > 0 {
            let mut batch = Batch::new();
            cohorts.finish(&mut batch);
            self.extension_mut().unapplied = (index, from);
            self.commit(batch.making_room()).await?;
        }
        Ok(work > 0)
    }
}

impl Cohorts<'_> {
    fn unapplied(&self) -> (u32, Seat) {
        self.board.extension().unapplied.max((self.series.first, Seat::default()))
    }

    /// Returns the member's tier in the open period.
    pub(super) async fn tier(&mut self, member: &[u8]) -> Result<u32> {
        Ok(match self.last_seat(member).await? {
            Ok((period, seat)) if period.index == self.series.open.index => seat.tier(),
            Ok((period, seat)) => seat.tier_after(self.final_move(&period, seat).await?),
            Err(tier) => tier,
        })
    }

    /// Returns the member's last seat in a period with unapplied moves, or else its tier.
    pub(super) async fn last_seat(&self, member: &[u8]) -> Result<Result<(Summary, Seat), u32>> {
        let Some(row) = self.tier_row(member).await? else { return Ok(Err(1)) };
        // The first period has the entry, unless that was removed, cleared or discarded by a rewind.
        for index in (self.unapplied().0..=row.seated_in.min(self.series.open.index)).rev() {
            if let Some(period) = self.board.stored_summary(self.series, index).await?
                && let Some(seat) =
                    Standings::new(self.board, &period).get(member).await?.and_then(|it| it.seat)
            {
                return Ok(Ok((period, seat)));
            }
        }
        Ok(Err(row.tier))
    }

    pub(super) async fn tier_row(&self, member: &[u8]) -> Result<Option<TierRow>> {
        if self.league.tiers == 1 { Ok(None) } else { self.get(&self.board.tier_key(member)).await }
    }

    pub(super) fn put_tier(&mut self, member: &[u8], tier: u32, seated_in: u32) -> Result<()> {
        if self.league.tiers == 1 {
            Ok(())
        } else {
            self.put(self.board.tier_key(member), &TierRow { tier, seated_in })
        }
    }

    /// Updates the tier row of a member that has not played since `period`.
    async fn apply_move(
        &mut self,
        period: &Summary,
        Place { seat, key, movement }: Place,
    ) -> Result<()> {
        let (member, tier) = (self.board.rules().split(&key)?.1, seat.tier_after(movement));
        let may_change = tier == 1 || movement != Movement::Stay || period.rewinds > 0;
        let row = if may_change { self.tier_row(member).await? } else { None };
        // After a rewind, the row may name a discarded period.
        if let Some(row) = row
            && (row.seated_in == period.index
                || period.rewinds > 0
                    && self
                        .last_seat(member)
                        .await?
                        .is_ok_and(|(last, _)| last.index == period.index))
        {
            match tier {
                1 => self.delete(self.board.tier_key(member)),
                _ => self.put_tier(member, tier, period.index)?,
            }
        }
        Ok(())
    }
}
