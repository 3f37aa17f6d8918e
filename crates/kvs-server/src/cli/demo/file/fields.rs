//! The fields of a record, by the names that they go by.

use std::slice;

use serde_json::{Map, Value};

use super::dates::{self, Order};
use super::names::tidy;
use crate::cli::demo::model::{Match, Score};
use crate::cli::demo::season::Season;
use crate::cli::documents::{is_nothing, kind};

/// The longest name of a team or division.
const NAME_BYTES_MAX: usize = 200;
/// The most goals of a team in a match. The record is 149.
const GOALS_MAX: u16 = 999;

/// A field by its names, ours first. Case doesn't matter, nor what stands between words. The others
/// are those of OpenFootball, football-data.org and football-data.co.uk.
type Names = &'static [&'static str];

const DATE: Names = &["date", "utc_date", "match_date"];
const DIVISION: Names = &["division", "league", "competition", "div"];
const SEASON: Names = &["season"];
const HOME_TEAM: Names = &["home_team", "team1", "home"];
const AWAY_TEAM: Names = &["away_team", "team2", "away"];
const HOME_SCORE: Names = &["home_score", "home_goals", "score1", "fthg", "hg"];
const AWAY_SCORE: Names = &["away_score", "away_goals", "score2", "ftag", "ag"];
/// What a team's own record may call its score.
const GOALS: Names = &["score", "goals"];
/// Both scores in one.
const SCORE: Names = &["score", "result"];
/// The score at the end, where a score has several parts.
const FULL_TIME: Names = &["ft", "full_time"];
/// The columns of football-data.co.uk, whose dates have the day first.
const DAY_FIRST: Names = &["fthg", "hg"];

const ALL: [Names; 8] =
    [DATE, DIVISION, SEASON, HOME_TEAM, AWAY_TEAM, HOME_SCORE, AWAY_SCORE, SCORE];

type Fields = Map<String, Value>;

fn is_named(field: &str, name: &str) -> bool {
    letters(field).eq(letters(name))
}

fn letters(name: &str) -> impl Iterator<Item = u8> {
    let letters = name.bytes().filter(u8::is_ascii_alphanumeric);
    letters.map(|letter| letter.to_ascii_lowercase())
}

/// A field that says something, with the name that it has in the record.
fn find(record: &Fields, names: Names) -> Option<(&str, &Value)> {
    let says = |value: &Value| match value {
        Value::Null => false,
        Value::String(text) => !is_nothing(text),
        _ => true,
    };
    names.iter().find_map(|name| {
        let mut fields = record.iter();
        let found = fields.find(|(field, value)| is_named(field, name) && says(value));
        found.map(|(field, value)| (field.as_str(), value))
    })
}

/// Adds what the name of a whole file tells, as in `Premier League 2015/16`.
pub(super) fn complete(record: &mut Fields, name: &str) {
    let is_season = |word: &&str| word.parse::<Season>().is_ok();
    let (seasons, words): (Vec<_>, Vec<_>) = name.split_whitespace().partition(is_season);
    for (names, told) in [(DIVISION, words), (SEASON, seasons)] {
        if let Some(field) = names.first()
            && !told.is_empty()
            && find(record, names).is_none()
        {
            record.insert((*field).to_owned(), told.join(" ").into());
        }
    }
}

/// Whether a field has one of these names.
fn is_any(field: &str, names: Names) -> bool {
    names.iter().any(|name| is_named(field, name))
}

/// Whether these are fields of a match.
pub(super) fn are_of_a_match(fields: &[&str]) -> bool {
    let is_there = |names: &Names| fields.iter().any(|field| is_any(field, names));
    [DATE, HOME_TEAM, AWAY_TEAM].iter().all(is_there)
}

/// Whether a column is of use.
pub(super) fn is_column(column: &str) -> bool {
    ALL.iter().any(|names| is_any(column, names)) || is_like_a_score(column)
}

/// The fields with a whole number that nobody knows, as scores by another name are.
pub(super) fn unknown_numbers(record: &Fields) -> Vec<&str> {
    let is_known = |field: &str| ALL.iter().any(|names| is_any(field, names));
    let fields = record.iter().filter(|(field, value)| !is_known(field) && is_whole_number(value));
    fields.map(|(field, _)| field.as_str()).collect()
}

fn is_whole_number(value: &Value) -> bool {
    match value {
        Value::String(text) => text.trim().parse::<u16>().is_ok(),
        value => value.is_number(),
    }
}

/// The date of a record, if it is a text.
pub(super) fn date(record: &Fields) -> Option<&str> {
    find(record, DATE).and_then(|(_, date)| date.as_str()).map(str::trim)
}

/// The match of a record.
pub(super) fn read(record: &Fields, order: Order) -> Result<Match, String> {
    let (field, date) = find(record, DATE).ok_or("date is missing")?;
    let date = text(field, date)?;
    let order = match order {
        Order::Unknown if record.keys().any(|field| is_any(field, DAY_FIRST)) => Order::Day,
        order => order,
    };
    let one = Match {
        date: dates::read(date.trim(), order).map_err(|problem| format!("{field}: {problem}"))?,
        division: name(record, DIVISION)?,
        home_team: name(record, HOME_TEAM)?,
        away_team: name(record, AWAY_TEAM)?,
        score: score(record)?,
        season: season(record)?,
    };
    if one.home_team == one.away_team {
        return Err(format!("home_team and away_team are both {:?}", one.home_team));
    }
    Ok(one)
}

fn text<'a>(field: &str, value: &'a Value) -> Result<&'a str, String> {
    value.as_str().ok_or_else(|| format!("{field} is {}, not a text", kind(value)))
}

/// The name in a field: a text, or an object that has one.
fn name(record: &Fields, names: Names) -> Result<String, String> {
    let missing = || {
        let field = names.first().copied().unwrap_or_default();
        let is_empty = record.get(field).is_some_and(Value::is_string);
        format!("{field} is {}", if is_empty { "empty" } else { "missing" })
    };
    let (field, value) = find(record, names).ok_or_else(missing)?;
    let name = tidy(text(field, value.get("name").unwrap_or(value))?);
    if name.is_empty() {
        return Err(format!("{field} is empty"));
    }
    if name.len() > NAME_BYTES_MAX {
        return Err(format!("{field} has {} bytes, the limit is {NAME_BYTES_MAX}", name.len()));
    }
    if name.contains(char::is_control) {
        return Err(format!("{field} is {name:?}, which has a control character"));
    }
    Ok(name)
}

/// The season that a record names. What is no name of one, as a season's number in a database, leaves
/// it to the dates.
fn season(record: &Fields) -> Result<Option<Season>, String> {
    let Some((field, value)) = find(record, SEASON) else { return Ok(None) };
    let name = match value {
        Value::String(name) => name.trim().to_owned(),
        Value::Number(year) => year.to_string(),
        _ => return Ok(None),
    };
    name.parse().map(Some).map_err(|problem| format!("{field}: {problem}"))
}

/// The score; `None` if the match was not played.
fn score(record: &Fields) -> Result<Option<Score>, String> {
    match (find(record, HOME_SCORE), find(record, AWAY_SCORE)) {
        (Some((home, home_goals)), Some((away, away_goals))) => {
            let (home, away) = (goals(home, home_goals)?, goals(away, away_goals)?);
            Ok(Some(Score { home, away }))
        }
        (Some((home, goals)), None) => Err(half(record, "away_score", home, goals)),
        (None, Some((away, goals))) => Err(half(record, "home_score", away, goals)),
        (None, None) => match find(record, SCORE) {
            Some((field, score)) => whole(field, score),
            None => match (beside(record, HOME_TEAM), beside(record, AWAY_TEAM)) {
                (Some(home), Some(away)) => Ok(Some(Score { home, away })),
                _ => match unknown(record) {
                    Some(field) => Err(format!("{field} is no known field; is it home_score?")),
                    None => Ok(None),
                },
            },
        },
    }
}

/// A team's goals where its name is: in its own record, as in `{"name": "Reds", "goals": 2}`, or in a column
/// `home` beside `home_team`.
fn beside(record: &Fields, teams: Names) -> Option<u16> {
    let (team, value) = find(record, teams)?;
    let (field, value) = match value {
        Value::Object(team) => find(team, GOALS)?,
        _ => find(record, slice::from_ref(teams.last()?)).filter(|(field, _)| *field != team)?,
    };
    goals(field, value).ok()
}

fn half(record: &Fields, missing: &str, given: &str, goals: &Value) -> String {
    let meant = unknown(record).map(|field| format!("; is {field} meant for it?"));
    format!("{missing} is missing, but {given} is {goals}{}", meant.unwrap_or_default())
}

/// A field that looks like a score but isn't known as one.
fn unknown(record: &Fields) -> Option<&str> {
    unknown_numbers(record).into_iter().find(|field| is_like_a_score(field))
}

fn is_like_a_score(field: &str) -> bool {
    let field = field.to_lowercase();
    field.contains("score")
        || field.contains("goal")
        || ["home_score", "away_score"].iter().any(|name| strsim::jaro_winkler(&field, name) > 0.9)
}

/// Both scores in one field: `[2, 0]`, `"2:0"`, `{"home": 2, "away": 0}`, or one of these as the part
/// for the full time.
fn whole(field: &str, score: &Value) -> Result<Option<Score>, String> {
    let wrong = || format!("{field} is {score}, not a score, as in [2, 0]");
    let both = |home: &Value, away: &Value| {
        let (home, away) = (goals(field, home)?, goals(field, away)?);
        Ok(Some(Score { home, away }))
    };
    match score {
        Value::Array(goals) => match goals.as_slice() {
            [Value::Null, Value::Null] | [] => Ok(None),
            [home, away] => both(home, away),
            _ => Err(wrong()),
        },
        // As in "-:-".
        Value::String(text) if !text.contains(char::is_alphanumeric) => Ok(None),
        Value::String(text) => {
            let parts = text.split_once([':', '-', '–']).ok_or_else(wrong)?;
            both(&Value::from(parts.0), &Value::from(parts.1)).map_err(|_part| wrong())
        }
        Value::Object(parts) => {
            match (find(parts, FULL_TIME), find(parts, &["home"]), find(parts, &["away"])) {
                (Some((_, score)), ..) => whole(field, score),
                (None, Some((_, home)), Some((_, away))) => both(home, away),
                _ if parts.values().any(Value::is_number) => Err(wrong()),
                _ => Ok(None),
            }
        }
        _ => Err(wrong()),
    }
}

fn goals(field: &str, value: &Value) -> Result<u16, String> {
    let number = match value {
        Value::String(text) => text.trim().parse().ok(),
        value => value.as_f64(),
    };
    // `2.0`, too, is a whole number.
    let goals = number.filter(|goals| goals.fract() == 0.0);
    match goals.filter(|goals| (0.0..=f64::from(GOALS_MAX)).contains(goals)) {
        Some(goals) => Ok(goals as u16),
        None => Err(format!("{field} is {value}, not a whole number from 0 to {GOALS_MAX}")),
    }
}
