//! Reclaiming the space of removed entries.

use std::collections::BTreeSet;
use std::ops::Bound;

use kvs_core::limits::BATCH_BYTES_MAX;
use kvs_core::{Batch, Op, Order, Result, Scan, Value};
use serde::{Deserialize, Serialize};

use crate::entry::{self, MARKS, entry_eid, entry_key, mark_eid};
use crate::feed::Feed;
use crate::range::Span;
use crate::state::State;

/// The number of entries that one step deletes.
pub(crate) const STEP: usize = 1_000;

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
        let stored = self.state().await?;
        let mut state = self.trimmed_state(Some(self.confirmed_ms())).await?;
        let (mut batch, mut entries) = (Batch::new(), BTreeSet::new());

        // The range also has the rows that a deleted feed left under a lower generation.
        let leftovers = (Bound::Included(MARKS.to_vec()), Bound::Excluded(state.prefix()));
        let marks = self.rows.scan(&Scan::range(leftovers).limit(STEP)).await?;
        for mark in marks.rows() {
            // The mark may stem from a deleted feed of the same name, and its id may be in use again.
            if mark.clustering.starts_with(&MARKS) {
                let eid = mark_eid(mark.clustering)?;
                if eid.0 <= state.last && self.row(eid).await?.is_none() {
                    entries.insert(entry_key(eid));
                }
            }
            batch = batch.delete(mark.clustering);
        }
        let mut more = marks.resume.is_some() || marks.len() == STEP;
        if !more {
            entries.extend(self.sweep(&mut state, STEP - marks.len(), &mut batch).await?);
            more = self.shorten_log(&mut state, &mut batch).await? || state.swept < state.floor;
        }

        let cleaned = Cleaned { entries: entries.len() as u64, more };
        let batch = entries.into_iter().fold(batch, Batch::delete);
        if state.is_upgraded() && state != stored {
            self.write(&state, batch.making_room()).await?;
        } else {
            self.rows.write(batch).await?;
        }
        Ok(cleaned)
    }

    /// Writes `batch`, which holds `added` new entries, and the header. If [due](State::is_trim_due), also deletes at
    /// least as many trimmed entries as were added since the last time, so that no rate of adds outruns the cleanup.
    pub(crate) async fn write_adds(
        &self,
        mut state: State,
        batch: Batch,
        added: usize,
    ) -> Result<()> {
        // The deletes must not push a large write over the size limit.
        let is_due = state.is_trim_due(added) && batch.bytes() <= BATCH_BYTES_MAX / 2;
        self.write(&state, batch).await?;
        let confirmed_ms = is_due.then(|| self.confirmed_ms());
        if is_due || state.excess() > 0 {
            state = self.trimmed_state(confirmed_ms).await?;
            let mut left = if is_due { added + STEP } else { 0 };
            while left > 0 && state.swept < state.floor {
                let mut keys = Batch::new();
                let entries = self.sweep(&mut state, left.min(STEP), &mut keys).await?;
                left = left.saturating_sub(entries.len());
                self.rows.write(entries.into_iter().fold(keys, Batch::delete)).await?;
            }
            self.write(&state, Batch::new()).await?;
        }
        Ok(())
    }

    /// Returns the row keys of up to `limit` entries below the floor, and counts them as swept. Adds the deletes of their
    /// key rows to `batch`.
    async fn sweep(
        &self,
        state: &mut State,
        limit: usize,
        batch: &mut Batch,
    ) -> Result<Vec<Vec<u8>>> {
        let span = Span { after: state.swept, through: state.floor };
        if span.width() == 0 {
            return Ok(Vec::new());
        }
        let page = self.rows.scan(&span.scan(Order::Ascending).limit(limit)).await?;
        for row in page.rows() {
            if let Ok(((.., Some(key)), _)) = entry::split(row.value)
                && self.eid_of(state, key).await? == Some(entry_eid(row.clustering)?)
            {
                batch.push(Op::Delete { clustering: state.key_row(key) });
            }
        }
        state.swept = match page.last().filter(|_| page.resume.is_some()) {
            Some(last) => entry_eid(last.clustering)?.0,
            None => state.floor,
        };
        Ok(page.rows().map(|row| row.clustering.to_vec()).collect())
    }
}
