//! Notes for the user about ambiguous match data.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use crate::model::{Match, MatchId};
use crate::names::letters;
use crate::season::Season;
use crate::season_inference::Seasons;

/// Warns if two teams meet again so soon that the records may be one match with two dates.
pub fn close(matches: &[Match]) -> Option<String> {
    let mut last = HashMap::<_, &Match>::new();
    let mut pairs = matches.iter().filter(|game| game.score.is_some()).filter_map(|game| {
        let before = last.insert((&game.division, game.teams()), game)?;
        before.has_moved_to(game).then_some((before, game))
    });
    let (before, game) = pairs.next()?;
    let (before, date, more) = (before.date, game.date, and_more(pairs.count()));
    Some(format!(
        "{} appears on both {before} and {date}{more}; counting both matches",
        teams(game)
    ))
}

/// Warns if no match has a score, because the scores may be in unrecognized fields.
pub fn no_scores(matches: &[Match], unknown: &[&str]) -> Option<String> {
    let is_played = matches.iter().any(|game| game.score.is_some());
    let fields = unknown.join(", ");
    (!is_played && !unknown.is_empty())
        .then(|| format!("no match has a score; unrecognized numeric fields: {fields}"))
}

/// Warns about names that differ only in case, accents or punctuation.
pub(crate) fn alike<'a>(what: &str, names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let mut by_letters = BTreeMap::<_, BTreeSet<_>>::new();
    for name in names {
        by_letters.entry(letters(name)).or_default().insert(name);
    }
    let mut alike = by_letters.values().filter(|names| names.len() > 1);
    let names: Vec<_> = alike.next()?.iter().map(|name| format!("{name:?}")).collect();
    let (names, more) = (names.join(" and "), and_more(alike.count()));
    Some(format!("{what}: {names} look alike but are kept separate{more}"))
}

/// Reports rescheduled matches, given as old and new pairs.
pub(crate) fn moved(matches: &[[Match; 2]]) -> Option<String> {
    let ([before, game], more) = matches.split_first()?;
    let (before, date, more) = (before.date, game.date, and_more(more.len()));
    Some(format!("rescheduled: {}, from {before} to {date}{more}", teams(game)))
}

/// Warns about new matches that repeat a fixture of the same season which is in the store but not in the file.
pub(crate) fn again(
    new: &HashSet<MatchId>,
    listed: &HashSet<MatchId>,
    all: &[Match],
    seasons: &Seasons,
) -> Option<String> {
    let meeting = |game: &Match| (seasons.season(game), game.teams().map(str::to_owned));
    let played = all.iter().filter(|game| game.score.is_some());
    let before = played.clone().filter(|game| !listed.contains(&game.id()));
    let before: HashMap<_, _> = before.map(|game| (meeting(game), game)).collect();
    let mut pairs = played
        .filter(|game| new.contains(&game.id()))
        .filter_map(|game| Some((before.get(&meeting(game))?, game)));
    let (before, game) = pairs.next()?;
    let (before, date, more) = (before.date, game.date, and_more(pairs.count()));
    Some(format!(
        "{} is counted on {date} and, from an earlier load, on {before}{more}: the dates are too far apart \
         to be one rescheduled match",
        teams(game)
    ))
}

/// Warns if a division's seasons could be inferred in two ways.
pub(crate) fn seasons(division: &str, seasons: &Seasons) -> Option<String> {
    let [first, ..] = seasons.alternative.as_slice() else { return None };
    let names: Vec<_> = seasons.alternative.iter().map(Season::to_string).collect();
    let (taken, other) = match first.is_within_year() {
        true => ("are assumed to start in summer", "are calendar years"),
        false => ("are assumed to be calendar years", "start in summer"),
    };
    Some(format!(
        "{division}: no record names its season, so seasons {taken}; if they {other} ({}), add a season field, \
         as in \"{first}\"",
        names.join(", ")
    ))
}

fn teams(game: &Match) -> String {
    let [home, away] = game.teams();
    format!("{home} - {away}")
}

fn and_more(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" (and {count} more like this)") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_names_are_reported() {
        let note = alike("Cup", ["Reds", "Blues", "REDS", "Café", "Cafe"]).unwrap();
        assert_eq!(
            note,
            "Cup: \"Cafe\" and \"Café\" look alike but are kept separate (and 1 more like this)"
        );
        assert_eq!(alike("Cup", ["Reds", "Blues", "Reds"]), None);
    }
}
