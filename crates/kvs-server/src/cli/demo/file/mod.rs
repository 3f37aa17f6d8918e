//! Parses and validates a file of matches.
//!
//! ```json
//! [{"date": "2016-05-02", "division": "English Premier League", "home_team": "Chelsea",
//!   "away_team": "Tottenham Hotspur", "home_score": 2, "away_score": 2}]
//! ```
//!
//! The parser accepts matches in any order, matches without a score, duplicates, and the layouts of common public data
//! sets. Ambiguous or invalid input is rejected with its record and field, and then nothing is loaded.
//!
//! [`RecordFile`] parses the file into records. [`fields`] converts a record to a match, using [`dates`].

mod dates;
mod fields;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::io::Cursor;

use csv::StringRecord;
use kvs_demo::{Match, Matches, warnings};
use kvs_frontend::error::{Failure, Result};
use kvs_transfer::records::{Record, RecordFile, RecordSpec, Source};

use dates::Order;

/// The maximum file size, enough for about 300,000 matches.
pub(super) const BYTES_MAX: u64 = 64 << 20;

/// Parses the contents of a file. `name` is used in error messages.
pub(crate) fn read(bytes: &[u8], name: &str) -> Result<Matches> {
    let source = Source::open_within(name, Cursor::new(bytes.to_vec()), BYTES_MAX, None)?;
    let note = source.note();
    let read = || {
        let file = RecordFile::new(source, MatchRecords)?;
        let mut records = Vec::new();
        for record in file.records() {
            let mut record = record?;
            // The first record keeps all columns, so that notes can name the unused ones.
            if file.delimiter().is_some() && !records.is_empty() {
                record.fields.retain(|column, _| fields::is_column(column));
            }
            records.push(record);
        }
        if records.is_empty() {
            return Err("the file has no matches".to_owned());
        }
        if let Some(name) = file.title() {
            records.iter_mut().for_each(|record| fields::complete(&mut record.fields, name));
        }
        let mut matches = collect(&records)?;
        matches.notes.extend(note);
        Ok(matches)
    };
    read().map_err(|problem| Failure::Refused(format!("{name}: {problem}")))
}

/// Expects records that describe matches.
struct MatchRecords;

impl RecordSpec for MatchRecords {
    fn what(&self) -> String {
        "matches".to_owned()
    }

    fn columns(&self) -> String {
        "date, division, home_team, away_team, home_score and away_score".to_owned()
    }

    fn has(&self, names: &[&str]) -> bool {
        fields::describe_a_match(names)
    }

    fn must_be_unique(&self, column: &str) -> bool {
        fields::is_column(column)
    }

    /// Rejects a row in which an unclosed quotation mark has swallowed the following row.
    fn check(&self, columns: &[String], row: &StringRecord, delimiter: u8) -> Result<(), String> {
        let is_row = |line: &str| {
            let cells = || line.split(char::from(delimiter));
            cells().count() >= columns.len() && cells().any(dates::is_like)
        };
        match row.iter().any(|cell| cell.lines().skip(1).any(is_row)) {
            true => Err("unclosed quotation mark".to_owned()),
            false => Ok(()),
        }
    }
}

/// Converts records to matches, merges duplicates and sorts by date.
fn collect(records: &[Record]) -> Result<Matches, String> {
    let order = Order::of(records.iter().filter_map(|record| fields::date(&record.fields)));
    let mut matches: Vec<(&Record, Match)> = Vec::new();
    let mut places = HashMap::new();
    let mut repeated = 0;
    for record in records {
        let position = record.position;
        let new = fields::read(&record.fields, order).map_err(|it| format!("{position}: {it}"))?;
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
                "{position}: the score is {new}, but {} gives {old} for the same match",
                first.position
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
