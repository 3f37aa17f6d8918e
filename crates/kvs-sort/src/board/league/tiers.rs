//! The tiers of members, which outlast the periods that they played.

use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Result};
use serde::{Deserialize, Serialize};

use super::cohorts::Place;
use super::{Cohorts, Seat};
use crate::board::standings::Standings;
use crate::board::state::{Board, Summary};
use crate::board::{BoardRefusal, ENTRIES_MAX, KEEP_MAX, Movement};

/// The byte before the member in a tier row's key. It follows all kinds of periods.
pub(super) const TIERS: u8 = 0x10;

/// A member without such a row is in tier 1.
#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(from = "StoredTier", into = "StoredTier")]
pub(super) struct TierRow {
    /// The member's tier in the period `as_of`, unless a period with unapplied moves has its entry.
    pub(super) tier: u32,
    /// The index of a period. The member has no seat in a later one.
    pub(super) as_of: u32,
    /// Seats before the period with this index don't affect the tier, for example because the tier was set by hand.
    pub(super) placed_in: u32,
}

/// `placed_in` is the upper half of the first number, because the first format of the row lacks it.
type StoredTier = (u64, u32);

impl From<StoredTier> for TierRow {
    fn from((packed, as_of): StoredTier) -> Self {
        Self { tier: packed as u32, as_of, placed_in: (packed >> u32::BITS) as u32 }
    }
}

impl From<TierRow> for StoredTier {
    fn from(row: TierRow) -> Self {
        (u64::from(row.placed_in) << u32::BITS | u64::from(row.tier), row.as_of)
    }
}

impl TierRow {
    pub(super) fn new(tier: u32, as_of: u32) -> Self {
        Self { tier, as_of, placed_in: 0 }
    }

    pub(super) fn placed(tier: u32, index: u32) -> Self {
        Self { tier, as_of: index, placed_in: index }
    }
}

impl Board<'_> {
    pub(in crate::board) fn tier_key(&self, member: &[u8]) -> Vec<u8> {
        self.header.key_of(&[&[TIERS], member])
    }

    /// Puts members into tiers of the open period, and returns the tiers that they had. A member with a seat takes a new one.
    pub(in crate::board) async fn set_tiers(
        &mut self,
        tiers: Vec<(OrderedBytes, u32)>,
    ) -> Result<Vec<u32>, OperationError> {
        let (mut cohorts, mut before, mut batch) = (Cohorts::of(self)?, Vec::new(), Batch::new());
        let open = cohorts.series.open;
        let mut standings = Standings::new(self, &open);
        for (OrderedBytes(member), tier) in tiers {
            cohorts.check_tier(tier)?;
            let record = standings.get(&member).await?;
            let current = match record.as_ref().and_then(|it| it.seat) {
                Some(seat) => seat.tier(),
                None => cohorts.tier(&member).await?,
            };
            before.push(current);
            // After a rewind, the row may have a placement from a discarded period.
            if current != tier
                || cohorts.tier_row(&member).await?.is_some_and(|it| it.as_of > open.index)
            {
                cohorts.put_tier(&member, TierRow::placed(tier, open.index))?;
                if let Some(record) = record.filter(|_| current != tier) {
                    standings.move_to(&member, record, cohorts.take_seat(tier).await?);
                }
            }
        }
        cohorts.finish(&mut batch);
        standings.write_rows(&mut batch)?;
        if !batch.is_empty() {
            self.header.state.sequence += 1;
            self.commit(batch).await?;
        }
        Ok(before)
    }

    /// Applies a page of the moves of expired periods, so that those can be deleted. Returns whether there was such a period.
    pub(in crate::board) async fn apply_expired_moves(&mut self) -> Result<bool> {
        let Ok(mut cohorts) = Cohorts::of(self) else { return Ok(false) };
        let (end, (mut index, mut from), mut work) =
            (self.first_needed(cohorts.series)?, cohorts.unapplied(), 0);
        while index < end && work < ENTRIES_MAX {
            work += 1;
            if cohorts.has_tiers()
                && let Some(period) = self.stored_summary(cohorts.series, index).await?
                && let Some(first) = cohorts.next_cohort(&period, from).await?
            {
                for place in cohorts.table(&period, first).await? {
                    cohorts.apply_move(&period, place).await?;
                    work += 1;
                }
                from = cohorts.league_in(&period).end_of(first);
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

    /// Returns whether the league stores tier rows.
    fn has_tiers(&self) -> bool {
        self.latest.league.tiers > 1
    }

    /// Fails unless the open period has this tier.
    pub(super) fn check_tier(&self, tier: u32) -> Result<(), BoardRefusal> {
        let highest = self.league_in(&self.series.open).tiers;
        if (1..=highest).contains(&tier) {
            return Ok(());
        }
        Err(BoardRefusal::invalid(if (1..=self.latest.league.tiers).contains(&tier) {
            format!("the league has no tier {tier} until its next period")
        } else {
            format!("the league has no tier {tier}; use 1 to {highest}")
        }))
    }

    /// Returns how many tiers a member has lost by not playing in the period `first` or since.
    pub(super) fn tiers_lost_since(&self, first: u32) -> u32 {
        self.board.league_history().relegations(first..self.series.open.index, self.latest)
    }

    /// Returns the member's tier in the open period.
    pub(super) async fn tier(&mut self, member: &[u8]) -> Result<u32> {
        self.resolve(member, self.tier_row(member).await?).await
    }

    /// Like [`tier`](Self::tier), and records that the member takes a seat.
    pub(super) async fn enter_open_period(&mut self, member: &[u8]) -> Result<u32> {
        let (row, open) = (self.tier_row(member).await?, self.series.open.index);
        let tier = self.resolve(member, row).await?;
        // After a rewind, the row may name a discarded period.
        let placed_in = row.map_or(0, |it| it.placed_in.min(open));
        self.put_tier(member, TierRow { tier, as_of: open, placed_in })?;
        Ok(tier)
    }

    /// Applies the member's last move, and its inactivity since then, to its row.
    async fn resolve(&mut self, member: &[u8], row: Option<TierRow>) -> Result<u32> {
        let (Some(row), open) = (row, self.series.open) else { return Ok(1) };
        let (tier, as_of) = match self.last_seat(member, row).await? {
            Some((period, seat)) if period.index == open.index => (seat.tier(), open.index),
            Some((period, seat)) => {
                (seat.tier_after(self.final_move(&period, seat).await?), period.index + 1)
            }
            None => (row.tier, row.as_of),
        };
        let highest = self.league_in(&open).tiers;
        Ok(tier.min(highest).saturating_sub(self.tiers_lost_since(as_of)).max(1))
    }

    /// Returns the member's last seat, if that decides its tier.
    pub(super) async fn last_seat(
        &self,
        member: &[u8],
        row: TierRow,
    ) -> Result<Option<(Summary, Seat)>> {
        let newest = row.as_of.min(self.series.open.index);
        // The limit bounds the cost of a submit. The row's tier already includes the moves of older seats.
        let oldest = self.unapplied().0.max(row.placed_in).max(newest.saturating_sub(KEEP_MAX));
        // The first period has the entry, unless that was removed, cleared or discarded by a rewind.
        for index in (oldest..=newest).rev() {
            if let Some(period) = self.board.stored_summary(self.series, index).await?
                && let Some(seat) =
                    Standings::new(self.board, &period).get(member).await?.and_then(|it| it.seat)
            {
                return Ok(Some((period, seat)));
            }
        }
        Ok(None)
    }

    pub(super) async fn tier_row(&self, member: &[u8]) -> Result<Option<TierRow>> {
        if self.has_tiers() { self.get(&self.board.tier_key(member)).await } else { Ok(None) }
    }

    pub(super) fn put_tier(&mut self, member: &[u8], row: TierRow) -> Result<()> {
        if self.has_tiers() { self.put(self.board.tier_key(member), &row) } else { Ok(()) }
    }

    /// Makes the member's tier independent of its entry in a closed period, which has led to `tier`.
    pub(super) async fn detach(
        &mut self,
        member: &[u8],
        period: &Summary,
        tier: u32,
    ) -> Result<()> {
        let Some(row) = self.tier_row(member).await? else { return Ok(()) };
        let next = period.index + 1;
        let row = match self.last_seat(member, row).await? {
            Some((last, _)) if last.index == period.index => TierRow::placed(tier, next),
            _ => TierRow { placed_in: row.placed_in.max(next), ..row },
        };
        self.put_tier(member, row)
    }

    /// Updates the tier row of a member that has not played since `period`.
    async fn apply_move(
        &mut self,
        period: &Summary,
        Place { seat, key, movement }: Place,
    ) -> Result<()> {
        let (member, tier) = (self.board.rules().split(&key)?.1, seat.tier_after(movement));
        // Once the entry is gone, the row must show that the member wasn't inactive in the period.
        let needs_activity = self.rules_in(period).options.relegate_inactive;
        let may_change =
            tier == 1 || movement != Movement::Stay || period.rewinds > 0 || needs_activity;
        let row = if may_change { self.tier_row(member).await? } else { None };
        let Some(row) = row else { return Ok(()) };
        // After a rewind, the row may name a discarded period.
        let is_doubtful = period.rewinds > 0 || row.as_of > self.series.open.index;
        if row.as_of == period.index
            || is_doubtful
                && self
                    .last_seat(member, row)
                    .await?
                    .is_some_and(|(last, _)| last.index == period.index)
        {
            match tier {
                1 => self.delete(self.board.tier_key(member)),
                _ => self.put_tier(
                    member,
                    TierRow::new(tier, period.index + u32::from(needs_activity)),
                )?,
            }
        }
        Ok(())
    }
}
