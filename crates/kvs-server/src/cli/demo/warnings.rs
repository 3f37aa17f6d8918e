//! What is said about matches that could be taken in two ways.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use super::file::letters;
use super::model::{Match, MatchId};
use super::season::Season;
use super::season_inference::Seasons;

/// Of a file in which two teams meet again so soon that it may be one match with two dates.
pub(super) fn close(matches: &[Match]) -> Option<String> {
    let mut last = HashMap::<_, &Match>::new();
    let mut pairs = matches.iter().filter(|one| one.score.is_some()).filter_map(|one| {
        let before = last.insert((&one.division, one.teams()), one)?;
        before.has_moved_to(one).then_some((before, one))
    });
    let (before, one) = pairs.next()?;
    let (before, date, more) = (before.date, one.date, and_more(pairs.count()));
    Some(format!("{} is there on {before} and on {date}{more}: both days count", teams(one)))
}

/// Of a file without any score, which may go by a name that isn't known.
pub(super) fn no_scores(matches: &[Match], unknown: &[&str]) -> Option<String> {
    let is_played = matches.iter().any(|one| one.score.is_some());
    let fields = unknown.join(", ");
    (!is_played && !unknown.is_empty())
        .then(|| format!("no match has a score; fields with numbers that aren't read: {fields}"))
}

/// Of names that may be one, as they differ only in case, accents and signs.
pub(super) fn alike<'a>(what: &str, names: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let mut by_letters = BTreeMap::<_, BTreeSet<_>>::new();
    for name in names {
        by_letters.entry(letters(name)).or_default().insert(name);
    }
    let mut alike = by_letters.values().filter(|names| names.len() > 1);
    let names: Vec<_> = alike.next()?.iter().map(|name| format!("{name:?}")).collect();
    let (names, more) = (names.join(" and "), and_more(alike.count()));
    Some(format!("{what}: {names} are not taken for one{more}"))
}

/// Of matches that a file has on another day than the store: as they were, and as they are.
pub(super) fn moved(matches: &[[Match; 2]]) -> Option<String> {
    let ([before, one], more) = matches.split_first()?;
    let (before, date, more) = (before.date, one.date, and_more(more.len()));
    Some(format!("moved to another day: {}, from {before} to {date}{more}", teams(one)))
}

/// Of new matches whose teams have met at the same place in the season, as the store knows and the file
/// doesn't.
pub(super) fn again(
    new: &HashSet<MatchId>,
    told: &HashSet<MatchId>,
    all: &[Match],
    seasons: &Seasons,
) -> Option<String> {
    let meeting = |one: &Match| (seasons.season(one), one.teams().map(str::to_owned));
    let played = all.iter().filter(|one| one.score.is_some());
    let before = played.clone().filter(|one| !told.contains(&one.id()));
    let before: HashMap<_, _> = before.map(|one| (meeting(one), one)).collect();
    let mut pairs = played
        .filter(|one| new.contains(&one.id()))
        .filter_map(|one| Some((before.get(&meeting(one))?, one)));
    let (before, one) = pairs.next()?;
    let (before, date, more) = (before.date, one.date, and_more(pairs.count()));
    Some(format!(
        "{} counts on {date} and, as loaded before, on {before}{more}: the days are too far apart for \
         one match that has moved",
        teams(one)
    ))
}

/// Of a division whose seasons could be others.
pub(super) fn seasons(division: &str, seasons: &Seasons) -> Option<String> {
    let [first, ..] = seasons.or_else.as_slice() else { return None };
    let names: Vec<_> = seasons.or_else.iter().map(Season::to_string).collect();
    let (taken, other) = match first.is_within_year() {
        true => ("begin in summer", "are calendar years"),
        false => ("are taken for calendar years", "begin in summer"),
    };
    Some(format!(
        "{division}: no record names its season, so seasons {taken}; if they {other} ({}), add a field season, \
         as in \"{first}\"",
        names.join(", ")
    ))
}

fn teams(one: &Match) -> String {
    let [home, away] = one.teams();
    format!("{home} - {away}")
}

fn and_more(count: usize) -> String {
    if count == 0 { String::new() } else { format!(" (and {count} more like this)") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_may_be_one_are_told() {
        let note = alike("Cup", ["Reds", "Blues", "REDS", "Café", "Cafe"]).unwrap();
        assert_eq!(note, "Cup: \"Cafe\" and \"Café\" are not taken for one (and 1 more like this)");
        assert_eq!(alike("Cup", ["Reds", "Blues", "Reds"]), None);
    }
}
