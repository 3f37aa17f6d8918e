//! Reading what the old replicas of a bucket hold, before it moves here.
//!
//! A bucket is read twice: while it is copied, all of it; and once its new replicas count beside the old ones, what has
//! changed since. From then on each write is on both, and whatever was acknowledged before is on enough of the old ones
//! that those who were read had it. They have left the layout before for good, so too few are left there to acknowledge
//! or to answer anything.
//!
//! A joint bucket needs more replicas than others. So its last reading waits for no bucket that is copied, and few are
//! joint at a time: what was copied goes on to that stage after some seconds.

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::PoisonError;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::future::join;
use futures_util::stream;
use kvs_core::env::Background;
use tokio::time::{Instant, sleep, timeout};

use super::Coordinator;
use crate::hash::Bucket;
use crate::layout::{Layout, Stage};

/// How many buckets of a stage are read at once.
const BUCKETS_AT_ONCE: usize = 4;
/// So many may go on together, and no more than are read in this time: the sooner they do, the less has changed.
const BATCH_BUCKETS: usize = 64;
const BATCH_TIME: Duration = Duration::from_secs(5);
/// How long a new layout is waited for, if nothing is to be read.
const IDLE_WAIT: Duration = Duration::from_secs(1);
/// The pause after buckets could not be read.
const PAUSE: Duration = Duration::from_millis(200);

impl Coordinator {
    /// Reads the buckets that move to this node, as long as the handle lives.
    pub fn receiving(&self) -> Background {
        let this = self.clone();
        Background::run(async move {
            join(this.receive_all(Stage::Joint), this.receive_all(Stage::Copying)).await;
        })
    }

    /// Reads those that are at a stage of their way, for ever.
    async fn receive_all(&self, stage: Stage) {
        loop {
            let changed = self.inner.layout_changed.notified();
            let layout = self.layout().filter(|layout| layout.progress().is_some());
            let left = layout.as_deref().map(|layout| self.left_to_receive(layout, stage));
            match (layout, left) {
                (Some(layout), Some(left)) if !left.is_empty() => {
                    if !self.receive(&layout, &left).await {
                        sleep(PAUSE).await;
                    }
                }
                _ => drop(timeout(IDLE_WAIT, changed).await),
            }
        }
    }

    /// The buckets that this node has read as the stage of their way wants it.
    pub fn received(&self, layout: &Layout) -> Vec<Bucket> {
        let received = self.inner.received.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = |(bucket, since): &(&Bucket, &u64)| layout.records_since(**bucket) == **since;
        received.iter().filter(is_new).map(|(bucket, _)| *bucket).collect()
    }

    fn left_to_receive(&self, layout: &Layout, stage: Stage) -> Vec<Bucket> {
        let received = self.received(layout);
        let moving = layout.buckets().filter(|bucket| layout.stage(*bucket) == stage);
        let ours = moving.filter(|bucket| layout.receivers(*bucket).contains(&self.id()));
        ours.filter(|bucket| received.binary_search(bucket).is_err()).collect()
    }

    /// Reads buckets until there is a newer layout; says whether any was read.
    async fn receive(&self, layout: &Layout, buckets: &[Bucket]) -> bool {
        let mut has_read = false;
        for buckets in buckets.chunks(BATCH_BUCKETS) {
            let began = Instant::now();
            let is_time_up = || began.elapsed() >= BATCH_TIME;
            let mut reads = stream::iter(buckets.iter().copied())
                .take_while(|_| ready(!is_time_up()))
                .map(|bucket| async move { (bucket, self.receive_one(layout, bucket).await) })
                .buffer_unordered(BUCKETS_AT_ONCE);
            let mut read = Vec::new();
            while let Some((bucket, is_read)) = reads.next().await {
                read.extend(is_read.then_some(bucket));
            }
            drop(reads);
            // Of others behind them somebody may be there.
            if read.is_empty() {
                continue;
            }
            // What is lost of a bucket that is being copied comes once it is joint.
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

    async fn receive_one(&self, layout: &Layout, bucket: Bucket) -> bool {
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

    /// What was read of buckets that are others by now is of no use.
    async fn note_received(&self, layout: &Layout, mut buckets: Vec<Bucket>) {
        let _stay = self.replica().fence().stay().await;
        buckets.retain(|bucket| self.since(*bucket) == layout.records_since(*bucket));
        let mut received = self.inner.received.lock().unwrap_or_else(PoisonError::into_inner);
        received.retain(|bucket, since| self.since(*bucket) == *since);
        for bucket in buckets {
            received.insert(bucket, layout.records_since(bucket));
            if layout.stage(bucket) == Stage::Joint {
                self.replica().joined(bucket);
            }
        }
    }
}

/// Since when the buckets were as they were when they were read.
pub(super) type Received = BTreeMap<Bucket, u64>;
