//! Reclaiming the space of removed entries.

use std::collections::BTreeSet;

use kvs_core::{Batch, Result, Scan, Value};
use serde::{Deserialize, Serialize};

use crate::entry::{Eid, MARKS, at_or_below, entry_key, mark_eid};
use crate::feed::Feed;

/// The number of entries that one step deletes.
const STEP: usize = 1_000;

/// The result of [`Feed::cleanup_step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cleaned {
    /// The number of entries whose rows were deleted.
    pub entries: u64,
    /// Whether more rows remain to be deleted.
    pub more: bool,
}

impl<T: Value> Feed<T> {
    /// Deletes the rows of all removed entries, and returns their number. Readers see no change.
    ///
    /// Works in batches of 1,000 entries. After an error some of them may be deleted, and calling it again resumes.
    pub async fn cleanup(&self) -> Result<u64> {
        let mut entries = 0;
        loop {
            let step = self.cleanup_step().await?;
            entries += step.entries;
            if !step.more {
                return Ok(entries);
            }
        }
    }

    /// Runs one step of [`cleanup`](Self::cleanup): at most 1,000 entries, in one batch.
    pub async fn cleanup_step(&self) -> Result<Cleaned> {
        let _guard = self.rows.lock().await?;
        let state = self.state().await?;
        let marks = self.rows.scan(&Scan::prefix(MARKS).limit(STEP)).await?;
        let mut entries = BTreeSet::new();
        let mut batch = Batch::new();
        for mark in marks.rows() {
            // The mark may stem from a deleted feed of the same name, and its id may be in use again.
            let eid = mark_eid(mark.clustering)?;
            if eid.0 <= state.last && !(state.is_live(eid) && self.value(eid).await?.is_some()) {
                entries.insert(entry_key(eid));
            }
            batch = batch.delete(mark.clustering);
        }
        let mut more = marks.resume.is_some() || marks.len() == STEP;
        if !more {
            let cleared = Scan::range(at_or_below(Eid(state.floor))).limit(STEP - marks.len());
            let cleared = self.rows.scan(&cleared).await?;
            entries.extend(cleared.rows().map(|row| row.clustering.to_vec()));
            more = cleared.resume.is_some();
        }
        let cleaned = Cleaned { entries: entries.len() as u64, more };
        self.rows.write(entries.into_iter().fold(batch, Batch::delete)).await?;
        Ok(cleaned)
    }
}
