//! Replays a season into a feed and a league table, for the page at `/demo`.

use std::collections::BTreeSet;
use std::time::Duration;

use kvs::entities::Executor;
use kvs::{Feed, Kvs};
use kvs_frontend::error::Result;
use kvs_macros::boxed;
use kvs_terminal::Output;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tokio::time::sleep;

use crate::league_board::LeagueBoard;
use crate::matches::Matches;
use crate::model::Match;
use crate::season_inference::Seasons;
use crate::selection::Query;
use crate::{selection, standings};

/// The names that the page reads.
const FEED: &str = "live/matches";
const TABLE: &str = "live/table";
const SEASON: &str = "live/season";

const PACE: Duration = Duration::from_millis(400);
/// How long the final table stays before the season starts again.
const SEASON_BREAK: Duration = Duration::from_secs(10);
/// How long a write is retried, which covers a failover.
const RETRIES_MAX: u32 = 60;
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// An entry of the feed. It is added at kick-off, and edited once the result is known.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Fixture {
    date: String,
    home: String,
    away: String,
    score: Option<(u16, u16)>,
}

/// The only entry of the feed [`SEASON`]. It is edited after each result.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Progress {
    league: String,
    season: String,
    played: u64,
    matches: u64,
}

/// The played matches of one season, oldest first.
pub struct Replay {
    league: String,
    season: String,
    matches: Vec<Match>,
    pace: Duration,
}

impl Replay {
    /// Selects a season of a file. `pace` is the time between two results.
    pub fn of(
        query: &Query,
        pace: Option<Duration>,
        Matches { mut matches, .. }: Matches,
    ) -> Result<Self> {
        let season_of = Seasons::of_all(&matches);
        let table_of = |game: &Match| (season_of(game), game.division.clone());
        matches.retain(|game| game.score.is_some());
        let tables: BTreeSet<_> = matches.iter().map(table_of).collect();
        let (division, season) = selection::table_in_file(query, tables)?;
        matches.retain(|game| game.division == division && season_of(game) == season);
        let pace = pace.unwrap_or(PACE);
        Ok(Self { league: division, season: season.to_string(), matches, pace })
    }

    /// Tells the user to open `page`, and replays the season over and over.
    #[boxed(local)]
    pub async fn repeat(&self, kvs: &Kvs, page: &str, out: &mut Output) -> Result {
        let title = format!("{} {}", self.league, self.season);
        let line = format!("Replaying {title}. Open {page}, and press Ctrl-C to stop.");
        out.line(line, &json!({ "replaying": title, "page": page }))?;
        out.flush()?;
        loop {
            self.play(kvs.entities()).await?;
            sleep(SEASON_BREAK).await;
        }
    }

    /// Empties the feed and the table, and plays each match day: all kick-offs first, then the results.
    async fn play(&self, entities: &Executor) -> Result {
        let feed = entities.feed::<Fixture>(FEED);
        let board = LeagueBoard::new(entities, TABLE.to_owned());
        let teams = self.matches.iter().flat_map(Match::teams);
        let mut table = teams.map(|team| (team.to_owned(), Default::default())).collect();
        retry(async || Ok(feed.clear().await?)).await?;
        retry(async || Ok(entities.leaderboard::<String>(TABLE).clear().await?)).await?;
        retry(async || board.write(&table).await).await?;
        let mut played = 0;
        self.publish_progress(entities, played).await?;
        for day in self.matches.chunk_by(|one, next| one.date == next.date) {
            for game in day {
                publish(&feed, game, None).await?;
            }
            for game in day {
                sleep(self.pace).await;
                publish(&feed, game, game.score.map(|score| (score.home, score.away))).await?;
                standings::count(&mut table, game);
                retry(async || board.write(&table).await).await?;
                played += 1;
                self.publish_progress(entities, played).await?;
            }
        }
        Ok(())
    }

    async fn publish_progress(&self, entities: &Executor, played: u64) -> kvs::Result<()> {
        let feed = entities.feed::<Progress>(SEASON);
        let (league, season) = (self.league.clone(), self.season.clone());
        let progress = Progress { league, season, played, matches: self.matches.len() as u64 };
        retry(async || Ok(feed.put("current", &progress).await?)).await.map(drop)
    }
}

async fn publish(feed: &Feed<Fixture>, game: &Match, score: Option<(u16, u16)>) -> kvs::Result<()> {
    let [home, away] = game.teams().map(str::to_owned);
    let key = format!("{} {home} - {away}", game.date);
    let fixture = Fixture { date: game.date.to_string(), home, away, score };
    retry(async || Ok(feed.put(&*key, &fixture).await?)).await.map(drop)
}

/// Repeats an idempotent write while its errors are temporary.
async fn retry<T>(write: impl AsyncFn() -> kvs::Result<T>) -> kvs::Result<T> {
    for _ in 0..RETRIES_MAX {
        match write().await {
            Err(error) if error.is_retryable() => sleep(RETRY_INTERVAL).await,
            outcome => return outcome,
        }
    }
    write().await
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_replay_ends_with_all_results_and_the_final_table() {
        let query =
            Query { division: Some("Österreichische Bundesliga".to_owned()), ..Query::default() };
        let mut replay = Replay::of(&query, None, Matches::built_in().unwrap()).unwrap();
        replay.matches.truncate(30);
        let expected = standings::tables(&replay.matches, &Seasons::of(&replay.matches));
        let expected = expected.into_values().next().unwrap();
        let kvs = Kvs::memory();
        for _ in 0..2 {
            replay.play(kvs.entities()).await.unwrap();
            let entries: Vec<_> = kvs.feed::<Fixture>(FEED).all(None).try_collect().await.unwrap();
            assert_eq!(entries.len(), 30);
            assert!(entries.iter().all(|entry| entry.value.score.is_some()));
            let table = kvs.leaderboard::<String>(TABLE).top(100).await.unwrap();
            assert_eq!(table.len(), expected.len());
            assert!(table.iter().all(|row| row.score == expected[&row.member].points() as f64));
        }
    }
}
