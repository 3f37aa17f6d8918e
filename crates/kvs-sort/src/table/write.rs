//! Writing records together with their index rows.

use std::sync::Arc;

use kvs_core::codec::JsonRecord;
use kvs_core::entity::{Held, Rows, Scope, header};
use kvs_core::limits::at_most;
use kvs_core::{Batch, Scan, Value as _};
use serde_json::Value;

use super::index::{TERM_AND_KEY_BYTES_MAX, terms};
use super::key::TableKey;
use super::state::State;
use super::{Table, TableError, term};

/// The maximum number of records in one [`Table::put_all`], chosen so that all their index rows fit into one batch
/// unless indexed fields are lists.
pub const RECORDS_AT_ONCE_MAX: usize = 250;

impl Table {
    /// Inserts or replaces records atomically, and returns the number of new keys.
    ///
    /// Each record costs one or two small reads and one scan per unique index. The batch has the record, and two rows for each
    /// index whose terms change.
    ///
    /// # Errors
    /// [`Record`](TableError::Record) for an invalid record, [`NotUnique`](TableError::NotUnique) if one violates a
    /// unique index, and [`Limit`](kvs_core::DbaError::Limit) for more than [`RECORDS_AT_ONCE_MAX`] records.
    pub async fn put_all(&self, records: Vec<(TableKey, JsonRecord)>) -> Result<u64, TableError> {
        at_most("records at once", records.len(), RECORDS_AT_ONCE_MAX)?;
        let mut pending = self.begin_write().await?;
        let mut added = 0;
        for (key, record) in records {
            let (stored, old) = pending.state.lookup(&pending.rows, &key).await?.unzip();
            added += u64::from(old.is_none());
            pending.replace(&stored.unwrap_or(key), old, Some(record)).await?;
        }
        pending.write(false).await?;
        Ok(added)
    }

    /// Deletes records atomically, and returns how many existed.
    ///
    /// # Errors
    /// [`Limit`](kvs_core::DbaError::Limit) for more than [`RECORDS_AT_ONCE_MAX`] keys.
    pub async fn delete_all(&self, keys: &[TableKey]) -> Result<u64, TableError> {
        at_most("records at once", keys.len(), RECORDS_AT_ONCE_MAX)?;
        let mut pending = self.begin_write().await?;
        let mut deleted = 0;
        for key in keys {
            if let Some((stored, old)) = pending.state.lookup(&pending.rows, key).await? {
                deleted += 1;
                pending.replace(&stored, Some(old), None).await?;
            }
        }
        pending.write(true).await?;
        Ok(deleted)
    }

    /// Locks the table and starts a write.
    pub(super) async fn begin_write(&self) -> Result<PendingWrite, TableError> {
        let guard = self.rows.lock().await?;
        let state = self.state().await?;
        let (scope, rows) = self.rows.buffered();
        let (table, before) = (self.clone(), state.clone());
        Ok(PendingWrite { table, scope, rows, state, before, unique: Vec::new(), _guard: guard })
    }
}

/// Buffered changes that are written as one batch.
pub(super) struct PendingWrite {
    table: Table,
    scope: Arc<Scope>,
    /// The rows, including the buffered changes.
    pub(super) rows: Rows,
    pub(super) state: State,
    before: State,
    /// New entries in unique indexes: index number, term, key.
    unique: Vec<(u32, Vec<u8>, TableKey)>,
    _guard: Option<Held>,
}

impl PendingWrite {
    /// Reads an encoded record.
    pub(super) async fn record(&self, key: &[u8]) -> Result<Option<Vec<u8>>, TableError> {
        Ok(self.rows.get(self.state.record(key)).await?)
    }

    /// Replaces the stored record `old` with `new`, and updates the indexes.
    pub(super) async fn replace(
        &mut self,
        key: &TableKey,
        old: Option<Vec<u8>>,
        new: Option<JsonRecord>,
    ) -> Result<(), TableError> {
        let refused = |problem| self.table.refused(key, problem);
        if !term::is_valid(key.bytes()) {
            return Err(refused("its key is malformed".to_owned()));
        }
        at_most(
            "length in bytes of the key of a record",
            key.bytes().len(),
            TERM_AND_KEY_BYTES_MAX,
        )?;
        let old = old.map(|old| JsonRecord::from_bytes(&old)).transpose()?;
        let before = old.as_ref().map(|old| object(&old.text)).transpose().map_err(refused)?;
        let after = new.as_ref().map(|new| object(&new.text)).transpose().map_err(refused)?;
        let mut batch = Batch::new();
        for index in &self.state.indexes {
            let terms = |record| terms(record, &index.on.fields, key.bytes(), self.state.is_typed);
            // While an index is being built, the old record may not be indexable.
            let before = before.as_ref().map(terms).and_then(Result::ok).unwrap_or_default();
            let after = after.as_ref().map(terms).transpose().map_err(refused)?.unwrap_or_default();
            for term in before.difference(&after) {
                batch = batch.delete(self.state.term(index.number, term, key.bytes()));
            }
            for term in after.difference(&before) {
                batch = batch.put(self.state.term(index.number, term, key.bytes()), []);
                if index.on.is_unique {
                    self.unique.push((index.number, term.clone(), key.clone()));
                }
            }
        }
        let row = self.state.record(key.bytes());
        if let Some(old) = old {
            self.state.remove(old.version);
        }
        batch = match new {
            Some(new) => {
                self.state.add(new.version);
                batch.put(row, new.to_bytes()?)
            }
            None => batch.delete(row),
        };
        if !self.state.followers.is_empty() {
            self.state.changes = self.before.changes + 1;
        }
        for follower in &self.state.followers {
            let mark = self.state.term(follower.number, &[], key.bytes());
            batch = batch.put(mark, self.state.changes.to_be_bytes());
        }
        Ok(self.rows.write(batch).await?)
    }

    /// Returns the key of another record with this term in an index.
    pub(super) async fn other(
        &self,
        index: u32,
        term: &[u8],
        key: &TableKey,
    ) -> Result<Option<TableKey>, TableError> {
        let prefix = self.state.term(index, term, &[]);
        let page = self.rows.scan(&Scan::prefix(&prefix[..]).limit(2)).await?;
        let mut keys = page.rows().filter_map(|row| row.clustering.get(prefix.len()..));
        Ok(keys.find(|other| *other != key.bytes()).map(TableKey::from))
    }

    /// Checks the unique indexes, and writes the batch.
    pub(super) async fn write(mut self, frees_space: bool) -> Result<(), TableError> {
        // Only the final state is checked, so two records can swap values.
        for (number, term, key) in std::mem::take(&mut self.unique) {
            let row = self.state.term(number, &term, key.bytes());
            if self.rows.get(row).await?.is_some()
                && let Some(other) = self.other(number, &term, &key).await?
            {
                let index = self.state.indexes.iter().find(|index| index.number == number);
                return Err(TableError::NotUnique {
                    name: self.table.name(),
                    index: index.map(|index| index.on.fields.join(",")).unwrap_or_default().into(),
                    key: key.to_string().into(),
                    other: other.to_string().into(),
                });
            }
        }
        let mut batch = self.scope.take();
        if self.state != self.before {
            batch = batch.put(header::CLUSTERING, self.state.into_header()?);
        }
        let batch = if frees_space { batch.making_room() } else { batch };
        match batch.is_empty() {
            true => Ok(()),
            false => Ok(self.table.rows.write(batch).await?),
        }
    }

    /// Discards the buffered changes.
    pub(super) fn discard(&mut self) {
        self.scope.take();
        self.unique.clear();
        self.state = self.before.clone();
    }
}

/// Parses a record, which must be a JSON object.
pub(super) fn object(text: &str) -> Result<Value, String> {
    match serde_json::from_str(text) {
        Ok(object @ Value::Object(_)) => Ok(object),
        Ok(_) => Err("it isn't a JSON object".to_owned()),
        Err(error) => Err(format!("it isn't valid JSON: {error}")),
    }
}
