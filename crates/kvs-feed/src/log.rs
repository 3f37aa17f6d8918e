//! The log of edits and removals, from which [changes](crate::changes) are read.
//!
//! An edit also keeps the revision that it replaced. A reader that lags behind thus sees each revision once and in order,
//! as a live reader does.

use std::ops::Bound::{Excluded, Included};

use kvs_core::codec::Bytes;
use kvs_core::{Batch, DbaError, Op, Result, Scan, Value};
use serde::{Deserialize, Serialize};

use crate::cleanup::STEP;
use crate::entry::Eid;
use crate::feed::Feed;
use crate::item::FeedItem;
use crate::retention::View;
use crate::state::State;

/// The number of records that the log keeps.
const RECORDS_MAX: u64 = 10_000;
/// How long the log keeps a record.
const RECORD_AGE_MS_MAX: u64 = 24 * 60 * 60 * 1_000;
/// Every this many records, a write shortens the log, so that no rate of edits outruns the cleanup.
const SHORTEN_INTERVAL: u64 = 256;
/// The size of the largest replaced value that is kept. In place of a larger one, a lagging reader gets a later revision.
const REVISION_BYTES_MAX: usize = 16 << 10;

/// The log has the records numbered above `dropped`, up to and including `last`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogBounds {
    pub(crate) last: u64,
    pub(crate) dropped: u64,
}

/// An edit or a removal.
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// The feed's last id at that time, which places the record among the adds.
    pub(crate) head: u64,
    time_ms: u64,
    pub(crate) eid: Eid,
    pub(crate) action: Action,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Action {
    Edited,
    Removed { key: Option<String> },
}

impl<T: Value> Feed<T> {
    /// Writes `batch`, the header, and the record of an action on the entry that was `before`.
    pub(crate) async fn write_logged(
        &self,
        mut state: State,
        mut batch: Batch,
        before: &FeedItem<Bytes>,
        action: Action,
    ) -> Result<()> {
        if state.is_upgraded() {
            if state.log.last.is_multiple_of(SHORTEN_INTERVAL) {
                self.shorten_log(&mut state, &mut batch).await?;
            }
            state.log.last += 1;
            let (eid, number) = (before.eid, state.log.last);
            if matches!(action, Action::Edited) && before.value.0.len() <= REVISION_BYTES_MAX {
                batch = batch.put(state.revision_row(eid, number), before.to_row()?);
            }
            let record = Record { head: state.last, time_ms: self.now_ms(), eid, action };
            batch = batch.put(state.record_row(number), record.to_bytes()?);
        }
        self.write(&state, batch).await
    }

    /// Deletes the replaced revisions of an entry. No reader gets them once it is removed.
    pub(crate) async fn delete_revisions(&self, state: &State, eid: Eid) -> Result<()> {
        let (mut start, end) =
            (Included(state.revision_row(eid, 0)), state.revision_row(eid, u64::MAX));
        loop {
            let scan = Scan::range((start, Included(end.clone()))).limit(STEP);
            let (deletes, last) = self.rows.deletes(&scan).await?;
            self.rows.write(deletes.making_room()).await?;
            let Some(last) = last else { return Ok(()) };
            start = Excluded(last);
        }
    }

    /// Returns up to `limit` records after the number `after`, each with its number.
    pub(crate) async fn log_after(
        &self,
        state: &State,
        after: u64,
        limit: usize,
    ) -> Result<Vec<(u64, Record)>> {
        if after >= state.log.last {
            return Ok(Vec::new());
        }
        let range = (Excluded(state.record_row(after)), Included(state.record_row(state.log.last)));
        let page = self.rows.scan(&Scan::range(range).limit(limit)).await?;
        if page.is_empty() {
            return Err(DbaError::decode("feed log", "its records are missing"));
        }
        let records = (after + 1..).zip(page.rows());
        records.map(|(number, row)| Ok((number, Record::from_bytes(row.value)?))).collect()
    }

    /// Returns the revision of `item` that was current after the record `number`.
    pub(crate) async fn as_of(
        &self,
        view: &View,
        item: FeedItem<Bytes>,
        number: u64,
    ) -> Result<FeedItem<Bytes>> {
        let (state, eid) = (&view.state, item.eid);
        if item.revision == 1 || number >= state.log.last {
            return Ok(item);
        }
        let later = (
            Excluded(state.revision_row(eid, number)),
            Included(state.revision_row(eid, state.log.last)),
        );
        let page = self.rows.scan(&Scan::range(later).limit(1)).await?;
        page.first().map_or(Ok(item), |replaced| FeedItem::from_row(eid, replaced.value))
    }

    /// Adds the deletes of up to [`STEP`] obsolete records to `batch`. Returns whether there may be more.
    pub(crate) async fn shorten_log(&self, state: &mut State, batch: &mut Batch) -> Result<bool> {
        let (now_ms, last, trimmed) = (self.confirmed_ms(), state.log.last, state.trimmed);
        let is_obsolete = |(number, record): &(u64, Record)| {
            last - number >= RECORDS_MAX
                || now_ms.saturating_sub(record.time_ms) >= RECORD_AGE_MS_MAX
                || record.head <= trimmed
        };
        // Most calls find nothing to do, so read one record first.
        if !self.log_after(state, state.log.dropped, 1).await?.iter().any(is_obsolete) {
            return Ok(false);
        }
        let records = self.log_after(state, state.log.dropped, STEP).await?;
        for (number, record) in records.into_iter().take_while(is_obsolete) {
            batch.push(Op::Delete { clustering: state.record_row(number) });
            if matches!(record.action, Action::Edited) {
                batch.push(Op::Delete { clustering: state.revision_row(record.eid, number) });
            }
            state.log.dropped = number;
        }
        Ok(state.log.dropped < last)
    }
}
