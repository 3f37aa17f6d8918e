//! Copies changed records into the logs of their buckets, so that the backup gets them.
//!
//! Records have no log, and their writes need no owner. So their *state* is copied in the background:
//!
//! 1. Each replica that stores a write makes its key dirty (`replica/dirty`).
//! 2. After about a second, the replica asks the bucket's owner for a copy. A bucket without an owner gets one.
//! 3. The owner reads the dirty keys of all replicas at quorum (`coordinator/dirty_batch.rs`), and appends the values.
//! 4. Once the entry is committed, the replicas clear the keys that they have listed.
//!
//! A node copies one batch of buckets at a time, and appends in the epoch in which it began to read. So the copies of a record
//! are in the log in the order of their reads, and none lacks a write that was acknowledged before the previous one was read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join_all, join4};
use kvs_core::Result;
use kvs_core::env::Background;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use super::message::Request;
use super::record_copy;
use crate::bucket_store::{COPY_BUCKETS_MAX, Cursor, DirtyRecords, RecordSink, RecordState};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::BucketLog;
use crate::log::driver::Driver;
use crate::log::entry::Epoch;
use crate::log::{COMMAND_TIMEOUT, Entities, Logs, error};

/// How often a replica looks for dirty keys, and how old they must be for it to ask for a copy.
const PERIOD: Duration = Duration::from_millis(500);
const AGE_MIN: Duration = Duration::from_millis(750);
/// The number of concurrent take-overs.
const TAKE_OVERS_MAX: usize = 256;

/// A node's state as the owner that copies records.
#[derive(Default)]
pub(crate) struct RecordCopier {
    records: OnceLock<Arc<dyn DirtyRecords>>,
    to_copy: BucketQueue,
    /// The buckets to take over first. They must not delay the others.
    to_own: BucketQueue,
}

/// The buckets that wait for one task.
#[derive(Default)]
struct BucketQueue {
    buckets: Mutex<BTreeSet<Bucket>>,
    added: Notify,
}

impl BucketQueue {
    fn add(&self, bucket: Bucket) {
        self.buckets.lock().insert(bucket);
        self.added.notify_one();
    }

    /// Waits for buckets, and takes them all.
    async fn take(&self) -> Vec<Bucket> {
        self.added.notified().await;
        std::mem::take(&mut *self.buckets.lock()).into_iter().collect()
    }
}

/// The logs of one batch, each with the epoch in which its records are read.
struct OwnedLogs {
    entities: Entities,
    logs: BTreeMap<Bucket, (Arc<BucketLog>, Epoch)>,
    /// The id of the ring's restore, or of a stopped primary's writes.
    job: Option<u64>,
}

#[async_trait]
impl RecordSink for OwnedLogs {
    async fn commit(&self, bucket: Bucket, states: Vec<RecordState>) -> bool {
        let Some((log, epoch)) = self.logs.get(&bucket) else { return false };
        let appended = self.append(log, *epoch, states).await;
        if let Err(error) = &appended {
            tracing::debug!(%bucket, %error, "could not copy records; will retry");
        }
        appended.is_ok()
    }
}

impl OwnedLogs {
    async fn append(
        &self,
        log: &Arc<BucketLog>,
        epoch: Epoch,
        states: Vec<RecordState>,
    ) -> Result<()> {
        for copy in record_copy::encode(states)? {
            self.entities.append_states(log, epoch, copy, self.job).await?;
        }
        Ok(())
    }
}

impl Driver {
    /// Returns a bucket's log and this node's epoch, if this node owns the bucket.
    fn owned_log(&self, bucket: Bucket) -> Option<(Arc<BucketLog>, Epoch)> {
        let log = self.buckets.get(bucket).filter(|_| !self.declines(bucket))?;
        let epoch = log.now().accepting()?;
        Some((log, epoch))
    }
}

impl Logs {
    /// Copies the dirty `records` while the ring ships them, until the handle is dropped.
    pub(crate) fn copying_records(&self, records: Arc<dyn DirtyRecords>) -> Background {
        // This is the only call that sets it.
        let _ = self.copier.records.set(records.clone());
        let logs = self.clone();
        Background::run(async move {
            let (copying, owning) = (logs.copy_queued(&*records), logs.own_queued());
            join4(copying, owning, logs.watch_dirty(&*records), logs.watch_given_up(&*records))
                .await;
        })
    }

    pub(super) fn dirty_records(&self) -> Result<&dyn DirtyRecords> {
        let records = self.copier.records.get();
        Ok(&**records.ok_or_else(|| error::unavailable("it is starting"))?)
    }

    /// Asks for copies of this replica's older dirty keys, forever.
    async fn watch_dirty(&self, dirty: &dyn DirtyRecords) {
        loop {
            dirty.until_needed().await;
            sleep(PERIOD).await;
            if let Some(time) = Instant::now().checked_sub(AGE_MIN) {
                let buckets = Vec::from_iter(dirty.older_than(time).into_keys());
                self.request_copies(buckets).await;
            }
        }
    }

    /// Asks the likely owners of `buckets` to copy their dirty records. It doesn't wait for the copies.
    pub(super) async fn request_copies(&self, buckets: Vec<Bucket>) {
        let mut by_owner = BTreeMap::<NodeId, Vec<Bucket>>::new();
        for bucket in buckets {
            if let Some(owner) = self.driver.likely_owner(bucket) {
                by_owner.entry(owner).or_default().push(bucket);
            }
        }
        let mut requests = Vec::new();
        for (owner, buckets) in by_owner {
            requests.push(self.request_copies_at(owner, buckets));
        }
        join_all(requests).await;
    }

    async fn request_copies_at(&self, node: NodeId, buckets: Vec<Bucket>) {
        let request = Request::CopyRecords { buckets: buckets.clone() };
        let Ok(owners) = self.call_node::<Vec<Option<NodeId>>>(node, &request).await else {
            if node != self.driver.id {
                self.driver.peers.failed(node);
            }
            return;
        };
        for (bucket, owner) in buckets.into_iter().zip(owners) {
            if owner.is_some_and(|owner| owner != node) {
                self.driver.ownership.cache.note(bucket, owner);
            }
        }
    }

    /// Handles [`Request::CopyRecords`]. Returns the likely owner of each bucket.
    pub(super) fn queue_copies(&self, buckets: &[Bucket]) -> Vec<Option<NodeId>> {
        let (driver, Some(layout)) = (&self.driver, self.driver.layouts.current()) else {
            return Vec::new();
        };
        let queue = |&bucket: &Bucket| {
            let replicas = Some(layout.replicas(bucket)).filter(|it| !it.is_empty())?;
            if driver.owned_log(bucket).is_some() {
                self.copier.to_copy.add(bucket);
            } else if replicas.contains(&driver.id) {
                self.copier.to_own.add(bucket);
            }
            driver.likely_owner(bucket)
        };
        buckets.iter().map(queue).collect()
    }

    /// Takes over the queued buckets that have no owner, forever.
    async fn own_queued(&self) {
        loop {
            let queued = self.copier.to_own.take().await;
            for buckets in queued.chunks(TAKE_OVERS_MAX) {
                let mut take_overs = Vec::new();
                for bucket in buckets {
                    take_overs.push(self.own_for_copy(*bucket));
                }
                join_all(take_overs).await;
            }
        }
    }

    async fn own_for_copy(&self, bucket: Bucket) {
        let until = Instant::now() + self.driver.stretch(COMMAND_TIMEOUT);
        if let Ok(mut log) = self.driver.bucket(bucket).await
            && self.driver.own(&mut log, b"", until).await.is_ok()
        {
            self.copier.to_copy.add(bucket);
        }
    }

    /// Copies the records of the queued buckets, forever. After a failure, the replicas ask again.
    async fn copy_queued(&self, records: &dyn DirtyRecords) {
        loop {
            let queued = self.copier.to_copy.take().await;
            for buckets in queued.chunks(COPY_BUCKETS_MAX) {
                let cursors = self.copy_batch(records, buckets).await;
                // The requests that have arrived since were for the same keys, or will be repeated.
                for cursor in cursors.values().flatten() {
                    self.copier.to_copy.buckets.lock().remove(&cursor.bucket);
                }
                let mut clears = Vec::new();
                for (node, cursors) in cursors {
                    clears.push(self.clear_at(node, cursors));
                }
                join_all(clears).await;
            }
        }
    }

    /// Commits copies of the oldest dirty records of those `buckets` that this node owns. Returns what each replica may clear.
    async fn copy_batch(
        &self,
        records: &dyn DirtyRecords,
        buckets: &[Bucket],
    ) -> BTreeMap<NodeId, Vec<Cursor>> {
        let driver = &self.driver;
        let Some(layout) = driver.layouts.current() else { return BTreeMap::new() };
        // Copies continue on a stopped primary and during a restore, but not while a backup blocks writes.
        let job = layout.job();
        if layout.record_chain().is_none() || driver.check_writer(job).is_err() {
            return BTreeMap::new();
        }
        let logs: BTreeMap<Bucket, _> =
            buckets.iter().filter_map(|&it| Some((it, driver.owned_log(it)?))).collect();
        let buckets = Vec::from_iter(logs.keys().copied());
        let owned = OwnedLogs { entities: self.entities.clone(), logs, job };
        records.copy(layout, &buckets, &owned).await
    }

    /// Has a replica clear its copied keys, and queues the buckets in which it has more.
    async fn clear_at(&self, node: NodeId, cursors: Vec<Cursor>) {
        let request = Request::ClearDirty { cursors: cursors.clone() };
        if self.call_node::<()>(node, &request).await.is_ok() {
            for cursor in cursors.iter().filter(|cursor| cursor.has_more) {
                self.copier.to_copy.add(cursor.bucket);
            }
        }
    }
}
