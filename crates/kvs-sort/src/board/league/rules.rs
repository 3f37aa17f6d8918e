//! The rules of a league, and the numbering of its seats.

use std::fmt;

use kvs_core::{DbaError, Result};
use serde::{Deserialize, Serialize};

use crate::board::{Movement, Number, Rules};

const SIZE_MAX: u32 = 1_000;
pub(super) const TIERS_MAX: u32 = 100;
/// The width of a seat's number within its tier.
pub(super) const NUMBER_BITS: u32 = 40;

/// The cohorts and tiers of a board.
///
/// ```
/// use kvs_sort::board::{Cycle, League, Rules};
///
/// let rules = Rules::default().periods([Cycle::Weekly]).league(League::new(30).tiers(10).promote(7).relegate(5));
/// assert_eq!(rules.league_rules().map(|league| league.cohort), Some(30));
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct League {
    /// The number of seats in a cohort, 2 to 1,000.
    pub cohort: u32,
    /// The number of tiers, 1 to 100. New members start in tier 1, the lowest.
    pub tiers: u32,
    /// How many of a cohort's best places move up.
    pub promote: u32,
    /// How many of its last places move down. Empty seats take the last places.
    pub relegate: u32,
}

impl League {
    /// Returns a league with one tier, and cohorts of this size.
    pub fn new(cohort: u32) -> Self {
        Self { cohort, tiers: 1, promote: 0, relegate: 0 }
    }

    /// Sets the number of tiers.
    #[must_use]
    pub fn tiers(self, tiers: u32) -> Self {
        Self { tiers, ..self }
    }

    /// Sets how many places move up.
    #[must_use]
    pub fn promote(self, promote: u32) -> Self {
        Self { promote, ..self }
    }

    /// Sets how many places move down.
    #[must_use]
    pub fn relegate(self, relegate: u32) -> Self {
        Self { relegate, ..self }
    }

    pub(in crate::board) fn problem(self, rules: &Rules) -> Option<String> {
        let Self { cohort, tiers, promote, relegate } = self;
        let moves = promote.saturating_add(relegate);
        Some(if !(2..=SIZE_MAX).contains(&cohort) {
            format!("a cohort has 2 to {SIZE_MAX} seats, not {cohort}")
        } else if !(1..=TIERS_MAX).contains(&tiers) {
            format!("a league has 1 to {TIERS_MAX} tiers, not {tiers}")
        } else if moves > cohort {
            format!(
                "{promote} promotions and {relegate} relegations exceed the {cohort} seats of a cohort"
            )
        } else if tiers == 1 && (moves > 0 || !rules.league_options().is_default()) {
            "promotion and relegation need at least 2 tiers".to_owned()
        } else if tiers > 1 && (promote == 0 || !rules.has_closings()) {
            "tiers need at least 1 promotion, and a period that closes".to_owned()
        } else if rules.limit.is_some() {
            "a board with cohorts can't have a size limit".to_owned()
        } else if rules.keep == 0 && rules.has_closings() {
            "a board with cohorts must keep at least 1 closed period, for its results".to_owned()
        } else {
            return None;
        })
    }

    /// Returns where a place leads. The best place is 1.
    pub(super) fn movement(self, tier: u32, place: u32, meets_minimum: bool) -> Movement {
        if meets_minimum && place <= self.promote && tier < self.tiers {
            Movement::Up
        } else if place > self.cohort.saturating_sub(self.relegate) && tier > 1 {
            Movement::Down
        } else {
            Movement::Stay
        }
    }

    /// Returns the first seat of the cohort that `seat` is in, and the offset of `seat` from there.
    pub(super) fn locate(self, seat: Seat) -> (Seat, usize) {
        let offset = seat.number() % u64::from(self.cohort.max(1));
        (Seat(seat.0 - offset), offset as usize)
    }

    /// Returns the number of the cohort that `seat` is in, from 1 in each tier.
    pub(super) fn cohort_number(self, seat: Seat) -> u64 {
        seat.number() / u64::from(self.cohort.max(1)) + 1
    }

    /// Returns the first seat after the cohort that starts at `first`.
    pub(super) fn end_of(self, first: Seat) -> Seat {
        Seat(first.0.saturating_add(self.cohort.into()))
    }
}

impl fmt::Display for League {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { cohort, tiers, promote, relegate } = self;
        write!(f, "cohort {cohort}, tiers {tiers}, promote {promote}, relegate {relegate}")
    }
}

/// What a league demands of its members, besides their places.
///
/// ```
/// use kvs_sort::board::{Cycle, League, Rules};
///
/// let rules = Rules::default().periods([Cycle::Weekly]).league(League::new(30).tiers(10).promote(7));
/// let rules = rules.relegate_inactive(true).promote_min(100);
/// assert_eq!(rules.league_options().promote_min, Some(100.into()));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeagueOptions {
    /// Whether a member falls one tier for each period that closes without its entry.
    pub relegate_inactive: bool,
    /// The worst value of the first column that can earn a promotion. For a low-first column, that is the highest.
    pub promote_min: Option<Number>,
}

/// A board refuses a minimum that is NaN.
impl Eq for LeagueOptions {}

impl LeagueOptions {
    pub(in crate::board) fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// The part of a board's rules that may change from one period to the next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::board) struct LeagueRules {
    pub(in crate::board) league: League,
    pub(in crate::board) options: LeagueOptions,
}

impl LeagueRules {
    pub(in crate::board) fn of(rules: &Rules) -> Option<Self> {
        Some(Self { league: rules.league_rules()?, options: rules.league_options() })
    }

    pub(in crate::board) fn apply_to(self, mut rules: Rules) -> Rules {
        rules.league_options = self.options;
        rules.league(self.league)
    }
}

/// A tier, and a running number within it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::board) struct Seat(pub(super) u64);

impl Seat {
    pub(super) fn new(tier: u32, number: u64) -> Self {
        Self(u64::from(tier) << NUMBER_BITS | number)
    }

    pub(super) fn tier(self) -> u32 {
        (self.0 >> NUMBER_BITS) as u32
    }

    pub(super) fn number(self) -> u64 {
        self.0 % (1 << NUMBER_BITS)
    }

    pub(super) fn tier_after(self, movement: Movement) -> u32 {
        match movement {
            Movement::Stay => self.tier(),
            Movement::Up => self.tier() + 1,
            Movement::Down => self.tier().saturating_sub(1),
        }
    }

    pub(in crate::board) fn to_be_bytes(self) -> [u8; 8] {
        self.0.to_be_bytes()
    }

    /// Consumes the seat at the start of `bytes`.
    pub(in crate::board) fn take(bytes: &mut &[u8]) -> Result<Self> {
        let (seat, rest) = bytes
            .split_first_chunk()
            .ok_or_else(|| DbaError::decode("board entry", "it has no seat"))?;
        *bytes = rest;
        Ok(Self(u64::from_be_bytes(*seat)))
    }
}
