//! Reclaiming the space of removed entries.

use std::collections::BTreeSet;

use kvs_core::{Batch, Result, Scan, Value};
use serde::{Deserialize, Serialize};

use crate::entry::{Eid, MARKS, at_or_below, entry_key, mark_eid};
use crate::feed::Feed;

/// How many entries one step deletes.
const STEP: usize = 1_000;

/// What a step of [`Feed::cleanup_step`] did.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cleaned {
    /// Entries whose rows were deleted.
    pub entries: u64,
    /// Whether there is more to delete.
    pub more: bool,
}

impl<T: Value> Feed<T> {
    /// Deletes the rows of all entries that were removed, and gives their number.
    ///
    /// It works in steps of 1,000 entries, each one batch: after an error some are deleted and some
    /// are not, and calling it again goes on. Nothing changes for readers.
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

    /// One step of [`cleanup`](Self::cleanup): at most 1,000 entries, in one batch.
    pub async fn cleanup_step(&self) -> Result<Cleaned> {
        let _turn = self.turn().await?;
        let floor = Eid(self.state().await?.floor);
        let marks = self.scan(&Scan::prefix(MARKS).limit(STEP)).await?;
        let mut entries = BTreeSet::new();
        let mut batch = Batch::new();
        for mark in marks.rows() {
            entries.insert(entry_key(mark_eid(mark.clustering)?));
            batch = batch.delete(mark.clustering);
        }
        let mut more = marks.resume.is_some() || marks.len() == STEP;
        if !more {
            let cleared = Scan::range(at_or_below(floor)).limit(STEP - marks.len());
            let cleared = self.scan(&cleared).await?;
            entries.extend(cleared.rows().map(|row| row.clustering.to_vec()));
            more = cleared.resume.is_some();
        }
        let cleaned = Cleaned { entries: entries.len() as u64, more };
        self.dba.write(&self.name, entries.into_iter().fold(batch, Batch::delete)).await?;
        Ok(cleaned)
    }
}
