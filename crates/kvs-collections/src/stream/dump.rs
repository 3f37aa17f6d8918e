//! Reading and writing a whole stream in batches, for exports and RDB files.

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::OperationError;
use kvs_core::{Order, Result, Value};
use serde::{Deserialize, Serialize};

use super::entries::append;
use super::group::{Group, GroupRow};
use super::rows::Prefix;
use super::{NewId, PendingEntry, PendingFilter, Stream, StreamEntry, StreamId};

/// The number of entries or pending entries in a page.
const PAGE_ITEMS: u64 = 1_024;

/// A part of a stream. A dump lists the entries, then the counters, and then each group, followed by its consumers and its
/// pending entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StreamItem {
    /// An entry.
    Entry(StreamEntry),
    /// The [counters](super::StreamInfo) of the stream.
    Counters {
        /// The id that the next entry must exceed.
        last_id: StreamId,
        /// The number of entries that were ever added.
        entries_added: u64,
        /// The highest id of a deleted entry.
        max_deleted_id: StreamId,
    },
    /// A [consumer group](super::GroupInfo).
    Group {
        /// The name.
        name: Bytes,
        /// The group reads the entries above this id next.
        last_delivered_id: StreamId,
        /// The number of entries that were ever added up to that id, if it is known.
        entries_read: Option<u64>,
    },
    /// A [consumer](super::ConsumerInfo).
    Consumer {
        /// The name of its group.
        group: Bytes,
        /// The name.
        name: Bytes,
        /// The time at which it was last active, in milliseconds since 1970 UTC.
        seen_ms: u64,
    },
    /// A pending entry.
    Pending {
        /// The name of its group.
        group: Bytes,
        /// The entry.
        entry: PendingEntry,
    },
}

impl StreamItem {
    /// Returns the approximate size in bytes, for forming batches.
    pub fn size(&self) -> usize {
        64 + match self {
            Self::Entry(entry) => entry.size(),
            Self::Counters { .. } => 0,
            Self::Group { name, .. } => name.0.len(),
            Self::Consumer { group, name, .. }
            | Self::Pending { group, entry: PendingEntry { consumer: name, .. } } => {
                group.0.len() + name.0.len()
            }
        }
    }
}

/// Where a page of a dump starts. The default is the first page.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DumpCursor {
    /// A lower bound on the group's name, or `None` among the entries.
    group: Option<Bytes>,
    /// The first entry or pending entry, or `0-0` at the start of the stream or group.
    id: StreamId,
}

/// A page of a dump.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DumpPage {
    /// The items.
    pub items: Vec<StreamItem>,
    /// Where the next page starts, if there is one.
    pub next: Option<DumpCursor>,
}

impl Stream<'_> {
    pub(super) async fn dump(&self, cursor: DumpCursor) -> Result<DumpPage> {
        match cursor.group {
            _ if !self.exists => Ok(DumpPage::default()),
            None => self.dump_entries(cursor.id).await,
            Some(name) => self.dump_group(&name, cursor.id).await,
        }
    }

    async fn dump_entries(&self, from: StreamId) -> Result<DumpPage> {
        let state = &self.header.state;
        let entries =
            self.page(from..=StreamId::MAX, Order::Ascending, PAGE_ITEMS, 0).await?.entries;
        let rest = entries.last().filter(|last| last.id < state.top_id).and_then(|it| it.id.next());
        let mut items = Vec::from_iter(entries.into_iter().map(StreamItem::Entry));
        if let Some(id) = rest {
            return Ok(DumpPage { items, next: Some(DumpCursor { group: None, id }) });
        }
        let (last_id, max_deleted_id) = (state.last_id, state.max_deleted_id);
        items.push(StreamItem::Counters {
            last_id,
            entries_added: state.entries_added,
            max_deleted_id,
        });
        let first_group = DumpCursor { group: Some(Bytes::default()), id: StreamId::MIN };
        Ok(DumpPage { items, next: (state.groups > 0).then_some(first_group) })
    }

    async fn dump_group(&self, from: &Bytes, start: StreamId) -> Result<DumpPage> {
        let found = self.scan_names(&Prefix::groups(&self.header), &from.0, 1).next().await?;
        let Some((name, value)) = found else { return Ok(DumpPage::default()) };
        let group = Group::new(self, Bytes(name), GroupRow::from_bytes(&value)?);
        let name = || group.name.clone();
        let filter = PendingFilter { start, limit: PAGE_ITEMS, ..PendingFilter::default() };
        let (pending, mut items) = (group.pending_page(filter).await?.entries, Vec::new());
        if start == StreamId::MIN {
            let GroupRow { last_delivered_id, entries_read, .. } = group.row;
            items.push(StreamItem::Group { name: name(), last_delivered_id, entries_read });
            for consumer in group.consumers().await? {
                let seen_ms = consumer.seen_ms;
                items.push(StreamItem::Consumer { group: name(), name: consumer.name, seen_ms });
            }
        }
        let is_full = pending.len() as u64 == PAGE_ITEMS;
        let next = match pending.last().and_then(|last| last.id.next()).filter(|_| is_full) {
            Some(id) => DumpCursor { group: Some(name()), id },
            None => {
                DumpCursor { group: Some(Bytes([name().0, vec![0]].concat())), id: StreamId::MIN }
            }
        };
        items.extend(pending.into_iter().map(|entry| StreamItem::Pending { group: name(), entry }));
        Ok(DumpPage { items, next: Some(next) })
    }

    /// Writes items of a dump, and creates the stream if necessary. Repeating it changes nothing.
    pub(super) async fn restore(&mut self, items: Vec<StreamItem>) -> Result<(), OperationError> {
        for item in items {
            match item {
                StreamItem::Entry(entry) => {
                    if self.entry(entry.id).await?.as_ref() != Some(&entry) {
                        let (_, row) =
                            append(&mut self.header, NewId::Exact(entry.id), &entry.fields, 0)?;
                        self.rows.write(row).await?;
                    }
                }
                StreamItem::Counters { last_id, entries_added, max_deleted_id } => {
                    let state = &mut self.header.state;
                    state.last_id = state.last_id.max(last_id);
                    state.entries_added = state.entries_added.max(entries_added);
                    state.max_deleted_id = state.max_deleted_id.max(max_deleted_id);
                }
                StreamItem::Group { name, last_delivered_id, entries_read } => {
                    if !self.create_group(&name, last_delivered_id, entries_read).await? {
                        let mut group = self.group(name).await?;
                        group.row.last_delivered_id = last_delivered_id;
                        group.row.entries_read = entries_read;
                        group.commit().await?;
                    }
                }
                StreamItem::Consumer { group, name, seen_ms } => {
                    let mut group = self.group(group).await?;
                    group.set_active(&name, seen_ms).await?;
                    group.commit().await?;
                }
                StreamItem::Pending { group, entry } => {
                    let mut group = self.group(group).await?;
                    let owner = group.pending(entry.id).await?.map(|pending| pending.consumer);
                    group.put_pending(entry, owner.as_ref()).await?;
                    group.commit().await?;
                }
            }
        }
        Ok(self.write_header().await?)
    }
}
