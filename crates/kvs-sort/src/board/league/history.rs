//! The earlier rules of a league, which still hold for the periods that were played under them.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::rules::{LeagueRules, TIERS_MAX};
use crate::board::{BoardRefusal, KEEP_MAX, Rules};

/// The most eras in a history: one for each kept period, and those that [`LeagueHistory::prune`] leaves.
const ERAS_MAX: usize = 2 * (KEEP_MAX + TIERS_MAX) as usize;

/// A league's earlier rules. The board's [`Rules`] hold for all later periods.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeagueHistory {
    /// Oldest first.
    eras: Vec<Era>,
    /// The earlier rules that a declaration may still name.
    pub(in crate::board) declarable: Vec<LeagueRules>,
}

/// Consecutive periods with the same rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Era {
    /// The index of the last period.
    last: u32,
    rules: LeagueRules,
}

impl LeagueHistory {
    /// Returns whether the league was never altered.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(in crate::board) fn is_too_long(&self) -> bool {
        self.eras.len() + self.declarable.len() > ERAS_MAX
    }

    /// Returns the rules of a period, unless it has the latest ones.
    pub(in crate::board) fn at(&self, index: u32) -> Option<LeagueRules> {
        self.eras.get(self.eras.partition_point(|era| era.last < index)).map(|era| era.rules)
    }

    /// Records that the period `open` is the last one with the `current` rules.
    pub(in crate::board) fn change(&mut self, open: u32, current: LeagueRules, next: LeagueRules) {
        self.eras.retain(|era| era.last < open);
        if current != next {
            self.eras.push(Era { last: open, rules: current });
        }
    }

    /// Makes the latest rules start no later than after the period `open`.
    pub(in crate::board) fn end_at(&mut self, open: u32) {
        self.eras.truncate(self.eras.partition_point(|era| era.last < open) + 1);
        self.eras.iter_mut().for_each(|era| era.last = era.last.min(open));
    }

    /// Counts those of `periods` whose closing relegates inactive members.
    pub(super) fn relegations(&self, mut periods: Range<u32>, latest: LeagueRules) -> u32 {
        let mut count = 0;
        for Era { last, rules } in self.eras.iter().chain([&Era { last: u32::MAX, rules: latest }])
        {
            let end = last.saturating_add(1).min(periods.end).max(periods.start);
            if rules.options.relegate_inactive {
                count += end - periods.start;
            }
            periods.start = end;
        }
        count
    }

    /// Shortens the history of the deleted periods before `first`. All that still matters is how far a member has fallen in them.
    pub(in crate::board) fn prune(&mut self, first: u32, latest: LeagueRules) {
        let is_forgotten =
            |era: &Era| self.relegations(era.last.saturating_add(1)..first, latest) >= TIERS_MAX;
        let forgotten = self.eras.partition_point(is_forgotten);
        self.eras.drain(..forgotten);
        self.eras.dedup_by(|later, earlier| {
            let is_redundant = earlier.last < first
                && earlier.rules.options.relegate_inactive == later.rules.options.relegate_inactive;
            if is_redundant {
                *earlier = *later;
            }
            is_redundant
        });
    }

    /// Validates the history of a copy, whose board has these rules.
    pub(super) fn normalized(mut self, latest: &Rules) -> Result<Self, BoardRefusal> {
        let leagues = self.eras.iter().map(|era| era.rules.league).chain(latest.league_rules());
        if self.is_too_long()
            || !self.eras.is_sorted_by(|one, next| one.last < next.last)
            || !leagues.is_sorted_by_key(|league| league.tiers)
        {
            return Err(BoardRefusal::invalid("the history of the league's rules is invalid"));
        }
        for era in &mut self.eras {
            era.rules.options = era.rules.apply_to(latest.clone()).normalized()?.league_options();
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::board::{League, LeagueOptions};

    #[test]
    fn a_pruned_history_stays_short_and_relegates_as_far() {
        let rules = |index: u32| LeagueRules {
            league: League::new(2 + index % 7),
            options: LeagueOptions {
                relegate_inactive: index.is_multiple_of(3),
                promote_min: None,
            },
        };
        let (mut history, open) = (LeagueHistory::default(), 1_000);
        for index in 0..open {
            history.change(index, rules(index), rules(index + 1));
            history.prune(index.saturating_sub(10), rules(index + 1));
        }
        assert!(history.eras.len() < 2 * TIERS_MAX as usize + 15, "{}", history.eras.len());
        assert!((open - 10..open).all(|index| history.at(index) == Some(rules(index))));
        for start in 0..=open {
            let expected = (start..open).filter(|index| index.is_multiple_of(3)).count() as u32;
            let found = history.relegations(start..open, rules(open));
            assert_eq!(found.min(TIERS_MAX), expected.min(TIERS_MAX), "from {start}");
        }
    }
}
