//! The queries about groups, consumers and pending entries.

use kvs_core::codec::Bytes;
use kvs_core::{Order, Result, Value};
use serde::{Deserialize, Serialize};

use super::deliver::lag;
use super::group::{ConsumerRow, Group, GroupRow};
use super::rows::Prefix;
use super::{Budget, ENTRIES_AT_ONCE_MAX, PendingEntry, Stream, StreamId};

/// The state of a consumer group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupInfo {
    /// The name.
    pub name: Bytes,
    /// The number of consumers.
    pub consumers: u64,
    /// The number of pending entries.
    pub pending: u64,
    /// The group reads the entries above this id next.
    pub last_delivered_id: StreamId,
    /// The number of entries that were ever added up to that id, if it is known.
    pub entries_read: Option<u64>,
    /// The number of entries that the group has yet to read. It is unknown after deletions in the middle of the stream, and
    /// for a group that was moved there, until the group reaches the end.
    pub lag: Option<i64>,
}

/// The state of a consumer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ConsumerInfo {
    /// The name.
    pub name: Bytes,
    /// The number of its pending entries.
    pub pending: u64,
    /// The time of its last attempt to read or claim, in milliseconds since 1970 UTC.
    pub seen_ms: u64,
    /// The milliseconds since then, by the owner's clock.
    pub idle_ms: u64,
}

/// An overview of a group's pending entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PendingSummary {
    /// Their number.
    pub len: u64,
    /// Their lowest and highest id.
    pub ids: Option<(StreamId, StreamId)>,
    /// The consumers that have any.
    pub consumers: Vec<ConsumerInfo>,
}

/// Selects pending entries. The default selects all.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingFilter {
    /// The lowest id.
    pub start: StreamId,
    /// The highest id.
    pub end: StreamId,
    /// Only the entries of this consumer.
    pub consumer: Option<Bytes>,
    /// Only the entries whose last delivery was at least this long ago.
    pub min_idle_ms: u64,
    /// The maximum number of entries.
    pub limit: u64,
}

impl Default for PendingFilter {
    fn default() -> Self {
        Self {
            start: StreamId::MIN,
            end: StreamId::MAX,
            consumer: None,
            min_idle_ms: 0,
            limit: u64::MAX,
        }
    }
}

/// Pending entries from one snapshot, by id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PendingPage {
    /// The entries.
    pub entries: Vec<PendingEntry>,
    /// The owner's time, from which idle times are counted.
    pub now_ms: u64,
    /// The id to continue from, if the page ends before the filter's limit: after examining 30,000 entries, or at the size
    /// limit of a reply.
    pub next: Option<StreamId>,
}

impl Stream<'_> {
    pub(super) async fn groups(&self) -> Result<Vec<GroupInfo>> {
        let mut cursor =
            self.scan_names(&Prefix::groups(&self.header), &[], self.header.state.groups);
        let (mut groups, mut budget) = (Vec::new(), Budget::default());
        while let Some((name, value)) = cursor.next().await? {
            budget.charge(name.len())?;
            let row = GroupRow::from_bytes(&value)?;
            groups.push(GroupInfo {
                name: Bytes(name),
                consumers: row.consumers,
                pending: row.pending.len,
                last_delivered_id: row.last_delivered_id,
                entries_read: row.entries_read,
                lag: lag(&self.header, &row),
            });
        }
        Ok(groups)
    }
}

impl Group<'_> {
    pub(super) async fn consumers(&self) -> Result<Vec<ConsumerInfo>> {
        let mut cursor = self.stream.scan_names(&self.consumers_prefix(), &[], self.row.consumers);
        let (mut consumers, mut budget) = (Vec::new(), Budget::default());
        while let Some((name, value)) = cursor.next().await? {
            budget.charge(name.len())?;
            let ConsumerRow { seen_ms, pending, .. } = ConsumerRow::from_bytes(&value)?;
            let idle_ms = self.stream.now_ms.saturating_sub(seen_ms);
            consumers.push(ConsumerInfo {
                name: Bytes(name),
                pending: pending.len,
                seen_ms,
                idle_ms,
            });
        }
        Ok(consumers)
    }

    pub(super) async fn summary(&self) -> Result<PendingSummary> {
        let (span, prefix) = (self.row.pending, self.pending_prefix());
        if span.len == 0 {
            return Ok(PendingSummary { len: 0, ids: None, consumers: Vec::new() });
        }
        let lowest = self.stream.edge(&prefix, span.ids(), Order::Ascending).await?;
        let highest = self.stream.edge(&prefix, span.ids(), Order::Descending).await?;
        let mut consumers = self.consumers().await?;
        consumers.retain(|consumer| consumer.pending > 0);
        Ok(PendingSummary { len: span.len, ids: Some((lowest, highest)), consumers })
    }

    pub(super) async fn pending_page(&self, filter: PendingFilter) -> Result<PendingPage> {
        let PendingFilter { start, end, consumer, min_idle_ms, limit } = filter;
        let mut page = PendingPage { entries: Vec::new(), now_ms: self.stream.now_ms, next: None };
        let mut cursor = match &consumer {
            None => self.scan_pending(start..=end, limit),
            Some(name) => match self.stored_consumer(name).await? {
                Some(row) => self.scan_index(row, start..=end, limit),
                None => return Ok(page),
            },
        };
        let (mut examined, mut budget) = (0, Budget::default());
        while (page.entries.len() as u64) < limit
            && let Some(row) = cursor.next_id().await?
        {
            let entry = match consumer {
                None => PendingEntry::decode(row)?,
                Some(_) => self.indexed(row.0).await?,
            };
            if examined == ENTRIES_AT_ONCE_MAX || !budget.admits(entry.consumer.0.len()) {
                page.next = Some(entry.id);
                break;
            }
            examined += 1;
            if page.now_ms.saturating_sub(entry.delivered_ms) >= min_idle_ms {
                page.entries.push(entry);
            }
        }
        Ok(page)
    }
}
