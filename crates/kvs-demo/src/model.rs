//! The match type that the demo stores in feeds.

use std::fmt;

use kvs::{Initial, Schema};
use serde::{Deserialize, Serialize};

use crate::season::{Date, Season};

/// A football match.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Match {
    /// The day of the match.
    pub date: Date,
    /// The league or competition.
    pub division: String,
    /// The team that plays at home.
    pub home_team: String,
    /// The visiting team.
    pub away_team: String,
    /// `None` if it was not played.
    pub score: Option<Score>,
    /// `None` if the file does not name it. [`Seasons`](crate::Seasons) then infers it.
    pub season: Option<Season>,
}

/// The goals of both teams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Score {
    /// The home team's goals.
    pub home: u16,
    /// The visiting team's goals.
    pub away: u16,
}

impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.home, self.away)
    }
}

/// Schema version 1 of [`Match`], which had no season.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchV1 {
    date: Date,
    division: String,
    home_team: String,
    away_team: String,
    score: Option<Score>,
}

impl MatchV1 {
    /// Returns `game` without its season.
    pub fn of(game: &Match) -> Self {
        let Match { date, division, home_team, away_team, score, season: _ } = game.clone();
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

/// Identifies a match by its date, division and teams.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct MatchId(Date, String, String, String);

/// The largest date change that counts as a correction of a played match. Two teams never meet twice at the same ground
/// within this time.
const CORRECTION_DAYS_MAX: i32 = 42;

impl Match {
    /// Returns a match of the division `Cup`, without a season.
    #[cfg(test)]
    pub(crate) fn in_cup(date: &str, teams: [&str; 2], score: Option<[u16; 2]>) -> Self {
        let (date, [home_team, away_team]) = (date.parse().unwrap(), teams.map(str::to_owned));
        let score = score.map(|[home, away]| Score { home, away });
        Self { date, division: "Cup".to_owned(), home_team, away_team, score, season: None }
    }

    /// Returns what identifies the match.
    pub fn id(&self) -> MatchId {
        let Self { date, division, home_team, away_team, .. } = self.clone();
        MatchId(date, division, home_team, away_team)
    }

    /// Returns the home team and the visiting team.
    pub fn teams(&self) -> [&str; 2] {
        [&self.home_team, &self.away_team]
    }

    /// Returns the sort key: the date, then the home team.
    pub(crate) fn sort_key(&self) -> impl Ord {
        (self.date, self.home_team.clone())
    }

    /// Returns a copy with `change` applied to the division and team names.
    pub(crate) fn with_names(&self, change: impl Fn(&str) -> String) -> Self {
        let [division, home_team, away_team] =
            [&self.division, &self.home_team, &self.away_team].map(|name| change(name));
        Self { division, home_team, away_team, ..self.clone() }
    }

    /// Returns a copy with a missing score or season taken from `older`.
    pub(crate) fn merged_with(&self, older: &Self) -> Self {
        let (score, season) = (self.score.or(older.score), self.season.or(older.season));
        Self { score, season, ..self.clone() }
    }

    /// Returns whether `newer`, from a later record, is this match rescheduled to another date.
    ///
    /// Two teams may meet twice at the same ground in a season (Austria's ten teams play four rounds), but those
    /// matches are months apart.
    pub(crate) fn has_moved_to(&self, newer: &Self) -> bool {
        let is_later = newer.date > self.date && newer.date.season() == self.date.season();
        let is_postponed = self.score.is_none() && is_later;
        let seasons = self.season.zip(newer.season);
        self.division == newer.division
            && self.teams() == newer.teams()
            && seasons.is_none_or(|(season, newer)| season == newer)
            && (is_postponed || newer.date.days_since(self.date).abs() <= CORRECTION_DAYS_MAX)
    }
}
