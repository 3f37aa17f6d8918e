//! The options that declare a board.

use kvs::board::{Column, League, PeriodKind, Rules, Start, Ties};
use kvs::internal::LeagueChange;

/// The rules that a user has given. The others have their defaults.
#[derive(Default)]
pub struct Declaration {
    pub columns: Vec<Column>,
    pub ties: Option<Ties>,
    pub periods: Vec<PeriodKind>,
    pub zone: Option<String>,
    pub start: Option<Start>,
    pub keep: Option<u32>,
    pub limit: Option<u64>,
    pub closings: Option<String>,
    pub winners: Option<u32>,
    pub league: LeagueChange,
}

impl Declaration {
    /// Returns the rules, which the board validates.
    pub fn into_rules(self) -> Result<Rules, &'static str> {
        let mut rules = Rules::new(self.columns)
            .ties(self.ties.unwrap_or_default())
            .start(self.start.unwrap_or_default())
            .winners(self.winners.unwrap_or(0));
        if !self.periods.is_empty() {
            rules = rules.period_kinds(self.periods);
        }
        rules.zone = self.zone.unwrap_or(rules.zone);
        rules.keep = self.keep.unwrap_or(rules.keep);
        rules.limit = self.limit;
        if let Some(feed) = self.closings {
            rules = rules.closings(feed);
        }
        let LeagueChange { cohort, tiers, promote, relegate, relegate_inactive, promote_min } =
            self.league;
        rules = rules.relegate_inactive(relegate_inactive.unwrap_or_default());
        if let Some(score) = promote_min.flatten() {
            rules = rules.promote_min(score);
        }
        match (cohort, tiers, promote, relegate) {
            (None, None, None, None) => Ok(rules),
            (None, ..) => Err("tiers, promote and relegate need the size of a cohort"),
            (Some(cohort), tiers, up, down) => Ok(rules.league(
                League::new(cohort)
                    .tiers(tiers.unwrap_or(1))
                    .promote(up.unwrap_or(0))
                    .relegate(down.unwrap_or(0)),
            )),
        }
    }
}
