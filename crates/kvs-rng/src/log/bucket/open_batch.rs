//! The commands that a bucket's owner has executed, and that will share its next entry.

use std::collections::BTreeMap;
use std::sync::Arc;

use kvs_core::store::Priority;
use kvs_core::{Batch, Op, Order, Outcome, Range};

use super::overlay::first_rows;
use super::{State, Ticket};
use crate::log::disk::writes::Written;
use crate::log::entry::Epoch;

/// From this size, building a tree in one pass is cheaper than inserting each row.
const BULK_ROWS: usize = 64;

/// A batch that further commands can join. Each of them has succeeded, and sees the writes of the earlier ones.
///
/// A row that many commands write, such as a header, is stored and replicated once.
pub(crate) struct OpenBatch {
    /// The epoch in which the commands ran.
    pub(crate) epoch: Epoch,
    /// The number of the ticket.
    pub(crate) number: u64,
    pub(crate) ticket: Arc<Ticket>,
    /// The last write to each row, by entity. Empty if all commands only read.
    pub(crate) rows: BTreeMap<Arc<[u8]>, Written>,
    /// An upper bound on the encoded size of `rows`.
    pub(crate) bytes: usize,
    /// The lowest priority of those writes.
    pub(crate) priority: Priority,
    /// Whether it has an intent or a decision, and so can't bypass the log.
    pub(crate) needs_sync: bool,
    /// Whether a task will [seal](crate::log::driver) the batch. If not, the commit of the previous entry does.
    pub(crate) is_scheduled: bool,
}

impl State {
    /// Adds a command with writes of this `size` and `priority` to the open batch, or to a new one. Leaves `writes` empty.
    pub(crate) fn join_batch(
        &mut self,
        epoch: Epoch,
        writes: &mut [(Arc<[u8]>, Batch)],
        (size, priority): (usize, Priority),
    ) -> Arc<Ticket> {
        let mut batch = self.batch.take().unwrap_or_else(|| {
            let (number, ticket) = self.wait(0);
            let (rows, priority) = (BTreeMap::new(), Priority::Vital);
            let (needs_sync, is_scheduled) = (false, false);
            OpenBatch { epoch, number, ticket, rows, bytes: 0, priority, needs_sync, is_scheduled }
        });
        if !writes.is_empty() {
            self.add_command(batch.number, size);
            batch.bytes += size;
            batch.priority = batch.priority.min(priority);
        }
        for (name, writes) in writes {
            let rows = batch.rows.entry(name.clone()).or_default();
            let is_bulk = rows.is_empty() && writes.len() >= BULK_ROWS;
            let writes = std::mem::take(writes).into_iter().map(|op| match op {
                Op::Put { clustering, value } => (clustering, Some(value)),
                Op::Delete { clustering } => (clustering, None),
            });
            if is_bulk {
                *rows = writes.collect();
                continue;
            }
            for (clustering, value) in writes {
                let key_bytes = clustering.len();
                if let Some(replaced) = rows.insert(clustering, value) {
                    batch.bytes -= key_bytes + replaced.map_or(0, |it| it.len());
                }
            }
        }
        self.batch.insert(batch).ticket.clone()
    }

    /// Fails the commands of the open batch, which have changed nothing.
    pub(crate) fn drop_batch(&mut self) {
        if let Some(batch) = self.batch.take() {
            self.answer(batch.number, Err(Outcome::NotApplied));
        }
    }

    /// Returns the open batch's writes to the entity `name`.
    pub(crate) fn batched(&self, name: &[u8]) -> Option<&Written> {
        self.batch.as_ref()?.rows.get(name)
    }

    /// Returns the owner's last write to a row, unless that is applied. `Some(None)` is a delete.
    pub(crate) fn unapplied(&self, name: &[u8], clustering: &[u8]) -> Option<Option<Vec<u8>>> {
        let batched = self.batched(name).and_then(|rows| rows.get(clustering));
        batched.cloned().or_else(|| self.overlay.get(name, clustering))
    }

    /// Returns the unapplied writes that can affect the entity's first `limit` rows of `range` in `order`.
    pub(crate) fn unapplied_page(
        &self,
        name: &[u8],
        range: Range,
        order: Order,
        limit: usize,
    ) -> Written {
        let Some(batched) = self.batched(name) else {
            return self.overlay.page(name, range, order, limit);
        };
        let newer = first_rows(batched, range.clone(), order, limit, |value| value);
        // Each of those may hide an older put.
        let mut page = self.overlay.page(name, range, order, limit + newer.len());
        page.extend(newer);
        page
    }
}
