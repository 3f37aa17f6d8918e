//! Consumer groups: their rows, their consumers, and the bookkeeping of pending entries.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::RangeInclusive;

use kvs_core::codec::Bytes;
use kvs_core::entity::lifecycle::prefix_range;
use kvs_core::entity::operation::OperationError;
use kvs_core::{DbaError, Order, Result, Value};
use serde::{Deserialize, Serialize};

use super::rows::{Cursor, NO_IDS, Prefix, overlap};
use super::{Removed, Stream, StreamError, StreamId, corrupt};

/// The number of removals after which a [`Span`] looks for its first id again.
const REMOVALS_PER_SEEK: u64 = 100;
/// The number of pending entries that one step of deleting a consumer removes.
const DELETE_STEP: u64 = 10_000;

/// An entry that was delivered to a consumer and is not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingEntry {
    /// The entry's id. The entry itself may have been deleted.
    pub id: StreamId,
    /// The consumer's name.
    pub consumer: Bytes,
    /// The time of the last delivery, in milliseconds since 1970 UTC.
    pub delivered_ms: u64,
    /// The number of deliveries.
    pub deliveries: u64,
}

impl PendingEntry {
    pub(super) fn decode((id, value): (StreamId, Vec<u8>)) -> Result<Self> {
        let (consumer, delivered_ms, deliveries) = <(Bytes, u64, u64)>::from_bytes(&value)?;
        Ok(Self { id, consumer, delivered_ms, deliveries })
    }
}

/// The number of pending entries of a group or a consumer, and bounds on their ids. Scans stay within the bounds, and so
/// meet few tombstones of acknowledged entries.
#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Span {
    pub(super) len: u64,
    low: StreamId,
    high: StreamId,
    /// The number of removals since `low` was exact.
    removals: u64,
}

impl Span {
    pub(super) fn ids(self) -> RangeInclusive<StreamId> {
        if self.len == 0 { NO_IDS } else { self.low..=self.high }
    }

    fn insert(&mut self, id: StreamId) {
        self.low = if self.len == 0 { id } else { self.low.min(id) };
        self.high = self.high.max(id);
        self.len += 1;
    }

    fn remove(&mut self) {
        *self = match self.len {
            0 | 1 => Self::default(),
            len => Self { len: len - 1, removals: self.removals + 1, ..*self },
        };
    }

    /// Raises the lower bound to the first row under `prefix`, if enough rows were removed.
    async fn tighten(&mut self, stream: &Stream<'_>, prefix: &Prefix) -> Result<()> {
        if self.removals >= REMOVALS_PER_SEEK {
            self.low = stream.edge(prefix, self.ids(), Order::Ascending).await?;
            self.removals = 0;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct GroupRow {
    pub(super) number: u64,
    pub(super) last_delivered_id: StreamId,
    pub(super) entries_read: Option<u64>,
    pub(super) consumers: u64,
    next_consumer: u64,
    pub(super) pending: Span,
}

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct ConsumerRow {
    pub(super) number: u64,
    pub(super) seen_ms: u64,
    pub(super) pending: Span,
}

/// One group during one command. Changes to its row and to its consumers are written by [`commit`](Self::commit).
pub(super) struct Group<'a> {
    pub(super) stream: &'a Stream<'a>,
    pub(super) name: Bytes,
    pub(super) row: GroupRow,
    stored: GroupRow,
    changed_consumers: BTreeMap<Bytes, ConsumerRow>,
}

impl Stream<'_> {
    async fn group_row(&self, name: &Bytes) -> Result<Option<GroupRow>> {
        match self.header.state.groups {
            0 => Ok(None),
            _ => self.get(self.group_key(name)).await,
        }
    }

    fn group_key(&self, name: &Bytes) -> Vec<u8> {
        Prefix::groups(&self.header).key(&name.0)
    }

    pub(super) async fn group(&self, name: Bytes) -> Result<Group<'_>, OperationError> {
        let row = self.group_row(&name).await?.ok_or(StreamError::NoGroup)?;
        Ok(Group::new(self, name, row))
    }

    /// Creates a group, and the stream if necessary. Returns `false` if the group exists.
    pub(super) async fn create_group(
        &mut self,
        name: &Bytes,
        last_delivered_id: StreamId,
        entries_read: Option<u64>,
    ) -> Result<bool> {
        if self.group_row(name).await?.is_some() {
            return Ok(false);
        }
        let number = self.header.state.next_group;
        let row = GroupRow { number, last_delivered_id, entries_read, ..GroupRow::default() };
        self.put(self.group_key(name), row.to_bytes()?).await?;
        self.header.state.next_group += 1;
        self.header.state.groups += 1;
        self.write_header().await?;
        Ok(true)
    }

    /// Returns whether the group existed.
    pub(super) async fn destroy_group(&mut self, name: &Bytes) -> Result<bool> {
        let Some(row) = self.group_row(name).await? else { return Ok(false) };
        self.delete(self.group_key(name)).await?;
        let keys = prefix_range(Prefix::group_rows(&self.header, row.number).0);
        if let (_, Some(rest)) = self.delete_step(keys).await? {
            self.discard(rest).await?;
        }
        self.header.state.groups -= 1;
        self.write_header().await?;
        Ok(true)
    }
}

impl<'a> Group<'a> {
    pub(super) fn new(stream: &'a Stream<'a>, name: Bytes, row: GroupRow) -> Self {
        Self { stream, name, row, stored: row, changed_consumers: BTreeMap::new() }
    }

    pub(super) fn consumers_prefix(&self) -> Prefix {
        Prefix::consumers(&self.stream.header, self.row.number)
    }

    pub(super) fn pending_prefix(&self) -> Prefix {
        Prefix::pending(&self.stream.header, self.row.number)
    }

    fn index_prefix(&self, consumer: u64) -> Prefix {
        Prefix::pending_of(&self.stream.header, self.row.number, consumer)
    }

    /// Reads a consumer as it was before this command.
    pub(super) async fn stored_consumer(&self, name: &Bytes) -> Result<Option<ConsumerRow>> {
        self.stream.get(self.consumers_prefix().key(&name.0)).await
    }

    /// Returns a consumer for a change, and creates it if necessary.
    pub(super) async fn consumer(&mut self, name: &Bytes) -> Result<&mut ConsumerRow> {
        let stored = match self.changed_consumers.contains_key(name) {
            true => None,
            false => self.stored_consumer(name).await?,
        };
        Ok(match (self.changed_consumers.entry(name.clone()), stored) {
            (Entry::Occupied(changed), _) => changed.into_mut(),
            (Entry::Vacant(slot), Some(stored)) => slot.insert(stored),
            (Entry::Vacant(slot), None) => {
                let (number, seen_ms) = (self.row.next_consumer, self.stream.now_ms);
                self.row.next_consumer += 1;
                self.row.consumers += 1;
                slot.insert(ConsumerRow { number, seen_ms, pending: Span::default() })
            }
        })
    }

    /// Removes some of a consumer's pending entries, and the consumer with the last of them.
    pub(super) async fn delete_consumer(&mut self, name: &Bytes) -> Result<Removed> {
        let Some(consumer) = self.stored_consumer(name).await? else {
            return Ok(Removed::default());
        };
        let entries = consumer.pending.len.min(DELETE_STEP);
        let mut cursor = self.scan_index(consumer, consumer.pending.ids(), entries);
        for _ in 0..entries {
            let (id, _) = cursor.next_id().await?.ok_or_else(missing_pending)?;
            self.remove_pending(id, name).await?;
        }
        let has_more = entries < consumer.pending.len;
        if !has_more {
            self.changed_consumers.remove(name);
            self.delete_inactive_row(consumer).await?;
            self.row.consumers = self.row.consumers.saturating_sub(1);
            self.stream.delete(self.consumers_prefix().key(&name.0)).await?;
        }
        Ok(Removed { entries, has_more })
    }

    /// Scans the group's pending entries.
    pub(super) fn scan_pending(&self, ids: RangeInclusive<StreamId>, expected: u64) -> Cursor<'a> {
        let ids = overlap(ids, self.row.pending.ids());
        self.stream.scan_ids(&self.pending_prefix(), ids, Order::Ascending, expected)
    }

    /// Scans the ids of a consumer's pending entries.
    pub(super) fn scan_index(
        &self,
        consumer: ConsumerRow,
        ids: RangeInclusive<StreamId>,
        expected: u64,
    ) -> Cursor<'a> {
        let ids = overlap(ids, consumer.pending.ids());
        self.stream.scan_ids(&self.index_prefix(consumer.number), ids, Order::Ascending, expected)
    }

    pub(super) async fn pending(&self, id: StreamId) -> Result<Option<PendingEntry>> {
        if !self.row.pending.ids().contains(&id) {
            return Ok(None);
        }
        let value = self.stream.rows.get(self.pending_prefix().id_key(id)).await?;
        value.map(|value| PendingEntry::decode((id, value))).transpose()
    }

    /// Reads a pending entry that a consumer's index lists.
    pub(super) async fn indexed(&self, id: StreamId) -> Result<PendingEntry> {
        self.pending(id).await?.ok_or_else(missing_pending)
    }

    /// Writes a pending entry. `owner` is the consumer that has it so far.
    pub(super) async fn put_pending(
        &mut self,
        entry: PendingEntry,
        owner: Option<&Bytes>,
    ) -> Result<()> {
        let PendingEntry { id, consumer, delivered_ms, deliveries } = entry;
        if owner != Some(&consumer) {
            match owner {
                Some(owner) => self.unindex(id, owner).await?,
                None => self.row.pending.insert(id),
            }
            let row = self.consumer(&consumer).await?;
            row.pending.insert(id);
            let number = row.number;
            self.stream.put(self.index_prefix(number).id_key(id), Vec::new()).await?;
        }
        let value = (consumer, delivered_ms, deliveries).to_bytes()?;
        self.stream.put(self.pending_prefix().id_key(id), value).await
    }

    pub(super) async fn remove_pending(&mut self, id: StreamId, owner: &Bytes) -> Result<()> {
        self.unindex(id, owner).await?;
        self.row.pending.remove();
        self.stream.delete(self.pending_prefix().id_key(id)).await
    }

    async fn unindex(&mut self, id: StreamId, owner: &Bytes) -> Result<()> {
        let row = self.consumer(owner).await?;
        row.pending.remove();
        let number = row.number;
        self.stream.delete(self.index_prefix(number).id_key(id)).await
    }

    /// Writes the rows of the group and its consumers that have changed.
    pub(super) async fn commit(mut self) -> Result<()> {
        for (name, mut consumer) in std::mem::take(&mut self.changed_consumers) {
            let prefix = self.index_prefix(consumer.number);
            consumer.pending.tighten(self.stream, &prefix).await?;
            self.stream.put(self.consumers_prefix().key(&name.0), consumer.to_bytes()?).await?;
        }
        if self.row != self.stored {
            let prefix = self.pending_prefix();
            self.row.pending.tighten(self.stream, &prefix).await?;
            self.stream.put(self.stream.group_key(&self.name), self.row.to_bytes()?).await?;
        }
        Ok(())
    }
}

fn missing_pending() -> DbaError {
    corrupt("a pending entry is missing")
}
