//! Tables: records with secondary indexes.
//!
//! ```text
//! row of a record            key │ record
//! row of an index     term │ key │ (nothing)
//! ```
//!
//! Records are JSON, so the table's owner can extract the indexed fields by name, whichever client wrote the record. A
//! record and its index rows are written in one batch, so the indexes always match the records.

mod alias;
mod build;
mod check;
mod column_check;
mod columns;
mod command;
mod error;
mod find;
mod follow;
mod index;
mod key;
mod overflow;
mod record;
mod select;
mod state;
mod term;
mod versions;
mod write;

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::codec::JsonRecord;
use kvs_core::entity::lifecycle::{RowLayout, prefix_range};
use kvs_core::entity::{Rows, header};
use kvs_core::env::Random;
use kvs_core::{Batch, CallOptions, Dba, Result, Value, Versioned};
use serde::{Deserialize, Serialize};

use crate::generation::{Cleaned, Generation};
use state::State;
use term::Precision;

pub use build::{BUILD_RECORDS, Built};
pub use check::{Checked, PROBLEMS_MAX};
pub use columns::{COLUMNS_MAX, Column, ColumnType, Columns, DateOrder, DecimalMark};
pub use command::TableCommand;
pub use error::TableError;
pub use find::{Find, FoundRecords};
pub use follow::{Changes, FOLLOWERS_MAX};
pub use index::{
    INDEX_FIELDS_MAX, INDEX_ROWS_MAX, INDEXES_MAX, IndexOn, Indexes, TERM_AND_KEY_BYTES_MAX,
};
pub use key::TableKey;
pub use versions::{Digest, Replacement};
pub use write::RECORDS_AT_ONCE_MAX;

/// A table: records with a primary key and secondary indexes.
///
/// This handle takes encoded keys and records. Applications should use `kvs::Table`, which is typed. A table must be
/// [declared](Self::declare) before the first write. Handles on one [`Store`](kvs_core::Store) serialize their writes;
/// see [concurrency](crate#one-writer-at-a-time).
///
/// ```
/// use std::sync::Arc;
/// use kvs_core::codec::{JsonRecord, Record};
/// use kvs_core::{RowKind, Store, Value};
/// use kvs_sort::table::{Find, Indexes, Table, TableKey};
/// use serde_json::json;
///
/// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
/// let rows = Arc::new(Store::memory().rows(RowKind::Entity));
/// let players = Table::new(rows, "players");
/// players.declare(&Indexes::new().on(["team", "rating"]).unique(["name"])).await?;
///
/// let saka = json!({ "name": "Saka", "team": "Arsenal", "rating": 87 }).to_record()?;
/// let rice = json!({ "name": "Rice", "team": "Arsenal", "rating": 88 }).to_record()?;
/// players.put_all(vec![(TableKey::new(&7)?, saka), (TableKey::new(&41)?, rice)]).await?;
///
/// let best = Find::by(["team", "rating"]).equal("Arsenal")?.descending().limit(1);
/// let found = players.find(&best).await?;
/// assert_eq!(found.records[0].0, TableKey::new(&41)?);
/// # Ok::<(), kvs_sort::table::TableError>(()) }).unwrap();
/// ```
#[derive(Clone)]
pub struct Table {
    rows: Rows,
}

/// A table's declaration and record counts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct TableInfo {
    /// The number of records per schema version.
    pub versions: BTreeMap<u32, u64>,
    /// The fields that form a record's key, if declared.
    pub key: Vec<String>,
    /// The indexes.
    pub indexes: Vec<IndexInfo>,
}

/// An index of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct IndexInfo {
    /// The names of the indexed fields.
    pub fields: Vec<String>,
    /// Whether the indexed values must be unique.
    pub is_unique: bool,
    /// Whether the index is completely built. Until then it can't be queried.
    pub is_ready: bool,
}

impl TableInfo {
    /// Returns the number of records.
    pub fn len(&self) -> u64 {
        self.versions.values().sum()
    }

    /// Returns the newest schema version of any record; 1 for an empty table.
    pub fn newest_version(&self) -> u32 {
        self.versions.keys().next_back().copied().unwrap_or(1)
    }

    /// Returns whether the table has no records.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns whether all indexes are completely built.
    pub fn is_ready(&self) -> bool {
        self.indexes.iter().all(|index| index.is_ready)
    }

    /// Returns whether all of these indexes exist and are completely built.
    pub fn has_ready(&self, indexes: &Indexes) -> bool {
        let ready = |on: &IndexOn| {
            self.indexes.iter().any(|index| index.is_ready && index.fields == on.fields)
        };
        indexes.indexes.iter().all(ready)
    }
}

impl Table {
    /// The type name in a table's header.
    pub const TYPE: &'static str = "table";

    /// Where a table keeps its rows.
    pub const LAYOUT: RowLayout = RowLayout {
        live_rows: |header| Ok(prefix_range(header::state::<Versioned<State>>(header)?.0.rows())),
        with_generation: Some(|header, random| {
            let Versioned::<State>(mut state) = header::state(header)?;
            state.generation = Generation::from_random(random);
            state.into_header()
        }),
    };

    /// Returns a handle to the table `name` in `dba`.
    pub fn new(dba: Arc<dyn Dba>, name: impl AsRef<[u8]>) -> Self {
        Self { rows: Rows::new(dba, name.as_ref()) }
    }

    /// Sets the options of this handle's calls.
    #[must_use]
    pub fn with(self, options: CallOptions) -> Self {
        Self { rows: self.rows.with(options) }
    }

    /// Sets the source of the random generation that a table gets when it replaces a deleted one.
    #[must_use]
    pub fn with_random(self, random: Arc<dyn Random>) -> Self {
        Self { rows: self.rows.with_random(random) }
    }

    /// Creates the table if it doesn't exist, and adds the missing indexes. Other indexes are kept. An index that is
    /// added to a non-empty table must then be [built](Self::build).
    ///
    /// # Errors
    /// [`Declaration`](TableError::Declaration) if the indexes are invalid, or conflict with existing ones.
    pub async fn declare(&self, indexes: &Indexes) -> Result<TableInfo, TableError> {
        self.declare_with(indexes, Precision::Exact).await
    }

    async fn declare_with(
        &self,
        indexes: &Indexes,
        precision: Precision,
    ) -> Result<TableInfo, TableError> {
        let refused = |problem| TableError::Declaration { name: self.name(), problem };
        if let Some(problem) = indexes.problem() {
            return Err(refused(problem));
        }
        let _guard = self.rows.lock().await?;
        let stored = self.load().await?;
        let mut state = stored.clone().unwrap_or_default();
        if stored.is_none() {
            state.generation = Generation::first(&self.rows).await?;
        }
        if state.key.is_empty() {
            state.key.clone_from(&indexes.key);
        } else if !indexes.key.is_empty() && indexes.key != state.key {
            return Err(refused(format!("its key is {}", state.key.join(","))));
        }
        for on in &indexes.indexes {
            match state.indexes.iter().find(|index| index.on.fields == on.fields) {
                None => state.add_index(on.clone(), precision),
                Some(index) if index.on == *on => {}
                Some(index) => return Err(refused(format!("it has the index {}", index.on))),
            }
        }
        if state.indexes.len() > INDEXES_MAX {
            return Err(refused(format!("a table has at most {INDEXES_MAX} indexes")));
        }
        if stored.as_ref() != Some(&state) {
            self.write(&state, Batch::new()).await?;
        }
        Ok(state.info())
    }

    /// Returns the table's declaration and record counts. Costs one small read.
    ///
    /// # Errors
    /// [`NoTable`](TableError::NoTable) if the table doesn't exist.
    pub async fn info(&self) -> Result<TableInfo, TableError> {
        Ok(self.state().await?.info())
    }

    async fn outdated_indexes(&self) -> Result<Vec<Vec<String>>, TableError> {
        let indexes = self.state().await?.indexes;
        let outdated = indexes.into_iter().filter(|index| !state::is_exact(index.number));
        Ok(outdated.map(|index| index.on.fields).collect())
    }

    /// Returns the record with this key. Costs two small reads, or three to try [both spellings](TableKey) of an integer.
    pub async fn get(&self, key: &TableKey) -> Result<Option<JsonRecord>, TableError> {
        let found = self.state().await?.lookup(&self.rows, key).await?;
        Ok(found.map(|(_, record)| JsonRecord::from_bytes(&record)).transpose()?)
    }

    /// Deletes all records and returns their number. Costs one small write, whatever the size. The indexes stay
    /// declared.
    pub async fn clear(&self) -> Result<u64, TableError> {
        let _guard = self.rows.lock().await?;
        let mut state = self.state().await?;
        let removed = state.len();
        state.clear();
        self.write(&state, Batch::new().making_room()).await?;
        Ok(removed)
    }

    /// Deletes up to `limit` rows that [`clear`](Self::clear) and dropped indexes left behind. Call it until the result
    /// reports no more rows. Readers see no change.
    ///
    /// Writes one batch. `limit` must be at least 1, and is capped at [`CLEANUP_ROWS_MAX`](crate::CLEANUP_ROWS_MAX).
    pub async fn cleanup(&self, limit: usize) -> Result<Cleaned, TableError> {
        let _guard = self.rows.lock().await?;
        let before = self.state().await?;
        let mut state = before.clone();
        let (batch, cleaned) = match before.dropped.first() {
            Some(index) => self.clean_index(&mut state, *index, limit).await?,
            None => state.generation.sweep(&self.rows, limit).await?,
        };
        if !batch.is_empty() || state != before {
            self.write(&state, batch.making_room()).await?;
        }
        Ok(cleaned)
    }

    async fn state(&self) -> Result<State, TableError> {
        self.load().await?.ok_or_else(|| TableError::NoTable { name: self.name() })
    }

    async fn load(&self) -> Result<Option<State>> {
        let found = self.rows.state(Self::TYPE).await?;
        Ok(found.map(|(Versioned::<State>(mut state), expires_at_ms)| {
            state.expires_at_ms = expires_at_ms;
            state
        }))
    }

    async fn write(&self, state: &State, batch: Batch) -> Result<()> {
        let header = state.clone().into_header()?;
        self.rows.write(batch.put(header::CLUSTERING, header)).await
    }

    fn name(&self) -> String {
        self.rows.name().escape_ascii().to_string()
    }

    fn refused(&self, key: &TableKey, problem: String) -> TableError {
        TableError::Record { name: self.name(), key: key.to_string(), problem }
    }
}
