//! A file of matches, read and checked.
//!
//! ```json
//! [{"date": "2016-05-02", "division": "English Premier League", "home_team": "Chelsea",
//!   "away_team": "Tottenham Hotspur", "home_score": 2, "away_score": 2}]
//! ```
//!
//! What a reader of the sports pages would understand is taken: matches in any order, without a score
//! (not played, or not yet) or told twice, and the shapes that public data comes in. What could mean two
//! things, or nothing, is refused with the record and the field: then nothing is loaded.
//!
//! - [`documents`]: bytes to records. [`fields`]: a record to a match, with [`dates`] and [`names`].

mod dates;
mod fields;
mod names;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::collections::hash_map::Entry;

use csv::StringRecord;

use super::model::Match;
use super::warnings;
use crate::cli::documents::{self, Found, Record, Sought};
use crate::common::encoding;
use crate::common::error::{Failure, Result};
use dates::Order;

pub(super) use names::{letters, tidy};

/// The largest file: room for some 300,000 matches.
pub(super) const BYTES_MAX: u64 = 64 << 20;

/// The matches of a file.
#[derive(Debug)]
pub(crate) struct Matches {
    /// The oldest first; those of a day as they are in the file.
    pub(crate) matches: Vec<Match>,
    /// How many records told again what another one had told.
    pub(crate) repeated: usize,
    /// What the file left open, and how it was taken.
    pub(crate) notes: Vec<String>,
}

/// Reads the matches of the file `name`.
pub(crate) fn read(bytes: &[u8], name: &str) -> Result<Matches> {
    let read = || {
        let (text, note) = encoding::decode(bytes)?;
        let Found { mut records, name, .. } = documents::records(&text, &MatchRecords)?;
        if records.is_empty() {
            return Err("it has no matches".to_owned());
        }
        if let Some(name) = name {
            records.iter_mut().for_each(|record| fields::complete(&mut record.fields, &name));
        }
        let mut matches = collect(&records)?;
        matches.notes.extend(note);
        Ok(matches)
    };
    read().map_err(|problem| Failure::Refused(format!("{name}: {problem}")))
}

/// What tells matches from whatever else a file has.
struct MatchRecords;

impl Sought for MatchRecords {
    fn what(&self) -> String {
        "matches".to_owned()
    }

    fn columns(&self) -> String {
        "date, division, home_team, away_team, home_score and away_score".to_owned()
    }

    fn has(&self, names: &[&str]) -> bool {
        fields::are_of_a_match(names)
    }

    fn uses(&self, column: &str) -> bool {
        fields::is_column(column)
    }

    /// Refuses one of which a cell goes on with a whole row, as after a quotation mark that stands for inches.
    fn check(
        &self,
        columns: &StringRecord,
        row: &StringRecord,
        delimiter: u8,
    ) -> Result<(), String> {
        let is_row = |line: &str| {
            let cells = || line.split(char::from(delimiter));
            cells().count() >= columns.len() && cells().any(dates::is_like)
        };
        match row.iter().any(|cell| cell.lines().skip(1).any(is_row)) {
            true => Err("a quotation mark isn't closed".to_owned()),
            false => Ok(()),
        }
    }
}

/// The matches of records, each once, in the order of their dates.
fn collect(records: &[Record]) -> Result<Matches, String> {
    let order = Order::of(records.iter().filter_map(|record| fields::date(&record.fields)));
    let mut matches: Vec<(&Record, Match)> = Vec::new();
    let mut places = HashMap::new();
    let mut repeated = 0;
    for record in records {
        let place = record.place;
        let new = fields::read(&record.fields, order).map_err(|it| format!("{place}: {it}"))?;
        let index = match places.entry(new.id()) {
            Entry::Vacant(entry) => {
                entry.insert(matches.len());
                matches.push((record, new));
                continue;
            }
            Entry::Occupied(entry) => *entry.get(),
        };
        repeated += 1;
        let Some((first, old)) = matches.get_mut(index) else { continue };
        if let Some((old, new)) = old.score.zip(new.score)
            && old != new
        {
            return Err(format!(
                "{place}: its score is {new}, but {}, of the same match, says {old}",
                first.place
            ));
        }
        old.score = old.score.or(new.score);
        old.season = old.season.or(new.season);
    }
    let mut matches: Vec<_> = matches.into_iter().map(|(_, new)| new).collect();
    matches.sort_by_key(|new| new.date);
    let first = records.first().map(|record| fields::unknown_numbers(&record.fields));
    let notes =
        [warnings::close(&matches), warnings::no_scores(&matches, &first.unwrap_or_default())];
    let notes = notes.into_iter().flatten().collect();
    Ok(Matches { matches, repeated, notes })
}
