//! Applies new layouts, and publishes the current one to the node's components.
//!
//! A node *enters* (applies) a layout before it uses it: the layout is on disk, all requests under the previous one
//! have finished, and any leftover data of buckets that return to this node is deleted.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{Database, DbaError, RowKind, Store};
use metrics::{Histogram, histogram};
use parking_lot::RwLock;
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{Instant, sleep, timeout};

use super::joint_timer::JointTimer;
use crate::bucket_store::{BucketStore, BucketStoreError, BucketStores};
use crate::consensus::Consensus;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::peers::Layouts;
use crate::replica::Replica;
use crate::watch_cell::WatchCell;

/// The timeout for fetching a newer layout.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a request waits for a fetched layout to be applied.
const APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before retrying a layout that could not be applied.
const PAUSE: Duration = Duration::from_millis(500);

const WHAT: &str = "applied layout version";
const NAME: &[u8] = b"node/entered";
const VERSION: u8 = 1;

/// Tracks the newest committed layout, and the layout that this node has applied.
pub(super) struct LayoutManager {
    consensus: Arc<Consensus>,
    newest: watch::Receiver<Option<Arc<Layout>>>,
    entered: RwLock<Option<Arc<Layout>>>,
    /// The version of `entered`.
    version: WatchCell<Option<u64>>,
    /// Whether it has the latest format. Commands read this without a lock.
    is_served: AtomicBool,
    /// One bit for each of its databases that isn't open.
    restricted: AtomicU16,
    replica: Replica,
    /// Writes through this handle are synced.
    raw: StoredRows,
    /// Weak, because the bucket stores hold a reference to this.
    bucket_stores: OnceLock<Weak<[Box<dyn BucketStore>]>>,
    entering: Mutex<()>,
    /// The first layout version of the current rebalance, and when this node saw it.
    moving: parking_lot::Mutex<Option<(u64, Instant)>>,
    joint: parking_lot::Mutex<JointTimer>,
    joint_duration: Histogram,
}

impl LayoutManager {
    /// Starts with the newest stored layout. Call [`begin`](Self::begin) to apply it.
    pub(super) fn new(consensus: Arc<Consensus>, replica: Replica, store: &Store) -> Self {
        let newest = consensus.layout();
        let entered = newest.borrow().clone();
        Self {
            consensus,
            newest,
            version: WatchCell::new(entered.as_ref().map(|layout| layout.version())),
            is_served: AtomicBool::new(entered.as_ref().is_some_and(|layout| layout.is_served())),
            restricted: AtomicU16::new(entered.as_ref().map_or(0, |it| it.restricted())),
            entered: RwLock::new(entered),
            replica,
            raw: store.vital().raw(),
            bucket_stores: OnceLock::new(),
            entering: Mutex::default(),
            moving: parking_lot::Mutex::default(),
            joint: parking_lot::Mutex::default(),
            joint_duration: histogram!("kvs_ring_joint_duration_seconds"),
        }
    }

    /// Applies the stored layout at startup, before any request is served.
    pub(super) async fn begin(&self, bucket_stores: &BucketStores) -> Result<(), BucketStoreError> {
        // This is the only call that sets it.
        let _ = self.bucket_stores.set(Arc::downgrade(bucket_stores));
        let entering = self.entering.lock().await;
        if let Some(layout) = self.current() {
            self.prepare(None, &layout).await?;
            self.replica.dirty_keys().follow(&layout);
        }
        drop(entering);
        Ok(())
    }

    /// Applies each new layout. Runs until the node stops.
    pub(super) async fn follow(self: Arc<Self>) {
        let mut newest = self.newest.clone();
        loop {
            if !self.enter().await {
                sleep(PAUSE).await;
            } else if newest.changed().await.is_err() {
                return;
            }
        }
    }

    /// Waits until this node has applied layout `version` or a newer one.
    pub(super) async fn reach(&self, version: u64) {
        self.version.until(|entered| entered >= Some(version)).await;
    }

    /// Applies the newest layout. Returns `false` if that failed and must be retried.
    ///
    /// Not cancel-safe: commands would stay blocked if it were dropped while it deletes a bucket. A caller with a
    /// deadline leaves the work to [`follow`](Self::follow), and waits with [`reach`](Self::reach).
    pub(super) async fn enter(&self) -> bool {
        let _entering = self.entering.lock().await;
        let Some(newest) = self.newest.borrow().clone() else { return true };
        let before = self.current();
        if before.as_ref().is_some_and(|before| before.version() >= newest.version()) {
            return true;
        }
        // Deleting leftover data is slow, so do it before blocking requests.
        if let Err(error) = self.forget_returning(before.as_deref(), &newest).await {
            tracing::warn!(version = newest.version(), %error, "could not apply a new layout; retrying");
            return false;
        }
        if let Err(error) = self.persist_version_early(before.as_deref(), &newest).await {
            tracing::warn!(version = newest.version(), %error, "could not apply a new layout; retrying");
            return false;
        }
        // Block all access to records until the new layout is published.
        let change = self.replica.fence().change().await;
        if let Err(error) = self.prepare(before.as_deref(), &newest).await {
            tracing::warn!(version = newest.version(), %error, "could not apply a new layout; retrying");
            return false;
        }
        {
            let mut entered = self.entered.write();
            self.is_served.store(newest.is_served(), Ordering::Release);
            self.restricted.store(newest.restricted(), Ordering::Release);
            *entered = Some(newest.clone());
        }
        // A reader that misses dropped keys must already see the layout that explains it.
        self.replica.dirty_keys().follow(&newest);
        self.version.update(|version| *version = Some(newest.version()));
        drop(change);
        for duration in self.joint.lock().update(&newest) {
            self.joint_duration.record(duration);
        }
        for bucket_store in self.bucket_stores().iter().flat_map(|all| all.iter()) {
            bucket_store.layout_changed();
        }
        true
    }

    /// Prevents layout changes on this node while the guard is held.
    pub(super) async fn unchanged(&self) -> MutexGuard<'_, ()> {
        self.entering.lock().await
    }

    fn bucket_stores(&self) -> Option<BucketStores> {
        self.bucket_stores.get()?.upgrade()
    }

    /// Does the work that must finish before `next` is published.
    async fn prepare(
        &self,
        before: Option<&Layout>,
        next: &Layout,
    ) -> Result<(), BucketStoreError> {
        self.replica.dirty_keys().load(next).await?;
        if !next.has_moved() {
            return Ok(());
        }
        self.track_rebalance(next);
        self.forget_returning(None, next).await?;
        let me = self.replica.node();
        let joining = |bucket: &Bucket| {
            let was_joining = self.replica.is_joining(*bucket);
            next.has_to_read(*bucket, me, before.filter(|_| !was_joining))
        };
        self.replica.set_joining(next.buckets().filter(joining).collect());
        let entered = self.persisted_version().await?;
        // A GC starts in the version after the one in which anti-entropy ran for it.
        let known = entered.max(self.replica.compared().await? + 1);
        if before.is_some_and(|before| has_missed_collection(before, next, known, me)) {
            let reason = "this node took part in a garbage collection that its data directory has no record of";
            self.replica.found_old_folder(reason).await?;
        }
        if entered < next.version() {
            self.persist_version(next).await?;
        }
        // This must come last: the previous layout still needs the tombstones.
        self.replica.collect(next.collection()).await?;
        Ok(())
    }

    /// Persists the version of `next` early if it brings no bucket to this node and starts no GC. That keeps the sync
    /// out of the period in which requests are blocked.
    async fn persist_version_early(
        &self,
        before: Option<&Layout>,
        next: &Layout,
    ) -> Result<(), DbaError> {
        let Some(before) = before.filter(|_| next.has_moved()) else { return Ok(()) };
        let (entered, me) = (self.persisted_version().await?, self.replica.node());
        let is_unaffected = |bucket| {
            before.collected(bucket) == next.collected(bucket) && !next.brings(bucket, me, entered)
        };
        if next.buckets().all(is_unaffected) { self.persist_version(next).await } else { Ok(()) }
    }

    /// Persists that this node uses `layout` from now on, and never an older one.
    async fn persist_version(&self, layout: &Layout) -> Result<(), DbaError> {
        let mut writes = WriteSet::default();
        let value = [&[VERSION], layout.version().to_be_bytes().as_slice()].concat();
        writes.stored(&key(), Some(&value));
        self.raw.write(writes).await
    }

    /// Deletes leftover data of buckets that return to this node in `next`, except those that it still serves under
    /// `before`.
    async fn forget_returning(
        &self,
        before: Option<&Layout>,
        next: &Layout,
    ) -> Result<(), BucketStoreError> {
        let (entered, me) = (self.persisted_version().await?, self.replica.node());
        if next.progress().is_none_or(|progress| progress.began <= entered) {
            return Ok(());
        }
        let returns = |bucket: &Bucket| {
            next.brings(*bucket, me, entered)
                && !before.is_some_and(|before| before.is_holder(*bucket, me))
        };
        if !next.buckets().any(|bucket| returns(&bucket)) {
            return Ok(());
        }
        for bucket_store in self.bucket_stores().iter().flat_map(|all| all.iter()) {
            for bucket in bucket_store.buckets_held().await?.into_iter().filter(returns) {
                while !bucket_store.forget(bucket, next).await? {}
            }
        }
        Ok(())
    }

    /// Returns the last layout version that this node persisted, or 0 if the ring had never rebalanced by then.
    async fn persisted_version(&self) -> Result<u64, DbaError> {
        let Some(value) = self.raw.get(key()).await? else { return Ok(0) };
        let version = match value.as_slice() {
            [VERSION, version @ ..] => version.try_into().ok().map(u64::from_be_bytes),
            _ => None,
        };
        version.ok_or_else(|| DbaError::decode(WHAT, "unknown format"))
    }

    /// Returns how long the current rebalance has been running, as seen by this node.
    pub(super) fn moving_for(&self) -> Duration {
        let moving = self.moving.lock();
        moving.map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }

    fn track_rebalance(&self, layout: &Layout) {
        let began = layout.progress().map(|progress| progress.began);
        let mut moving = self.moving.lock();
        if moving.map(|(began, _)| began) != began {
            *moving = began.map(|began| (began, Instant::now()));
        }
    }

    /// Returns a member's address in the newest layout.
    pub(super) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.newest.borrow().as_ref()?.member(node).map(|member| member.address)
    }

    /// Fetches the layout from `node` at `address`, and applies it if it is newer. Like [`enter`](Self::enter), this is
    /// not cancel-safe.
    pub(super) async fn fetch(&self, node: NodeId, address: SocketAddr) {
        self.download(node, address).await;
        self.enter().await;
    }

    /// Fetches the newest layout from all reachable members.
    pub(super) async fn fetch_newest(&self, me: NodeId) {
        let members = self.newest.borrow().as_ref().map(|layout| layout.members().clone());
        let members = members.unwrap_or_default();
        let others = members.values().filter(|member| member.id != me);
        join_all(others.map(|member| self.download(member.id, member.address))).await;
    }

    /// Returns the newest layout, which may not be applied yet.
    pub(super) fn newest(&self) -> Option<Arc<Layout>> {
        self.newest.borrow().clone()
    }

    async fn download(&self, node: NodeId, address: SocketAddr) {
        if let Err(error) = self.consensus.fetch(Some(node), address, FETCH_TIMEOUT).await {
            tracing::debug!(%node, %error, "no newer layout could be fetched");
        }
    }
}

/// Returns whether a GC later than version `known` covered a bucket that this node has held throughout. Such a GC needs
/// this node's participation, so its data directory must be stale.
fn has_missed_collection(before: &Layout, next: &Layout, known: u64, me: NodeId) -> bool {
    let is_ours = |layout: &Layout, bucket| layout.replicas(bucket).contains(&me);
    next.buckets().any(|bucket| {
        known < next.collected(bucket)
            && is_ours(before, bucket)
            && is_ours(next, bucket)
            && !next.is_joiner(bucket, me)
    })
}

fn key() -> Vec<u8> {
    [&[RowKind::Meta as u8], NAME].concat()
}

#[async_trait]
impl Layouts for LayoutManager {
    fn current(&self) -> Option<Arc<Layout>> {
        self.entered.read().clone()
    }

    fn is_served(&self) -> bool {
        self.is_served.load(Ordering::Acquire)
    }

    fn is_open(&self, database: Database) -> bool {
        self.restricted.load(Ordering::Acquire) & (1 << database.number()) == 0
    }

    async fn fetch_newer(&self, from: NodeId) {
        let Some(address) = self.address(from) else { return };
        self.download(from, address).await;
        if let Some(newest) = self.newest() {
            // After a timeout the caller continues with the current layout.
            let _ = timeout(APPLY_TIMEOUT, self.reach(newest.version())).await;
        }
    }
}
