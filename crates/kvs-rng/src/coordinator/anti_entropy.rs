//! Replicas compare what they hold, whether anybody reads it or not (*anti-entropy*).
//!
//! | what is compared | costs | of |
//! |---|---|---|
//! | a sum for each bucket | 8 bytes | all buckets that two nodes share, in each round |
//! | its leaves | 2 KiB | buckets whose sums differ, and do so a moment later |
//! | digests of rows | 8 bytes | rows in leaves that differ |
//!
//! The rows that are others there are fetched and joined to those here. Each node only fetches: what it has more,
//! the others fetch from it.
//!
//! All this rests on digests, so between the rounds each node slowly reads its own rows, and looks whether the digests are
//! still theirs.

use std::time::Duration;

use kvs_core::env::Background;
use tokio::time::{Instant, sleep};

use super::Coordinator;
use super::pull::ReadError;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::ReplicaError;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(60);
/// How long a node reads its own rows in each pause: a hundredth of the time. The bucket at which that ends is read to its
/// end.
const REHASH: Duration = Duration::from_millis(600);
/// Writes that are on their way to all replicas look like differences for a moment.
const RECHECK_DELAY: Duration = Duration::from_secs(2);
/// With clients that write all the time there always are some, so fewer rows are nothing to tell.
const LOG_ROWS_MIN: u64 = 100;
/// Buckets that are asked for at a time.
pub(super) const BUCKETS_MAX: usize = 1_024;

impl Coordinator {
    /// Compares this node's replica with all others that seem to be up, once a minute until the handle is dropped,
    /// and fetches what it lacks.
    pub fn comparing(&self) -> Background {
        let this = self.clone();
        Background::run(async move {
            let mut next = Bucket(0);
            loop {
                sleep(PAUSE).await;
                this.compare_all().await;
                next = this.rehash_some(next).await;
            }
        })
    }

    /// Looks whether the digests of some buckets, from `next` on, are those of their rows; gives the one to go on with.
    async fn rehash_some(&self, next: Bucket) -> Bucket {
        let Some(layout) = self.layout() else { return next };
        let began = Instant::now();
        for bucket in layout.buckets().filter(|bucket| *bucket >= next) {
            if began.elapsed() >= REHASH {
                return bucket;
            }
            if !layout.replicas(bucket).contains(&self.id()) {
                continue;
            }
            match self.replica().rehash(bucket).await {
                Ok(false) => {}
                Ok(true) => tracing::warn!(node = %self.id(), %bucket,
                    "a bucket's digests did not match its rows and were rebuilt; unless this node crashed while \
                     receiving the bucket, check its disk"),
                Err(error) => {
                    tracing::warn!(node = %self.id(), %bucket, %error, "failed to read a bucket's rows");
                    // It may be the same with all others.
                    return Bucket(bucket.0 + 1);
                }
            }
        }
        Bucket(0)
    }

    async fn compare_all(&self) {
        let Some(layout) = self.layout() else { return };
        let others = layout.members().keys().copied().filter(|node| *node != self.id());
        for node in others {
            let shared: Vec<Bucket> = layout
                .buckets()
                .filter(|bucket| {
                    let replicas = layout.replicas(*bucket);
                    replicas.contains(&node) && replicas.contains(&self.id())
                })
                .collect();
            for buckets in shared.chunks(BUCKETS_MAX).take_while(|_| self.is_up(node)) {
                match self.compare(&layout, node, buckets).await {
                    Ok(rows) if rows < LOG_ROWS_MIN => {
                        tracing::debug!(node = %self.id(), from = %node, rows, "compared");
                    }
                    Ok(rows) => {
                        tracing::info!(node = %self.id(), from = %node, rows,
                            "anti-entropy repaired missing or stale rows on this node");
                    }
                    Err(error) => {
                        tracing::debug!(node = %self.id(), with = %node, %error,
                            "anti-entropy with a peer failed; will retry");
                        break;
                    }
                }
            }
        }
    }

    /// Compares buckets with those of another node, and gives how many rows came from there.
    async fn compare(
        &self,
        layout: &Layout,
        with: NodeId,
        buckets: &[Bucket],
    ) -> Result<u64, ReadError> {
        let mut differing = self.differing(with, buckets).await?;
        if !differing.is_empty() {
            sleep(RECHECK_DELAY).await;
            differing = self.differing(with, &differing).await?;
        }
        self.inner.meters.compared(buckets.len(), differing.len());
        let mut rows = 0;
        for bucket in differing {
            // One that may have lost something gets it back in another way, which ends that.
            if !self.replica().may_mint(bucket) {
                continue;
            }
            match self.pull_bucket(bucket, layout, with).await {
                Ok(pulled) => {
                    self.inner.meters.fetched.increment(pulled.rows);
                    rows += pulled.rows;
                }
                Err(error) => {
                    tracing::debug!(node = %self.id(), %with, %bucket, %error,
                        "anti-entropy of a bucket failed; will retry");
                }
            }
        }
        Ok(rows)
    }

    /// The buckets whose sums differ from those at another node.
    pub(super) async fn differing(
        &self,
        at: NodeId,
        buckets: &[Bucket],
    ) -> Result<Vec<Bucket>, ReadError> {
        let (theirs, ours) = (self.sums_at(at, buckets).await?, self.sums(buckets).await?);
        let pairs = buckets.iter().zip(theirs.into_iter().zip(ours));
        Ok(pairs.filter(|(_, (their, our))| their != our).map(|(bucket, _)| *bucket).collect())
    }

    /// The sums of buckets, in their order.
    pub(super) async fn sums(&self, buckets: &[Bucket]) -> Result<Vec<u64>, ReplicaError> {
        let mut sums = Vec::with_capacity(buckets.len());
        for bucket in buckets {
            sums.push(self.replica().sum(*bucket).await?);
        }
        Ok(sums)
    }
}
