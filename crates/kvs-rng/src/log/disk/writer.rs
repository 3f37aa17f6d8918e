//! Writes the changes of all buckets to disk, with group commit.
//!
//! One task per [lane](super::queue) writes at a time. Changes that arrive during a write share the next write and its
//! sync. (See Gawlick and Kinkade, *Varieties of Concurrency Control in IMS/VS Fast Path*, 1985.)

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::memory::Pool;
use kvs_core::store::StoredRows;
use kvs_core::{Result, Store};

use super::changes::Changes;
use super::epochs::EpochBounds;
use super::format::{self, Head};
use super::fuzzy_snapshot::FuzzySnapshots;
use super::purge::Purger;
use super::queue::{Work, WriteQueue};
use super::rows;
use super::snapshot::Snapshots;
use crate::bucket_store::Removal;
use crate::log::bucket::BucketLog;
use crate::log::stamps::Stamps;

/// Writes the changes of all buckets of a node.
pub(crate) struct Writer {
    rows: StoredRows,
    /// Writes through this handle are synced.
    synced: StoredRows,
    pub(crate) epochs: EpochBounds,
    pub(crate) snapshots: Snapshots,
    pub(crate) fuzzy: FuzzySnapshots,
    pub(crate) purger: Purger,
    /// Deletes buckets that have left this node.
    pub(crate) removal: Removal,
    pub(crate) queue: WriteQueue,
    stamps: Arc<Stamps>,
    writes: AtomicU64,
}

/// The result of one write.
pub(crate) struct WriteDone {
    pub(crate) result: Result<()>,
    /// The buckets in the write, ordered by id.
    pub(crate) buckets: Vec<WrittenBucket>,
    /// Buckets whose changes were skipped, because they were atomic with those of a failed bucket.
    pub(crate) abandoned: Vec<Arc<BucketLog>>,
}

/// One bucket's part of a write.
pub(crate) struct WrittenBucket {
    pub(crate) bucket: Arc<BucketLog>,
    /// The number of the core's last change in the write.
    pub(crate) number: u64,
    /// The new head, if it changed.
    pub(crate) head: Option<Head>,
    is_head_stored: bool,
    /// Whether the change must become visible together with those of other buckets.
    pub(crate) is_shared: bool,
}

impl WrittenBucket {
    /// Combines the changes of one bucket, each with whether it is atomic with those of other buckets.
    fn of(changes: &[(&mut Changes, bool)]) -> Option<Self> {
        Some(Self {
            bucket: changes.first()?.0.bucket.clone(),
            number: changes.iter().map(|(it, _)| it.number).max()?,
            head: changes.iter().rfind(|(it, _)| it.is_head_new).map(|(it, _)| it.head),
            is_head_stored: changes.iter().any(|(it, _)| it.is_head_stored || it.is_flush()),
            is_shared: changes.iter().any(|(_, is_shared)| *is_shared),
        })
    }
}

impl Writer {
    pub(crate) fn new(store: &Store, lanes: usize, stamps: Arc<Stamps>) -> Self {
        // Entries and snapshot pages have passed the checks in `participation/disk_space.rs`.
        let store = store.admitted();
        let rows = store.raw();
        Self {
            epochs: EpochBounds::new(&store),
            snapshots: Snapshots::new(rows.clone()),
            fuzzy: FuzzySnapshots::new(rows.clone()),
            purger: Purger::default(),
            removal: Removal::default(),
            rows,
            synced: store.synced().raw(),
            queue: WriteQueue::new(lanes),
            stamps,
            writes: AtomicU64::new(0),
        }
    }

    /// Returns whether the queue is too long to accept more commands. Without this limit, faster replicas could keep
    /// committing while the local disk falls behind.
    pub(crate) fn is_full(&self) -> bool {
        self.queue.bytes() > Pool::Replication.bytes()
    }

    /// Counts a write that bypassed the writer.
    pub(crate) fn count_direct_write(&self) {
        self.writes.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of disk writes so far.
    pub(crate) fn writes(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    /// Performs a lane's next write. Returns `None` if there is none, and then lets other tasks write the lane.
    pub(crate) async fn next(&self, lane: usize) -> Option<WriteDone> {
        loop {
            let taken = self.queue.take(lane)?;
            let (mut changes, mut abandoned) = (Vec::with_capacity(taken.len()), BTreeMap::new());
            for work in taken {
                match work {
                    // An earlier change of this bucket was not written.
                    Work::Changes(group)
                        if group.iter().any(|Changes { bucket, .. }| {
                            bucket.is_dead() || abandoned.contains_key(&bucket.id)
                        }) =>
                    {
                        let buckets = group.into_iter().map(|it| (it.bucket.id, it.bucket));
                        abandoned.extend(buckets.filter(|(_, bucket)| !bucket.is_dead()));
                    }
                    Work::Snapshot { bucket, .. } if bucket.is_dead() => {}
                    Work::Then(_, then) => then(),
                    Work::Changes(group) => changes.push(group),
                    Work::Snapshot { bucket, reader, prefix, then } => {
                        // The lock excludes single-replica writes, which bypass the writer.
                        let state = bucket.lock();
                        self.snapshots.begin(&bucket, reader, prefix);
                        drop(state);
                        then();
                    }
                }
            }
            if !changes.is_empty() || !abandoned.is_empty() {
                return Some(self.write(lane, changes, abandoned.into_values().collect()).await);
            }
        }
    }

    async fn write(
        &self,
        lane: usize,
        mut groups: Vec<Vec<Changes>>,
        abandoned: Vec<Arc<BucketLog>>,
    ) -> WriteDone {
        let mut sorted: Vec<(&mut Changes, bool)> = Vec::with_capacity(groups.len());
        for group in &mut groups {
            let is_shared = group.len() > 1;
            sorted.extend(group.iter_mut().map(|it| (it, is_shared)));
        }
        // The sort is stable, so each bucket's changes keep their order.
        sorted.sort_by_key(|(it, _)| it.bucket.id);
        let mut buckets = Vec::with_capacity(sorted.len());
        let by_bucket = sorted.chunk_by(|(one, _), (next, _)| one.bucket.id == next.bucket.id);
        buckets.extend(by_bucket.filter_map(WrittenBucket::of));
        sorted.dedup_by(|(next, _), (earlier, _)| earlier.absorb(next));
        let changes: Vec<&Changes> = sorted.into_iter().map(|(it, _)| &*it).collect();
        let result = match changes.is_empty() {
            true => Ok(()),
            false => self.write_all(lane, &changes, &buckets).await,
        };
        WriteDone { result, buckets, abandoned }
    }

    async fn write_all(
        &self,
        lane: usize,
        changes: &[&Changes],
        buckets: &[WrittenBucket],
    ) -> Result<()> {
        let bytes = changes.iter().map(|it| it.size()).sum();
        let mut writes = WriteSet::with_capacity(changes.len() * 4, bytes);
        let (mut sync, mut buffer) = (false, Vec::new());
        let changes_generations = changes.iter().any(|it| it.changes_generations());
        let _paused = match changes_generations {
            true => Some(self.purger.pause().await),
            false => None,
        };
        for it in changes {
            if it.is_flush() {
                self.snapshots.end(it.bucket.id);
                self.fuzzy.end(it.bucket.id);
                // The range is already empty, unless the purger is 128 flushes behind.
                let next = rows::bucket_range(it.bucket.id, it.head.generation, None);
                self.rows.delete_range(next).await?;
            }
            if let Some((install, _)) =
                it.install.as_ref().filter(|(install, _)| install.is_first())
            {
                // The range has at most a few pages, or the snapshot would have waited for the purger.
                let other = it.other_generation(install);
                self.rows.delete_range(rows::bucket_range(it.bucket.id, other, None)).await?;
            }
            self.snapshots.keep(it).await?;
            self.fuzzy.note(it)?;
            it.add_to(&mut writes, &mut buffer)?;
            sync |= it.sync;
        }
        for WrittenBucket { bucket, head, is_head_stored, .. } in buckets {
            if let Some(head) = head.filter(|_| *is_head_stored) {
                self.epochs.reserve(head.promised.counter).await?;
                buffer = format::encode_in(buffer, "head of a log", &head)?;
                writes.stored(&format::head_key(bucket.id), Some(&buffer));
            }
        }
        if let Some(header) = self.stamps.header_to_store() {
            writes.stored(&format::stamp_key(lane), Some(&header.to_bytes()));
        }
        let rows = if sync { &self.synced } else { &self.rows };
        rows.write(writes).await?;
        self.writes.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Writes outside the queue, and syncs that write and all earlier ones.
    pub(crate) async fn write_synced(&self, writes: WriteSet) -> Result<()> {
        self.synced.write(writes).await
    }
}

#[cfg(test)]
mod tests {
    use kvs_core::Batch;

    use super::*;
    use crate::log::bucket::Role;
    use crate::log::disk::fixtures::bucket;
    use crate::log::disk::writes::Writes;

    fn change(bucket: &Arc<BucketLog>, number: u64) -> Work {
        let head = Head { commit: number, ..Head::default() };
        Work::Changes(vec![Changes { number, ..Changes::new(bucket, head) }])
    }

    #[tokio::test]
    async fn queued_changes_share_a_write() {
        let store = Store::memory();
        let (writer, first, second) = (Writer::new(&store, 1, Stamps::off()), bucket(1), bucket(2));
        assert!(!writer.queue.begin(0), "the queue is empty");
        for work in [change(&first, 1), change(&second, 1), change(&first, 2)] {
            writer.queue.push(work);
        }
        assert!(writer.queue.begin(0) && !writer.queue.begin(0), "only one task writes");
        let done = writer.next(0).await.unwrap();
        done.result.unwrap();
        let numbers = done.buckets.iter().map(|it| (it.bucket.id.0, it.number));
        assert_eq!(numbers.collect::<Vec<_>>(), [(1, 2), (2, 1)]);
        assert_eq!(writer.writes(), 1);
        let heads = format::heads(&store.raw()).await.unwrap();
        let commits = heads.iter().map(|(bucket, head)| (bucket.0, head.commit));
        assert_eq!(commits.collect::<Vec<_>>(), [(1, 2), (2, 1)]);
        assert!(writer.next(0).await.is_none());
        writer.queue.push(change(&first, 3));
        assert!(writer.queue.begin(0), "the previous task has finished");
    }

    #[test]
    fn a_row_that_consecutive_changes_apply_is_written_once() {
        let apply = |bucket: &Arc<BucketLog>, value| {
            let writes = Writes::new(b"e", &Batch::new().put("row", value)).unwrap();
            Changes { apply: vec![writes], ..Changes::new(bucket, Head::default()) }
        };
        let (first, second) = (bucket(1), bucket(2));
        let mut merged = apply(&first, "old");
        assert!(!merged.absorb(&mut apply(&second, "other")));
        assert!(!merged.absorb(&mut Changes { trim: Some((0, 1)), ..apply(&first, "trim") }));
        assert!(merged.absorb(&mut Changes { sync: true, ..apply(&first, "new") }) && merged.sync);
        let mut writes = WriteSet::default();
        merged.add_to(&mut writes, &mut Vec::new()).unwrap();
        let values: Vec<_> = writes.iter().filter_map(|(_, value)| value).collect();
        assert!(matches!(values[..], [value] if value.ends_with(b"new")), "{values:?}");
    }

    #[tokio::test]
    async fn changes_after_an_abandoned_write_are_abandoned() {
        let (writer, first, second) =
            (Writer::new(&Store::memory(), 1, Stamps::off()), bucket(1), bucket(2));
        let of = |buckets: &[&Arc<BucketLog>]| {
            let change = |bucket: &&Arc<BucketLog>| Changes::new(bucket, Head::default());
            Work::Changes(buckets.iter().map(change).collect())
        };
        writer.queue.push(of(&[&first, &second]));
        writer.queue.push(of(&[&first]));
        second.set_role(Role::Dead);
        assert!(writer.queue.begin(0));
        let done = writer.next(0).await.unwrap();
        assert!(done.buckets.is_empty() && writer.writes() == 0);
        assert_eq!(done.abandoned.iter().map(|it| it.id).collect::<Vec<_>>(), [first.id]);
    }

    #[tokio::test]
    async fn changes_after_a_failed_write_are_skipped() {
        let (writer, bucket) = (Writer::new(&Store::memory(), 1, Stamps::off()), bucket(1));
        writer.queue.push(change(&bucket, 1));
        bucket.set_role(Role::Dead);
        assert!(writer.queue.begin(0) && writer.next(0).await.is_none());
        assert_eq!(writer.writes(), 0);
    }
}
