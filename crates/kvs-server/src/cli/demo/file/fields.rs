//! Converts a record to a match, recognizing the field names of common data sets.

use std::slice;

use kvs_demo::names::normalize;
use kvs_demo::season::Season;
use kvs_demo::{Match, Score};
use kvs_transfer::columns::is_missing_value;
use kvs_transfer::records::kind;
use serde_json::{Map, Value};

use super::dates::{self, Order};

/// The maximum length of a team or division name.
const NAME_BYTES_MAX: usize = 200;
/// The maximum number of goals per team in a match. The world record is 149.
const GOALS_MAX: u16 = 999;

/// The aliases of a field, starting with its canonical name. Case and word separators are ignored. The other names come
/// from OpenFootball, football-data.org and football-data.co.uk.
type Names = &'static [&'static str];

const DATE: Names = &["date", "utc_date", "match_date"];
const DIVISION: Names = &["division", "league", "competition", "div"];
const SEASON: Names = &["season"];
const HOME_TEAM: Names = &["home_team", "team1", "home"];
const AWAY_TEAM: Names = &["away_team", "team2", "away"];
const HOME_SCORE: Names = &["home_score", "home_goals", "score1", "fthg", "hg"];
const AWAY_SCORE: Names = &["away_score", "away_goals", "score2", "ftag", "ag"];
/// The score field inside a team object.
const GOALS: Names = &["score", "goals"];
/// A field with both scores.
const SCORE: Names = &["score", "result"];
/// The full-time part of a score object.
const FULL_TIME: Names = &["ft", "full_time"];
/// Columns that identify football-data.co.uk files, whose dates put the day first.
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

/// Returns the name and value of the first non-empty field with one of these aliases.
fn find(record: &Fields, names: Names) -> Option<(&str, &Value)> {
    let is_set = |value: &Value| match value {
        Value::Null => false,
        Value::String(text) => !is_missing_value(text),
        _ => true,
    };
    names.iter().find_map(|name| {
        let mut fields = record.iter();
        let found = fields.find(|(field, value)| is_named(field, name) && is_set(value));
        found.map(|(field, value)| (field.as_str(), value))
    })
}

/// Fills in a missing division or season from the file's title, such as `Premier League 2015/16`.
pub(super) fn complete(record: &mut Fields, name: &str) {
    let is_season = |word: &&str| word.parse::<Season>().is_ok();
    let (seasons, words): (Vec<_>, Vec<_>) = name.split_whitespace().partition(is_season);
    for (names, listed) in [(DIVISION, words), (SEASON, seasons)] {
        if let Some(field) = names.first()
            && !listed.is_empty()
            && find(record, names).is_none()
        {
            record.insert((*field).to_owned(), listed.join(" ").into());
        }
    }
}

/// Returns whether `field` is one of these aliases.
fn is_any(field: &str, names: Names) -> bool {
    names.iter().any(|name| is_named(field, name))
}

/// Returns whether `fields` includes a date and both teams.
pub(super) fn describe_a_match(fields: &[&str]) -> bool {
    let is_present = |names: &Names| fields.iter().any(|field| is_any(field, names));
    [DATE, HOME_TEAM, AWAY_TEAM].iter().all(is_present)
}

/// Returns whether the demo uses this column.
pub(super) fn is_column(column: &str) -> bool {
    ALL.iter().any(|names| is_any(column, names)) || is_like_a_score(column)
}

/// Returns the unrecognized fields that hold integers, which may be scores under another name.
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

/// Returns the record's date, if it is a string.
pub(super) fn date(record: &Fields) -> Option<&str> {
    find(record, DATE).and_then(|(_, date)| date.as_str()).map(str::trim)
}

/// Converts a record to a match.
pub(super) fn read(record: &Fields, order: Order) -> Result<Match, String> {
    let (field, date) = find(record, DATE).ok_or("date is missing")?;
    let date = text(field, date)?;
    let order = match order {
        Order::Unknown if record.keys().any(|field| is_any(field, DAY_FIRST)) => Order::Day,
        order => order,
    };
    let game = Match {
        date: dates::read(date.trim(), order).map_err(|problem| format!("{field}: {problem}"))?,
        division: name(record, DIVISION)?,
        home_team: name(record, HOME_TEAM)?,
        away_team: name(record, AWAY_TEAM)?,
        score: score(record)?,
        season: season(record)?,
    };
    if game.home_team == game.away_team {
        return Err(format!("home_team and away_team are both {:?}", game.home_team));
    }
    Ok(game)
}

fn text<'a>(field: &str, value: &'a Value) -> Result<&'a str, String> {
    value.as_str().ok_or_else(|| format!("{field} is {}, not a string", kind(value)))
}

/// Reads a name from a string field, or from an object with a `name` field.
fn name(record: &Fields, names: Names) -> Result<String, String> {
    let missing = || {
        let field = names.first().copied().unwrap_or_default();
        let is_empty = record.get(field).is_some_and(Value::is_string);
        format!("{field} is {}", if is_empty { "empty" } else { "missing" })
    };
    let (field, value) = find(record, names).ok_or_else(missing)?;
    let name = normalize(text(field, value.get("name").unwrap_or(value))?);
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

/// Reads the record's season. An object or other non-scalar value is ignored, and the season is then inferred from the
/// dates.
fn season(record: &Fields) -> Result<Option<Season>, String> {
    let Some((field, value)) = find(record, SEASON) else { return Ok(None) };
    let name = match value {
        Value::String(name) => name.trim().to_owned(),
        Value::Number(year) => year.to_string(),
        _ => return Ok(None),
    };
    name.parse().map(Some).map_err(|problem| format!("{field}: {problem}"))
}

/// Reads the score, or `None` if the match was not played.
fn score(record: &Fields) -> Result<Option<Score>, String> {
    match (find(record, HOME_SCORE), find(record, AWAY_SCORE)) {
        (Some((home, home_goals)), Some((away, away_goals))) => {
            let (home, away) = (goals(home, home_goals)?, goals(away, away_goals)?);
            Ok(Some(Score { home, away }))
        }
        (Some((home, goals)), None) => Err(missing_half(record, "away_score", home, goals)),
        (None, Some((away, goals))) => Err(missing_half(record, "home_score", away, goals)),
        (None, None) => match find(record, SCORE) {
            Some((field, score)) => combined_score(field, score),
            None => match (team_goals(record, HOME_TEAM), team_goals(record, AWAY_TEAM)) {
                (Some(home), Some(away)) => Ok(Some(Score { home, away })),
                _ => match unknown(record) {
                    Some(field) => {
                        Err(format!("{field} is not a known field; did you mean home_score?"))
                    }
                    None => Ok(None),
                },
            },
        },
    }
}

/// Reads a team's goals from its own object, as in `{"name": "Reds", "goals": 2}`, or from a column `home` next to
/// `home_team`.
fn team_goals(record: &Fields, teams: Names) -> Option<u16> {
    let (team, value) = find(record, teams)?;
    let (field, value) = match value {
        Value::Object(team) => find(team, GOALS)?,
        _ => find(record, slice::from_ref(teams.last()?)).filter(|(field, _)| *field != team)?,
    };
    goals(field, value).ok()
}

fn missing_half(record: &Fields, missing: &str, given: &str, goals: &Value) -> String {
    let meant = unknown(record).map(|field| format!("; is {field} meant for it?"));
    format!("{missing} is missing, but {given} is {goals}{}", meant.unwrap_or_default())
}

/// Returns an unrecognized field whose name looks like a score.
fn unknown(record: &Fields) -> Option<&str> {
    unknown_numbers(record).into_iter().find(|field| is_like_a_score(field))
}

fn is_like_a_score(field: &str) -> bool {
    let field = field.to_lowercase();
    field.contains("score")
        || field.contains("goal")
        || ["home_score", "away_score"].iter().any(|name| strsim::jaro_winkler(&field, name) > 0.9)
}

/// Parses both scores from one field: `[2, 0]`, `"2:0"`, `{"home": 2, "away": 0}`, or an object with one of these as
/// its full-time part.
fn combined_score(field: &str, score: &Value) -> Result<Option<Score>, String> {
    let invalid = || format!("{field} is {score}, not a score such as [2, 0]");
    let both = |home: &Value, away: &Value| {
        let (home, away) = (goals(field, home)?, goals(field, away)?);
        Ok(Some(Score { home, away }))
    };
    match score {
        Value::Array(goals) => match goals.as_slice() {
            [Value::Null, Value::Null] | [] => Ok(None),
            [home, away] => both(home, away),
            _ => Err(invalid()),
        },
        // A placeholder such as "-:-".
        Value::String(text) if !text.contains(char::is_alphanumeric) => Ok(None),
        Value::String(text) => {
            let parts = text.split_once([':', '-', '–']).ok_or_else(invalid)?;
            both(&Value::from(parts.0), &Value::from(parts.1)).map_err(|_part| invalid())
        }
        Value::Object(parts) => {
            match (find(parts, FULL_TIME), find(parts, &["home"]), find(parts, &["away"])) {
                (Some((_, score)), ..) => combined_score(field, score),
                (None, Some((_, home)), Some((_, away))) => both(home, away),
                _ if parts.values().any(Value::is_number) => Err(invalid()),
                _ => Ok(None),
            }
        }
        _ => Err(invalid()),
    }
}

fn goals(field: &str, value: &Value) -> Result<u16, String> {
    let number = match value {
        Value::String(text) => text.trim().parse().ok(),
        value => value.as_f64(),
    };
    // `2.0` also counts as an integer.
    let goals = number.filter(|goals| goals.fract() == 0.0);
    match goals.filter(|goals| (0.0..=f64::from(GOALS_MAX)).contains(goals)) {
        Some(goals) => Ok(goals as u16),
        None => Err(format!("{field} is {value}, not a whole number from 0 to {GOALS_MAX}")),
    }
}
