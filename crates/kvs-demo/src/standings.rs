//! Computes league tables from matches.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::model::Match;
use crate::season::Season;
use crate::season_inference::Seasons;

/// A team's results in a season.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Totals {
    pub(crate) won: u64,
    pub(crate) drawn: u64,
    pub(crate) lost: u64,
    pub(crate) goals_for: u64,
    pub(crate) goals_against: u64,
}

impl Totals {
    /// Adds the result of one match.
    fn count(&mut self, goals_for: u16, goals_against: u16) {
        self.goals_for += u64::from(goals_for);
        self.goals_against += u64::from(goals_against);
        match goals_for.cmp(&goals_against) {
            std::cmp::Ordering::Greater => self.won += 1,
            std::cmp::Ordering::Equal => self.drawn += 1,
            std::cmp::Ordering::Less => self.lost += 1,
        }
    }

    pub(crate) fn played(&self) -> u64 {
        self.won + self.drawn + self.lost
    }

    /// Returns 3 points per win and 1 per draw.
    pub(crate) fn points(&self) -> u64 {
        3 * self.won + self.drawn
    }

    pub(crate) fn difference(&self) -> i64 {
        self.goals_for as i64 - self.goals_against as i64
    }
}

/// A league table: the totals by team name.
pub(crate) type Table = BTreeMap<String, Totals>;

/// Computes a division's table for each season. An unplayed match only adds its teams to the table.
pub(crate) fn tables(matches: &[Match], seasons: &Seasons) -> BTreeMap<Season, Table> {
    let mut tables = BTreeMap::<_, Table>::new();
    for game in matches {
        count(tables.entry(seasons.season(game)).or_default(), game);
    }
    tables
}

/// Adds a match to a table.
pub(crate) fn count(table: &mut Table, game: &Match) {
    let [home, away] = game.teams().map(str::to_owned);
    let home = table.entry(home).or_default();
    if let Some(score) = game.score {
        home.count(score.home, score.away);
    }
    let away = table.entry(away).or_default();
    if let Some(score) = game.score {
        away.count(score.away, score.home);
    }
}

/// Returns the name of a table's board.
pub(crate) fn name(division: &str, season: Season) -> String {
    format!("table/{division}/{season}")
}

/// Returns the name of the register that stores the [`Table`] behind the scores.
pub(crate) fn totals(division: &str, season: Season) -> String {
    format!("totals/{division}/{season}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_make_tables() {
        let matches = [
            Match::in_cup("2016-05-02", ["Chelsea", "Spurs"], Some([2, 2])),
            Match::in_cup("2016-05-03", ["Spurs", "Chelsea"], Some([3, 1])),
            Match::in_cup("2016-05-04", ["Spurs", "Chelsea"], None),
            Match::in_cup("2016-08-13", ["Chelsea", "Fulham"], None),
        ];
        let tables = tables(&matches, &Seasons::of(&matches));
        let season = |text: &str| &tables[&text.parse::<Season>().unwrap()];
        let spurs = Totals { won: 1, drawn: 1, lost: 0, goals_for: 5, goals_against: 3 };
        let chelsea = Totals { won: 0, drawn: 1, lost: 1, goals_for: 3, goals_against: 5 };
        assert_eq!(season("2015/16")["Spurs"], spurs);
        assert_eq!(season("2015/16")["Chelsea"], chelsea);
        assert_eq!((spurs.played(), spurs.points(), spurs.difference()), (2, 4, 2));
        let not_played =
            [("Chelsea".to_owned(), Totals::default()), ("Fulham".to_owned(), Totals::default())];
        assert_eq!(season("2016/17"), &Table::from(not_played));
    }
}
