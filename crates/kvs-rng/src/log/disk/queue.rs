//! The queue of the [writer](super::writer).
//!
//! The buckets are divided among *lanes*. One task at a time writes each lane, so a bucket's work is done in order, and a large
//! machine writes in parallel.
//!
//! A cross-bucket transaction is one write, which has to keep its place in the order of several buckets. The first one
//! therefore merges the lanes until the node restarts: all further work goes to lane 0, which waits until the others have
//! drained. Only single-replica buckets have such transactions, and most of their writes bypass the writer.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use kvs_core::internal::Shards;

use super::changes::Changes;
use crate::hash::Bucket;
use crate::log::bucket::BucketLog;

/// A write takes queued changes until it has its lane's share of this many bytes.
const WRITE_BYTES: usize = 8 << 20;

/// An item in the writer's queue.
pub(crate) enum Work {
    /// Changes that are written atomically.
    Changes(Vec<Changes>),
    /// Starts a copy-on-write snapshot for `reader`, of the rows whose inner keys start with `prefix`.
    Snapshot { bucket: Arc<BucketLog>, reader: u64, prefix: Vec<u8>, then: Callback },
    /// A barrier: runs after all earlier work of the bucket is written.
    Then(Bucket, Callback),
}

/// A callback that runs when the writer reaches its queue item.
type Callback = Box<dyn FnOnce() + Send>;

impl Work {
    /// Returns the bucket that this item belongs to, or `None` if there are several.
    fn bucket(&self) -> Option<Bucket> {
        match self {
            Self::Changes(changes) => {
                let first = changes.first()?.bucket.id;
                changes.iter().all(|it| it.bucket.id == first).then_some(first)
            }
            Self::Snapshot { bucket, .. } => Some(bucket.id),
            Self::Then(bucket, _) => Some(*bucket),
        }
    }

    fn size(&self) -> usize {
        match self {
            Self::Changes(changes) => changes.iter().map(Changes::size).sum(),
            Self::Snapshot { .. } | Self::Then(..) => 0,
        }
    }

    /// Returns whether this item can't share a write with others.
    ///
    /// A copy-on-write snapshot starts between two writes. The first and last page of an incoming snapshot change what
    /// the generations hold. A flush whose generation wraps around runs alone so that no write uses a generation twice.
    fn is_exclusive(&self) -> bool {
        match self {
            Self::Snapshot { .. } | Self::Then(..) => true,
            Self::Changes(changes) => changes
                .iter()
                .any(|it| it.begins_or_ends_snapshot() || it.is_flush() && it.head.generation < 2),
        }
    }
}

/// The work that waits for the disk.
pub(crate) struct WriteQueue {
    /// Lane 0 is locked before any other.
    lanes: Shards<Lane>,
    is_merged: AtomicBool,
    is_closed: AtomicBool,
    bytes: AtomicUsize,
}

#[derive(Default)]
struct Lane {
    work: VecDeque<Work>,
    /// Whether a task is writing the lane.
    is_writing: bool,
}

impl WriteQueue {
    pub(super) fn new(lanes: usize) -> Self {
        let (is_merged, is_closed, bytes) = Default::default();
        Self { lanes: Shards::new(lanes), is_merged, is_closed, bytes }
    }

    /// Returns the number of lanes.
    fn lanes(&self) -> usize {
        self.lanes.count()
    }

    /// Returns the size of the queued work, in bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Queues work, and returns its lane. Nothing is written until a caller [begins](Self::begin) that lane.
    pub(crate) fn push(&self, work: Work) -> usize {
        self.bytes.fetch_add(work.size(), Ordering::Relaxed);
        if let Some(bucket) = work.bucket() {
            let index = self.lanes.index_of(bucket.0 as usize);
            // Check under the lock, so that a lane which lane 0 has found drained stays empty.
            let mut lane = self.lanes.lock_at(index);
            if !self.is_merged.load(Ordering::SeqCst) {
                lane.work.push_back(work);
                return index;
            }
        } else {
            self.is_merged.store(true, Ordering::SeqCst);
        }
        self.lanes.lock_at(0).work.push_back(work);
        0
    }

    /// Returns whether the lane has work that could be written now.
    pub(crate) fn is_ready(&self, index: usize) -> bool {
        let lane = self.lanes.lock_at(index);
        let waits = lane.is_writing || index == 0 && self.is_merging();
        !waits && !lane.work.is_empty()
    }

    /// Returns `true` if the lane has work and no task is writing it. The caller must then call
    /// [`Writer::next`](super::Writer::next), and [`end`](Self::end) if that wrote anything. Afterwards this lane and
    /// lane 0 may be [ready](Self::is_ready).
    pub(crate) fn begin(&self, lane: usize) -> bool {
        let mut lane = self.lanes.lock_at(lane);
        !lane.work.is_empty() && !std::mem::replace(&mut lane.is_writing, true)
    }

    /// Lets another task write the lane.
    pub(crate) fn end(&self, lane: usize) {
        self.lanes.lock_at(lane).is_writing = false;
    }

    /// Stops writing, as in a crash. Queued changes were never acknowledged, so they can be lost.
    pub(crate) fn close(&self) {
        self.is_closed.store(true, Ordering::SeqCst);
    }

    /// Dequeues the work for one write.
    pub(super) fn take(&self, index: usize) -> Option<Vec<Work>> {
        let mut lane = self.lanes.lock_at(index);
        if self.is_closed.load(Ordering::SeqCst) {
            return None;
        }
        if lane.work.is_empty() || index == 0 && self.is_merging() {
            lane.is_writing = false;
            return None;
        }
        let (mut taken, mut bytes) = (Vec::with_capacity(lane.work.len()), 0);
        while bytes < WRITE_BYTES / self.lanes()
            && let Some(work) = lane.work.pop_front_if(|it| taken.is_empty() || !it.is_exclusive())
        {
            let is_exclusive = work.is_exclusive();
            bytes += work.size();
            taken.push(work);
            if is_exclusive {
                break;
            }
        }
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        Some(taken)
    }

    /// Returns whether lane 0 has to wait for the other lanes.
    fn is_merging(&self) -> bool {
        let is_busy = |index| {
            let lane = self.lanes.lock_at(index);
            lane.is_writing || !lane.work.is_empty()
        };
        self.is_merged.load(Ordering::SeqCst) && (1..self.lanes()).any(is_busy)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::disk::fixtures::bucket;
    use crate::log::disk::format::Head;

    fn change(buckets: &[u32]) -> Work {
        let changes = buckets.iter().map(|id| Changes::new(&bucket(*id), Head::default()));
        Work::Changes(changes.collect())
    }

    /// Returns the bucket of each item in a lane's next write.
    fn take(queue: &WriteQueue, lane: usize) -> Option<Vec<Option<Bucket>>> {
        Some(queue.take(lane)?.iter().map(Work::bucket).collect())
    }

    #[test]
    fn a_cross_bucket_write_keeps_its_place_in_every_bucket() {
        let queue = WriteQueue::new(4);
        let lanes = [&[1][..], &[6], &[1, 6], &[1]].map(|buckets| queue.push(change(buckets)));
        assert_eq!(lanes, [1, 2, 0, 0]);
        for (lane, id) in [(1, 1), (2, 6)] {
            assert!(queue.begin(0) && take(&queue, 0).is_none(), "lane {lane} has work");
            assert!(queue.begin(lane));
            assert_eq!(take(&queue, lane).unwrap(), [Some(Bucket(id))]);
            assert!(queue.begin(0) && take(&queue, 0).is_none(), "lane {lane} is writing");
            assert!(take(&queue, lane).is_none());
        }
        assert!(queue.begin(0));
        assert_eq!(take(&queue, 0).unwrap(), [None, Some(Bucket(1))]);
        assert_eq!(queue.bytes(), 0);
    }
}
