//! Copy-on-write snapshots of the rows at one log position.
//!
//! They serve paged reads of an entity. Replicas get a [fuzzy snapshot](super::fuzzy_snapshot).
//!
//! The rows keep changing while their pages are read. So the writer saves a row's old value before it overwrites the
//! row, and each page combines the current rows with the saved values.

use std::collections::BTreeMap;
use std::time::Duration;

use kvs_core::memory::Pool;
use kvs_core::store::StoredRows;
use kvs_core::{Range, Result};
use tokio::task::coop::consume_budget;
use tokio::time::Instant;

use super::changes::Changes;
use super::rows;
use crate::hash::Bucket;
use crate::log::bucket::BucketLog;
use crate::rare_cell::RareCell;

/// A snapshot whose saved values exceed this size is aborted, and has to be restarted.
const SAVED_BYTES_MAX: usize = 64 << 20;
/// The approximate memory overhead of a saved row.
pub(super) const OVERHEAD: usize = 64;
/// A snapshot expires after this long without a read.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(60);
/// The maximum number of snapshots. Beyond it, the least recently used one is evicted.
const READERS_MAX: usize = 1_024;

/// The active copy-on-write snapshots, by bucket and reader.
pub(crate) struct Snapshots {
    rows: StoredRows,
    running: RareCell<BTreeMap<(Bucket, u64), Snapshot>>,
}

struct Snapshot {
    generation: u8,
    /// The prefix of the inner keys that the snapshot covers.
    prefix: Vec<u8>,
    /// The old values of overwritten rows, by inner key. `None` means that the row didn't exist.
    saved: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    saved_bytes: usize,
    used: Instant,
}

impl Snapshot {
    /// Returns whether a row's value must be saved before it is overwritten.
    fn wants(&self, inner: &[u8]) -> bool {
        inner.starts_with(&self.prefix) && !self.saved.contains_key(inner)
    }
}

/// Evicts the least recently used snapshot.
fn evict_one(running: &mut BTreeMap<(Bucket, u64), Snapshot>) {
    if let Some(oldest) = running.iter().min_by_key(|(_, it)| it.used).map(|(key, _)| *key) {
        running.remove(&oldest);
    }
}

impl Snapshots {
    pub(crate) fn new(rows: StoredRows) -> Self {
        Self { rows, running: RareCell::default() }
    }

    /// Starts a snapshot of the rows whose inner keys start with `prefix`.
    pub(crate) fn begin(&self, bucket: &BucketLog, reader: u64, prefix: Vec<u8>) {
        let (generation, used) = (bucket.now().generation, Instant::now());
        let snapshot =
            Snapshot { generation, prefix, saved: BTreeMap::new(), saved_bytes: 0, used };
        let mut running = self.running.lock();
        if running.len() >= READERS_MAX {
            evict_one(&mut running);
        }
        running.insert((bucket.id, reader), snapshot);
    }

    /// Aborts all snapshots of a bucket whose rows are being deleted.
    pub(crate) fn end(&self, bucket: Bucket) {
        self.running.lock().retain(|(of, _), _| *of != bucket);
    }

    /// Saves the values that `changes` is about to overwrite.
    pub(crate) async fn keep(&self, changes: &Changes) -> Result<()> {
        let bucket = changes.bucket.id;
        if changes.install.as_ref().is_some_and(|(install, _)| install.last) {
            // An installed snapshot is about to replace all the rows that these readers use.
            self.end(bucket);
        }
        if changes.apply.is_empty() || !self.is_running(bucket) {
            return Ok(());
        }
        for (entity, clustering) in changes.rows()?.into_keys() {
            let key = rows::key(bucket, changes.head.generation, entity, clustering);
            let inner = rows::inner(&key).to_vec();
            if self.wants(bucket, &inner) {
                // A large change takes thousands of reads, during which the node must keep answering its peers.
                consume_budget().await;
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
        if running.values().map(|it| it.saved_bytes).sum::<usize>() > Pool::Snapshots.bytes() {
            evict_one(&mut running);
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
        let Some(it) = running.get_mut(&(bucket, reader)) else { return };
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
        let it = running.get_mut(&(bucket.id, reader))?;
        it.used = Instant::now();
        let rows = it.saved.range::<Vec<u8>, _>(range);
        let rows = rows.map(|(key, value)| (key.clone(), value.clone())).collect();
        (bucket.now().generation == it.generation).then_some(rows)
    }
}
