//! Storage for the Raft log and vote.
//!
//! ```text
//! Log  0x00 index (8 bytes, big endian)  → version, entry
//! Meta "consensus/vote"                  → version, vote
//! Meta "consensus/purged"                → version, id of the last entry dropped
//! ```
//!
//! Everything is synced before it is acknowledged, because a forgotten vote or entry could elect two leaders. On a full
//! disk, writes [wait](super::disk). The commit index is not stored: the state machine persists what it has applied,
//! and the node learns the rest from its peers.

use std::fmt::Debug;
use std::ops::{Bound, RangeBounds};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Order, RowKind};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::config::{Entry, LogId, StorageError, Types, Vote};
use super::disk::Disk;
use super::format;

/// The key byte that identifies the layout's log.
const LAYOUT_LOG: u8 = 0x00;
/// Rows per page when reading or deleting entries.
const PAGE_ROWS: usize = 256;
/// The byte limit of a page, and thus of a message to a lagging node.
const PAGE_BYTES: usize = 1 << 20;

/// The names of the log's metadata rows.
const VOTE: &[u8] = b"consensus/vote";
const PURGED: &[u8] = b"consensus/purged";

/// The log and the vote. Clones share state.
#[derive(Clone)]
pub(crate) struct LogStore {
    disk: Disk,
}

impl LogStore {
    /// Opens the log on `disk`.
    pub(crate) fn new(disk: &Disk) -> Self {
        Self { disk: disk.clone() }
    }

    /// Returns the last saved vote.
    pub(crate) async fn vote(&self) -> Result<Option<Vote>, StorageError> {
        read(self.disk.raw(), "vote", VOTE).await
    }

    /// Returns the last purged id and the last log id, which falls back to the purged one.
    pub(crate) async fn state(&self) -> Result<LogState<Types>, StorageError> {
        let purged: Option<LogId> = read(self.disk.raw(), "last purged entry", PURGED).await?;
        let mut last = self.page(all(), Order::Descending, 1).await?;
        let last = last.pop().map(|entry| entry.log_id).filter(|last| Some(*last) > purged);
        Ok(LogState { last_purged_log_id: purged, last_log_id: last.or(purged) })
    }

    /// Appends entries in one write.
    pub(crate) async fn add(
        &self,
        entries: impl IntoIterator<Item = Entry>,
    ) -> Result<(), StorageError> {
        let mut writes = WriteSet::default();
        for entry in entries {
            let value = format::encode("Raft log entry", &entry);
            let value = value.map_err(StorageError::other)?;
            writes.stored(&key(entry.log_id.index), Some(&value));
        }
        self.disk.write(writes).await.map_err(StorageError::other)
    }

    /// Reads one page of the entries in `range`.
    async fn page(
        &self,
        range: kvs_core::Range,
        order: Order,
        rows: usize,
    ) -> Result<Vec<Entry>, StorageError> {
        let rows = self.disk.raw().scan(range, order, rows, PAGE_BYTES).await;
        let rows = rows.map_err(StorageError::other)?;
        let entry = |row: kvs_core::StoredRow| {
            let entry: Entry =
                format::decode("Raft log entry", &row.value).map_err(StorageError::other)?;
            if row.key == key(entry.log_id.index) {
                return Ok(entry);
            }
            let problem = format!("entry {} is stored under the wrong index", entry.log_id);
            Err(StorageError::other(problem))
        };
        rows.into_iter().map(entry).collect()
    }

    /// Deletes entries page by page from one end, so that a crash leaves no hole.
    async fn remove(&self, range: kvs_core::Range, order: Order) -> Result<(), StorageError> {
        loop {
            let rows = self.disk.raw().scan(range.clone(), order, PAGE_ROWS, PAGE_BYTES).await;
            let rows = rows.map_err(StorageError::other)?;
            if rows.is_empty() {
                return Ok(());
            }
            let mut writes = WriteSet::default();
            for row in rows {
                writes.stored(&row.key, None);
            }
            self.disk.write(writes).await.map_err(StorageError::other)?;
        }
    }
}

impl RaftLogReader<Types> for LogStore {
    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        self.vote().await
    }

    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, StorageError> {
        let start = match range.start_bound() {
            Bound::Included(start) => Bound::Included(key(*start)),
            Bound::Excluded(start) => Bound::Excluded(key(*start)),
            Bound::Unbounded => Bound::Included(key(0)),
        };
        let end = match range.end_bound() {
            Bound::Included(end) => Bound::Included(key(*end)),
            Bound::Excluded(end) => Bound::Excluded(key(*end)),
            Bound::Unbounded => Bound::Included(key(u64::MAX)),
        };
        let mut found: Vec<Entry> = Vec::new();
        loop {
            let last = found.last().map(|entry| Bound::Excluded(key(entry.log_id.index)));
            let rest = (last.unwrap_or_else(|| start.clone()), end.clone());
            let page = self.page(rest, Order::Ascending, PAGE_ROWS).await?;
            if page.is_empty() {
                return Ok(found);
            }
            found.extend(page);
        }
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        let range = (Bound::Included(key(start)), Bound::Excluded(key(end)));
        self.page(range, Order::Ascending, PAGE_ROWS).await
    }
}

impl RaftLogStorage<Types> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        self.state().await
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        write(&self.disk, "vote", VOTE, vote).await
    }

    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<Types>) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        // The layout rarely changes, so waiting for the disk inline is fine.
        let entries: Vec<_> = entries.into_iter().collect();
        self.add(entries).await?;
        flushed.io_completed(Ok(()));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), StorageError> {
        let start = last.map_or(Bound::Included(key(0)), |last| Bound::Excluded(key(last.index)));
        let range = (start, Bound::Included(key(u64::MAX)));
        self.remove(range, Order::Descending).await
    }

    async fn purge(&mut self, upto: LogId) -> Result<(), StorageError> {
        // Entries that a crash leaves below the purged id are never read, and the next purge deletes them.
        write(&self.disk, "last purged entry", PURGED, &upto).await?;
        let range = (Bound::Included(key(0)), Bound::Included(key(upto.index)));
        self.remove(range, Order::Ascending).await
    }
}

fn key(index: u64) -> Vec<u8> {
    let mut key = vec![RowKind::Log as u8, LAYOUT_LOG];
    key.extend_from_slice(&index.to_be_bytes());
    key
}

/// Returns the stored keys of all entries.
pub(crate) fn all() -> kvs_core::Range {
    (Bound::Included(key(0)), Bound::Included(key(u64::MAX)))
}

/// Returns the stored key of a Raft metadata row.
pub(crate) fn meta_key(name: &[u8]) -> Vec<u8> {
    [&[RowKind::Meta as u8], name].concat()
}

/// Reads a Raft metadata row.
pub(crate) async fn read<T: DeserializeOwned>(
    raw: &StoredRows,
    what: &'static str,
    name: &[u8],
) -> Result<Option<T>, StorageError> {
    let value = raw.get(meta_key(name)).await.map_err(StorageError::other)?;
    let value = value.map(|value| format::decode(what, &value)).transpose();
    value.map_err(StorageError::other)
}

/// Writes a Raft metadata row.
pub(crate) async fn write<T: Serialize>(
    disk: &Disk,
    what: &'static str,
    name: &[u8],
    value: &T,
) -> Result<(), StorageError> {
    let value = format::encode(what, value).map_err(StorageError::other)?;
    let mut writes = WriteSet::default();
    writes.stored(&meta_key(name), Some(&value));
    disk.write(writes).await.map_err(StorageError::other)
}
