//! Counts the records, entities and rows in a group.

use std::fmt;

use kvs_core::format::envelope::Envelope;
use kvs_core::format::stored_key;
use kvs_core::internal::replies::is_empty_history;
use kvs_core::{Database, Result, RowKind, StoredRow};
use serde::{Deserialize, Serialize};

use super::live_rows::is_reply;

/// The contents of a group of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Counts {
    /// Records and file chunks.
    pub(super) records: u64,
    pub(super) entities: u64,
    /// All rows, of both records and entities.
    pub(super) rows: u64,
}

impl fmt::Display for Counts {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { records, entities, rows } = self;
        write!(to, "{records} records and {entities} entities in {rows} rows")
    }
}

/// Accumulates [`Counts`]. The rows of an entity must be consecutive.
#[derive(Default)]
pub(super) struct Counter {
    pub(super) counts: Counts,
    /// Whether an entity belongs to one of the databases 1 to 15.
    pub(super) has_databases: bool,
    /// The name of the last entity seen.
    last: Option<Vec<u8>>,
}

impl Counter {
    /// Returns whether the next row is the empty command history of a deleted entity. A store keeps a history indefinitely, so an
    /// archive with those rows would grow with every name that ever existed.
    pub(super) fn is_leftover_history(&self, row: &StoredRow) -> Result<bool> {
        if !is_reply(&row.key) {
            return Ok(false);
        }
        let (_, key) = stored_key::decode(&row.key)?;
        // A header would have come first.
        Ok(self.last.as_deref() != Some(key.partition())
            && is_empty_history(key.clustering(), Envelope::decode(&row.value)?.payload))
    }

    /// Counts a row.
    ///
    /// # Errors
    /// Fails if the row isn't a valid stored row.
    pub(super) fn add(&mut self, row: &StoredRow) -> Result<()> {
        let (kind, key) = stored_key::decode(&row.key)?;
        Envelope::decode(&row.value)?;
        self.counts.rows += 1;
        if kind != RowKind::Entity {
            self.counts.records += 1;
        } else if self.last.as_deref() != Some(key.partition()) {
            self.counts.entities += 1;
            self.has_databases |= Database::is_reserved(key.partition());
            self.last = Some(key.partition().to_vec());
        }
        Ok(())
    }
}
