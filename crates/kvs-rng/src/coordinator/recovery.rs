//! Getting back from the other replicas what this node may have lost.
//!
//! After an unclean start or with a new disk, as [`replica`](crate::replica) tells it, each bucket is
//! read here from other replicas before it counts for a read again. An acknowledged write is on W of the N replicas. If
//! this one has lost it, it is still on W - 1 of the N - 1 others, so that any N - W + 1 of them have
//! it among them, as long as none of these has lost anything itself. Others that recover too count
//! for nothing, unless all N - 1 have been read: what the union of all lacks is nowhere.
//!
//! ```text
//! N = 3, W = 2, this node lost power:   both others are read, and have each acknowledged write
//! all three did:                        each reads the two others; the union of three is served
//! ```
//!
//! A node that syncs each write before it acknowledges it has lost nothing of what it acknowledged. But
//! it sends what it mints before its own sync is done, so that others may have acknowledged a write of
//! its own that it lacks; minting again, it would seem to have seen and replaced that write. Such a
//! write is on W of the N - 1 others. So it *catches up*: N - W of the others are read before it mints,
//! while it serves everything else; one more as well if it is up.
//!
//! A bucket whose digests are the same at another replica counts as read from it. Who is read may hold
//! writes that nobody acknowledged: they are taken over, as any repair would.

use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream;
use kvs_core::env::Background;
use thiserror::Error;
use tokio::time::{Instant, sleep};

use super::Coordinator;
use super::pull::ReadError;
use crate::hash::Bucket;
use crate::layout::Layout;
use crate::replica::{Condition, ReplicaError};

/// How many buckets are repaired at once.
const BUCKETS_AT_ONCE: usize = 4;
/// How often it is looked whether there is anything to repair.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// Pauses after a round in which some buckets could not be repaired: doubled up to the longest, and
/// the shortest again once there was progress.
const PAUSE_MIN: Duration = Duration::from_millis(200);
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// How often the progress is logged.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// A bucket was not repaired. What was taken over stays; to be tried again.
#[derive(Debug, Error)]
pub(super) enum RecoverError {
    /// Too few replicas could be read to the end.
    #[error(
        "must read {needed} complete replicas, or all {others} others; read {whole} complete and {partial} \
         possibly incomplete ones; {}", failed.join(", ")
    )]
    TooFew { needed: usize, others: usize, whole: usize, partial: usize, failed: Vec<String> },
    /// What was read could not be stored here.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
}

impl Coordinator {
    /// Repairs this node's replica whenever it is recovering, until the handle is dropped. A few
    /// buckets at a time, each page by page; what can't be repaired now is tried
    /// again after a pause.
    pub fn recovering(&self) -> Background {
        let this = self.clone();
        Background::run(async move {
            loop {
                // A layout of before it was a member says nothing of what it has to hold.
                let is_member = this.layout().is_some_and(|it| it.member(this.id()).is_some());
                if is_member && this.is_to_recover() {
                    this.recover().await;
                }
                sleep(LOOK_INTERVAL).await;
            }
        })
    }

    /// The buckets that this node holds and may lack something of; none of a layout that it isn't in.
    pub fn buckets_to_recover(&self) -> Vec<Bucket> {
        let Some(layout) = self.layout() else { return Vec::new() };
        layout
            .buckets()
            .filter(|bucket| layout.replicas(*bucket).contains(&self.id()))
            // Those that are still on their way here are read in another way.
            .filter(|it| !self.replica().may_mint(*it) && !self.replica().is_joining(*it))
            .collect()
    }

    fn is_to_recover(&self) -> bool {
        matches!(self.replica().condition(), Condition::Recovering | Condition::CatchingUp)
    }

    /// Repairs everything, however long that takes.
    async fn recover(&self) {
        let node = self.id();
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
        let mut pause = PAUSE_MIN;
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
            if !self.is_to_recover() {
                return;
            }
            let Some((bucket, error)) = failure else { continue };
            if left.len() < before {
                pause = PAUSE_MIN;
            }
            tracing::warn!(
                %node, left = left.len(), %bucket, %error, "some buckets can't be repaired yet"
            );
            sleep(pause).await;
            pause = (pause * 2).min(PAUSE_MAX);
        }
        match self.replica().recovered_all().await {
            Ok(()) => tracing::info!(%node, "this node is repaired"),
            Err(error) => {
                tracing::warn!(%node, %error, "the end of recovery could not be recorded")
            }
        }
    }

    /// Takes over what enough other replicas hold of a bucket.
    async fn recover_bucket(&self, bucket: Bucket) -> Result<(), RecoverError> {
        let Some(layout) = self.layout() else { return Ok(()) };
        // More than there are, if this replica may have acknowledged alone.
        let wanted = layout.needed_without_one(bucket);
        let needed = match self.replica().condition() {
            Condition::CatchingUp => wanted.saturating_sub(1),
            _ => wanted,
        };
        self.copy_from_others(&layout, bucket, needed, wanted).await
    }

    /// Takes over what as many other replicas hold of a bucket as are `needed`, without loss, or all of them; up to
    /// `wanted` if more are up.
    pub(super) async fn copy_from_others(
        &self,
        layout: &Layout,
        bucket: Bucket,
        needed: usize,
        wanted: usize,
    ) -> Result<(), RecoverError> {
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
        if layout.is_copied(bucket, self.id(), needed, (whole, partial)) {
            return Ok(());
        }
        let others = others.len();
        Err(RecoverError::TooFew { needed, others, whole, partial, failed })
    }
}
