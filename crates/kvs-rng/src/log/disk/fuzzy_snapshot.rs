//! Sends a bucket's snapshot to a replica while the rows keep changing.
//!
//! Each page contains the next rows in key order, with their current values, plus the changes since the previous page
//! to rows that were already sent. The last page has only such changes, or was read while there were no writes, so the
//! replica ends up with the rows as of that page. The owner keeps neither old values nor old log entries, whatever the
//! bucket's size and write rate. (This is a fuzzy dump; see Gray and Reuter, *Transaction Processing*, 1992.)

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::memory::Pool;
use kvs_core::store::StoredRows;
use kvs_core::{Order, Result, StoredRow};
use tokio::time::Instant;

use super::changes::Changes;
use super::rows;
use super::snapshot::{IDLE_MAX, OVERHEAD};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::core::page_index;
use crate::log::entry::Position;
use crate::rare_cell::RareCell;

/// A page ends once it has this many bytes.
const PAGE_BYTES: usize = 1 << 20;
/// The maximum number of rows in a page.
const PAGE_ROWS: usize = 10_000;
/// The maximum number of concurrent snapshots for replicas. A further one starts when another finishes or becomes idle.
const REPLICAS_MAX: usize = 16;
/// A replica's snapshot is idle after this long without a read.
const IDLE_AFTER: Duration = Duration::from_secs(2);
/// The limit on buffered changes for all snapshots together. Beyond it, the largest snapshot is aborted and restarted,
/// since its replica can't keep up with the writes.
const WRITTEN_BYTES_MAX: usize = 64 << 20;
/// The limit on buffered changes in one page. A larger row is sent in a page of its own.
const WRITTEN_PAGE_BYTES: usize = 4 << 20;
/// Each page that has been sent lets a snapshot stall this much longer before it counts as idle.
const PATIENCE_PER_PAGE: Duration = Duration::from_millis(10);

/// Rows by inner key, and whether this is the last page.
pub(crate) type Page = (Vec<StoredRow>, bool);

/// The snapshots that are being sent.
pub(crate) struct FuzzySnapshots {
    rows: StoredRows,
    running: RareCell<BTreeMap<(Bucket, NodeId), Snapshot>>,
}

struct Snapshot {
    generation: u8,
    /// The current page's number, and the log position that it reflects.
    number: u64,
    position: Position,
    /// This page's changes to rows that were already sent, and whether they complete the snapshot.
    changes: Vec<StoredRow>,
    is_complete: bool,
    /// The finished page, kept for retransmission.
    page: Option<Page>,
    /// The key of the last scanned row, and whether the scan is complete.
    end: Option<Vec<u8>>,
    is_scanned: bool,
    /// The changes since the current page, by inner key. A deleted row has an empty value.
    written: BTreeMap<Vec<u8>, Vec<u8>>,
    written_bytes: usize,
    used: Instant,
}

fn size(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + OVERHEAD
}

impl Snapshot {
    fn new(generation: u8, position: Position, number: u64) -> Self {
        Self {
            generation,
            number,
            position,
            changes: Vec::new(),
            is_complete: false,
            page: None,
            end: None,
            is_scanned: false,
            written: BTreeMap::new(),
            written_bytes: 0,
            used: Instant::now(),
        }
    }

    fn write(&mut self, key: &[u8], value: &[u8]) {
        self.written_bytes += size(key, value);
        if let Some(before) = self.written.insert(key.to_vec(), value.to_vec()) {
            self.written_bytes -= size(key, &before);
        }
    }

    /// Advances to the next page, which reflects `position`.
    fn advance(&mut self, position: Position) {
        if !self.is_scanned {
            // The scan will pick up changes beyond its cursor.
            let was_sent = |key: &Vec<u8>| self.end.as_ref().is_some_and(|end| key <= end);
            self.written.retain(|key, _| was_sent(key));
            self.written_bytes = self.written.iter().map(|(key, value)| size(key, value)).sum();
        }
        let mut bytes = 0;
        self.changes = Vec::new();
        while let Some(row) = self.written.first_entry() {
            let next = size(row.key(), row.get());
            if bytes > 0 && bytes + next > WRITTEN_PAGE_BYTES {
                break;
            }
            bytes += next;
            let (key, value) = row.remove_entry();
            self.changes.push(StoredRow { key, value });
        }
        self.written_bytes -= bytes;
        self.is_complete = self.is_scanned && self.written.is_empty();
        (self.number, self.position, self.page) = (self.number + 1, position, None);
    }

    /// Returns how long the snapshot may go without a read before another takes its slot and its progress is lost.
    fn patience(&self) -> Duration {
        let pages = u32::try_from(page_index(self.number)).unwrap_or(u32::MAX);
        (IDLE_AFTER + PATIENCE_PER_PAGE * pages).min(IDLE_MAX)
    }

    /// Returns whether this page scans more rows.
    fn reads(&self) -> bool {
        let bytes: usize = self.changes.iter().map(|row| size(&row.key, &row.value)).sum();
        !self.is_scanned && bytes <= WRITTEN_PAGE_BYTES
    }
}

impl FuzzySnapshots {
    pub(crate) fn new(rows: StoredRows) -> Self {
        Self { rows, running: RareCell::default() }
    }

    /// Returns whether this page has been started.
    pub(crate) fn has(&self, of: Bucket, to: NodeId, position: Position, number: u64) -> bool {
        let running = self.running.lock();
        running.get(&(of, to)).is_some_and(|it| (it.position, it.number) == (position, number))
    }

    /// Returns whether `number` directly follows the current page.
    pub(crate) fn is_next(&self, of: Bucket, to: NodeId, number: u64) -> bool {
        self.running.lock().get(&(of, to)).is_some_and(|it| it.number + 1 == number)
    }

    /// Starts the next page, or a new snapshot for a first page. The bucket's stored rows must reflect `position`.
    ///
    /// A new snapshot may take the slot of an idle one. A snapshot doesn't count as idle while its page may still be in
    /// transit, which `backlog` estimates.
    pub(crate) fn begin(
        &self,
        bucket: &BucketLog,
        to: NodeId,
        position: Position,
        number: u64,
        backlog: impl Fn(NodeId) -> Duration,
    ) {
        let (mut running, of) = (self.running.lock(), (bucket.id, to));
        if page_index(number) > 0 {
            match running.get_mut(&of) {
                Some(it) if it.number + 1 == number && it.page.is_some() => it.advance(position),
                // A duplicate request.
                Some(it) if (it.number, it.position) == (number, position) => {}
                _ => drop(running.remove(&of)),
            }
            return;
        }
        running.remove(&of);
        if running.len() >= REPLICAS_MAX {
            let idle = running
                .iter()
                .filter(|((_, to), it)| it.used.elapsed() >= it.patience() + backlog(*to));
            let oldest = idle.min_by_key(|(_, it)| it.used).map(|(of, _)| *of);
            if oldest.and_then(|oldest| running.remove(&oldest)).is_none() {
                return;
            }
        }
        running.insert(of, Snapshot::new(bucket.now().generation, position, number));
    }

    /// Records that the throttle delays the current page until `send_at`, so that the snapshot doesn't count as idle.
    pub(crate) fn wait(&self, of: Bucket, to: NodeId, send_at: Instant) {
        if let Some(it) = self.running.lock().get_mut(&(of, to)) {
            it.used = send_at;
        }
    }

    /// Finishes the snapshot if the replica has acknowledged its last page, which reflects `position`.
    pub(crate) fn arrived(&self, of: Bucket, to: NodeId, position: Position) {
        let mut running = self.running.lock();
        if running.get(&(of, to)).is_some_and(|it| it.position == position) {
            running.remove(&(of, to));
        }
    }

    /// Aborts all snapshots of a bucket whose rows are being deleted.
    pub(crate) fn end(&self, bucket: Bucket) {
        self.running.lock().retain(|(of, _), _| *of != bucket);
    }

    /// Buffers the rows that `changes` is about to write.
    pub(crate) fn note(&self, changes: &Changes) -> Result<()> {
        let bucket = changes.bucket.id;
        if changes.apply.is_empty() || !self.running.is_set() {
            return Ok(());
        }
        let mut running = self.running.lock();
        running.retain(|_, it| it.used.elapsed() < IDLE_MAX);
        if !running.keys().any(|(of, _)| *of == bucket) {
            return Ok(());
        }
        for ((entity, clustering), value) in changes.rows()? {
            let (key, value) = rows::inner_row(entity, clustering, value);
            for (_, it) in running.iter_mut().filter(|((of, _), _)| *of == bucket) {
                it.write(&key, &value);
            }
        }
        let bytes_max = WRITTEN_BYTES_MAX.min(Pool::Snapshots.bytes());
        if running.values().map(|it| it.written_bytes).sum::<usize>() > bytes_max {
            let largest = running.iter().max_by_key(|(_, it)| it.written_bytes);
            let largest = largest.map(|(of, _)| *of);
            largest.and_then(|largest| running.remove(&largest));
        }
        Ok(())
    }

    /// Returns the page that was [started](Self::begin), or `None` if its snapshot was aborted.
    pub(crate) async fn page(
        &self,
        bucket: &BucketLog,
        to: NodeId,
        position: Position,
        number: u64,
    ) -> Result<Option<Page>> {
        let of = (bucket.id, to);
        let is_current = |it: &&mut Snapshot| {
            (it.position, it.number) == (position, number)
                && it.generation == bucket.now().generation
        };
        let (range, reads) = {
            let mut running = self.running.lock();
            let Some(it) = running.get_mut(&of).filter(is_current) else { return Ok(None) };
            it.used = Instant::now();
            if let Some(page) = &it.page {
                return Ok(Some(page.clone()));
            }
            (rows::bucket_range(bucket.id, it.generation, it.end.as_deref()), it.reads())
        };
        let found = match reads {
            true => self.rows.scan(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?,
            false => Vec::new(),
        };
        let bytes: usize = found.iter().map(|row| row.key.len() + row.value.len()).sum();

        let mut running = self.running.lock();
        let Some(it) = running.get_mut(&of).filter(is_current) else { return Ok(None) };
        if let Some(page) = &it.page {
            // A concurrent duplicate request has built the page, and both must get the same one.
            return Ok(Some(page.clone()));
        }
        let mut is_last = it.is_complete;
        if reads {
            it.end = found.last().map(|row| rows::inner(&row.key).to_vec()).or(it.end.take());
            it.is_scanned = found.len() < PAGE_ROWS && bytes < PAGE_BYTES;
            is_last = it.is_scanned && it.written.is_empty();
        }
        let mut page = std::mem::take(&mut it.changes);
        let found = found.into_iter();
        page.extend(found.map(|row| StoredRow { key: rows::inner(&row.key).to_vec(), ..row }));
        let page = (page, is_last);
        it.page = Some(page.clone());
        Ok(Some(page))
    }

    /// Aborts the snapshot for `to` if it has reached page number `pages`.
    #[cfg(test)]
    pub(crate) fn give_up(&self, of: Bucket, to: NodeId, pages: u64) -> bool {
        let mut running = self.running.lock();
        running.get(&(of, to)).is_some_and(|it| page_index(it.number) >= pages)
            && running.remove(&(of, to)).is_some()
    }
}
