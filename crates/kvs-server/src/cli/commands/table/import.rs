//! Imports records into a table in batches. Each batch is one atomic command.
//!
//! With a unique index, a record may need a value that another record holds until the same import updates it. That
//! other record is then written first. If the dependencies form a cycle, as when two records swap values, the whole
//! cycle is written in one batch.

use std::collections::{BTreeMap, HashMap};

use kvs::{DbaError, JsonRecord, Table, TableError};
use serde_json::Value;

use crate::common::error::{Failure, Result};

/// The size limits of a batch. A cycle may exceed the byte limit.
const RECORDS_MAX: usize = 250;
const BYTES_MAX: usize = 4 << 20;

type Row = (Value, JsonRecord);

/// An import in progress.
pub(super) struct Import<'a> {
    table: &'a Table<Value, JsonRecord>,
    /// The position of each key in the file.
    positions: HashMap<Value, usize>,
    /// Records that have not been attempted yet, by position.
    next: BTreeMap<usize, Row>,
    /// A stack of records to write. The next batch is taken from its top.
    stack: Vec<Row>,
    /// The length of the dependency chain at the top of the stack, in which each record waits for the one above it.
    chain: usize,
    stored: usize,
}

impl<'a> Import<'a> {
    /// Prepares to import `rows`. If a key repeats, its last record wins.
    pub(super) fn new(
        table: &'a Table<Value, JsonRecord>,
        rows: impl IntoIterator<Item = Row>,
    ) -> Self {
        let (mut positions, mut next) = (HashMap::new(), BTreeMap::new());
        for (position, row) in rows.into_iter().enumerate() {
            if let Some(before) = positions.insert(row.0.clone(), position) {
                next.remove(&before);
            }
            next.insert(position, row);
        }
        Self { table, positions, next, stack: Vec::new(), chain: 0, stored: 0 }
    }

    /// Writes all records.
    ///
    /// # Errors
    /// Returns the error of the first batch that fails, with the number of records already stored.
    pub(super) async fn put(mut self) -> Result {
        let mut from = self.next_batch();
        loop {
            let batch = self.stack.get(from..).unwrap_or_default();
            if batch.is_empty() {
                return Ok(());
            }
            let Err(error) = self.table.put_all(batch).await else {
                self.stored += batch.len();
                self.stack.truncate(from);
                from = self.next_batch();
                continue;
            };
            let earlier = match &error {
                TableError::NotUnique { key, other, .. } => self.resolve_conflict(key, other, from),
                _ => None,
            };
            let is_cycle = match earlier {
                Some(earlier) if self.stack.len() - earlier <= RECORDS_MAX => {
                    from = earlier;
                    continue;
                }
                Some(_) => true,
                // The cycle may be too large for one command.
                None => {
                    matches!(error, TableError::Dba(DbaError::Limit(_)))
                        && self.chain > 0
                        && self.stack.len() - from > 1
                }
            };
            return Err(self.failure(error, is_cycle));
        }
    }

    /// Starts a batch without known dependencies, and returns its start index in the stack.
    fn next_batch(&mut self) -> usize {
        self.chain = 0;
        if self.stack.is_empty() {
            let next = std::iter::from_fn(|| self.next.pop_first()).take(RECORDS_MAX);
            self.stack.extend(next.map(|(_, row)| row));
        }
        let mut bytes = 0;
        let fits = |(_, record): &&Row| {
            bytes += record.text.len();
            bytes <= BYTES_MAX
        };
        let count = self.stack.iter().rev().take(RECORDS_MAX).take_while(fits).count();
        self.stack.len().saturating_sub(count.max(1))
    }

    /// Handles a unique violation in the batch that starts at `from`: `refused` needs a value that `other` holds.
    /// Returns the start of the next batch, or `None` if the import has no pending update for `other`.
    fn resolve_conflict(&mut self, refused: &str, other: &str, from: usize) -> Option<usize> {
        let refused: Value = serde_json::from_str(refused).ok()?;
        let other: Value = serde_json::from_str(other).ok()?;
        let unseen = self.positions.get(&other).and_then(|position| self.next.remove(position));
        if unseen.is_none() {
            let at = self.stack.get(..from)?.iter().position(|(key, _)| *key == other)?;
            if at >= self.stack.len() - self.chain {
                return Some(at);
            }
        }
        if self.chain == 0 {
            self.move_to_end(&refused)?;
            self.chain = 1;
        }
        match unseen {
            Some(row) => self.stack.push(row),
            None => self.move_to_end(&other)?,
        }
        self.chain += 1;
        Some(self.stack.len() - 1)
    }

    fn move_to_end(&mut self, key: &Value) -> Option<()> {
        let at = self.stack.iter().position(|(other, _)| other == key)?;
        let row = self.stack.remove(at);
        self.stack.push(row);
        Some(())
    }

    /// Converts the error that stopped the import into a failure with advice.
    fn failure(&self, error: TableError, is_cycle: bool) -> Failure {
        let (stored, total) = (self.stored, self.positions.len());
        let advice = match self.stack.last().filter(|_| is_cycle) {
            Some((key, _)) => format!(
                "too many records swap unique values to fit in one batch: delete the record {key}, then run the \
                 command again"
            ),
            None if stored == 0 => return error.into(),
            None => "it is safe to run the command again".to_owned(),
        };
        if stored == 0 {
            return Failure::Refused(format!("{error}; {advice}"));
        }
        let what = format!("{stored} of {total} records were stored; {advice}");
        Failure::Incomplete { what, source: Some(error.into()) }
    }
}

#[cfg(test)]
mod tests {
    use kvs::{Indexes, Kvs};
    use serde_json::json;

    use super::*;

    /// Enough records for more than two batches.
    const RECORDS: usize = 600;

    /// Imports a rank for each record, and checks the resulting index order.
    async fn rank(table: &Table<Value, JsonRecord>, rank: impl Fn(usize) -> usize) -> Result {
        let row = |id: usize| {
            let text = json!({ "id": id, "rank": rank(id) }).to_string();
            (json!(id), JsonRecord { version: 1, text })
        };
        Import::new(table, (0..RECORDS).map(row)).put().await?;
        let mut expected: Vec<_> = (0..RECORDS).collect();
        expected.sort_by_key(|id| rank(*id));
        let found = table.find(["rank"]).await?;
        let found: Vec<_> = found.into_iter().map(|row| row.key).collect();
        assert_eq!(json!(found), json!(expected));
        Ok(())
    }

    #[tokio::test]
    async fn records_can_take_over_unique_values() {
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
        // Each record depends on the next one.
        rank(&table, |id| id + 1).await.unwrap();
        rank(&table, |id| id).await.unwrap();
        // Three cycles of 200 records.
        rank(&table, |id| (id + 3) % RECORDS).await.unwrap();
    }

    #[tokio::test]
    async fn deleting_a_record_breaks_an_oversized_cycle() {
        let kvs = Kvs::memory();
        let table = kvs.table("ranks", &Indexes::new().unique(["rank"])).await.unwrap();
        rank(&table, |id| id).await.unwrap();
        let cycle = |id: usize| (id + 1) % RECORDS;
        let refused = rank(&table, cycle).await.unwrap_err().to_string();
        let key = refused.split("delete the record ").nth(1).and_then(|it| it.split(',').next());
        let key: Value = serde_json::from_str(key.unwrap()).unwrap();
        assert!(table.delete(&key).await.unwrap(), "{refused}");
        rank(&table, cycle).await.unwrap();
    }
}
