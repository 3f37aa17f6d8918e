//! Garbage collection on a replica: estimating and purging deleted and expired rows.
//!
//! Rows covered by a [collection](Collection) count as never written as soon as this node applies it. They are then
//! purged page by page.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::env::uncancelled;
use kvs_core::{Key, Order, RowKind};
use metrics::{Counter, counter};
use parking_lot::{Mutex, RwLock};
use tokio::time::{Instant, sleep};

use super::dirty::Dirtied;
use super::error::ReplicaError;
use super::handle::{Inner, Replica};
use super::item::Item;
use super::rows;
use super::write::Changes;
use crate::hash::Bucket;
use crate::layout::Collection;
use crate::version::{VersionVector, Versions};

const WHAT: &str = "layout version of the last anti-entropy pass";
const NAME: &[u8] = b"replica/compared";
/// The row and byte limits of one page.
const PAGE_ROWS: usize = 1_024;
const PAGE_BYTES: usize = 1 << 20;
/// The maximum number of bytes scanned for one estimate.
const LOOKED_AT_BYTES: usize = 64 << 20;
/// The maximum number of nodes tracked for an estimate.
const MINTERS_MAX: usize = 1_024;

/// The current collection and the progress of its purge.
pub(super) struct Collected {
    removal: RwLock<Removal>,
    /// The number of purged rows.
    removed: Counter,
}

impl Default for Collected {
    fn default() -> Self {
        let removed = counter!("kvs_ring_collected_rows_total");
        Self { removal: RwLock::default(), removed }
    }
}

#[derive(Default)]
struct Removal {
    collection: Option<Arc<Collection>>,
    /// The buckets that are not yet fully purged.
    left: BTreeSet<Bucket>,
    /// The purge cursor within the first of those buckets.
    after: Option<Key>,
}

impl Collected {
    /// Returns whether a collection is in progress.
    pub(super) fn is_any(&self) -> bool {
        self.removal.read().collection.is_some()
    }

    /// Returns whether a key with these versions counts as never written.
    pub(super) fn covers(&self, bucket: Bucket, versions: &Versions) -> bool {
        self.removal.read().collection.as_ref().is_some_and(|it| it.covers(bucket, versions))
    }

    /// Returns the bucket to purge next, and the key to resume after.
    fn next(&self) -> Option<(Arc<Collection>, Bucket, Option<Key>)> {
        let removal = self.removal.read();
        let bucket = removal.left.first().copied()?;
        Some((removal.collection.clone()?, bucket, removal.after.clone()))
    }

    /// Advances the cursor from `from` to `to`, or past the bucket if `to` is `None`. Does nothing if another task has
    /// already moved it.
    fn advance(&self, of: &Arc<Collection>, bucket: Bucket, from: Option<&Key>, to: Option<Key>) {
        let mut removal = self.removal.write();
        let is_same = removal.collection.as_ref().is_some_and(|it| Arc::ptr_eq(it, of));
        if is_same && removal.left.first() == Some(&bucket) && removal.after.as_ref() == from {
            if to.is_none() {
                removal.left.remove(&bucket);
            }
            removal.after = to;
        }
    }
}

/// Sampling state for dead rows, which are deleted or expired.
#[derive(Default)]
pub(super) struct Ended(Mutex<Seen>);

#[derive(Default)]
struct Seen {
    /// The bucket at which the next sample starts.
    next: Bucket,
    /// Each node's highest counter among the dead rows seen.
    minters: VersionVector,
}

impl Ended {
    fn with<T>(&self, look: impl FnOnce(&mut Seen) -> T) -> T {
        look(&mut self.0.lock())
    }

    fn note(&self, versions: &Versions) {
        self.with(|seen| {
            for dot in versions.context().iter() {
                if seen.minters.counter(dot.node) > 0 || seen.minters.len() < MINTERS_MAX {
                    seen.minters.add(dot);
                }
            }
        });
    }
}

/// An estimate of a replica's garbage.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Estimate {
    /// The number of rows sampled.
    pub rows: u64,
    /// The number of sampled rows that are deleted or expired.
    pub ended: u64,
    /// Each node's highest counter among all such rows seen so far.
    pub minters: VersionVector,
}

impl Replica {
    /// Returns this node's *mark*, its write counter. All writes up to it are in the store when this returns.
    pub async fn mark(&self) -> u64 {
        let given = self.inner().dots.given();
        self.inner().buckets.wait_for_all().await;
        given
    }

    /// Counts the rows that are deleted or expired at `by_ms` (milliseconds since 1970 UTC). Scans at most 64 MiB of
    /// `buckets`, and the next call resumes after them.
    pub async fn estimate_ended(
        &self,
        buckets: &BTreeSet<Bucket>,
        by_ms: u64,
    ) -> Result<Estimate, ReplicaError> {
        let ended = &self.inner().ended;
        let (mut estimate, mut bytes) = (Estimate::default(), 0);
        let first = ended.with(|seen| seen.next);
        for bucket in buckets.range(first..).chain(buckets.range(..first)) {
            let (mut after, mut is_more) = (None, true);
            while is_more && bytes < LOOKED_AT_BYTES {
                let page = self.page(*bucket, after.as_ref(), PAGE_ROWS, PAGE_BYTES).await?;
                for Item { key, versions } in &page.0 {
                    bytes +=
                        key.partition().len() + key.clustering().len() + versions.encoded_len();
                    estimate.rows += 1;
                    if versions.has_ended(by_ms) {
                        estimate.ended += 1;
                        ended.note(versions);
                    }
                }
                is_more = page.1;
                after = page.0.into_iter().last().map(|item| item.key);
            }
            if bytes >= LOOKED_AT_BYTES {
                ended.with(|seen| seen.next = Bucket(bucket.0 + 1));
                break;
            }
        }
        estimate.minters = ended.with(|seen| seen.minters.clone());
        Ok(estimate)
    }

    /// Syncs all earlier writes, and records the layout version under which this replica completed anti-entropy.
    pub async fn note_compared(&self, version: u64) -> Result<(), ReplicaError> {
        let mut writes = WriteSet::default();
        writes.stored(&key(), Some(&rows::number(version)));
        Ok(self.inner().joining.raw.write(writes).await?)
    }

    /// Returns the version that [`note_compared`](Self::note_compared) last recorded, or 0.
    pub async fn compared(&self) -> Result<u64, ReplicaError> {
        let found = self.inner().joining.raw.get(key()).await?;
        Ok(found.map_or(Ok(0), |value| rows::read_number(WHAT, &value))?)
    }

    /// Sets or clears the current collection. There must be no concurrent access to the replica.
    pub async fn collect(&self, collection: Option<&Arc<Collection>>) -> Result<(), ReplicaError> {
        let inner = self.inner();
        if inner.collected.removal.read().collection.as_ref() == collection {
            return Ok(());
        }
        if let Some(collection) = collection {
            // Purged writes that peers still know must not be mistaken for data loss.
            inner.joining.forget(collection.marks.counter(inner.node)).await?;
        }
        let left = collection.map_or_else(BTreeSet::new, |it| it.buckets.clone());
        let collection = collection.cloned();
        *inner.collected.removal.write() = Removal { collection, left, after: None };
        Ok(())
    }

    /// Purges collected rows for about `time`. Returns `true` once all are purged and synced.
    pub async fn remove_collected(&self, time: Duration) -> Result<bool, ReplicaError> {
        let inner = self.inner();
        let until = Instant::now() + time;
        while let Some((collection, bucket, after)) = inner.collected.next() {
            let began = Instant::now();
            if began >= until {
                return Ok(false);
            }
            let range = rows::bucket_range(bucket, after.as_ref());
            let page = inner.raw.scan(range, Order::Ascending, PAGE_ROWS, PAGE_BYTES).await?;
            let (mut last, mut covered) = (None, Vec::new());
            for row in &page {
                let Item { key, versions } = rows::read(row)?;
                last = Some(key.clone());
                if collection.covers(bucket, &versions) {
                    covered.push(key);
                } else if versions.has_ended(collection.expired_by_ms) {
                    inner.ended.note(&versions);
                }
            }
            inner.clone().remove(bucket, covered).await?;
            let is_empty = last.is_none();
            inner.collected.advance(&collection, bucket, after.as_ref(), last);
            if !is_empty {
                // Leave half of the time to other work.
                sleep(began.elapsed()).await;
            }
        }
        self.sync_all().await?;
        Ok(true)
    }
}

impl Inner {
    /// Purges those of `keys` that count as never written.
    async fn remove(self: Arc<Self>, bucket: Bucket, keys: Vec<Key>) -> Result<(), ReplicaError> {
        if keys.is_empty() {
            return Ok(());
        }
        let locked = self.buckets.lock(bucket).await;
        uncancelled(async move {
            self.start.check_open()?;
            let mut changes = Changes::default();
            for key in keys {
                changes.read(&self, bucket, key).await?;
            }
            for change in &mut changes.changes {
                // Skip keys that have been rewritten since the scan.
                change.is_changed = change.item.versions.is_empty();
            }
            let removed = changes.changes.iter().filter(|change| change.is_changed).count();
            self.commit(locked, &changes.changes, Dirtied::Nothing).await?;
            self.collected.removed.increment(removed as u64);
            Ok(())
        })
        .await
    }
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}
