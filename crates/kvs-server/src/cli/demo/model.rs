//! A match, as it is stored in feeds.

use std::fmt;

use kvs::{Initial, Schema};
use serde::{Deserialize, Serialize};

use super::season::{Date, Season};

/// A match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Match {
    pub(crate) date: Date,
    pub(crate) division: String,
    pub(crate) home_team: String,
    pub(crate) away_team: String,
    /// `None` if it was not played.
    pub(crate) score: Option<Score>,
    /// `None` if its record doesn't say: then [`Seasons`](super::season::Seasons) tells.
    pub(crate) season: Option<Season>,
}

/// Goals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Score {
    pub(crate) home: u16,
    pub(crate) away: u16,
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.home, self.away)
    }
}

/// A match before records could name their season.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MatchV1 {
    date: Date,
    division: String,
    home_team: String,
    away_team: String,
    score: Option<Score>,
}

#[cfg(test)]
impl MatchV1 {
    pub(crate) fn of(one: &Match) -> Self {
        let Match { date, division, home_team, away_team, score, season: _ } = one.clone();
        Self { date, division, home_team, away_team, score }
    }
}

impl Schema for MatchV1 {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for Match {
    const VERSION: u32 = 2;
    type Previous = MatchV1;

    fn migrate(previous: MatchV1) -> Self {
        let MatchV1 { date, division, home_team, away_team, score } = previous;
        Self { date, division, home_team, away_team, score, season: None }
    }
}

/// What tells a match from the others of its division: the day and both teams.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MatchId(Date, String, String, String);

/// How far a match that was played may have been put from its day, by who corrects the date. No two
/// teams meet at the same place twice within that time.
const CORRECTED_DAYS: i32 = 42;

impl Match {
    pub(crate) fn id(&self) -> MatchId {
        let Self { date, division, home_team, away_team, .. } = self.clone();
        MatchId(date, division, home_team, away_team)
    }

    pub(crate) fn teams(&self) -> [&str; 2] {
        [&self.home_team, &self.away_team]
    }

    /// What matches are in order by.
    pub(crate) fn when(&self) -> impl Ord {
        (self.date, self.home_team.clone())
    }

    /// The same match with its names changed.
    pub(crate) fn with_names(&self, change: impl Fn(&str) -> String) -> Self {
        let [division, home_team, away_team] =
            [&self.division, &self.home_team, &self.away_team].map(|name| change(name));
        Self { division, home_team, away_team, ..self.clone() }
    }

    /// This match, with what only `older` tells of it.
    pub(crate) fn over(&self, older: &Self) -> Self {
        let (score, season) = (self.score.or(older.score), self.season.or(older.season));
        Self { score, season, ..self.clone() }
    }

    /// Whether `newer`, which is told later, is this match on another day.
    ///
    /// Two teams may meet twice at the same place in a season: Austria's ten teams play four rounds.
    /// Those matches are months apart.
    pub(crate) fn has_moved_to(&self, newer: &Self) -> bool {
        let is_later = newer.date > self.date && newer.date.season() == self.date.season();
        let is_postponed = self.score.is_none() && is_later;
        let seasons = self.season.zip(newer.season);
        self.division == newer.division
            && self.teams() == newer.teams()
            && seasons.is_none_or(|(season, newer)| season == newer)
            && (is_postponed || newer.date.days_since(self.date).abs() <= CORRECTED_DAYS)
    }
}
