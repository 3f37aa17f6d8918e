//! Writing records together with their index rows.

use std::sync::Arc;

use kvs_core::codec::JsonRecord;
use kvs_core::entity::{Held, Rows, Scope, header};
use kvs_core::limits::{BATCH_OPS_MAX, at_most};
use kvs_core::{Batch, Scan, Value as _};

use super::index::TERM_AND_KEY_BYTES_MAX;
use super::key::TableKey;
use super::overflow::Overflow;
use super::record::{IndexRows, Object};
use super::state::State;
use super::{Table, TableError, term};

/// The maximum number of records in one [`Table::put_all`], chosen so that all their index rows fit into one batch
/// unless indexed fields are lists.
pub const RECORDS_AT_ONCE_MAX: usize = 250;

/// The operations that a batch reserves for each record and index: one to delete the old row, and one to put the new one.
const INDEX_OPS: usize = 2;
/// The operations that a batch reserves for the header and a stored reply.
const OTHER_OPS: usize = 64;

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
        let per_record = 1 + state.followers.len() + INDEX_OPS * state.indexes.len();
        let spare_ops = BATCH_OPS_MAX.saturating_sub(RECORDS_AT_ONCE_MAX * per_record + OTHER_OPS);
        let (unique, written) = (Vec::new(), Vec::new());
        Ok(PendingWrite {
            table,
            scope,
            rows,
            state,
            before,
            unique,
            written,
            spare_ops,
            _guard: guard,
        })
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
    /// The keys of the records that were put.
    written: Vec<TableKey>,
    /// The operations that the batch has left for the further index rows of lists.
    spare_ops: usize,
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
        let before =
            old.as_ref().map(|old| Object::parse(&old.text)).transpose().map_err(refused)?;
        let after =
            new.as_ref().map(|new| Object::parse(&new.text)).transpose().map_err(refused)?;
        if let Some(after) = &after {
            let (columns, key_fields) = (&self.state.columns, &self.before.key);
            if let Some((column, kind)) = after.misfit(columns, key_fields, before.as_ref()) {
                return Err(refused(format!("its {column} is not of the column's type {kind}")));
            }
            self.state
                .check
                .take_if(|check| after.misfit(&check.types, key_fields, None).is_some());
        }
        let mut batch = Batch::new();
        for index in &self.before.indexes {
            let overflowed = self.state.overflows(&self.rows, index.number, key.bytes()).await?;
            let rows = |record: &Object<'_>| self.state.index_rows(index, record, key.bytes());
            // While an index is being built, the old record may not be indexable.
            let before = before.as_ref().filter(|_| !overflowed).and_then(|it| rows(it).ok()?);
            let before = before.unwrap_or_default();
            let after = after.as_ref().map_or(Ok(Some(IndexRows::new())), rows).map_err(refused)?;
            // An untyped table has several rows for a record only in an exact index, which has an overflow list.
            let may_overflow = !self.state.is_typed && before.is_empty();
            let after =
                after.filter(|rows| !may_overflow || rows.len() <= INDEX_OPS + self.spare_ops);
            if after.is_none() {
                batch = batch.put(self.state.add_overflow_row(index.number, key.bytes()), []);
            } else if overflowed
                && let Some(row) = self.state.overflow_row(index.number, key.bytes())
            {
                batch = batch.delete(row);
            }
            let after = after.unwrap_or_default();
            let ops = before.symmetric_difference(&after).count() + usize::from(overflowed);
            self.spare_ops = self.spare_ops.saturating_sub(ops.saturating_sub(INDEX_OPS));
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
                self.written.push(key.clone());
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
                return Err(self.not_unique(number, [key, other]));
            }
        }
        for index in &self.state.indexes {
            if index.on.is_unique
                && !self.written.is_empty()
                && let Some(overflow) = Overflow::of(&self.rows, &self.state, index)
                && let Some(keys) = overflow.duplicate(&self.written).await?
            {
                return Err(self.not_unique(index.number, keys));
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

    fn not_unique(&self, index: u32, [key, other]: [TableKey; 2]) -> TableError {
        let index = self.state.indexes.iter().find(|it| it.number == index);
        TableError::NotUnique {
            name: self.table.name(),
            index: index.map(|index| index.on.fields.join(",")).unwrap_or_default().into(),
            key: key.to_string().into(),
            other: other.to_string().into(),
        }
    }

    /// Discards the buffered changes.
    pub(super) fn discard(&mut self) {
        self.scope.take();
        self.unique.clear();
        self.written.clear();
        self.state = self.before.clone();
    }
}
