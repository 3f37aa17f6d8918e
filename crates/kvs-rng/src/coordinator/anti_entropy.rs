//! Anti-entropy: background repair of replicas, including keys that are never read.
//!
//! | what is compared | size | scope |
//! |---|---|---|
//! | one sum per bucket | 8 bytes | all buckets that two nodes share, in every round |
//! | the bucket's leaves | 2 KiB | buckets whose sums still differ after a short delay |
//! | row digests | 8 bytes | rows in the leaves that differ |
//!
//! Rows that differ are fetched and merged into the local replica. Nodes only pull, so each peer fetches its own
//! missing rows.
//!
//! All of this relies on the digests. Between rounds, each node therefore slowly rehashes its own rows to verify them.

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
/// The time spent on rehashing per round, 1% of the total. The current bucket is always finished.
const REHASH: Duration = Duration::from_millis(600);
/// The delay before rechecking a difference, which may just be a write in flight.
const RECHECK_DELAY: Duration = Duration::from_secs(2);
/// Under a constant write load a few rows always differ, so smaller repairs are logged only at debug level.
const LOG_ROWS_MIN: u64 = 100;
/// The maximum number of buckets per request.
pub(super) const BUCKETS_MAX: usize = 1_024;

impl Coordinator {
    /// Runs anti-entropy against all live peers once a minute, until the handle is dropped.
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

    /// Verifies the digests of some buckets, starting at `next`. Returns the bucket to resume at.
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
                    // Stop for this round, because the other buckets may fail too.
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

    /// Repairs buckets from another node, and returns the number of rows fetched.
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
            // Recovery handles buckets that may have lost writes.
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

    /// Returns the buckets whose sums differ from another node's.
    pub(super) async fn differing(
        &self,
        at: NodeId,
        buckets: &[Bucket],
    ) -> Result<Vec<Bucket>, ReadError> {
        let (theirs, ours) = (self.sums_at(at, buckets).await?, self.sums(buckets).await?);
        let pairs = buckets.iter().zip(theirs.into_iter().zip(ours));
        Ok(pairs.filter(|(_, (their, our))| their != our).map(|(bucket, _)| *bucket).collect())
    }

    /// Returns the sums of `buckets`, in order.
    pub(super) async fn sums(&self, buckets: &[Bucket]) -> Result<Vec<u64>, ReplicaError> {
        let mut sums = Vec::with_capacity(buckets.len());
        for bucket in buckets {
            sums.push(self.replica().sum(*bucket).await?);
        }
        Ok(sums)
    }
}
