//! Parts of the demo's built-in matches, which load much faster than all of them.

use serde_json::Value;

/// The number of matches in [`sample`].
pub(crate) const SAMPLE_LEN: u64 = 395;

/// Returns all matches, oldest first.
pub(crate) fn matches() -> Vec<Value> {
    serde_json::from_slice(kvs_demo::Matches::BUILT_IN).unwrap()
}

/// Returns a file with the Premier League of 2015/16, and Salzburg's 14 home matches with five goals or more.
pub(crate) fn sample() -> Vec<u8> {
    let mut matches = matches();
    matches.retain(|game| {
        let is_in_season = ("2015-07".."2016-07").contains(&game["date"].as_str().unwrap());
        let is_big_win =
            game["home_team"] == "FC RB Salzburg" && game["home_score"].as_u64() >= Some(5);
        is_big_win || (is_in_season && game["division"] == "English Premier League")
    });
    serde_json::to_vec(&matches).unwrap()
}
