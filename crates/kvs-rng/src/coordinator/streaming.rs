//! Streaming incoming buckets from their old replicas during a rebalance.
//!
//! A bucket is pulled twice: in full during the copying stage, and incrementally during the joint stage. From the joint
//! stage on, every write reaches both replica sets. Each earlier acknowledged write is on enough old replicas that the
//! pull finds it. The replicas that were read have permanently left the previous layout, so that layout can no longer
//! form a quorum.
//!
//! The final pull also reads every outgoing replica that is up. Such a replica may have the only complete copy of an
//! unacknowledged batch, of which read repair has spread single rows.
//!
//! A joint bucket needs a larger quorum. Its final pull therefore never waits for buckets that are being copied, and
//! few buckets are joint at a time: copied buckets advance in batches, every few seconds.

use std::collections::BTreeMap;
use std::future::ready;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream;
use kvs_core::env::Background;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::Coordinator;
use super::pull::ReadError;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};

/// The number of buckets per stage that are pulled concurrently.
const BUCKETS_AT_ONCE: usize = 4;
/// The size and time limits of a batch. The sooner a batch advances, the less there is to catch up on.
const BATCH_BUCKETS: usize = 64;
const BATCH_TIME: Duration = Duration::from_secs(5);
/// How long to wait for a new layout when there is nothing to pull.
const IDLE_WAIT: Duration = Duration::from_secs(1);
/// The delay after a failed pull.
const PAUSE: Duration = Duration::from_millis(200);
/// How long a failing outgoing replica delays a rebalance. A node with a bad disk must be able to leave.
const OUTGOING_WAIT_MAX: Duration = Duration::from_secs(5);

/// For each outgoing replica, the time since which all pulls from it have failed.
type FailingSince = Mutex<BTreeMap<NodeId, Instant>>;

impl Coordinator {
    /// Streams incoming buckets until the handle is dropped.
    pub fn receiving(&self) -> Background {
        let this = self.clone();
        Background::run(async move {
            join(this.receive_all(Stage::Joint), this.receive_all(Stage::Copying)).await;
        })
    }

    /// Streams the incoming buckets of one stage, forever.
    async fn receive_all(&self, stage: Stage) {
        let failing = FailingSince::default();
        loop {
            let changed = self.inner.layout_changed.notified();
            let layout = self.layout().filter(|layout| layout.progress().is_some());
            if layout.is_none() {
                failing.lock().clear();
            }
            let left = layout.as_deref().map(|layout| self.left_to_receive(layout, stage));
            match (layout, left) {
                (Some(layout), Some(left)) if !left.is_empty() => {
                    if !self.receive(&layout, &left, &failing).await {
                        sleep(PAUSE).await;
                    }
                }
                _ => drop(timeout(IDLE_WAIT, changed).await),
            }
        }
    }

    /// Returns the buckets that this node has pulled for their current stage.
    pub fn received(&self, layout: &Layout) -> Vec<Bucket> {
        let received = self.inner.received.lock();
        let is_new = |(bucket, since): &(&Bucket, &u64)| layout.records_since(**bucket) == **since;
        received.iter().filter(is_new).map(|(bucket, _)| *bucket).collect()
    }

    fn left_to_receive(&self, layout: &Layout, stage: Stage) -> Vec<Bucket> {
        let received = self.received(layout);
        let moving = layout.buckets().filter(|bucket| layout.stage(*bucket) == stage);
        let ours = moving.filter(|bucket| layout.receivers(*bucket).contains(&self.id()));
        ours.filter(|bucket| received.binary_search(bucket).is_err()).collect()
    }

    /// Pulls buckets until the layout changes, and returns whether any pull succeeded.
    async fn receive(&self, layout: &Layout, buckets: &[Bucket], failing: &FailingSince) -> bool {
        let mut has_read = false;
        for buckets in buckets.chunks(BATCH_BUCKETS) {
            let began = Instant::now();
            let is_time_up = || began.elapsed() >= BATCH_TIME;
            let mut reads =
                stream::iter(buckets.iter().copied())
                    .take_while(|_| ready(!is_time_up()))
                    .map(|bucket| async move {
                        (bucket, self.receive_one(layout, bucket, failing).await)
                    })
                    .buffer_unordered(BUCKETS_AT_ONCE);
            let mut read = Vec::new();
            while let Some((bucket, is_read)) = reads.next().await {
                read.extend(is_read.then_some(bucket));
            }
            drop(reads);
            // The sources of later buckets may be reachable.
            if read.is_empty() {
                continue;
            }
            // Only joint buckets need a sync, because the joint pull restores anything lost while copying.
            let counts = read.iter().any(|bucket| layout.stage(*bucket) == Stage::Joint);
            if counts && let Err(error) = self.replica().sync_all().await {
                tracing::warn!(node = %self.id(), %error, "failed to sync incoming buckets");
                return has_read;
            }
            has_read = true;
            self.note_received(layout, read).await;
            let is_old = self.layout().is_some_and(|newer| newer.version() > layout.version());
            if is_old || is_time_up() {
                return true;
            }
        }
        has_read
    }

    async fn receive_one(&self, layout: &Layout, bucket: Bucket, failing: &FailingSince) -> bool {
        if !self.pull_outgoing(layout, bucket, failing).await {
            return false;
        }
        let is_whole = self.replica().is_whole(bucket);
        let needed = layout.needed_to_receive(bucket, self.id(), is_whole);
        match self.copy_from_others(layout, bucket, needed, needed).await {
            Ok(()) => true,
            Err(error) => {
                tracing::debug!(node = %self.id(), %bucket, %error, "failed to stream an incoming bucket; will retry");
                false
            }
        }
    }

    /// Pulls a joint bucket from the live replicas that are about to drop it. Returns `false` if the caller must retry.
    async fn pull_outgoing(&self, layout: &Layout, bucket: Bucket, failing: &FailingSince) -> bool {
        let (old, Some(new)) = layout.replica_sets(bucket) else { return true };
        for &from in old.nodes {
            if new.nodes.contains(&from) || !self.is_up(from) {
                continue;
            }
            if self.replica().is_damaged(bucket) {
                return false;
            }
            let Err(error) = self.pull_bucket(bucket, layout, from).await else {
                failing.lock().remove(&from);
                continue;
            };
            tracing::debug!(node = %self.id(), %bucket, %from, %error, "failed to pull from an outgoing replica");
            if matches!(error, ReadError::Replica(_)) {
                return false;
            }
            let since = *failing.lock().entry(from).or_insert_with(Instant::now);
            if since.elapsed() < OUTGOING_WAIT_MAX {
                return false;
            }
        }
        true
    }

    /// Records pulled buckets, except those that have changed since.
    async fn note_received(&self, layout: &Layout, mut buckets: Vec<Bucket>) {
        let _stay = self.replica().fence().stay().await;
        buckets.retain(|bucket| self.since(*bucket) == layout.records_since(*bucket));
        let mut received = self.inner.received.lock();
        received.retain(|bucket, since| self.since(*bucket) == *since);
        for bucket in buckets {
            received.insert(bucket, layout.records_since(bucket));
            if layout.stage(bucket) == Stage::Joint {
                self.replica().joined(bucket);
            }
        }
    }
}

/// The version at which each bucket was pulled.
pub(super) type Received = BTreeMap<Bucket, u64>;
