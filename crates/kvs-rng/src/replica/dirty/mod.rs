//! Dirty keys: the records whose changes a continuous backup may still lack.
//!
//! While the ring [ships its records](Layout::record_chain), a write to the replica also appends its keys to a queue of their
//! bucket, in the same batch. The bucket's owner [reads the queue](DirtyKeys::page), commits a copy of those records to its log,
//! and has the replica [clear](DirtyKeys::clear) what it has read. A key that changes in between is in the queue again.
//!
//! ```text
//!  key    ┌───────────┬───────────┬─────────────┬─────────────┐
//!         │ kind 0x08 │ 16 × 0xFF │ bucket: u32 │ number: u64 │
//!         └───────────┴───────────┴─────────────┴─────────────┘
//!  value  version 0x01 │ stored key of the record (plain)
//! ```
//!
//! Only the bounds of each queue are in memory. Chunks of files are never dirty, because their writer copies them.

mod cleanup;
mod format;
mod give_up;
mod queue;

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::env::uncancelled;
use kvs_core::internal::is_chunk;
use kvs_core::internal::simulated::Safeguard;
use kvs_core::{Key, Order, Range, Result, Store};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::error::ReplicaError;
use super::handle::Replica;
use super::rows;
use crate::bucket_store::Cursor;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::version::Versions;
use queue::Queue;

/// Which keys of a write become dirty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Dirtied {
    /// Also those that the replica had already, because it may be acknowledging a client's write.
    All,
    /// Those that change.
    Changed,
    /// None, because the backup needs no copy, or because the replica adopts the dirty keys of its source.
    Nothing,
}

impl Dirtied {
    pub(super) fn includes(self, is_changed: bool) -> bool {
        self == Self::All || self == Self::Changed && is_changed
    }
}

/// Some of a bucket's dirty keys, the oldest first. They may repeat.
pub(crate) struct DirtyPage {
    pub(crate) keys: Vec<Key>,
    pub(crate) cursor: Cursor,
    /// Whether the replica has dropped keys that may still need a copy.
    pub(crate) has_given_up: bool,
}

/// The dirty keys of one replica.
pub(crate) struct DirtyKeys {
    store: Store,
    node: NodeId,
    run: u64,
    /// Whether there is a chain. Writes read this without a lock.
    is_on: AtomicBool,
    state: Mutex<State>,
    /// Held while the stored chain of the given-up keys changes.
    giving_up: tokio::sync::Mutex<()>,
    /// Notified for each layout.
    followed: Notify,
    /// Notified when keys are cleared.
    pub(crate) cleared: Notify,
}

#[derive(Default)]
struct State {
    /// The chain for which keys become dirty.
    chain: Option<u64>,
    /// The last chain whose dirty keys were given up, and when. After a restart, that is the time of the start.
    given_up: Option<(u64, Instant)>,
    /// Whether the queues were read from the store.
    is_loaded: bool,
    /// Whether the store may have rows that are in no queue.
    has_garbage: bool,
    queues: BTreeMap<Bucket, Queue>,
}

impl State {
    /// Empties the queues of some buckets, and leaves their rows to the cleanup.
    fn discard(&mut self, is_discarded: impl Fn(Bucket) -> bool) {
        for (bucket, queue) in &mut self.queues {
            self.has_garbage |= is_discarded(*bucket) && !queue.clear(u64::MAX).is_empty();
        }
    }
}

impl DirtyKeys {
    /// Creates the dirty keys of `node`. `run` must differ on every start.
    pub(super) fn new(store: &Store, node: NodeId, run: u64) -> Self {
        Self {
            store: store.clone(),
            node,
            run,
            is_on: AtomicBool::new(false),
            state: Mutex::new(State { has_garbage: true, ..State::default() }),
            giving_up: tokio::sync::Mutex::new(()),
            followed: Notify::new(),
            cleared: Notify::new(),
        }
    }

    /// Reads the stored queues if `layout` is the first that needs them. Call it before [`follow`](Self::follow).
    pub(crate) async fn load(&self, layout: &Layout) -> Result<()> {
        let is_loaded = self.state.lock().is_loaded;
        let Some(chain) = layout.record_chain().filter(|_| !is_loaded) else { return Ok(()) };
        let given_up = self.store.raw().get(format::given_up_key()).await?;
        let given_up = given_up.map(|it| rows::read_number("chain", &it)).transpose()?;
        self.state.lock().given_up = given_up.map(|chain| (chain, Instant::now()));
        let queues = match self.stored_queues().await {
            // Without other replicas, the store can't be repaired before the node starts.
            Err(error) if error.is_damage() && layout.copies() == 1 => {
                self.give_up(chain, "they are unreadable").await?;
                BTreeMap::new()
            }
            queues => queues?,
        };
        let mut state = self.state.lock();
        (state.queues, state.is_loaded) = (queues, true);
        Ok(())
    }

    async fn stored_queues(&self) -> Result<BTreeMap<Bucket, Queue>> {
        let (disk, mut rest, mut queues) =
            (self.store.disk(), format::everything(), BTreeMap::<Bucket, Queue>::new());
        while let Some(first) = disk.remains(rest.clone(), Order::Ascending, 1).await?.pop() {
            let Some((bucket, start)) = format::position(&first.key) else {
                rest.0 = Bound::Excluded(first.key);
                continue;
            };
            let last = disk.remains(format::bucket_range(bucket), Order::Descending, 1).await?;
            let last = last.first().and_then(|row| format::position(&row.key));
            let last = last.map_or(start, |(_, number)| number.max(start));
            queues.entry(bucket).or_default().rows = start..last.saturating_add(1);
            rest.0 = Bound::Excluded(format::key(bucket, u64::MAX));
        }
        Ok(queues)
    }

    /// Starts or stops tracking as `layout` requires, and drops the keys of the buckets that have moved away. There must be no
    /// concurrent writes.
    pub(crate) fn follow(&self, layout: &Layout) {
        let (chain, mut state) = (layout.record_chain(), self.state.lock());
        self.is_on.store(chain.is_some(), Ordering::Release);
        state.chain = chain;
        state.discard(|bucket| chain.is_none() || !layout.replicas(bucket).contains(&self.node));
        self.followed.notify_waiters();
    }

    /// Waits for the next layout if there is neither a chain nor garbage.
    pub(crate) async fn until_needed(&self) {
        let followed = self.followed.notified();
        let is_idle = {
            let state = self.state.lock();
            state.chain.is_none() && !state.has_garbage
        };
        if is_idle {
            followed.await;
        }
    }

    pub(super) fn is_on(&self) -> bool {
        self.is_on.load(Ordering::Acquire)
    }

    /// Adds the rows that make `keys` dirty to `writes`, and returns their end if there are any. The caller must hold the
    /// bucket's lock until it has [published](Self::publish) them.
    pub(super) fn stage<'a>(
        &self,
        bucket: Bucket,
        keys: impl Iterator<Item = &'a Key>,
        writes: &mut WriteSet,
    ) -> Option<u64> {
        if !self.is_on() {
            return None;
        }
        let start = self.state.lock().queues.get(&bucket).map_or(0, |queue| queue.rows.end);
        let mut end = start;
        for key in keys.filter(|key| !is_chunk(key)) {
            writes.stored(&format::key(bucket, end), Some(&format::value(key)));
            end += 1;
        }
        (end > start).then_some(end)
    }

    /// Adds the staged rows to their queue, once they are written. Their changes are no older than `since`.
    pub(super) fn publish(&self, bucket: Bucket, end: u64, since: Option<Instant>) {
        self.state.lock().queues.entry(bucket).or_default().extend(end, since);
    }

    /// Returns up to `count` dirty keys of a bucket, from the row with the number `from` on.
    pub(crate) async fn page(&self, bucket: Bucket, from: u64, count: usize) -> Result<DirtyPage> {
        let (numbers, has_more) = {
            let mut state = self.state.lock();
            let queue = state.queues.entry(bucket).or_default();
            let numbers = queue.read(from, count as u64);
            let has_more = numbers.end < queue.rows.end;
            (numbers, has_more)
        };
        let (raw, range) = (self.store.raw(), format::range(bucket, &numbers));
        let rows = (numbers.end - numbers.start) as usize;
        let rows = raw.scan_once(range, Order::Ascending, rows, usize::MAX).await?;
        let keys = rows.iter().map(|row| format::read_value(&row.value)).collect::<Result<_>>()?;
        let cursor = Cursor { bucket, run: self.run, end: numbers.end, has_more };
        Ok(DirtyPage { keys, cursor, has_given_up: self.given_up_at().is_some() })
    }

    /// Removes the keys before each cursor, because their copies are committed.
    pub(crate) async fn clear(self: &Arc<Self>, cursors: &[Cursor]) {
        let mut cleared = Vec::new();
        for cursor in cursors.iter().filter(|cursor| cursor.run == self.run) {
            let end = if Safeguard::DirtyKeys.is_on() { cursor.end } else { u64::MAX };
            if let Some(queue) = self.state.lock().queues.get_mut(&cursor.bucket) {
                cleared.push((cursor.bucket, queue.clear(end)));
            }
        }
        let mut deletes = WriteSet::default();
        for (bucket, numbers) in cleared {
            numbers.for_each(|number| deletes.stored(&format::key(bucket, number), None));
        }
        if deletes.is_empty() {
            return;
        }
        self.cleared.notify_waiters();
        let this = self.clone();
        uncancelled(async move {
            if this.store.raw().write_unsynced(deletes).await.is_err() {
                this.state.lock().has_garbage = true;
            }
        })
        .await;
    }

    /// Returns the buckets that may have had a key dirty since `time` or earlier. Each comes with the time from which on its keys
    /// became dirty, if that is known.
    pub(crate) fn older_than(&self, time: Instant) -> BTreeMap<Bucket, Option<Instant>> {
        let state = self.state.lock();
        let is_older = |queue: &Queue| !queue.rows.is_empty() && queue.since <= Some(time);
        let older = state.queues.iter().filter(|(_, queue)| is_older(queue));
        older.map(|(bucket, queue)| (*bucket, queue.since)).collect()
    }

    /// Returns the number of dirty keys. A key counts once for each change.
    pub(crate) fn count(&self) -> u64 {
        self.state.lock().queues.values().map(Queue::len).sum()
    }

    /// Returns the stored keys of a bucket's queue.
    pub(crate) fn stored_range(bucket: Bucket) -> Range {
        format::bucket_range(bucket)
    }

    /// Returns whether a bucket's queue is in use, and is known to be damaged.
    pub(crate) fn is_damaged(&self, bucket: Bucket) -> bool {
        self.is_on() && self.store.disk().is_damaged_in(|| [Self::stored_range(bucket)])
    }
}

impl Replica {
    pub(crate) fn dirty_keys(&self) -> &Arc<DirtyKeys> {
        &self.inner().dirty
    }

    /// Makes `keys` dirty without changing them, for writes that were acknowledged after `since`, or at an unknown time. The
    /// caller must [pin the layout](super::Fence::stay).
    pub(crate) async fn add_dirty(
        &self,
        bucket: Bucket,
        keys: Vec<Key>,
        since: Option<Instant>,
    ) -> Result<(), ReplicaError> {
        let inner = self.inner().clone();
        if keys.is_empty() || !inner.dirty.is_on() {
            return Ok(());
        }
        let locked = inner.buckets.lock(bucket).await;
        uncancelled(async move {
            // These small rows must not keep a bucket from moving off a full disk.
            let mut writes = WriteSet::default().making_room();
            let end = inner.dirty.stage(locked.bucket(), keys.iter(), &mut writes);
            inner.raw.write_unsynced(writes).await?;
            if let Some(end) = end {
                inner.dirty.publish(bucket, end, since);
            }
            drop(locked);
            Ok(())
        })
        .await
    }

    /// Like [`get`](Self::get), but it also works during recovery, when the versions may be incomplete.
    pub(crate) async fn get_held(
        &self,
        bucket: Bucket,
        key: &Key,
    ) -> Result<Versions, ReplicaError> {
        self.inner().held(bucket, rows::key(bucket, key)).await
    }
}
