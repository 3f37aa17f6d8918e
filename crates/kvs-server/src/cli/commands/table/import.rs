//! Records that are put in steps. Each is one command, which puts all of its records or none.
//!
//! In a unique index a record may have to wait for another one of the same file, which has its value until it is put
//! itself. That one goes first. If it waits for the first one in turn, as when two change places, they go in one step.

use std::collections::{BTreeMap, HashMap};

use kvs::{DbaError, JsonRecord, Table, TableError};
use serde_json::Value;

use crate::common::error::{Failure, Result};

/// How many records a step has at most, and about how many bytes if they needn't go together.
const RECORDS_MAX: usize = 250;
const BYTES_MAX: usize = 4 << 20;

type Row = (Value, JsonRecord);

/// The records of a file on their way into a table.
pub(super) struct Steps<'a> {
    table: &'a Table<Value, JsonRecord>,
    /// Where each key is in the file.
    places: HashMap<Value, usize>,
    /// Records that no step has had yet, by their places.
    next: BTreeMap<usize, Row>,
    /// Records that are about to be put, the last ones first.
    waiting: Vec<Row>,
    /// How many of the last ones are a path, on which each waits for the one behind it.
    path: usize,
    stored: usize,
}

impl<'a> Steps<'a> {
    /// The steps for these records. Of several with one key the last one counts.
    pub(super) fn new(
        table: &'a Table<Value, JsonRecord>,
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let (mut places, mut next) = (HashMap::new(), BTreeMap::new());
        for (place, row) in rows.into_iter().enumerate() {
            if let Some(before) = places.insert(row.0.clone(), place) {
                next.remove(&before);
            }
            next.insert(place, row);
        }
        Self { table, places, next, waiting: Vec::new(), path: 0, stored: 0 }
    }

    /// Puts all of them.
    ///
    /// # Errors
    /// That of the first step that can't be put, with how many records are stored.
    pub(super) async fn put(mut self) -> Result {
        let mut from = self.begin();
        loop {
            let step = self.waiting.get(from..).unwrap_or_default();
            if step.is_empty() {
                return Ok(());
            }
            let Err(error) = self.table.put_all(step).await else {
                self.stored += step.len();
                self.waiting.truncate(from);
                from = self.begin();
                continue;
            };
            let earlier = match &error {
                TableError::NotUnique { key, other, .. } => self.make_way(key, other, from),
                _ => None,
            };
            let is_circle = match earlier {
                Some(earlier) if self.waiting.len() - earlier <= RECORDS_MAX => {
                    from = earlier;
                    continue;
                }
                Some(_) => true,
                // They may be too large for one command.
                None => {
                    matches!(error, TableError::Dba(DbaError::Limit(_)))
                        && self.path > 0
                        && self.waiting.len() - from > 1
                }
            };
            return Err(self.stopped(error, is_circle));
        }
    }

    /// Where a step begins of which nothing is known yet.
    fn begin(&mut self) -> usize {
        self.path = 0;
        if self.waiting.is_empty() {
            let next = std::iter::from_fn(|| self.next.pop_first()).take(RECORDS_MAX);
            self.waiting.extend(next.map(|(_, row)| row));
        }
        let mut bytes = 0;
        let fits = |(_, record): &&Row| {
            bytes += record.text.len();
            bytes <= BYTES_MAX
        };
        let count = self.waiting.iter().rev().take(RECORDS_MAX).take_while(fits).count();
        self.waiting.len().saturating_sub(count.max(1))
    }

    /// Where the next step begins after the one from `from` on, in which `refused` was to get the value that `other` has.
    /// `None` if `other` isn't about to get another one.
    fn make_way(&mut self, refused: &str, other: &str, from: usize) -> Option<usize> {
        let refused: Value = serde_json::from_str(refused).ok()?;
        let other: Value = serde_json::from_str(other).ok()?;
        let unseen = self.places.get(&other).and_then(|place| self.next.remove(place));
        if unseen.is_none() {
            let at = self.waiting.get(..from)?.iter().position(|(key, _)| *key == other)?;
            if at >= self.waiting.len() - self.path {
                return Some(at);
            }
        }
        if self.path == 0 {
            self.move_to_end(&refused)?;
            self.path = 1;
        }
        match unseen {
            Some(row) => self.waiting.push(row),
            None => self.move_to_end(&other)?,
        }
        self.path += 1;
        Some(self.waiting.len() - 1)
    }

    fn move_to_end(&mut self, key: &Value) -> Option<()> {
        let at = self.waiting.iter().position(|(other, _)| other == key)?;
        let row = self.waiting.remove(at);
        self.waiting.push(row);
        Some(())
    }

    /// What to say of the error that stopped it. On a circle each record has the value of the one before it.
    fn stopped(&self, error: TableError, is_circle: bool) -> Failure {
        let (stored, total) = (self.stored, self.places.len());
        let advice = match self.waiting.last().filter(|_| is_circle) {
            Some((key, _)) => format!(
                "more records than one step can have get each other's values: delete the record {key}, and put all \
                 of them again"
            ),
            None if stored == 0 => return error.into(),
            None => "putting all of them again is harmless".to_owned(),
        };
        if stored == 0 {
            return Failure::Refused(format!("{error}; {advice}"));
        }
        let what = format!("{stored} of {total} records are stored, the others are not; {advice}");
        Failure::Incomplete { what, source: Some(error.into()) }
    }
}

#[cfg(test)]
mod tests {
    use kvs::{Indexes, Kvs};
    use serde_json::json;

    use super::*;

    /// More than two steps.
    const RECORDS: usize = 600;

    /// Gives each record a rank, and looks whether it has it.
    async fn rank(table: &Table<Value, JsonRecord>, rank: impl Fn(usize) -> usize) -> Result {
        let row = |id: usize| {
            let text = json!({ "id": id, "rank": rank(id) }).to_string();
            (json!(id), JsonRecord { version: 1, text })
        };
        Steps::new(table, (0..RECORDS).map(row)).put().await?;
        let mut expected: Vec<_> = (0..RECORDS).collect();
        expected.sort_by_key(|id| rank(*id));
        let found = table.find(["rank"]).await?;
        let found: Vec<_> = found.into_iter().map(|row| row.key).collect();
        assert_eq!(json!(found), json!(expected));
        Ok(())
    }

    #[tokio::test]
    async fn records_get_values_that_others_have_until_they_are_put() {
        let kvs = Kvs::memory();
        let table = kvs.table("ranks", &Indexes::new().unique(["rank"])).await.unwrap();
        rank(&table, |id| id).await.unwrap();
        let swapped = |id: usize| match id {
            499 => 500,
            500 => 499,
            id => id,
        };
        rank(&table, swapped).await.unwrap();
        rank(&table, |id| id).await.unwrap();
        // Each has to wait for the next one.
        rank(&table, |id| id + 1).await.unwrap();
        rank(&table, |id| id).await.unwrap();
        // Three circles of 200.
        rank(&table, |id| (id + 3) % RECORDS).await.unwrap();
    }

    #[tokio::test]
    async fn a_circle_that_is_too_long_is_opened_by_deleting_a_record() {
        let kvs = Kvs::memory();
        let table = kvs.table("ranks", &Indexes::new().unique(["rank"])).await.unwrap();
        rank(&table, |id| id).await.unwrap();
        let circle = |id: usize| (id + 1) % RECORDS;
        let refused = rank(&table, circle).await.unwrap_err().to_string();
        let key = refused.split("delete the record ").nth(1).and_then(|it| it.split(',').next());
        let key: Value = serde_json::from_str(key.unwrap()).unwrap();
        assert!(table.delete(&key).await.unwrap(), "{refused}");
        rank(&table, circle).await.unwrap();
    }
}
