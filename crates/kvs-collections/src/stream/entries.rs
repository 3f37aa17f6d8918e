//! Adding, reading and deleting entries.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Batch, Order, Result, Value};
use serde::{Deserialize, Serialize};

use super::rows::{Cursor, NO_IDS, Prefix, overlap};
use super::{Budget, Header, NewId, Removed, Stream, StreamError, StreamId};

/// The fields of an entry with their values.
pub(super) type Fields = Vec<(Bytes, Bytes)>;

/// An entry of a stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamEntry<V = Bytes> {
    /// The id.
    pub id: StreamId,
    /// The fields and their values, in the order of the add. A field may repeat. An entry has at least one, so the list is
    /// empty only for a pending entry that was deleted, and if only ids were requested.
    pub fields: Vec<(V, V)>,
}

impl StreamEntry {
    /// Returns the length of all fields and values, plus 16 bytes for each pair.
    pub fn size(&self) -> usize {
        size(&self.fields)
    }
}

pub(super) fn size(fields: &[(Bytes, Bytes)]) -> usize {
    fields.iter().map(|(field, value)| field.0.len() + value.0.len() + 16).sum()
}

/// The result of an add.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Appended {
    /// The id of the new entry.
    pub id: StreamId,
    /// The first step of the add's trim.
    pub trimmed: Removed,
}

/// Entries from one snapshot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryPage<V = Bytes> {
    /// The entries.
    pub entries: Vec<StreamEntry<V>>,
    /// The id of the first omitted entry, if the size limit of a reply ended the page.
    pub next: Option<StreamId>,
}

/// The counters of a stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StreamInfo {
    /// The number of entries.
    pub len: u64,
    /// The id of the first entry, or `0-0` if there is none.
    pub first_entry_id: StreamId,
    /// The id of the last entry, or `0-0` if there is none.
    pub last_entry_id: StreamId,
    /// The id that the next entry must exceed.
    pub last_id: StreamId,
    /// The highest id of a deleted entry. Trimming doesn't change it.
    pub max_deleted_id: StreamId,
    /// The number of entries that were ever added.
    pub entries_added: u64,
    /// The number of consumer groups.
    pub groups: u64,
}

impl StreamInfo {
    pub(super) fn of(Header { len, state, .. }: &Header) -> Self {
        Self {
            len: *len,
            first_entry_id: state.first_id,
            last_entry_id: state.top_id,
            last_id: state.last_id,
            max_deleted_id: state.max_deleted_id,
            entries_added: state.entries_added,
            groups: state.groups,
        }
    }
}

/// Counts a new entry in `header`. Returns its id and the write of its row.
pub(super) fn append(
    header: &mut Header,
    id: NewId,
    fields: &Fields,
    now_ms: u64,
) -> Result<(StreamId, Batch), OperationError> {
    let state = &mut header.state;
    let id = id.after(state.last_id, now_ms)?;
    if header.len == 0 {
        state.first_id = id;
    }
    (state.top_id, state.last_id) = (id, id);
    state.entries_added = state.entries_added.saturating_add(1);
    header.len += 1;
    Ok((id, Batch::new().put(Prefix::entries(header).id_key(id), fields.to_bytes()?)))
}

/// Removes all entries from `header`.
pub(super) fn clear(header: &mut Header) {
    (header.len, header.state.first_id, header.state.top_id) = (0, StreamId::MIN, StreamId::MIN);
}

impl<'a> Stream<'a> {
    /// Returns the ids from the first entry to the last.
    pub(super) fn live_ids(&self) -> RangeInclusive<StreamId> {
        let state = &self.header.state;
        if self.header.len == 0 { NO_IDS } else { state.first_id..=state.top_id }
    }

    pub(super) fn scan_entries(
        &self,
        ids: RangeInclusive<StreamId>,
        order: Order,
        expected: u64,
    ) -> Cursor<'a> {
        self.scan_ids(
            &Prefix::entries(&self.header),
            overlap(ids, self.live_ids()),
            order,
            expected,
        )
    }

    pub(super) async fn entry(&self, id: StreamId) -> Result<Option<StreamEntry>> {
        if !self.live_ids().contains(&id) {
            return Ok(None);
        }
        let fields = self.get(Prefix::entries(&self.header).id_key(id)).await?;
        Ok(fields.map(|fields| StreamEntry { id, fields }))
    }

    /// Reads up to `limit` entries. Each one takes `extra_bytes` of the reply's budget in addition to its size.
    pub(super) async fn page(
        &self,
        ids: RangeInclusive<StreamId>,
        order: Order,
        limit: u64,
        extra_bytes: usize,
    ) -> Result<EntryPage> {
        let (mut cursor, mut budget) = (self.scan_entries(ids, order, limit), Budget::default());
        let mut entries = Vec::new();
        while (entries.len() as u64) < limit
            && let Some((id, value)) = cursor.next_id().await?
        {
            let entry = StreamEntry { id, fields: Fields::from_bytes(&value)? };
            if !budget.admits(entry.size() + extra_bytes) {
                return Ok(EntryPage { entries, next: Some(id) });
            }
            entries.push(entry);
        }
        Ok(EntryPage { entries, next: None })
    }

    /// Returns how many of the entries existed.
    pub(super) async fn delete_entries(&mut self, ids: Vec<StreamId>) -> Result<u64> {
        let (prefix, mut deleted) = (Prefix::entries(&self.header), BTreeSet::new());
        for id in ids {
            if self.entry(id).await?.is_some() {
                self.delete(prefix.id_key(id)).await?;
                deleted.insert(id);
            }
        }
        let Some(&highest) = deleted.last() else { return Ok(0) };
        let (mut first, mut top) = self.live_ids().into_inner();
        self.header.len = self.header.len.saturating_sub(deleted.len() as u64);
        if self.header.len == 0 {
            clear(&mut self.header);
        } else {
            if deleted.contains(&first) {
                first = self.edge(&prefix, first..=top, Order::Ascending).await?;
            }
            if self.header.len == 1 {
                top = first;
            } else if highest == top {
                top = self.edge(&prefix, first..=top, Order::Descending).await?;
            }
            (self.header.state.first_id, self.header.state.top_id) = (first, top);
        }
        self.header.state.max_deleted_id = highest.max(self.header.state.max_deleted_id);
        self.write_header().await?;
        Ok(deleted.len() as u64)
    }

    pub(super) async fn set_last_id(
        &mut self,
        last_id: StreamId,
        entries_added: Option<u64>,
        max_deleted_id: Option<StreamId>,
    ) -> Result<(), OperationError> {
        let (len, state) = (self.header.len, &mut self.header.state);
        if last_id < state.top_id {
            return Err(StreamError::LastIdTooSmall.into());
        }
        if entries_added.is_some_and(|added| added < len) {
            return Err(StreamError::EntriesAddedTooSmall.into());
        }
        if last_id < state.last_id {
            state.step_end = StreamId::MIN;
        }
        if len == 0 {
            state.epoch = state.epoch.wrapping_add(1);
        }
        state.last_id = last_id;
        state.entries_added = entries_added.unwrap_or(state.entries_added);
        state.max_deleted_id = max_deleted_id.unwrap_or(state.max_deleted_id);
        Ok(self.write_header().await?)
    }
}
