//! The replica handle.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::engine::WriteSet;
use kvs_core::internal::disk::Loss;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, Key, Order, Store};
use kvs_macros::SendSync;

use super::buckets::Buckets;
use super::clock_warnings::ClockWarnings;
use super::dirty::DirtyKeys;
use super::dots::Dots;
use super::error::ReplicaError;
use super::fence::Fence;
use super::gc::{Collected, Ended};
use super::leaves::Leaves;
use super::rebalance::Joining;
use super::rows;
use super::stale_directory::LastWrites;
use super::start::{Condition, Start};
use crate::bucket_store::{Removal, WriteFreeze};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::version::{HybridClock, Versions};

/// This node's copy of the records. Clones share state. Open only one replica per store.
///
/// Once started, a write completes even if its future is dropped. Writes to one bucket are serialized and share syncs.
/// Reads never block.
#[derive(Clone, SendSync)]
pub struct Replica {
    inner: Arc<Inner>,
}

/// The shared state.
pub(super) struct Inner {
    pub(super) node: NodeId,
    pub(super) clock: Arc<HybridClock>,
    pub(super) store: Store,
    pub(super) raw: StoredRows,
    pub(super) buckets: Buckets,
    pub(super) dots: Dots,
    pub(super) start: Start,
    pub(super) freeze: WriteFreeze,
    pub(super) last_writes: LastWrites,
    /// Whether the last write failed.
    pub(super) failing: AtomicBool,
    /// Whether the node has stepped down because its disk hangs.
    pub(super) is_stalled: AtomicBool,
    pub(super) clock_warnings: ClockWarnings,
    pub(super) fence: Fence,
    pub(super) joining: Joining,
    pub(super) collected: Collected,
    pub(super) ended: Ended,
    pub(super) removal: Removal,
    pub(super) dirty: Arc<DirtyKeys>,
}

impl Replica {
    /// Opens the replica of `node` in `store`.
    ///
    /// `boot_id` identifies the current boot of the operating system; see [`boot_id`](super::boot_id). `durable` says
    /// whether `store` syncs each write before acknowledging it. If the previous run wasn't [closed](Self::close) and
    /// the system has rebooted since, the replica is [catching up](Condition::CatchingUp) if that run was durable, and
    /// [recovering](Condition::Recovering) otherwise. It is also recovering if `store` [has lost
    /// writes](Store::has_lost_writes).
    ///
    /// Costs one synced write. After a failure, the replica can be opened again.
    pub async fn open(
        store: &Store,
        node: NodeId,
        clock: Arc<HybridClock>,
        boot_id: Option<String>,
        durable: bool,
    ) -> Result<Self, DbaError> {
        let vital = store.vital().raw();
        let mut writes = WriteSet::default();
        let dots = Dots::open(node, vital.clone(), &mut writes).await?;
        let has_lost = store.disk().loss() != Loss::None;
        let start =
            Start::open(node, vital.clone(), boot_id, durable, has_lost, &mut writes).await?;
        let lost = (start.condition() == Condition::Recovering).then(|| dots.given());
        let joining = Joining::open(vital.clone(), lost, &mut writes).await?;
        vital.write(writes).await?;
        // The running marker now records the loss.
        store.forget_loss()?;
        let (raw, buckets) = (store.raw(), Buckets::new());
        let (freeze, last_writes) = (WriteFreeze::default(), LastWrites::default());
        let (failing, clock_warnings) = (AtomicBool::default(), ClockWarnings::default());
        // Each run starts with a higher counter.
        let dirty = Arc::new(DirtyKeys::new(store, node, dots.given()));
        let inner = Inner {
            node,
            clock,
            store: store.clone(),
            raw,
            buckets,
            dots,
            start,
            freeze,
            last_writes,
            failing,
            is_stalled: AtomicBool::default(),
            clock_warnings,
            fence: Fence::default(),
            joining,
            collected: Collected::default(),
            ended: Ended::default(),
            removal: Removal::default(),
            dirty,
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    /// Returns this node's id.
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// Returns the clock that timestamps its writes.
    pub fn clock(&self) -> &Arc<HybridClock> {
        &self.inner.clock
    }

    /// Returns the fence that pins the layout during requests.
    pub fn fence(&self) -> &Fence {
        &self.inner.fence
    }

    /// Returns the recovery state, which determines what the replica serves.
    pub fn condition(&self) -> Condition {
        self.inner.start.condition()
    }

    /// Returns whether, since startup, peers revealed writes by this node that its data directory silently lost.
    pub fn has_found_loss(&self) -> bool {
        self.inner.start.has_found_loss()
    }

    /// Returns whether the replica has every write that it acknowledged in a bucket, and so may serve reads.
    pub fn is_whole(&self, bucket: Bucket) -> bool {
        self.inner.start.check(bucket).is_ok() && !self.inner.joining.is_on(bucket)
    }

    /// Returns whether the replica may assign versions in a bucket. It must also have all of its own writes that others
    /// have acknowledged.
    pub fn may_mint(&self, bucket: Bucket) -> bool {
        self.inner.check_mint(bucket).is_ok()
    }

    /// Waits until earlier writes are as durable as the store is configured to make them. With `Always` this costs one
    /// sync, shared by all waiters. Otherwise it is free.
    ///
    /// # Errors
    /// The sync failed. Earlier writes may be lost, and the store rejects further ones.
    pub async fn synced(&self) -> Result<(), ReplicaError> {
        self.inner.synced().await
    }

    /// Returns whether the last write to the store failed, for example on a full disk.
    pub fn is_failing(&self) -> bool {
        self.inner.failing.load(Ordering::Relaxed)
    }

    /// Probes whether the store accepts writes, since no other write may follow a [failed](Self::is_failing) one.
    pub async fn try_writing(&self) -> Result<(), DbaError> {
        self.inner.try_writing().await
    }

    /// Returns the versions of a key, which are empty if it was never written.
    pub async fn get(&self, bucket: Bucket, key: &Key) -> Result<Versions, ReplicaError> {
        key.check()?;
        self.inner.start.check(bucket)?;
        self.inner.held(bucket, rows::key(bucket, key)).await
    }

    /// Returns a bucket's leaves, even during recovery. They are cached after the first write or request.
    pub async fn digests(&self, bucket: Bucket) -> Result<Leaves, ReplicaError> {
        let mut locked = self.inner.buckets.lock(bucket).await;
        let leaves = locked.take_leaves(&self.inner.raw).await?;
        locked.put_back(leaves.clone());
        Ok(leaves)
    }

    /// Returns the leaf of a key, which doesn't depend on the bucket.
    pub fn leaf(key: &Key) -> u8 {
        rows::leaf(rows::inner(&rows::key(Bucket::default(), key)))
    }

    /// Returns whether the replica has no rows at all, not even tombstones.
    pub async fn is_empty(&self) -> Result<bool, ReplicaError> {
        let rows = self.inner.raw.scan(rows::everything(), Order::Ascending, 1, 1).await?;
        Ok(rows.is_empty())
    }

    /// Marks this node as the replacement of one that lost its disk. It is [recovering](Condition::Recovering) until
    /// [all buckets are repaired](Self::recovered_all). The marker is synced. Call this before the node counts towards
    /// any quorum.
    pub async fn begin_with_nothing(&self) -> Result<(), DbaError> {
        self.inner.joining.set_replacement(true).await?;
        self.inner.start.begin_with_nothing().await
    }

    /// Marks a bucket as repaired, so that it serves reads and writes again. This is not persisted.
    pub fn recovered(&self, bucket: Bucket) {
        self.inner.start.repaired(bucket);
    }

    /// Marks all buckets as repaired. This is synced, so the next start needs no recovery.
    pub async fn recovered_all(&self) -> Result<(), ReplicaError> {
        self.recovered_all_since(self.resets()).await
    }

    /// Like [`recovered_all`](Self::recovered_all), unless the number of [resets](Self::resets) has changed.
    pub(crate) async fn recovered_all_since(&self, resets: u64) -> Result<(), ReplicaError> {
        self.inner.start.all_repaired(resets).await?;
        if self.condition() == Condition::Clean {
            self.inner.joining.set_replacement(false).await?;
        }
        Ok(())
    }

    /// Closes the replica: rejects new writes, waits for running ones, and syncs a clean shutdown to disk unless
    /// recovery is still pending.
    pub async fn close(&self) -> Result<(), ReplicaError> {
        self.inner.start.close();
        self.inner.buckets.wait_for_all().await;
        self.inner.synced().await?;
        Ok(self.inner.start.ended().await?)
    }
}

impl Replica {
    pub(super) fn inner(&self) -> &Arc<Inner> {
        &self.inner
    }
}

impl Inner {
    /// Fails unless the replica has all of its own writes and all acknowledged ones, as assigning versions requires.
    pub(super) fn check_mint(&self, bucket: Bucket) -> Result<(), ReplicaError> {
        self.start.check_mint(bucket)?;
        if self.joining.is_on(bucket) { Err(ReplicaError::Joining { bucket }) } else { Ok(()) }
    }

    /// Reads the versions at a stored key. They are empty if the row is garbage-collected.
    pub(super) async fn held(
        &self,
        bucket: Bucket,
        stored: Vec<u8>,
    ) -> Result<Versions, ReplicaError> {
        let versions = self.stored(stored).await?;
        Ok(if self.collected.covers(bucket, &versions) { Versions::default() } else { versions })
    }

    /// Reads the versions at a stored key, ignoring garbage collection.
    pub(super) async fn stored(&self, stored: Vec<u8>) -> Result<Versions, ReplicaError> {
        Ok(match self.raw.get(stored).await? {
            Some(value) => Versions::decode(&value)?,
            None => Versions::default(),
        })
    }
}
