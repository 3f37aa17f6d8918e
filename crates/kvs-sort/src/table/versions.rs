//! Migrating records to a newer schema version.

use std::ops::Bound;

use kvs_core::codec::{Bytes, JsonRecord};
use kvs_core::limits::{PAGE_BYTES_MAX, at_most};
use kvs_core::{Scan, Value as _};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::find::FoundRecords;
use super::key::TableKey;
use super::write::RECORDS_AT_ONCE_MAX;
use super::{Table, TableError};
use kvs_core::entity::within;

/// The number of records that one call of [`Table::older`] reads.
const SCAN_ROWS: usize = 1_000;

/// The XXH3-128 digest of an encoded record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest([u8; 16]);

impl Digest {
    /// Computes the digest of an encoded record.
    pub fn of(record: &Bytes) -> Self {
        Self(xxh3_128(&record.0).to_be_bytes())
    }
}

/// A compare-and-set of one record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The record's key.
    pub key: TableKey,
    /// The digest that the stored record must have.
    pub unchanged: Digest,
    /// The new encoded [record](JsonRecord).
    pub record: Bytes,
}

impl Table {
    /// Returns a page of the records with a schema version below `version`, in key order, after the cursor `after`.
    /// Each call reads 1,000 records, so an empty page may still have a cursor.
    pub async fn older(
        &self,
        version: u32,
        after: Option<&Bytes>,
    ) -> Result<FoundRecords, TableError> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        let prefix = state.records();
        let start = after.map_or(Bound::Unbounded, |after| Bound::Excluded(after.0.clone()));
        let scan = Scan::range(within(&prefix, (start, Bound::Unbounded))).limit(SCAN_ROWS);
        let page = self.rows.scan(&scan).await?;
        let (mut records, mut bytes, mut next) = (Vec::new(), 0, None);
        for row in page.rows() {
            let key = row.clustering.get(prefix.len()..).unwrap_or_default();
            if JsonRecord::from_bytes(row.value)?.version < version {
                bytes += row.value.len();
                let is_full = records.len() == RECORDS_AT_ONCE_MAX || bytes > PAGE_BYTES_MAX;
                if is_full && !records.is_empty() {
                    return Ok(FoundRecords { records, next });
                }
                records.push((TableKey::from(key), Bytes(row.value.to_vec())));
            }
            next = Some(Bytes(key.to_vec()));
        }
        Ok(FoundRecords { records, next: next.filter(|_| page.resume.is_some()) })
    }

    /// Replaces the records that still match their digests, in one batch, and returns their number.
    ///
    /// # Errors
    /// Same as [`put_all`](Self::put_all).
    pub async fn replace_all(&self, replacements: Vec<Replacement>) -> Result<u64, TableError> {
        at_most("records at once", replacements.len(), RECORDS_AT_ONCE_MAX)?;
        let mut pending = self.begin_write().await?;
        let mut replaced = 0;
        for Replacement { key, unchanged, record } in replacements {
            let Some(old) = pending.record(key.bytes()).await?.map(Bytes) else { continue };
            if Digest::of(&old) == unchanged {
                replaced += 1;
                let record = JsonRecord::from_bytes(&record.0)?;
                pending.replace(&key, Some(old.0), Some(record)).await?;
            }
        }
        pending.write(false).await?;
        Ok(replaced)
    }
}
