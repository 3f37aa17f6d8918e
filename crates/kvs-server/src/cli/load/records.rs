//! Converts matches to key-value records.

use std::collections::BTreeSet;

use kvs_demo::season::Season;
use kvs_demo::{Match, MatchV1, Seasons};
use kvs_frontend::error::{Failure, Result};

/// A key and its value.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) key: String,
    pub(super) value: Vec<u8>,
}

/// Converts `matches` to records.
///
/// # Errors
/// Fails if two matches get the same key, such as `A-B` against `C` and `A` against `B-C`.
pub(super) fn of(matches: &[Match]) -> Result<Vec<Record>> {
    let season = Seasons::of_all(matches);
    let mut keys = BTreeSet::new();
    let record = |game: &Match| {
        let key = key(game, season(game));
        if !keys.insert(key.clone()) {
            return Err(Failure::Refused(format!("two matches have the key {key:?}")));
        }
        // The season is part of the key, so the value has the fields of the schema without one.
        let value = serde_json::to_vec(&MatchV1::of(game))
            .map_err(|error| Failure::input(format!("{key:?} as JSON"), error.into()))?;
        Ok(Record { key, value })
    };
    matches.iter().map(record).collect()
}

/// Returns `match/<division>/<season>/<date>/<home team>-<away team>`, with the season written as 2015-16.
fn key(game: &Match, season: Season) -> String {
    let season = season.to_string().replace('/', "-");
    let Match { date, division, home_team, away_team, .. } = game;
    format!("match/{division}/{season}/{date}/{home_team}-{away_team}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn game(home: &str, away: &str) -> Match {
        let (date, division) = ("2016-05-02".parse().unwrap(), "English Premier League".into());
        Match {
            date,
            division,
            home_team: home.into(),
            away_team: away.into(),
            score: None,
            season: None,
        }
    }

    #[test]
    fn keys_are_unique() {
        let records = of(&[game("Chelsea", "Tottenham Hotspur")]).unwrap();
        let key = "match/English Premier League/2015-16/2016-05-02/Chelsea-Tottenham Hotspur";
        assert_eq!(records[0].key, key);
        let json: serde_json::Value = serde_json::from_slice(&records[0].value).unwrap();
        assert_eq!(json["home_team"], "Chelsea");
        assert!(of(&[game("A-B", "C"), game("A", "B-C")]).is_err());
    }
}
