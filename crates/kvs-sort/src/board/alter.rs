//! Changes `keep`, `limit`, `winners` and the league of a live board.

use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Order, Result, Value};
use serde::{Deserialize, Serialize};

use super::league::{LeagueRules, NoLeague};
use super::standings::Standings;
use super::state::Board;
use super::{BoardRefusal, ENTRIES_MAX, KEEP_ALL, League, LeagueOptions, Number, Rules};
use crate::Cleaned;

/// The number of earlier values of a rule that a declaration may name: the original one, and the latest others.
const EARLIER_MAX: usize = 8;
/// The `keep` that releases up to 0.1.3 stored for a declaration without one.
const FORMER_KEEP_DEFAULT: u32 = 10;
/// The key suffix of the row with the earlier values of `winners`.
const EARLIER_WINNERS: u8 = 0x13;

/// New values for a board's `keep`, `limit`, `winners` and league. Changes to the league start with its next period.
///
/// ```
/// let a_year_of_everyone = kvs_sort::board::Alteration::default().keep(52).limit(None);
/// assert_eq!(a_year_of_everyone.limit, Some(None));
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Alteration {
    /// The new number of readable closed periods, if it changes.
    pub keep: Option<u32>,
    /// The new size limit, if it changes.
    pub limit: Option<Option<u64>>,
    /// The changes to the league, which the released encoding lacks.
    #[doc(hidden)]
    #[serde(skip)]
    pub league: LeagueChange,
    /// The new number of winners, if it changes.
    #[serde(skip)]
    pub winners: Option<u32>,
}

/// The rules of a league that an [`Alteration`] changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct LeagueChange {
    pub cohort: Option<u32>,
    pub tiers: Option<u32>,
    pub promote: Option<u32>,
    pub relegate: Option<u32>,
    pub relegate_inactive: Option<bool>,
    pub promote_min: Option<Option<Number>>,
}

/// A board refuses a minimum that is NaN.
impl Eq for LeagueChange {}

impl LeagueChange {
    /// Returns whether it names no rule.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    fn apply_to(self, LeagueRules { league, options }: LeagueRules) -> LeagueRules {
        LeagueRules {
            league: League {
                cohort: self.cohort.unwrap_or(league.cohort),
                tiers: self.tiers.unwrap_or(league.tiers),
                promote: self.promote.unwrap_or(league.promote),
                relegate: self.relegate.unwrap_or(league.relegate),
            },
            options: LeagueOptions {
                relegate_inactive: self.relegate_inactive.unwrap_or(options.relegate_inactive),
                promote_min: self.promote_min.unwrap_or(options.promote_min),
            },
        }
    }
}

impl Alteration {
    /// Changes how many closed periods stay readable, which may be [all](KEEP_ALL). Raising it brings no period back.
    #[must_use]
    pub fn keep(self, keep: u32) -> Self {
        Self { keep: Some(keep), ..self }
    }

    /// Changes or removes the size limit. Open periods lose their entries beyond it.
    #[must_use]
    pub fn limit(self, limit: Option<u64>) -> Self {
        Self { limit: Some(limit), ..self }
    }

    /// Changes how many [winners](Rules::winners) the next closings list.
    #[must_use]
    pub fn winners(self, winners: u32) -> Self {
        Self { winners: Some(winners), ..self }
    }

    /// Changes the number of seats in a cohort.
    #[must_use]
    pub fn cohort(mut self, seats: u32) -> Self {
        self.league.cohort = Some(seats);
        self
    }

    /// Raises the number of tiers. The new ones are at the top.
    #[must_use]
    pub fn tiers(mut self, tiers: u32) -> Self {
        self.league.tiers = Some(tiers);
        self
    }

    /// Changes how many places move up.
    #[must_use]
    pub fn promote(mut self, places: u32) -> Self {
        self.league.promote = Some(places);
        self
    }

    /// Changes how many places move down.
    #[must_use]
    pub fn relegate(mut self, places: u32) -> Self {
        self.league.relegate = Some(places);
        self
    }

    /// Changes [whether inactive members fall](LeagueOptions::relegate_inactive).
    #[must_use]
    pub fn relegate_inactive(mut self, is_on: bool) -> Self {
        self.league.relegate_inactive = Some(is_on);
        self
    }

    /// Changes or removes [the score that a promotion needs](LeagueOptions::promote_min).
    #[must_use]
    pub fn promote_min(mut self, score: Option<Number>) -> Self {
        self.league.promote_min = Some(score);
        self
    }
}

impl Board<'_> {
    /// Returns whether the board has or had these rules, so that an alteration doesn't break programs that declare it at their start.
    pub(super) async fn accepts(&self, mut rules: Rules) -> Result<bool> {
        let (declared, winners) = (rules.winner_count(), self.rules().winner_count());
        if declared != winners && self.earlier_winners().await?.contains(&declared) {
            rules = rules.winners(winners);
        }
        let current = (self.rules().keep, self.rules().limit);
        let is_declared = |&(keep, limit): &(u32, Option<u64>)| {
            limit == rules.limit
                && (keep == rules.keep || (keep, rules.keep) == (FORMER_KEEP_DEFAULT, KEEP_ALL))
        };
        if self.extension().earlier_limits.iter().chain([&current]).any(is_declared) {
            (rules.keep, rules.limit) = current;
        }
        if LeagueRules::of(&rules).is_some_and(|it| self.league_history().declarable.contains(&it))
            && let Some(latest) = LeagueRules::of(self.rules())
        {
            rules = latest.apply_to(rules);
        }
        Ok(rules == *self.rules())
    }

    async fn earlier_winners(&self) -> Result<Vec<u32>> {
        let row = self.rows.get(self.header.key(&[EARLIER_WINNERS])).await?;
        Ok(row.as_deref().map(Value::from_bytes).transpose()?.unwrap_or_default())
    }

    /// Changes the rules, and returns whether they differ. A lower limit leaves work for [`trim`](Self::trim).
    pub(super) async fn alter(
        &mut self,
        Alteration { keep, limit, league, winners }: Alteration,
    ) -> Result<bool, OperationError> {
        let mut rules = winners.into_iter().fold(self.rules().clone(), Rules::winners);
        let before = (rules.keep, rules.limit);
        (rules.keep, rules.limit) = (keep.unwrap_or(rules.keep), limit.unwrap_or(rules.limit));
        if !league.is_empty() {
            rules = league.apply_to(LeagueRules::of(&rules).ok_or(NoLeague)?).apply_to(rules);
        }
        let rules = rules.normalized()?;
        if rules == *self.rules() {
            return Ok(false);
        }
        let expired = self.series().iter().filter(|it| self.first_retained(it) > it.first);
        self.extension_mut().floors =
            expired.map(|it| (it.open.kind, self.first_retained(it))).collect();
        if before != (rules.keep, rules.limit) {
            remember(&mut self.extension_mut().earlier_limits, before);
        }
        let mut batch = Batch::new().making_room();
        if rules.winner_count() != self.rules().winner_count() {
            let mut earlier = self.earlier_winners().await?;
            remember(&mut earlier, self.rules().winner_count());
            batch = batch.put(self.header.key(&[EARLIER_WINNERS]), earlier.to_bytes()?);
        }
        self.end_era(&rules)?;
        self.header.state.rules = rules;
        self.commit(batch).await?;
        Ok(true)
    }

    /// Keeps the league's current rules for the open period and the earlier ones, if the board's new `rules` differ.
    fn end_era(&mut self, rules: &Rules) -> Result<(), OperationError> {
        let change = LeagueRules::of(self.rules()).zip(LeagueRules::of(rules));
        let Some((before, next)) = change.filter(|(before, next)| before != next) else {
            return Ok(());
        };
        if !rules.has_closings() {
            let problem =
                "a league changes with its next period, and this board has no period that closes";
            return Err(BoardRefusal::invalid(problem).into());
        }
        let series = self.league_series().ok_or(NoLeague)?;
        let (first, open) = (self.first_intact(series)?, series.open.index);
        let history = self.league_history_mut();
        let current = history.at(open).unwrap_or(before);
        if next.league.tiers < current.league.tiers {
            let problem = format!(
                "the league has {} tiers; tiers can be added, but not removed",
                current.league.tiers
            );
            return Err(BoardRefusal::invalid(problem).into());
        }
        history.change(open, current, next);
        history.prune(first, next);
        remember(&mut history.declarable, before);
        if history.is_too_long() {
            let problem =
                "the league's rules have changed in too many of its periods; lower `keep` first";
            return Err(BoardRefusal::invalid(problem).into());
        }
        Ok(())
    }

    /// Removes a page of the last entries of an open period that exceeds the size limit.
    pub(super) async fn trim(&mut self) -> Result<Cleaned> {
        let limit = self.rules().limit.unwrap_or(u64::MAX);
        let Some(series) = self.series().iter().find(|it| it.open.len > limit) else {
            return Ok(Cleaned::default());
        };
        let (len, mut standings, mut batch) =
            (series.open.len, Standings::new(self, &series.open), Batch::new());
        let first = limit.max(len.saturating_sub(ENTRIES_MAX as u64));
        for key in standings.ranking.page(first..len, Order::Ascending).await? {
            standings.remove(&key, None)?;
        }
        let period = standings.finish(&mut batch).await?;
        self.put_summary(period, &mut batch)?;
        self.commit(batch.making_room()).await?;
        Ok(Cleaned { removed: len - period.len, more: period.len < len })
    }
}

fn remember<T: PartialEq>(earlier: &mut Vec<T>, value: T) {
    if !earlier.contains(&value) {
        earlier.insert(earlier.len().min(1), value);
        earlier.truncate(EARLIER_MAX);
    }
}
