//! Snapshots for replicas, of rows that go on changing while they are sent.
//!
//! A page has the next rows in the order of their keys, as they are when they are read; and what was written since the
//! page before to those that have gone already. So with the last one, which has only such changes or was read while
//! nothing was written, a replica has the rows as of that page. Neither old values are kept aside nor the log from the
//! beginning on, however large the bucket is and however much is written to it. (A fuzzy dump, as in Gray and Reuter,
//! *Transaction Processing*, 1992.)

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kvs_core::store::StoredRows;
use kvs_core::{Order, Result, StoredRow};
use tokio::time::Instant;

use super::changes::Changes;
use super::rows;
use super::snapshot::{IDLE_MAX, OVERHEAD, PAGE_BYTES, PAGE_ROWS, Page, REPLICAS_MAX, REST};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::entry::Position;

/// The most that was written and has to go again, of all snapshots together. Beyond that the largest one is given up,
/// and begun anew: its replica takes longer over a page than so much takes to be written.
const WRITTEN_BYTES_MAX: usize = 64 << 20;
/// So much of it goes with one page, more only if a single row is larger; then that goes alone.
const WRITTEN_PAGE_BYTES: usize = 4 << 20;

/// All that are being sent.
pub(crate) struct FuzzySnapshots {
    rows: StoredRows,
    running: Mutex<BTreeMap<(Bucket, NodeId), Snapshot>>,
}

struct Snapshot {
    generation: u8,
    /// The newest page, and the entry as of which it is.
    number: u64,
    position: Position,
    /// What was written to rows that had gone before it, and whether that is all that a replica lacks.
    changes: Vec<StoredRow>,
    is_whole: bool,
    /// All of it, once it is made.
    page: Option<Page>,
    /// The last row that was read, and whether there is none behind it.
    end: Option<Vec<u8>>,
    is_read: bool,
    /// What was written since, by the rows' own stored keys; nothing where a row was removed.
    written: BTreeMap<Vec<u8>, Vec<u8>>,
    written_bytes: usize,
    used: Instant,
}

fn size(key: &[u8], value: &[u8]) -> usize {
    key.len() + value.len() + OVERHEAD
}

impl Snapshot {
    fn new(generation: u8, position: Position) -> Self {
        Self {
            generation,
            number: 0,
            position,
            changes: Vec::new(),
            is_whole: false,
            page: None,
            end: None,
            is_read: false,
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

    /// Goes on to the next page, which is as of `position`.
    fn turn(&mut self, position: Position) {
        if !self.is_read {
            // What lies behind is still to be read.
            let is_gone = |key: &Vec<u8>| self.end.as_ref().is_some_and(|end| key <= end);
            self.written.retain(|key, _| is_gone(key));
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
        self.is_whole = self.is_read && self.written.is_empty();
        (self.number, self.position, self.page) = (self.number + 1, position, None);
    }

    /// Whether rows are to be read for this page.
    fn reads(&self) -> bool {
        let bytes: usize = self.changes.iter().map(|row| size(&row.key, &row.value)).sum();
        !self.is_read && bytes <= WRITTEN_PAGE_BYTES
    }
}

impl FuzzySnapshots {
    /// Those of what `rows` holds.
    pub(crate) fn new(rows: StoredRows) -> Self {
        Self { rows, running: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(Bucket, NodeId), Snapshot>> {
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether this page has begun.
    pub(crate) fn has(&self, of: Bucket, to: NodeId, position: Position, number: u64) -> bool {
        let running = self.lock();
        running.get(&(of, to)).is_some_and(|it| (it.position, it.number) == (position, number))
    }

    /// Whether the page before this one is the newest: this one waits for its turn.
    pub(crate) fn is_next(&self, of: Bucket, to: NodeId, number: u64) -> bool {
        self.lock().get(&(of, to)).is_some_and(|it| it.number + 1 == number)
    }

    /// Begins the next page, or with page 0 a snapshot. The bucket's rows on disk are those of `position`.
    ///
    /// A new snapshot may take the slot of an idle one. A page may be on its way to a node for as long as `backlog`
    /// says, and its snapshot isn't idle then.
    pub(crate) fn begin(
        &self,
        bucket: &BucketLog,
        to: NodeId,
        position: Position,
        number: u64,
        backlog: impl Fn(NodeId) -> Duration,
    ) {
        let (mut running, of) = (self.lock(), (bucket.id, to));
        if number > 0 {
            match running.get_mut(&of) {
                Some(it) if it.number + 1 == number && it.page.is_some() => it.turn(position),
                // Asked for twice.
                Some(it) if (it.number, it.position) == (number, position) => {}
                _ => drop(running.remove(&of)),
            }
            return;
        }
        running.remove(&of);
        if running.len() >= REPLICAS_MAX {
            let resting =
                running.iter().filter(|((_, to), it)| it.used.elapsed() >= REST + backlog(*to));
            let oldest = resting.min_by_key(|(_, it)| it.used).map(|(of, _)| *of);
            if oldest.and_then(|oldest| running.remove(&oldest)).is_none() {
                return;
            }
        }
        running.insert(of, Snapshot::new(bucket.now().generation, position));
    }

    /// The page that has begun is made at `turn`: until then the snapshot doesn't rest.
    pub(crate) fn wait(&self, of: Bucket, to: NodeId, turn: Instant) {
        if let Some(it) = self.lock().get_mut(&(of, to)) {
            it.used = turn;
        }
    }

    /// The replica has all up to `position`: a snapshot whose last page is as of that is over.
    pub(crate) fn arrived(&self, of: Bucket, to: NodeId, position: Position) {
        let mut running = self.lock();
        if running.get(&(of, to)).is_some_and(|it| it.position == position) {
            running.remove(&(of, to));
        }
    }

    /// Ends all of a bucket, whose rows go.
    pub(crate) fn end(&self, bucket: Bucket) {
        self.lock().retain(|(of, _), _| *of != bucket);
    }

    /// Takes note of what is about to be written.
    pub(crate) fn note(&self, changes: &Changes) -> Result<()> {
        let bucket = changes.bucket.id;
        let mut running = self.lock();
        if running.is_empty() || changes.apply.is_empty() {
            return Ok(());
        }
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
        if running.values().map(|it| it.written_bytes).sum::<usize>() > WRITTEN_BYTES_MAX {
            let largest = running.iter().max_by_key(|(_, it)| it.written_bytes);
            let largest = largest.map(|(of, _)| *of);
            largest.and_then(|largest| running.remove(&largest));
        }
        Ok(())
    }

    /// The page that has [begun](Self::begin); `None` if there is no such snapshot any more.
    pub(crate) async fn page(
        &self,
        bucket: &BucketLog,
        to: NodeId,
        position: Position,
        number: u64,
    ) -> Result<Option<Page>> {
        let of = (bucket.id, to);
        let is_it = |it: &&mut Snapshot| {
            (it.position, it.number) == (position, number)
                && it.generation == bucket.now().generation
        };
        let (range, reads) = {
            let mut running = self.lock();
            let Some(it) = running.get_mut(&of).filter(is_it) else { return Ok(None) };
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

        let mut running = self.lock();
        let Some(it) = running.get_mut(&of).filter(is_it) else { return Ok(None) };
        if let Some(page) = &it.page {
            // Asked for twice. Both have to be the same.
            return Ok(Some(page.clone()));
        }
        let mut is_last = it.is_whole;
        if reads {
            it.end = found.last().map(|row| rows::inner(&row.key).to_vec()).or(it.end.take());
            it.is_read = found.len() < PAGE_ROWS && bytes < PAGE_BYTES;
            is_last = it.is_read && it.written.is_empty();
        }
        let mut page = std::mem::take(&mut it.changes);
        let found = found.into_iter();
        page.extend(found.map(|row| StoredRow { key: rows::inner(&row.key).to_vec(), ..row }));
        let page = (page, is_last);
        it.page = Some(page.clone());
        Ok(Some(page))
    }

    /// Gives up the snapshot for `to`, if some pages of it were made.
    #[cfg(test)]
    pub(crate) fn give_up(&self, of: Bucket, to: NodeId, pages: u64) -> bool {
        let mut running = self.lock();
        running.get(&(of, to)).is_some_and(|it| it.number >= pages)
            && running.remove(&(of, to)).is_some()
    }
}
