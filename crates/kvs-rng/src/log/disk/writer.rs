//! Changes of many buckets on their way to disk, several in one write.
//!
//! One task at a time writes; what is issued while it does shares the next write, and its sync. (Group
//! commit: Gawlick and Kinkade, *Varieties of Concurrency Control in IMS/VS Fast Path*, 1985.)

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Range, Result, Store};

use super::changes::Changes;
use super::format::{self, Head};
use super::fuzzy_snapshot::FuzzySnapshots;
use super::purge::Purger;
use super::rows;
use super::snapshot::{For, Snapshots};
use crate::bucket_store::Removal;
use crate::hash::Bucket;
use crate::log::bucket::BucketLog;
use crate::log::entry::Position;

/// A write goes on taking in what waits until it has this many bytes.
const WRITE_BYTES: usize = 8 << 20;

/// So many bytes may wait for the disk; then no more commands are taken. Where others have them sooner, nothing else
/// would hold these back.
const WAITING_BYTES_MAX: usize = 256 << 20;

/// Writes the changes of all buckets of a node.
pub(crate) struct Writer {
    rows: StoredRows,
    /// Its writes are synced.
    synced: StoredRows,
    pub(crate) snapshots: Snapshots,
    pub(crate) fuzzy: FuzzySnapshots,
    pub(crate) purger: Purger,
    /// Deletes buckets that have left this node.
    pub(crate) removal: Removal,
    queue: Mutex<Queue>,
    /// The bytes of what is in the queue.
    waiting: AtomicUsize,
    writes: AtomicU64,
}

#[derive(Default)]
struct Queue {
    work: VecDeque<Work>,
    /// Somebody does it.
    is_writing: bool,
    is_closed: bool,
}

/// Something for the writer to do.
pub(crate) enum Work {
    /// Written together, or not at all.
    Changes(Vec<Changes>),
    /// From here on the rows of `position` whose own stored keys begin with `prefix` are kept for `to`.
    Snapshot { bucket: Arc<BucketLog>, to: For, position: Position, prefix: Vec<u8>, then: Begun },
    /// All that came before is written.
    Then(Begun),
}

/// What is done when its turn has come.
type Begun = Box<dyn FnOnce() + Send>;

impl Work {
    fn size(&self) -> usize {
        match self {
            Self::Changes(changes) => changes.iter().map(Changes::size).sum(),
            Self::Snapshot { .. } | Self::Then(_) => 0,
        }
    }

    /// Whether it shares no write: a snapshot begins between two, and while the rows of one come in, or
    /// replace others, rows are removed beside the write itself. Neither does a flush whose generation wraps around,
    /// so that no write uses a generation twice.
    fn is_alone(&self) -> bool {
        match self {
            Self::Snapshot { .. } | Self::Then(_) => true,
            Self::Changes(changes) => changes
                .iter()
                .any(|it| it.begins_or_ends_snapshot() || it.is_flush() && it.head.generation < 2),
        }
    }
}

/// What came of one write.
pub(crate) struct WriteDone {
    pub(crate) result: Result<()>,
    /// What was written of each bucket, in the order of their numbers.
    pub(crate) buckets: Vec<WrittenBucket>,
    /// Buckets whose changes were not written, as those of another one could not be that belong to them.
    pub(crate) abandoned: Vec<Arc<BucketLog>>,
    /// Rows that a snapshot has replaced.
    replaced: Vec<(Bucket, Range)>,
}

/// What was written of one bucket.
pub(crate) struct WrittenBucket {
    pub(crate) bucket: Arc<BucketLog>,
    /// The last change of its core.
    pub(crate) number: u64,
    /// Its head, if that is new.
    pub(crate) head: Option<Head>,
    is_head_stored: bool,
    /// Whether others may only see this together with what was written of other buckets.
    pub(crate) is_shared: bool,
}

impl Writer {
    pub(crate) fn new(store: &Store) -> Self {
        let rows = store.raw();
        Self {
            snapshots: Snapshots::new(rows.clone()),
            fuzzy: FuzzySnapshots::new(rows.clone()),
            purger: Purger::default(),
            removal: Removal::default(),
            rows,
            synced: store.synced().raw(),
            queue: Mutex::default(),
            waiting: AtomicUsize::new(0),
            writes: AtomicU64::new(0),
        }
    }

    fn queue(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds work, which waits until somebody [begins](Self::begin).
    pub(crate) fn push(&self, work: Work) {
        self.waiting.fetch_add(work.size(), Ordering::Relaxed);
        self.queue().work.push_back(work);
    }

    /// Whether so much waits that nothing more is to be added.
    pub(crate) fn is_full(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > WAITING_BYTES_MAX
    }

    /// Whether work waits that nobody does: then the caller is to, by calling [`next`](Self::next) until it
    /// gives nothing.
    pub(crate) fn begin(&self) -> bool {
        let mut queue = self.queue();
        !queue.work.is_empty() && !std::mem::replace(&mut queue.is_writing, true)
    }

    /// Writes no more, as after a crash: what was not written was not answered.
    pub(crate) fn close(&self) {
        self.queue().is_closed = true;
    }

    /// Somebody has written among the rows beside it.
    pub(crate) fn wrote_beside(&self) {
        self.writes.fetch_add(1, Ordering::Relaxed);
    }

    /// How often the logs have written.
    pub(crate) fn writes(&self) -> u64 {
        self.writes.load(Ordering::Relaxed)
    }

    /// Does as much as goes into one write; `None` if nothing waits, and then nobody writes any more.
    pub(crate) async fn next(&self) -> Option<WriteDone> {
        loop {
            let (mut changes, mut abandoned) = (Vec::new(), BTreeMap::new());
            for work in self.take()? {
                match work {
                    // What came before it was not written.
                    Work::Changes(its)
                        if its.iter().any(|Changes { bucket, .. }| {
                            bucket.is_dead() || abandoned.contains_key(&bucket.id)
                        }) =>
                    {
                        let buckets = its.into_iter().map(|it| (it.bucket.id, it.bucket));
                        abandoned.extend(buckets.filter(|(_, bucket)| !bucket.is_dead()));
                    }
                    Work::Snapshot { bucket, .. } if bucket.is_dead() => {}
                    Work::Then(then) => then(),
                    Work::Changes(its) => changes.push(its),
                    Work::Snapshot { bucket, to, position, prefix, then } => {
                        // Nobody writes to the rows by himself meanwhile.
                        let state = bucket.lock();
                        self.snapshots.begin(&bucket, to, position, prefix);
                        drop(state);
                        then();
                    }
                }
            }
            if !changes.is_empty() || !abandoned.is_empty() {
                return Some(self.write(changes, abandoned.into_values().collect()).await);
            }
        }
    }

    /// As much as goes into one write.
    fn take(&self) -> Option<Vec<Work>> {
        let mut queue = self.queue();
        if queue.is_closed {
            return None;
        }
        let mut taken = Vec::new();
        let mut bytes = 0;
        while bytes < WRITE_BYTES {
            let is_alone = queue.work.front().is_some_and(Work::is_alone);
            if is_alone && !taken.is_empty() {
                break;
            }
            let Some(work) = queue.work.pop_front() else { break };
            let size = work.size();
            self.waiting.fetch_sub(size, Ordering::Relaxed);
            bytes += size;
            taken.push(work);
            if is_alone {
                break;
            }
        }
        if taken.is_empty() {
            queue.is_writing = false;
            return None;
        }
        Some(taken)
    }

    async fn write(&self, changes: Vec<Vec<Changes>>, abandoned: Vec<Arc<BucketLog>>) -> WriteDone {
        let mut buckets = BTreeMap::new();
        let mut replaced = Vec::new();
        let is_shared = |its: &[Changes]| its.len() > 1;
        for (it, is_shared) in
            changes.iter().flat_map(|its| its.iter().map(|it| (it, is_shared(its))))
        {
            let written = buckets.entry(it.bucket.id).or_insert_with(|| WrittenBucket {
                bucket: it.bucket.clone(),
                number: 0,
                head: None,
                is_head_stored: false,
                is_shared: false,
            });
            written.is_shared |= is_shared;
            written.number = it.number.max(written.number);
            written.head = it.is_head_new.then_some(it.head).or(written.head);
            written.is_head_stored |= it.is_head_stored || it.is_flush();
            if it.install.as_ref().is_some_and(|(install, _)| install.last) {
                let old = it.head.spare_generation();
                replaced.push((it.bucket.id, rows::bucket_range(it.bucket.id, old, None)));
            }
        }
        let buckets: Vec<_> = buckets.into_values().collect();
        let changes: Vec<_> = changes.into_iter().flatten().collect();
        let result = match changes.is_empty() {
            true => Ok(()),
            false => self.write_all(&changes, &buckets).await,
        };
        WriteDone { result, buckets, abandoned, replaced }
    }

    async fn write_all(&self, changes: &[Changes], buckets: &[WrittenBucket]) -> Result<()> {
        let bytes = changes.iter().map(Changes::size).sum();
        let mut writes = WriteSet::with_capacity(changes.len() * 4, bytes);
        let mut sync = false;
        let _paused = match changes.iter().any(Changes::changes_generations) {
            true => Some(self.purger.pause().await),
            false => None,
        };
        for it in changes {
            if it.is_flush() {
                self.snapshots.end(it.bucket.id);
                self.fuzzy.end(it.bucket.id);
                // It is empty already, unless the purger is 128 flushes behind.
                let next = rows::bucket_range(it.bucket.id, it.head.generation, None);
                self.rows.delete_range(next).await?;
            }
            if let Some((install, _)) = it.install.as_ref().filter(|(install, _)| install.page == 0)
            {
                let other = it.other_generation(install);
                self.rows.delete_range(rows::bucket_range(it.bucket.id, other, None)).await?;
            }
            self.snapshots.keep(it).await?;
            self.fuzzy.note(it)?;
            it.add_to(&mut writes)?;
            sync |= it.sync;
        }
        for WrittenBucket { bucket, head, is_head_stored, .. } in buckets {
            if let Some(head) = head.filter(|_| *is_head_stored) {
                let head = format::encode("head of a log", &head)?;
                writes.stored(&format::head_key(bucket.id), Some(&head));
            }
        }
        if changes.iter().all(|it| it.makes_room) {
            writes = writes.making_room();
        }
        let rows = if sync { &self.synced } else { &self.rows };
        rows.write(writes).await?;
        self.writes.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Writes something beside the changes of buckets, and syncs it with all before.
    pub(crate) async fn write_synced(&self, writes: WriteSet) -> Result<()> {
        self.synced.write(writes).await
    }

    /// Removes the rows that a snapshot has replaced, once nobody reads them any more. What can't be removed
    /// only takes room, until the bucket is opened again or gets another snapshot.
    pub(crate) async fn remove_replaced(&self, written: WriteDone) {
        for (bucket, rows) in written.replaced {
            if let Err(error) = self.rows.delete_range(rows).await {
                tracing::warn!(%bucket, %error, "rows that a snapshot has replaced could not be removed");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::bucket::Role;
    use crate::log::disk::fixtures::bucket;

    fn change(bucket: &Arc<BucketLog>, number: u64) -> Work {
        let head = Head { commit: number, ..Head::default() };
        Work::Changes(vec![Changes { number, ..Changes::new(bucket, head) }])
    }

    #[tokio::test]
    async fn what_waits_shares_a_write() {
        let store = Store::memory();
        let (writer, first, second) = (Writer::new(&store), bucket(1), bucket(2));
        assert!(!writer.begin(), "nothing waits");
        for work in [change(&first, 1), change(&second, 1), change(&first, 2)] {
            writer.push(work);
        }
        assert!(writer.begin() && !writer.begin(), "one at a time writes");
        let done = writer.next().await.unwrap();
        done.result.unwrap();
        let numbers = done.buckets.iter().map(|it| (it.bucket.id.0, it.number));
        assert_eq!(numbers.collect::<Vec<_>>(), [(1, 2), (2, 1)]);
        assert_eq!(writer.writes(), 1);
        let heads = format::heads(&store.raw()).await.unwrap();
        let commits = heads.iter().map(|(bucket, head)| (bucket.0, head.commit));
        assert_eq!(commits.collect::<Vec<_>>(), [(1, 2), (2, 1)]);
        assert!(writer.next().await.is_none());
        writer.push(change(&first, 3));
        assert!(writer.begin(), "the last one has ended");
    }

    #[tokio::test]
    async fn what_follows_an_abandoned_write_is_abandoned() {
        let (writer, first, second) = (Writer::new(&Store::memory()), bucket(1), bucket(2));
        let of = |buckets: &[&Arc<BucketLog>]| {
            let change = |bucket: &&Arc<BucketLog>| Changes::new(bucket, Head::default());
            Work::Changes(buckets.iter().map(change).collect())
        };
        writer.push(of(&[&first, &second]));
        writer.push(of(&[&first]));
        second.set_role(Role::Dead);
        assert!(writer.begin());
        let done = writer.next().await.unwrap();
        assert!(done.buckets.is_empty() && writer.writes() == 0);
        assert_eq!(done.abandoned.iter().map(|it| it.id).collect::<Vec<_>>(), [first.id]);
    }

    #[tokio::test]
    async fn what_follows_a_failed_write_is_not_written() {
        let (writer, bucket) = (Writer::new(&Store::memory()), bucket(1));
        writer.push(change(&bucket, 1));
        bucket.set_role(Role::Dead);
        assert!(writer.begin() && writer.next().await.is_none());
        assert_eq!(writer.writes(), 0);
    }
}
