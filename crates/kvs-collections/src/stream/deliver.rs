//! Delivering entries to consumers, and counting how far a group has read.

use kvs_core::codec::Bytes;
use kvs_core::{Order, Result};

use super::group::{Group, GroupRow};
use super::rows::after;
use super::{Budget, ENTRIES_AT_ONCE_MAX, Header, PendingEntry, StreamEntry, StreamId};

impl Group<'_> {
    /// Delivers entries that the group hasn't read.
    pub(super) async fn deliver(
        &mut self,
        consumer: Bytes,
        limit: u64,
        needs_ack: bool,
    ) -> Result<Vec<StreamEntry>> {
        let (stream, limit) = (self.stream, limit.min(ENTRIES_AT_ONCE_MAX as u64));
        let unread = after(self.row.last_delivered_id);
        let entries = stream.page(unread, Order::Ascending, limit, consumer.0.len()).await?.entries;
        for &StreamEntry { id, .. } in &entries {
            // Counting is exact unless the group skips entries that were trimmed or deleted.
            let position = self.row.last_delivered_id;
            let may_skip =
                position < stream.header.state.first_id || has_holes_from(&stream.header, position);
            self.row.entries_read = match self.row.entries_read {
                Some(read) if !may_skip => Some(read.saturating_add(1)),
                _ => entries_through(&stream.header, id),
            };
            self.row.last_delivered_id = id;
            if needs_ack {
                // The entry may be pending already, if the group was moved back.
                let owner = self.pending(id).await?.map(|pending| pending.consumer);
                let (consumer, delivered_ms) = (consumer.clone(), stream.now_ms);
                let pending = PendingEntry { id, consumer, delivered_ms, deliveries: 1 };
                self.put_pending(pending, owner.as_ref()).await?;
            }
        }
        self.touch(&consumer, needs_ack && !entries.is_empty()).await?;
        Ok(entries)
    }

    /// Delivers a consumer's pending entries above `id` again.
    pub(super) async fn redeliver(
        &mut self,
        consumer: Bytes,
        id: StreamId,
        limit: u64,
    ) -> Result<Vec<StreamEntry>> {
        let (now_ms, limit) = (self.stream.now_ms, limit.min(ENTRIES_AT_ONCE_MAX as u64));
        let (mut entries, mut budget) = (Vec::new(), Budget::default());
        if let Some(row) = self.stored_consumer(&consumer).await? {
            let mut cursor = self.scan_index(row, after(id), limit);
            while (entries.len() as u64) < limit
                && let Some((id, _)) = cursor.next_id().await?
            {
                let entry = self.stream.entry(id).await?;
                if !budget.admits(entry.as_ref().map_or(0, StreamEntry::size) + consumer.0.len()) {
                    break;
                }
                if entry.is_some() {
                    let pending = self.indexed(id).await?;
                    let deliveries = pending.deliveries.saturating_add(1);
                    let pending = PendingEntry { delivered_ms: now_ms, deliveries, ..pending };
                    self.put_pending(pending, Some(&consumer)).await?;
                }
                entries.push(entry.unwrap_or(StreamEntry { id, fields: Vec::new() }));
            }
        }
        self.touch(&consumer, false).await?;
        Ok(entries)
    }

    /// Returns how many of the entries were pending.
    pub(super) async fn acknowledge(&mut self, ids: Vec<StreamId>) -> Result<u64> {
        let mut acknowledged = 0;
        for id in ids {
            if let Some(pending) = self.pending(id).await? {
                self.remove_pending(id, &pending.consumer).await?;
                acknowledged += 1;
            }
        }
        Ok(acknowledged)
    }
}

/// Returns the number of entries that a group has yet to read, if the counters tell.
pub(super) fn lag(header: &Header, group: &GroupRow) -> Option<i64> {
    let Header { len, state, .. } = header;
    if *len == 0 || group.last_delivered_id.max(state.max_deleted_id) < state.first_id {
        return Some(len.cast_signed());
    }
    let read = match group.entries_read {
        Some(read) if !has_holes_from(header, group.last_delivered_id) => read,
        _ => entries_through(header, group.last_delivered_id)?,
    };
    Some(state.entries_added.wrapping_sub(read).cast_signed())
}

/// Returns whether an entry at or after `id` may have been deleted from the middle of the stream.
fn has_holes_from(Header { len, state, .. }: &Header, id: StreamId) -> bool {
    *len > 0 && state.max_deleted_id >= state.first_id.max(id)
}

/// Returns the number of entries that were ever added up to `id`, if the counters tell.
fn entries_through(header: &Header, id: StreamId) -> Option<u64> {
    let Header { len, state, .. } = header;
    if state.entries_added == 0 || id == state.last_id || (*len == 0 && id < state.last_id) {
        Some(state.entries_added)
    } else if id <= state.first_id && !has_holes_from(header, id) {
        Some(state.entries_added.saturating_sub(*len) + u64::from(id == state.first_id))
    } else {
        None
    }
}
