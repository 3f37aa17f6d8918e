//! The matches as an index: `kvs search matches "salzburg AND home_score:[5 TO *]"`.

use std::collections::HashMap;

use kvs::Kvs;
use kvs::search::Fields;
use serde::{Deserialize, Serialize};

use super::file::Matches;
use super::model::Match;
use super::season::Season;
use super::season_inference::Seasons;
use crate::cli::progress;
use crate::common::error::Result;

/// The name of the index.
const INDEX: &str = "matches";

/// A match as it is found.
#[derive(Serialize, Deserialize)]
struct Document {
    date: String,
    division: String,
    home_team: String,
    away_team: String,
    home_score: Option<u16>,
    away_score: Option<u16>,
}

/// Indexes the matches of a file, unless nothing of it `is_new` and the index is there.
pub(super) async fn index(kvs: &Kvs, file: &Matches, is_new: bool, no_progress: bool) -> Result {
    let fields = Fields::new().text("home_team").text("away_team").keyword("division");
    let fields = fields.keyword("date").integer("home_score").integer("away_score");
    let matches = kvs.index::<Document>(INDEX, &fields).await?;
    if !is_new && !matches.is_empty().await.map_err(kvs::Error::from)? {
        return Ok(());
    }
    let _spinner = progress::spinner(no_progress, "indexing");
    let (season, mut meetings) = (Seasons::of_all(&file.matches), HashMap::new());
    let documents = file.matches.iter().map(|one| {
        let teams = teams(one, season(one));
        let meeting = meetings.entry(teams.clone()).or_insert(0);
        *meeting += 1;
        (format!("{teams}/{meeting}"), document(one))
    });
    matches.put(documents).await.map_err(kvs::Error::from)?;
    Ok(())
}

/// Who meets where, in which season. The day is no part of a match's key, as it may be put right; some teams meet more
/// than once at the same place.
fn teams(one: &Match, season: Season) -> String {
    let Match { division, home_team, away_team, .. } = one;
    format!("{division}/{season}/{home_team}/{away_team}")
}

fn document(one: &Match) -> Document {
    let Match { date, division, home_team, away_team, score, season: _ } = one.clone();
    let (home_score, away_score) = (score.map(|score| score.home), score.map(|score| score.away));
    Document { date: date.to_string(), division, home_team, away_team, home_score, away_score }
}
