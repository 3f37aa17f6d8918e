//! The layout as the parts of a node see it.
//!
//! A node *enters* a layout before it goes by it: it is on disk, nothing is under way any more under the one before, and
//! what the node once held of buckets that come back to it is gone.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock, PoisonError, Weak};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::join_all;
use kvs_core::engine::WriteSet;
use kvs_core::store::StoredRows;
use kvs_core::{DbaError, RowKind, Store};
use metrics::{Histogram, histogram};
use tokio::sync::{Mutex, MutexGuard, watch};
use tokio::time::{Instant, sleep};

use super::joint_timer::Joint;
use crate::bucket_store::{BucketStore, BucketStoreError, BucketStores};
use crate::consensus::Consensus;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::peers::Layouts;
use crate::replica::Replica;

/// How long a newer layout may take to be fetched.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before a layout that could not be entered is tried again.
const PAUSE: Duration = Duration::from_millis(500);

const WHAT: &str = "version of the layout that was entered";
const NAME: &[u8] = b"node/entered";
const VERSION: u8 = 1;

/// The newest layout of the consensus, and the one that this node has entered.
pub(super) struct Published {
    consensus: Arc<Consensus>,
    newest: watch::Receiver<Option<Arc<Layout>>>,
    entered: watch::Sender<Option<Arc<Layout>>>,
    replica: Replica,
    /// Its writes are synced.
    raw: StoredRows,
    /// They hold this.
    bucket_stores: OnceLock<Weak<[Box<dyn BucketStore>]>>,
    entering: Mutex<()>,
    /// When this node has first heard of the data that moves now, and with which version that began.
    moving: std::sync::Mutex<Option<(u64, Instant)>>,
    joint: std::sync::Mutex<Joint>,
    joint_duration: Histogram,
}

impl Published {
    /// Goes by the newest layout that there is, which this node still has to [enter](Self::begin).
    pub(super) fn new(consensus: Arc<Consensus>, replica: Replica, store: &Store) -> Self {
        let newest = consensus.layout();
        let entered = watch::Sender::new(newest.borrow().clone());
        Self {
            consensus,
            newest,
            entered,
            replica,
            raw: store.vital().raw(),
            bucket_stores: OnceLock::new(),
            entering: Mutex::default(),
            moving: std::sync::Mutex::default(),
            joint: std::sync::Mutex::default(),
            joint_duration: histogram!("kvs_ring_joint_duration_seconds"),
        }
    }

    /// Enters the layout of the start, before anybody is served.
    pub(super) async fn begin(&self, bucket_stores: &BucketStores) -> Result<(), BucketStoreError> {
        // It is set once, here.
        let _ = self.bucket_stores.set(Arc::downgrade(bucket_stores));
        let entering = self.entering.lock().await;
        if let Some(layout) = self.current() {
            self.prepare(None, &layout).await?;
        }
        drop(entering);
        Ok(())
    }

    /// Enters each newer layout, for ever.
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

    /// Returns once this node goes by the layout `version`, or a newer one.
    pub(super) async fn reach(&self, version: u64) {
        let mut entered = self.entered.subscribe();
        let is_there = |layout: &Option<Arc<Layout>>| {
            layout.as_ref().is_some_and(|layout| layout.version() >= version)
        };
        // An error means that the node ends.
        let _ = entered.wait_for(is_there).await;
    }

    /// Enters the newest layout; says whether that is so, or was before.
    pub(super) async fn enter(&self) -> bool {
        let _entering = self.entering.lock().await;
        let Some(newest) = self.newest.borrow().clone() else { return true };
        let before = self.current();
        if before.as_ref().is_some_and(|before| before.version() >= newest.version()) {
            return true;
        }
        // What comes back to this node takes time to remove, and others can work meanwhile.
        if let Err(error) = self.forget_returning(before.as_deref(), &newest).await {
            tracing::warn!(version = newest.version(), %error, "a new layout can't be entered yet");
            return false;
        }
        if let Err(error) = self.note_early(before.as_deref(), &newest).await {
            tracing::warn!(version = newest.version(), %error, "a new layout can't be entered yet");
            return false;
        }
        // Nobody touches the records from here on until the new layout counts.
        let change = self.replica.fence().change().await;
        if let Err(error) = self.prepare(before.as_deref(), &newest).await {
            tracing::warn!(version = newest.version(), %error, "a new layout can't be entered yet");
            return false;
        }
        self.entered.send_replace(Some(newest.clone()));
        drop(change);
        for lasted in self.joint.lock().unwrap_or_else(PoisonError::into_inner).go_on(&newest) {
            self.joint_duration.record(lasted);
        }
        for bucket_store in
            self.bucket_stores().iter().flat_map(|bucket_stores| bucket_stores.iter())
        {
            bucket_store.layout_changed();
        }
        true
    }

    /// Keeps this node from entering another layout as long as what it gives lives.
    pub(super) async fn unchanged(&self) -> MutexGuard<'_, ()> {
        self.entering.lock().await
    }

    fn bucket_stores(&self) -> Option<BucketStores> {
        self.bucket_stores.get()?.upgrade()
    }

    /// Does what has to be done before this node goes by `next`.
    async fn prepare(
        &self,
        before: Option<&Layout>,
        next: &Layout,
    ) -> Result<(), BucketStoreError> {
        if !next.has_moved() {
            return Ok(());
        }
        self.note_moving(next);
        self.forget_returning(None, next).await?;
        let me = self.replica.node();
        let joining = |bucket: &Bucket| {
            let had_to = self.replica.is_joining(*bucket);
            next.has_to_read(*bucket, me, before.filter(|_| !had_to))
        };
        self.replica.set_joining(next.buckets().filter(joining).collect());
        let entered = self.entered_before().await?;
        // A collection begins with the version after the one under which replicas were compared for it.
        let known = entered.max(self.replica.compared().await? + 1);
        if before.is_some_and(|before| has_missed_collection(before, next, known, me)) {
            let reason =
                "records were collected for which this node was needed, and it knows nothing of it";
            self.replica.found_old_folder(reason).await?;
        }
        if entered < next.version() {
            self.note_entered(next).await?;
        }
        // The last step: under the layout before, what was deleted is still needed.
        self.replica.collect(next.collection()).await?;
        Ok(())
    }

    /// Notes `next` on disk before it is entered, if nothing else has to be on disk by then: no bucket comes to this node,
    /// and nothing was collected. A sync takes long while everybody waits.
    async fn note_early(&self, before: Option<&Layout>, next: &Layout) -> Result<(), DbaError> {
        let Some(before) = before.filter(|_| next.has_moved()) else { return Ok(()) };
        let (entered, me) = (self.entered_before().await?, self.replica.node());
        let asks_nothing = |bucket| {
            before.collected(bucket) == next.collected(bucket) && !next.brings(bucket, me, entered)
        };
        if next.buckets().all(asks_nothing) { self.note_entered(next).await } else { Ok(()) }
    }

    /// Notes on disk that this node goes by `layout` from now on, and by none before it.
    async fn note_entered(&self, layout: &Layout) -> Result<(), DbaError> {
        let mut writes = WriteSet::default();
        let value = [&[VERSION], layout.version().to_be_bytes().as_slice()].concat();
        writes.stored(&key(), Some(&value));
        self.raw.write(writes).await
    }

    /// Removes what this node once held of buckets that come back to it in `next`; not of those that it still uses under
    /// the layout `before`.
    async fn forget_returning(
        &self,
        before: Option<&Layout>,
        next: &Layout,
    ) -> Result<(), BucketStoreError> {
        let (entered, me) = (self.entered_before().await?, self.replica.node());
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
        for bucket_store in
            self.bucket_stores().iter().flat_map(|bucket_stores| bucket_stores.iter())
        {
            for bucket in bucket_store.buckets_held().await?.into_iter().filter(returns) {
                while !bucket_store.forget(bucket, next).await? {}
            }
        }
        Ok(())
    }

    /// The version that this node entered last; 0 if data had never moved by then.
    async fn entered_before(&self) -> Result<u64, DbaError> {
        let Some(value) = self.raw.get(key()).await? else { return Ok(0) };
        let version = match value.as_slice() {
            [VERSION, version @ ..] => version.try_into().ok().map(u64::from_be_bytes),
            _ => None,
        };
        version.ok_or_else(|| DbaError::decode(WHAT, "it has another format"))
    }

    /// For how long data has been moving, as far as this node knows.
    pub(super) fn moving_for(&self) -> Duration {
        let moving = self.moving.lock().unwrap_or_else(PoisonError::into_inner);
        moving.map_or(Duration::ZERO, |(_, since)| since.elapsed())
    }

    fn note_moving(&self, layout: &Layout) {
        let began = layout.progress().map(|progress| progress.began);
        let mut moving = self.moving.lock().unwrap_or_else(PoisonError::into_inner);
        if moving.map(|(began, _)| began) != began {
            *moving = began.map(|began| (began, Instant::now()));
        }
    }

    /// Where a member is.
    pub(super) fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.newest.borrow().as_ref()?.member(node).map(|member| member.address)
    }

    /// Takes over the layout of `node`, which is at `address`, if it is newer.
    pub(super) async fn fetch(&self, node: NodeId, address: SocketAddr) {
        self.take(node, address).await;
        self.enter().await;
    }

    /// Takes over the newest layout of the other members, as far as they answer.
    pub(super) async fn fetch_newest(&self, me: NodeId) {
        let members = self.newest.borrow().as_ref().map(|layout| layout.members().clone());
        let members = members.unwrap_or_default();
        let others = members.values().filter(|member| member.id != me);
        join_all(others.map(|member| self.take(member.id, member.address))).await;
    }

    /// The newest layout, which this node may not have entered yet.
    pub(super) fn newest(&self) -> Option<Arc<Layout>> {
        self.newest.borrow().clone()
    }

    async fn take(&self, node: NodeId, address: SocketAddr) {
        if let Err(error) = self.consensus.fetch(Some(node), address, FETCH_TIMEOUT).await {
            tracing::debug!(%node, %error, "no newer layout could be fetched");
        }
    }
}

/// Whether records of a bucket that this node held all the time were collected with a later version than it knows of. They
/// only are if it takes part.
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
impl Layouts for Published {
    fn current(&self) -> Option<Arc<Layout>> {
        self.entered.borrow().clone()
    }

    async fn fetch_newer(&self, from: NodeId) {
        if let Some(address) = self.address(from) {
            self.fetch(from, address).await;
        }
    }
}
