//! Recovering possibly lost writes from the other replicas.
//!
//! After an unclean start or on a new disk (see [`replica`](crate::replica)), each bucket is pulled from other replicas
//! before it serves reads again. An acknowledged write is on W of the N replicas. If this node lost it, W − 1 of the N
//! − 1 others still have it, so any N − W + 1 complete replicas include one that does. Replicas that are recovering
//! themselves don't count, unless all N − 1 have been read. A write that none of them has no longer exists.
//!
//! ```text
//! N = 3, W = 2, this node lost power:   both others are read, and have each acknowledged write
//! all three did:                        each reads the two others; the union of three is served
//! ```
//!
//! A node that syncs each write before acknowledging it has lost no acknowledged writes. However, it replicates the
//! writes that it coordinates before its own sync finishes, so others may have acknowledged a write that it lost. Its
//! next write would wrongly appear to supersede that one. Such a write is on W of the N - 1 others. The node therefore
//! *catches up*: it reads N - W other replicas, plus one more if it is up, before it assigns versions again. It serves
//! all other requests in the meantime.
//!
//! A replica with identical digests counts as read. Unacknowledged writes on other replicas are pulled too, as in any
//! repair.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use kvs_core::env::{Background, Backoff};
use thiserror::Error;
use tokio::time::{Instant, sleep};

use super::Coordinator;
use super::pull::ReadError;
use crate::hash::Bucket;
use crate::layout::Layout;
use crate::replica::{Condition, ReplicaError};

/// How many buckets are repaired at once.
const BUCKETS_AT_ONCE: usize = 4;
/// The interval between checks for buckets to recover.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// The delay after a round with failures. It doubles up to the maximum, and resets after progress.
const BACKOFF: Backoff = Backoff::from_millis(200, 10_000);
/// The delay while a bucket waits for its reset.
const DAMAGED_PAUSE: Duration = Duration::from_secs(2);
/// How often the progress is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A bucket could not be recovered. The rows pulled so far are kept. Retryable.
#[derive(Debug, Error)]
pub(super) enum RecoverError {
    /// Too few replicas could be read completely.
    #[error(
        "must read {needed} complete replicas, or all {others} others; read {whole} complete and {partial} \
         possibly incomplete ones; {}", failed.join(", ")
    )]
    TooFew { needed: usize, others: usize, whole: usize, partial: usize, failed: Vec<String> },
    /// The local digests may cover rows that are lost.
    #[error("this node's copy of the bucket is damaged, and must be repaired first")]
    Damaged,
    /// The pulled rows could not be stored.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
}

impl Coordinator {
    /// Repairs the local replica whenever it is recovering, until the handle is dropped. Works on a few buckets at a
    /// time, page by page, and retries failed ones after a delay.
    pub fn recovering(&self) -> Background {
        let this = self.clone();
        Background::run(async move {
            loop {
                // A layout from before this node joined doesn't say which buckets it must hold.
                let is_member = this.layout().is_some_and(|it| it.member(this.id()).is_some());
                if is_member && this.is_to_recover() {
                    this.recover().await;
                }
                sleep(LOOK_INTERVAL).await;
            }
        })
    }

    /// Returns this node's buckets that may be missing writes. Empty if the node isn't in the layout.
    pub fn buckets_to_recover(&self) -> Vec<Bucket> {
        let Some(layout) = self.layout() else { return Vec::new() };
        layout
            .buckets()
            .filter(|bucket| layout.replicas(*bucket).contains(&self.id()))
            // Streaming handles incoming buckets.
            .filter(|it| !self.replica().may_mint(*it) && !self.replica().is_joining(*it))
            .collect()
    }

    fn is_to_recover(&self) -> bool {
        matches!(self.replica().condition(), Condition::Recovering | Condition::CatchingUp)
    }

    /// Recovers all buckets, retrying indefinitely.
    async fn recover(&self) {
        let (node, resets) = (self.id(), self.replica().resets());
        let mut left = self.buckets_to_recover();
        tracing::info!(
            %node,
            buckets = left.len(),
            "this node may have lost writes in a power loss or with its disk; recovering from the other replicas"
        );
        let may_have_lost_acknowledged = self.replica().condition() == Condition::Recovering;
        if may_have_lost_acknowledged && self.layout().is_some_and(|it| it.quorum().w == 1) {
            tracing::warn!(
                %node,
                "with W = 1, this node alone may have acknowledged a write: writes from the last second before a \
                 power loss, or on a lost disk, may be permanently lost"
            );
        }
        let mut backoff = BACKOFF;
        let mut progress = Instant::now();
        while !left.is_empty() {
            let mut failure = None;
            let mut repairs = stream::iter(left.iter().copied())
                .map(|bucket| async move { (bucket, self.recover_bucket(bucket).await) })
                .buffer_unordered(BUCKETS_AT_ONCE);
            while let Some((bucket, repaired)) = repairs.next().await {
                match repaired {
                    Ok(()) => self.replica().recovered(bucket),
                    Err(error) => failure = Some((bucket, error)),
                }
                if progress.elapsed() >= PROGRESS_INTERVAL {
                    progress = Instant::now();
                    let left = self.buckets_to_recover().len();
                    tracing::info!(%node, left, "repairing buckets");
                }
            }
            drop(repairs);
            let before = std::mem::replace(&mut left, self.buckets_to_recover()).len();
            if !self.is_to_recover() || self.replica().resets() != resets {
                return;
            }
            let Some((bucket, error)) = failure else { continue };
            if left.len() < before {
                backoff.reset();
            }
            tracing::warn!(
                %node, left = left.len(), %bucket, %error, "some buckets can't be repaired yet"
            );
            match error {
                RecoverError::Damaged => sleep(DAMAGED_PAUSE).await,
                _ => backoff.wait().await,
            }
        }
        match self.replica().recovered_all_since(resets).await {
            Ok(()) if self.is_to_recover() => {}
            Ok(()) => tracing::info!(%node, "this node is repaired"),
            Err(error) => {
                tracing::warn!(%node, %error, "the end of recovery could not be recorded")
            }
        }
    }

    /// Pulls a bucket from enough other replicas.
    async fn recover_bucket(&self, bucket: Bucket) -> Result<(), RecoverError> {
        let Some(layout) = self.layout() else { return Ok(()) };
        // This exceeds the number of other replicas if this one may have acknowledged a write alone.
        let wanted = layout.needed_without_one(bucket);
        let needed = match self.replica().condition() {
            Condition::CatchingUp => wanted.saturating_sub(1),
            _ => wanted,
        };
        self.copy_from_others(&layout, bucket, needed, wanted).await
    }

    /// Pulls a bucket from `needed` complete replicas, or else from all others. Reads up to `wanted` if more are up.
    pub(super) async fn copy_from_others(
        &self,
        layout: &Layout,
        bucket: Bucket,
        needed: usize,
        wanted: usize,
    ) -> Result<(), RecoverError> {
        let resets = self.replica().resets();
        let is_damaged = || self.replica().is_damaged(bucket) || self.replica().resets() != resets;
        if is_damaged() && layout.replicas(bucket) != [self.id()] {
            return Err(RecoverError::Damaged);
        }
        let held = layout.replica_sets(bucket).0.nodes;
        let others: Vec<_> = held.iter().copied().filter(|node| *node != self.id()).collect();
        let (mut whole, mut partial, mut failed) = (0, 0, Vec::new());
        for node in self.preferred(&others) {
            if whole >= wanted || (whole >= needed && !self.is_up(node)) {
                break;
            }
            match self.pull_bucket(bucket, layout, node).await {
                Ok(pulled) if pulled.is_whole => whole += 1,
                Ok(_) => partial += 1,
                Err(ReadError::Replica(error)) => return Err(error.into()),
                Err(error) => failed.push(format!("{node} ({error})")),
            }
        }
        if is_damaged() && !others.is_empty() {
            return Err(RecoverError::Damaged);
        }
        if layout.is_copied(bucket, self.id(), needed, (whole, partial)) {
            return Ok(());
        }
        let others = others.len();
        Err(RecoverError::TooFew { needed, others, whole, partial, failed })
    }
}
