//! The matches to load, and the built-in data set.

use kvs_frontend::error::{Failure, Result};
use serde::Deserialize;

use crate::model::{Match, Score};
use crate::season::Date;

/// The matches of a file.
#[derive(Debug, PartialEq, Eq)]
pub struct Matches {
    /// Oldest first. Matches on the same date keep their file order.
    pub matches: Vec<Match>,
    /// The number of duplicate records.
    pub repeated: usize,
    /// Notes for the user on how ambiguous input was interpreted.
    pub notes: Vec<String>,
}

/// A record of the built-in data set.
#[derive(Deserialize)]
struct Record {
    date: Date,
    division: String,
    home_team: String,
    away_team: String,
    home_score: Option<u16>,
    away_score: Option<u16>,
}

impl Matches {
    /// The built-in data set, as JSON.
    pub const BUILT_IN: &[u8] = include_bytes!("../data/football.json");

    /// Returns the built-in matches. They have no duplicates, and their names are already normalized.
    pub fn built_in() -> Result<Self> {
        let records: Vec<Record> = serde_json::from_slice(Self::BUILT_IN)
            .map_err(|error| Failure::input("cannot read the built-in matches", error.into()))?;
        let mut matches: Vec<_> = records.into_iter().map(Record::into_match).collect();
        matches.sort_by_key(|game| game.date);
        Ok(Self { matches, repeated: 0, notes: Vec::new() })
    }
}

impl Record {
    fn into_match(self) -> Match {
        let Self { date, division, home_team, away_team, home_score, away_score } = self;
        let score = home_score.zip(away_score).map(|(home, away)| Score { home, away });
        Match { date, division, home_team, away_team, score, season: None }
    }
}
