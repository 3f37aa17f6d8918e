//! Copy-on-write snapshots of the rows at one log position.
//!
//! They serve paged reads of an entity, and bucket transfers to replicas of the first release. Other replicas get a
//! [fuzzy snapshot](super::fuzzy_snapshot).
//!
//! The rows keep changing while their pages are read. So the writer saves a row's old value before it overwrites the
//! row, and each page combines the current rows with the saved values.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::time::Duration;

use kvs_core::memory::Pool;
use kvs_core::store::StoredRows;
use kvs_core::{Order, Range, Result, StoredRow};
use tokio::time::Instant;

use super::changes::Changes;
use super::rows;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::entry::Position;
use crate::rare_cell::RareCell;

/// A page ends once it has this many bytes.
pub(super) const PAGE_BYTES: usize = 1 << 20;
/// The maximum number of rows in a page.
pub(super) const PAGE_ROWS: usize = 10_000;
/// A snapshot whose saved values exceed this size is aborted, and has to be restarted.
const SAVED_BYTES_MAX: usize = 64 << 20;
/// The approximate memory overhead of a saved row.
pub(super) const OVERHEAD: usize = 64;
/// A snapshot expires after this long without a read.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(60);
/// The maximum number of concurrent snapshots for replicas. A further one starts when another finishes or becomes idle.
pub(super) const REPLICAS_MAX: usize = 16;
/// A replica's snapshot is idle after this long without a read.
pub(super) const IDLE_AFTER: Duration = Duration::from_secs(2);
/// The maximum number of snapshots for readers. Beyond it, the least recently used one is evicted.
const READERS_MAX: usize = 1_024;

/// The consumer of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Consumer {
    Replica(NodeId),
    /// A paged read, identified by a number.
    Reader(u64),
}

impl Consumer {
    fn is_reader(self) -> bool {
        matches!(self, Self::Reader(_))
    }
}

/// The active copy-on-write snapshots.
pub(crate) struct Snapshots {
    rows: StoredRows,
    running: RareCell<BTreeMap<(Bucket, Consumer), Snapshot>>,
}

struct Snapshot {
    position: Position,
    generation: u8,
    /// The prefix of the inner keys that the snapshot covers.
    prefix: Vec<u8>,
    /// The old values of overwritten rows, by inner key. `None` means that the row didn't exist.
    saved: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    saved_bytes: usize,
    /// The last key of each page so far.
    ends: Vec<Vec<u8>>,
    used: Instant,
}

impl Snapshot {
    /// Returns whether a row's value must be saved before it is overwritten.
    fn wants(&self, inner: &[u8]) -> bool {
        inner.starts_with(&self.prefix) && !self.saved.contains_key(inner)
    }
}

/// Evicts the least recently used snapshot whose consumer matches `of`. Returns `false` if none has been idle for
/// `idle`.
fn evict_one(
    running: &mut BTreeMap<(Bucket, Consumer), Snapshot>,
    of: impl Fn(Consumer) -> bool,
    idle: Duration,
) -> bool {
    let some = running.iter().filter(|((_, to), it)| of(*to) && it.used.elapsed() >= idle);
    let oldest = some.min_by_key(|(_, it)| it.used).map(|(key, _)| *key);
    oldest.and_then(|oldest| running.remove(&oldest)).is_some()
}

/// Rows by inner key, and whether this is the last page.
pub(crate) type Page = (Vec<StoredRow>, bool);

impl Snapshots {
    pub(crate) fn new(rows: StoredRows) -> Self {
        Self { rows, running: RareCell::default() }
    }

    /// Starts a snapshot of the rows whose inner keys start with `prefix`, replacing the consumer's previous one. Does
    /// nothing if there are too many snapshots and none can be evicted.
    pub(crate) fn begin(
        &self,
        bucket: &BucketLog,
        to: Consumer,
        position: Position,
        prefix: Vec<u8>,
    ) {
        let generation = bucket.now().generation;
        let snapshot = Snapshot {
            position,
            generation,
            prefix,
            saved: BTreeMap::new(),
            saved_bytes: 0,
            ends: Vec::new(),
            used: Instant::now(),
        };
        let mut running = self.running.lock();
        running.remove(&(bucket.id, to));
        let is_same_kind = |other: Consumer| other.is_reader() == to.is_reader();
        let (limit, idle) =
            if to.is_reader() { (READERS_MAX, Duration::ZERO) } else { (REPLICAS_MAX, IDLE_AFTER) };
        let others = running.keys().filter(|(_, other)| is_same_kind(*other)).count();
        if others < limit || evict_one(&mut running, is_same_kind, idle) {
            running.insert((bucket.id, to), snapshot);
        }
    }

    /// Aborts all snapshots of a bucket whose rows are being deleted.
    pub(crate) fn end(&self, bucket: Bucket) {
        self.running.lock().retain(|(of, _), _| *of != bucket);
    }

    /// Returns whether this replica has a snapshot at `position`.
    pub(crate) fn has(&self, of: Bucket, to: NodeId, position: Position) -> bool {
        let running = self.running.lock();
        running.get(&(of, Consumer::Replica(to))).is_some_and(|it| it.position == position)
    }

    /// Saves the values that `changes` is about to overwrite.
    pub(crate) async fn keep(&self, changes: &Changes) -> Result<()> {
        let bucket = changes.bucket.id;
        if changes.install.as_ref().is_some_and(|(install, _)| install.last) {
            // An installed snapshot is about to replace all the rows that these readers use.
            self.running.lock().retain(|(of, to), _| *of != bucket || !to.is_reader());
        }
        if changes.apply.is_empty() || !self.is_running(bucket) {
            return Ok(());
        }
        for (entity, clustering) in changes.rows()?.into_keys() {
            let key = rows::key(bucket, changes.head.generation, entity, clustering);
            let inner = rows::inner(&key).to_vec();
            if self.wants(bucket, &inner) {
                let before = self.rows.get(key).await?;
                self.save_row(bucket, &inner, before.as_ref());
            }
        }
        Ok(())
    }

    /// Returns whether the bucket has an active snapshot.
    pub(crate) fn is_running(&self, bucket: Bucket) -> bool {
        let Some(mut running) = self.running.lock_if_set() else { return false };
        running.retain(|_, it| it.used.elapsed() < IDLE_MAX);
        running.keys().any(|(of, _)| *of == bucket)
    }

    /// Returns whether a snapshot of the bucket was read within `time`. Readers don't report that they have finished.
    pub(crate) fn was_read_within(&self, bucket: Bucket, time: Duration) -> bool {
        self.running.lock().iter().any(|((of, _), it)| *of == bucket && it.used.elapsed() < time)
    }

    fn wants(&self, bucket: Bucket, inner: &[u8]) -> bool {
        self.running.lock().iter().any(|((of, _), it)| *of == bucket && it.wants(inner))
    }

    fn save_row(&self, bucket: Bucket, inner: &[u8], before: Option<&Vec<u8>>) {
        let mut running = self.running.lock();
        running.retain(|(of, _), it| {
            if *of == bucket && it.wants(inner) {
                it.saved_bytes += inner.len() + before.map_or(0, Vec::len) + OVERHEAD;
                it.saved.insert(inner.to_vec(), before.cloned());
            }
            it.saved_bytes <= SAVED_BYTES_MAX.min(Pool::Snapshots.bytes())
        });
        let readers = running.iter().filter(|((_, to), _)| to.is_reader());
        if readers.map(|(_, it)| it.saved_bytes).sum::<usize>() > Pool::Snapshots.bytes() {
            evict_one(&mut running, Consumer::is_reader, Duration::ZERO);
        }
    }

    /// Saves a row for a new reader, because the engine drops expired rows without going through the writer. The row's
    /// value is `now`, unless an older one is already saved. A row that has already expired is saved as absent.
    pub(crate) fn keep_for(
        &self,
        bucket: Bucket,
        reader: u64,
        (inner, now): (Vec<u8>, Option<Vec<u8>>),
        is_expired: impl FnOnce(&[u8]) -> bool,
    ) {
        let mut running = self.running.lock();
        let Some(it) = running.get_mut(&(bucket, Consumer::Reader(reader))) else { return };
        if it.wants(&inner) {
            it.saved_bytes += inner.len() + now.as_ref().map_or(0, Vec::len) + OVERHEAD;
        }
        let row = it.saved.entry(inner).or_insert(now);
        row.take_if(|row| is_expired(row));
    }

    /// Returns the saved values in `range` by inner key, with `None` for rows that didn't exist. Returns `None` if the
    /// reader's snapshot is gone.
    pub(crate) fn replaced(
        &self,
        bucket: &BucketLog,
        reader: u64,
        range: Range,
    ) -> Option<BTreeMap<Vec<u8>, Option<Vec<u8>>>> {
        let mut running = self.running.lock();
        let it = running.get_mut(&(bucket.id, Consumer::Reader(reader)))?;
        it.used = Instant::now();
        let rows = it.saved.range::<Vec<u8>, _>(range);
        let rows = rows.map(|(key, value)| (key.clone(), value.clone())).collect();
        (bucket.now().generation == it.generation).then_some(rows)
    }

    /// Returns a page of the snapshot at `position` for `to`, or `None` if that snapshot is gone.
    pub(crate) async fn page(
        &self,
        bucket: &BucketLog,
        to: NodeId,
        position: Position,
        page: u64,
    ) -> Result<Option<Page>> {
        let index = usize::try_from(page).unwrap_or(usize::MAX);
        let (generation, after, known_end) = {
            let mut running = self.running.lock();
            let Some(it) = running.get_mut(&(bucket.id, Consumer::Replica(to))) else {
                return Ok(None);
            };
            if it.position != position || index > it.ends.len() {
                return Ok(None);
            }
            it.used = Instant::now();
            let before = index.checked_sub(1).and_then(|before| it.ends.get(before).cloned());
            (it.generation, before, it.ends.get(index).cloned())
        };
        let mut range = rows::bucket_range(bucket.id, generation, after.as_deref());
        // A retransmitted page must end at the same key, since the replica may already have the next one.
        let (most_rows, most_bytes) = match &known_end {
            Some(end) => {
                range.1 = Bound::Included(rows::in_generation(bucket.id, generation, end));
                (usize::MAX, usize::MAX)
            }
            None => (PAGE_ROWS, PAGE_BYTES),
        };
        let found = self.rows.scan(range, Order::Ascending, most_rows, most_bytes).await?;
        let bytes: usize = found.iter().map(|row| row.key.len() + row.value.len()).sum();
        let is_last = known_end.is_none() && found.len() < PAGE_ROWS && bytes < PAGE_BYTES;
        let last = found.last().filter(|_| !is_last).map(|row| rows::inner(&row.key).to_vec());
        let end = known_end.or(last);

        let now = found.into_iter();
        let mut page: BTreeMap<Vec<u8>, Vec<u8>> =
            now.map(|row| (rows::inner(&row.key).to_vec(), row.value)).collect();
        let mut running = self.running.lock();
        let Some(it) = running.get_mut(&(bucket.id, Consumer::Replica(to))) else {
            return Ok(None);
        };
        if it.position != position || bucket.now().generation != generation {
            return Ok(None);
        }
        // Saved values take precedence over the current rows.
        for (key, before) in &it.saved {
            let is_in = after.as_ref().is_none_or(|after| key > after)
                && end.as_ref().is_none_or(|end| key <= end);
            match before {
                _ if !is_in => {}
                Some(value) => drop(page.insert(key.clone(), value.clone())),
                None => drop(page.remove(key)),
            }
        }
        if let Some(end) = end
            && index == it.ends.len()
        {
            it.ends.push(end);
        }
        let rows = page.into_iter().map(|(key, value)| StoredRow { key, value }).collect();
        Ok(Some((rows, is_last)))
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::engine::WriteSet;
    use kvs_core::{Batch, Store};
    use tokio::time::advance;

    use super::super::fixtures::bucket;
    use super::super::format::Head;
    use super::super::writes::Writes;
    use super::*;
    use crate::log::entry::Epoch;

    fn position() -> Position {
        Position::new(Epoch::none(), 1)
    }

    #[tokio::test]
    async fn a_page_ignores_later_writes() {
        let (snapshots, bucket) = (Snapshots::new(Store::memory().raw()), bucket(1));
        let apply = async |batch: Batch| {
            let apply = vec![Writes::new(b"cup", &batch).unwrap()];
            let changes = Changes { apply, ..Changes::new(&bucket, Head::default()) };
            snapshots.keep(&changes).await.unwrap();
            let mut writes = WriteSet::default();
            changes.add_to(&mut writes, &mut Vec::new()).unwrap();
            snapshots.rows.write(writes).await.unwrap();
        };
        let to = NodeId::from_bytes([2; 16]);
        let begin = || snapshots.begin(&bucket, Consumer::Replica(to), position(), Vec::new());
        let page = async || snapshots.page(&bucket, to, position(), 0).await.unwrap().unwrap().0;

        apply(Batch::new().put("a", "1").put("b", "1")).await;
        begin();
        let before = page().await;
        assert_eq!(before.len(), 2);
        for value in ["2", "3"] {
            apply(Batch::new().put("a", value).delete("b").put("c", value)).await;
            assert_eq!(page().await, before);
        }
        begin();
        assert_ne!(page().await, before);
    }

    #[tokio::test(start_paused = true)]
    async fn a_further_replica_waits_for_an_idle_slot() {
        let snapshots = Snapshots::new(Store::memory().raw());
        let (to, limit) = (NodeId::from_bytes([2; 16]), REPLICAS_MAX as u32);
        let begins = |id| {
            snapshots.begin(&bucket(id), Consumer::Replica(to), position(), Vec::new());
            snapshots.is_running(Bucket(id))
        };
        assert!((0..limit).all(begins) && !begins(limit));
        advance(IDLE_AFTER).await;
        assert!(begins(limit));
        advance(IDLE_MAX).await;
        assert!(!snapshots.is_running(Bucket(limit)));
    }
}
