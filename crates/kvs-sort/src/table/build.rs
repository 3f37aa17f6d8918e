//! Building indexes over existing records.
//!
//! An index is built in steps. Each step is one command, and the header stores the progress. So any client can resume a
//! build, also after a crash, and concurrent builders are harmless. Records that are written during a build are indexed
//! at once, regardless of the build's progress.

use std::ops::Bound;

use kvs_core::codec::JsonRecord;
use kvs_core::{Batch, Result, Scan, Value as _};
use serde::{Deserialize, Serialize};

use super::key::TableKey;
use super::overflow::Overflow;
use super::record::Object;
use super::state::{Stage, State};
use super::write::PendingWrite;
use super::{Table, TableError};
use crate::generation::{Cleaned, cleanup_rows};
use kvs_core::entity::within;

/// The number of records that one step of [`Table::build`] reads.
pub const BUILD_RECORDS: usize = 1_000;

/// The result of a build step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Built {
    /// All indexes are complete; the step did nothing.
    All,
    /// The step made progress.
    More,
    /// The existing records violate this index, so it was dropped.
    Dropped {
        /// The index's fields.
        index: String,
        /// The violation.
        problem: String,
    },
}

impl Table {
    /// Adds the next [`BUILD_RECORDS`] records to the first incomplete index. Once all indexes are complete, it marks
    /// records dirty for new [followers](Self::follow) instead. Call it until it returns [`Built::All`].
    ///
    /// Writes one batch. An index that the records violate is dropped, and the result says why.
    pub async fn build(&self) -> Result<Built, TableError> {
        let mut pending = self.begin_write().await?;
        let indexes = pending.state.indexes.iter();
        let Some((at, after)) = indexes.enumerate().find_map(|(at, index)| match &index.stage {
            Stage::Building { after } => Some((at, after.clone())),
            Stage::Ready => None,
        }) else {
            return pending.mark().await;
        };
        let built = match pending.build(at, after).await? {
            Ok(stage) => {
                if let Some(index) = pending.state.indexes.get_mut(at) {
                    index.stage = stage;
                }
                Built::More
            }
            Err(problem) => {
                pending.discard();
                let index = pending.state.drop_index(at);
                Built::Dropped { index: index.on.fields.join(","), problem }
            }
        };
        pending.write(false).await?;
        Ok(built)
    }

    /// Drops the index on these fields, and returns whether it existed. Costs one small write; its rows remain until a
    /// [`cleanup`](Self::cleanup).
    pub async fn drop_index(&self, fields: &[String]) -> Result<bool, TableError> {
        let mut pending = self.begin_write().await?;
        let Some(at) = pending.state.indexes.iter().position(|index| index.on.fields == *fields)
        else {
            return Ok(false);
        };
        pending.state.drop_index(at);
        pending.write(true).await?;
        Ok(true)
    }

    /// Returns a batch that deletes up to `limit` rows of a dropped index.
    pub(super) async fn clean_index(
        &self,
        state: &mut State,
        index: u32,
        limit: usize,
    ) -> Result<(Batch, Cleaned)> {
        let rows = Scan::prefix(state.terms(index)).limit(cleanup_rows(limit));
        let (batch, last) = self.rows.deletes(&rows).await?;
        if last.is_none() {
            state.dropped.retain(|dropped| *dropped != index);
        }
        let more = !state.dropped.is_empty() || !state.generation.is_swept();
        let removed = batch.len() as u64;
        Ok((batch, Cleaned { removed, more }))
    }
}

impl PendingWrite {
    /// Adds a page of records after the key `after` to the index at position `at`. Returns the new progress, or the
    /// reason why a record can't be indexed.
    async fn build(
        &mut self,
        at: usize,
        after: Vec<u8>,
    ) -> Result<Result<Stage, String>, TableError> {
        let Some(index) = self.state.indexes.get(at).cloned() else { return Ok(Ok(Stage::Ready)) };
        let duplicate = |one: &TableKey, other: &TableKey| {
            format!("the records {one} and {other} have the same indexed values")
        };
        let prefix = self.state.records();
        let range = within(&prefix, (Bound::Excluded(after), Bound::Unbounded));
        let page = self.rows.scan(&Scan::range(range).limit(BUILD_RECORDS)).await?;
        let (mut keys, mut written) = (Vec::new(), 0);
        for row in page.rows() {
            // A record with lists has many index rows.
            if written >= BUILD_RECORDS {
                break;
            }
            let key = TableKey::from(row.clustering.get(prefix.len()..).unwrap_or_default());
            let record = JsonRecord::from_bytes(row.value)?;
            let terms = Object::parse(&record.text)
                .and_then(|record| self.state.index_rows(&index, &record, key.bytes()));
            let mut batch = Batch::new();
            match terms {
                Err(problem) => return Ok(Err(format!("record {key}: {problem}"))),
                Ok(None) => {
                    batch = batch.put(self.state.add_overflow_row(index.number, key.bytes()), [])
                }
                Ok(Some(terms)) => {
                    // A large write during the build may have listed the record.
                    if let Some(row) = self.state.overflow_row(index.number, key.bytes()) {
                        batch = batch.delete(row);
                    }
                    for term in terms {
                        if index.on.is_unique
                            && let Some(other) = self.other(index.number, &term, &key).await?
                        {
                            return Ok(Err(duplicate(&other, &key)));
                        }
                        batch = batch.put(self.state.term(index.number, &term, key.bytes()), []);
                        written += 1;
                    }
                }
            }
            if !batch.is_empty() {
                self.rows.write(batch).await?;
            }
            keys.push(key);
        }
        if index.on.is_unique
            && let Some(overflow) = Overflow::of(&self.rows, &self.state, &index)
            && let Some([key, other]) = overflow.duplicate(&keys).await?
        {
            return Ok(Err(duplicate(&other, &key)));
        }
        if page.resume.is_none() && keys.len() == page.len() {
            return Ok(Ok(Stage::Ready));
        }
        let after = keys.last().map(|key| key.bytes().to_vec()).unwrap_or_default();
        Ok(Ok(Stage::Building { after }))
    }
}
