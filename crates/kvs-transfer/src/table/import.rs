//! Imports records into a table in batches. Each batch is one atomic command.
//!
//! With a unique index, a record may need a value that another record holds until the same import updates it. That
//! other record is then written first. If the dependencies form a cycle, as when two records swap values, the whole
//! cycle is written in one batch. Otherwise only one batch is in memory at a time.

use std::collections::{BTreeMap, HashMap};

use kvs::{DbaError, JsonRecord, Table, TableError};
use kvs_frontend::error::{Failure, Result};
use kvs_macros::boxed;
use serde_json::Value;

/// The size limits of a batch. A cycle may exceed the byte limit.
const RECORDS_MAX: usize = 250;
const BYTES_MAX: usize = 4 << 20;

/// How far the import reads ahead to find the update of a record that holds a needed unique value.
const LOOKAHEAD_BYTES_MAX: usize = 128 << 20;

type Row = (Value, JsonRecord);

/// An import in progress.
pub struct Import<'a> {
    table: &'a Table<Value, JsonRecord>,
    /// The unread rest of the file; `None` at its end.
    rows: Option<Box<dyn Iterator<Item = Result<Row>> + Send + 'a>>,
    /// The number of records in the file, and of those read so far.
    total: usize,
    read: usize,
    /// The position in the file of each key in `next`.
    positions: HashMap<Value, usize>,
    /// Records that have not been attempted yet, by position.
    next: BTreeMap<usize, Row>,
    next_bytes: usize,
    /// The current limit on a batch. Indexed lists can make a full batch too large for the store.
    records_max: usize,
    /// A stack of records to write. The next batch is taken from its top.
    stack: Vec<Row>,
    /// The length of the dependency chain at the top of the stack, in which each record waits for the one above it.
    chain: usize,
    stored: usize,
}

impl<'a> Import<'a> {
    /// Prepares to import `total` rows. If a key repeats, its last record wins.
    pub fn new(
        table: &'a Table<Value, JsonRecord>,
        rows: impl Iterator<Item = Result<Row>> + Send + 'a,
        total: usize,
    ) -> Self {
        Self {
            table,
            rows: Some(Box::new(rows)),
            total,
            read: 0,
            positions: HashMap::new(),
            next: BTreeMap::new(),
            next_bytes: 0,
            records_max: RECORDS_MAX,
            stack: Vec::new(),
            chain: 0,
            stored: 0,
        }
    }

    /// Writes all records, and returns the number of new keys.
    ///
    /// # Errors
    /// Returns the error of the first batch that fails, with the number of records already stored.
    #[boxed]
    pub async fn put(mut self) -> Result<u64> {
        let (mut from, mut added) = (self.next_batch()?, 0);
        loop {
            let batch = self.stack.get(from..).unwrap_or_default();
            if batch.is_empty() {
                return Ok(added);
            }
            let Err(error) = self.table.put_all(batch).await.map(|new| added += new) else {
                self.stored += batch.len();
                self.stack.truncate(from);
                from = self.next_batch()?;
                continue;
            };
            let length = batch.len();
            match &error {
                TableError::Dba(DbaError::Limit(_)) if self.chain == 0 && length > 1 => {
                    self.records_max = length / 2;
                    from = self.next_batch()?;
                    continue;
                }
                TableError::NotUnique { other, .. } if !self.is_next(other) => {
                    let is_updated = self.read_ahead(usize::MAX, LOOKAHEAD_BYTES_MAX)?;
                    if is_updated {
                        continue;
                    }
                }
                _ => {}
            }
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
    fn next_batch(&mut self) -> Result<usize> {
        self.chain = 0;
        if self.stack.is_empty() {
            self.read_ahead(RECORDS_MAX, BYTES_MAX)?;
            let positions: Vec<_> = self.next.keys().copied().take(RECORDS_MAX).collect();
            self.stack = positions.into_iter().filter_map(|position| self.take(position)).collect();
        }
        let mut bytes = 0;
        let fits = |(_, record): &&Row| {
            bytes += record.text.len();
            bytes <= BYTES_MAX
        };
        let count = self.stack.iter().rev().take(self.records_max).take_while(fits).count();
        Ok(self.stack.len().saturating_sub(count.max(1)))
    }

    /// Reads until `next` reaches one of these limits. Returns whether that replaced a record on the stack.
    fn read_ahead(&mut self, records_max: usize, bytes_max: usize) -> Result<bool> {
        let has_space = |this: &Self| this.next.len() < records_max && this.next_bytes < bytes_max;
        if self.rows.is_none() || !has_space(self) {
            return Ok(false);
        }
        let stacked: HashMap<_, _> =
            self.stack.iter().map(|(key, _)| key.clone()).zip(0..).collect();
        let mut is_updated = false;
        while has_space(self) {
            let Some(row) = self.rows.as_mut().and_then(Iterator::next) else {
                self.rows = None;
                break;
            };
            let row = row.map_err(|failure| match self.stored {
                0 => failure,
                stored => Failure::Incomplete {
                    what: format!("{failure}; {stored} records were stored"),
                    source: None,
                },
            })?;
            self.read += 1;
            if let Some(old) = stacked.get(&row.0).and_then(|at: &usize| self.stack.get_mut(*at)) {
                (*old, is_updated) = (row, true);
                continue;
            }
            if let Some(earlier) = self.positions.get(&row.0) {
                self.take(*earlier);
            }
            self.next_bytes += size(&row);
            self.positions.insert(row.0.clone(), self.read);
            self.next.insert(self.read, row);
        }
        Ok(is_updated)
    }

    /// Returns whether `next` has the record with this key, given as JSON.
    fn is_next(&self, key: &str) -> bool {
        serde_json::from_str::<Value>(key).is_ok_and(|key| self.positions.contains_key(&key))
    }

    /// Removes a record from `next`.
    fn take(&mut self, position: usize) -> Option<Row> {
        let row = self.next.remove(&position)?;
        self.positions.remove(&row.0);
        self.next_bytes -= size(&row);
        Some(row)
    }

    /// Handles a unique violation in the batch that starts at `from`: `refused` needs a value that `other` holds.
    /// Returns the start of the next batch, or `None` if the import has no pending update for `other`.
    fn resolve_conflict(&mut self, refused: &str, other: &str, from: usize) -> Option<usize> {
        let refused: Value = serde_json::from_str(refused).ok()?;
        let other: Value = serde_json::from_str(other).ok()?;
        let unseen = self.positions.get(&other).copied().and_then(|position| self.take(position));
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
        let (stored, total) = (self.stored, self.total);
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
        Failure::Incomplete { what, source: Some(Box::new(error.into())) }
    }
}

/// Estimates the memory that a pending record takes.
fn size((_, record): &Row) -> usize {
    record.text.len() + 4 * size_of::<Row>()
}

#[cfg(test)]
mod tests {
    use kvs::{Indexes, Kvs};
    use serde_json::json;

    use super::*;

    /// Enough records for more than two batches.
    const RECORDS: usize = 600;

    /// Imports a rank for each record, and checks the resulting index order.
    async fn rank(
        table: &Table<Value, JsonRecord>,
        rank: impl Fn(usize) -> usize + Sync,
    ) -> Result {
        let row = |id: usize| {
            let text = json!({ "id": id, "rank": rank(id) }).to_string();
            Ok((json!(id), JsonRecord { version: 1, text }))
        };
        Import::new(table, (0..RECORDS).map(row), RECORDS).put().await?;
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
    async fn batches_shrink_until_their_index_rows_fit() {
        let table = Kvs::memory().table("tagged", &Indexes::new().on(["tags"])).await.unwrap();
        table.declare_columns(&BTreeMap::new()).await.unwrap();
        let text = json!({ "tags": Vec::from_iter(0..50) }).to_string();
        let row = |id| Ok((json!(id), JsonRecord { version: 1, text: text.clone() }));
        Import::new(&table, (0..RECORDS_MAX).map(row), RECORDS_MAX).put().await.unwrap();
        assert_eq!(table.len().await.unwrap(), RECORDS_MAX as u64);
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
