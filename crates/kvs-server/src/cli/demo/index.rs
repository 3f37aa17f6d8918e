//! The search index of matches: `kvs search matches "salzburg AND home_score:[5 TO *]"`.

use std::collections::HashMap;

use kvs::Kvs;
use kvs::search::Fields;
use kvs_demo::season::Season;
use kvs_demo::{Match, Matches, Seasons};
use kvs_frontend::error::Result;
use kvs_terminal::progress;
use serde::{Deserialize, Serialize};

/// The name of the index.
const INDEX: &str = "matches";

/// The indexed form of a match.
#[derive(Serialize, Deserialize)]
struct Document {
    date: String,
    division: String,
    home_team: String,
    away_team: String,
    home_score: Option<u16>,
    away_score: Option<u16>,
}

/// Indexes the matches of a file. Skips the work if the index is populated and no match `is_new`.
pub(super) async fn index(kvs: &Kvs, file: &Matches, is_new: bool, no_progress: bool) -> Result {
    let fields = Fields::new().text("home_team").text("away_team").keyword("division");
    let fields = fields.keyword("date").integer("home_score").integer("away_score");
    let matches = kvs.index::<Document>(INDEX, &fields).await?;
    if !is_new && !matches.is_empty().await.map_err(kvs::Error::from)? {
        return Ok(());
    }
    let _spinner = progress::spinner(no_progress, "indexing");
    let (season, mut meetings) = (Seasons::of_all(&file.matches), HashMap::new());
    let documents = file.matches.iter().map(|game| {
        let teams = teams(game, season(game));
        let meeting = meetings.entry(teams.clone()).or_insert(0);
        *meeting += 1;
        (format!("{teams}/{meeting}"), document(game))
    });
    matches.put(documents).await.map_err(kvs::Error::from)?;
    Ok(())
}

/// Returns the key prefix of a match. It omits the date, which a later file may correct. The caller appends a counter,
/// because some teams meet more than once at the same ground in a season.
fn teams(game: &Match, season: Season) -> String {
    let Match { division, home_team, away_team, .. } = game;
    format!("{division}/{season}/{home_team}/{away_team}")
}

fn document(game: &Match) -> Document {
    let Match { date, division, home_team, away_team, score, season: _ } = game.clone();
    let (home_score, away_score) = (score.map(|score| score.home), score.map(|score| score.away));
    Document { date: date.to_string(), division, home_team, away_team, home_score, away_score }
}
