//! Writes a league table to its board, whose columns are points, goal difference and goals.
//!
//! An older store may hold the table as a plain leaderboard, whose one score packs the three columns:
//!
//! ```text
//!   81.50320068
//!   ││ │   └─── goals scored: 68
//!   ││ └─────── 5,000 + goal difference: 5,032 − 5,000 = +32
//!   └┴───────── points: 81
//! ```
//!
//! A load replaces such a leaderboard, unless it has members other than the table's teams. A leaderboard handle reads and
//! removes members in both forms.

use futures_util::TryStreamExt;
use kvs::board::{BoardError, BoardRefusal, Column, ENTRIES_MAX, Mode, Rules, Ties};
use kvs::entities::Executor;
use kvs::{Board, CallOptions, Leaderboard, Result};

use crate::standings::{Table, Totals};

/// The limits of a packed score, far beyond any real season.
const DIFFERENCE_MAX: i64 = 4_999;
const GOALS_MAX: i64 = 9_999;

/// Points, goal difference and goals. Points are an `f64`, so that `LEADERBOARD.SET` and `LEADERBOARD.ADD`, which write
/// the first column, accept every score that they accept on a plain leaderboard.
type Score = (f64, i64, i64);

/// The board of one league table.
pub(crate) struct LeagueBoard<'a> {
    entities: &'a Executor,
    name: String,
    declared: Board<String, Score>,
    plain: Leaderboard<String>,
}

impl<'a> LeagueBoard<'a> {
    pub(crate) fn new(entities: &'a Executor, name: String) -> Self {
        let (declared, plain) = (entities.existing_board(&*name), entities.leaderboard(&*name));
        Self { entities, name, declared, plain }
    }

    /// Removes a team.
    pub(crate) async fn remove(&self, team: &String) -> Result<()> {
        self.plain.remove(team).await?;
        Ok(())
    }

    /// Sets the scores of all teams in `table`. Deletes the board if it has no members afterwards.
    pub(crate) async fn write(&self, table: &Table) -> Result<()> {
        if table.is_empty() {
            if self.plain.is_empty().await? {
                self.entities.remove(&*self.name, &CallOptions::default()).await?;
            }
        } else if self.declare(table).await? {
            let scores: Vec<_> =
                table.iter().map(|(team, totals)| (team.clone(), score(totals))).collect();
            for chunk in scores.chunks(ENTRIES_MAX) {
                self.declared.submit_all(Mode::Set, chunk.to_vec()).await?;
            }
        } else {
            for (team, totals) in table {
                self.plain.set(team, packed_score(totals)).await?;
            }
        }
        Ok(())
    }

    /// Declares the board, and returns `false` if it has to stay a plain leaderboard.
    async fn declare(&self, table: &Table) -> Result<bool> {
        let columns = [Column::float("points"), Column::int("difference"), Column::int("goals")];
        let rules = Rules::new(columns).ties(Ties::Name);
        match self.declared.declare(&rules).await {
            Ok(_is_created) => Ok(true),
            Err(BoardError::Refused { reason: BoardRefusal::HasMembers, .. }) => {
                // The load restores only its own teams, so a leaderboard with other members stays as it is.
                let standings: Vec<_> = self.plain.standings().try_collect().await?;
                if standings.iter().any(|standing| !table.contains_key(&standing.member)) {
                    return Ok(false);
                }
                self.plain.clear().await?;
                self.plain.cleanup().await?;
                self.declared.declare(&rules).await?;
                Ok(true)
            }
            Err(error) => Err(error.into()),
        }
    }
}

fn score(totals: &Totals) -> Score {
    (totals.points() as f64, totals.difference(), totals.goals_for as i64)
}

/// Packs the columns into the 15 significant digits of an `f64`, which leaves seven for the points.
fn packed_score(totals: &Totals) -> f64 {
    let difference = totals.difference().clamp(-DIFFERENCE_MAX, DIFFERENCE_MAX);
    let goals = (totals.goals_for as i64).min(GOALS_MAX);
    let digits = totals.points() as i64 * 100_000_000 + (5_000 + difference) * 10_000 + goals;
    digits as f64 / 1e8
}

#[cfg(test)]
mod tests {
    use kvs::Kvs;

    use super::*;

    fn totals(won: u64, drawn: u64, goals_for: u64, goals_against: u64) -> Totals {
        Totals { won, drawn, lost: 0, goals_for, goals_against }
    }

    #[test]
    fn the_packed_score_has_the_order_of_the_table() {
        let leicester = totals(23, 12, 68, 36);
        assert_eq!(packed_score(&leicester), 81.50320068);
        let best_first = [
            totals(1_000_000, 0, 0, 0),
            totals(23, 13, 0, 5_000),
            totals(23, 12, 9_999, 0),
            totals(23, 12, 5_002, 3),
            totals(23, 12, 69, 36),
            totals(23, 12, 69, 37),
            leicester,
            totals(23, 12, 100, 69),
            totals(23, 12, 0, 4_999),
            totals(23, 11, 9_999, 0),
            totals(0, 1, 1, 1),
            totals(0, 1, 0, 0),
            totals(0, 0, 0, 0),
            totals(0, 0, 0, 1),
        ];
        for pair in best_first.windows(2) {
            let (better, worse) = (packed_score(&pair[0]), packed_score(&pair[1]));
            assert!(better > worse, "{pair:?}: {better} {worse}");
            assert_eq!(better.trunc() as u64, pair[0].points());
        }
    }

    #[test]
    fn extreme_totals_are_clamped() {
        assert_eq!(packed_score(&totals(1, 0, 20_000, 0)), 3.99999999);
        assert_eq!(packed_score(&totals(1, 0, 0, 20_000)), 3.0001);
    }

    /// Returns a store in which an earlier release wrote the table "cup", with these members.
    async fn store_with_packed_scores(members: &[&str]) -> Kvs {
        let kvs = Kvs::memory();
        for member in members {
            kvs.leaderboard::<String>("cup").by::<str>().set(member, 1.5).await.unwrap();
        }
        kvs
    }

    fn table() -> Table {
        Table::from([("Ant".into(), totals(1, 0, 2, 1)), ("Bee".into(), totals(1, 0, 5, 1))])
    }

    #[tokio::test]
    async fn a_leaderboard_of_an_earlier_release_gets_columns() {
        let kvs = store_with_packed_scores(&["Ant", "Bee"]).await;
        let board = LeagueBoard::new(kvs.entities(), "cup".to_owned());
        board.write(&table()).await.unwrap();
        let entries = board.declared.top(10).await.unwrap().entries;
        let found: Vec<_> = entries.iter().map(|entry| (&*entry.member, entry.score)).collect();
        assert_eq!(found, [("Bee", (3.0, 4, 5)), ("Ant", (3.0, 1, 2))]);
        // A program written for plain leaderboards reads and writes the points.
        assert_eq!(board.plain.add(&"Ant".to_owned(), 0.5).await.unwrap(), 3.5);
        assert_eq!(board.plain.top(1).await.unwrap()[0].member, "Ant");
    }

    #[tokio::test]
    async fn a_leaderboard_with_other_members_keeps_them() {
        let kvs = store_with_packed_scores(&["Ant", "guest"]).await;
        let board = LeagueBoard::new(kvs.entities(), "cup".to_owned());
        board.write(&table()).await.unwrap();
        let standings = board.plain.top(10).await.unwrap();
        let found: Vec<_> = standings.iter().map(|entry| (&*entry.member, entry.score)).collect();
        assert_eq!(found, [("Bee", 3.50040005), ("Ant", 3.50010002), ("guest", 1.5)]);
    }
}
