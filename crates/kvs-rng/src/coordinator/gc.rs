//! This node's part in the [garbage collection](crate::layout::Collection) of records.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Coordinator;
use super::anti_entropy::BUCKETS_MAX;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::{Estimate, ReplicaError};

/// An expired value counts as deleted once every clock is this far past its expiry.
const CLOCK_SKEW_MAX: Duration = Duration::from_secs(120);

impl Coordinator {
    /// Estimates the number of deleted and expired rows on this node, in buckets whose replicas all appear to be up.
    pub async fn estimate_ended(&self) -> Result<Estimate, ReplicaError> {
        let Some(layout) = self.layout() else { return Ok(Estimate::default()) };
        let is_there = |bucket: &Bucket| {
            let replicas = layout.replicas(*bucket);
            replicas.contains(&self.id()) && replicas.iter().all(|node| self.is_up(*node))
        };
        let buckets = layout.buckets().filter(is_there).collect();
        self.replica().estimate_ended(&buckets, expired_by(self.now_ms())).await
    }

    /// Returns this node's time, in milliseconds since 1970 UTC.
    pub fn now_ms(&self) -> u64 {
        self.inner.env.clock.now_ms()
    }

    /// Runs anti-entropy for all of this node's buckets. Returns those for which this node has synced everything that
    /// every other replica had at the time of the call. Buckets that may have lost writes locally are excluded.
    pub async fn compared(&self) -> Result<BTreeSet<Bucket>, ReplicaError> {
        let Some(layout) = self.layout() else { return Ok(BTreeSet::new()) };
        let is_sound = |bucket: &Bucket| {
            layout.replicas(*bucket).contains(&self.id()) && self.replica().may_mint(*bucket)
        };
        let mut compared: BTreeSet<Bucket> = layout.buckets().filter(is_sound).collect();
        for node in layout.members().keys().copied().filter(|node| *node != self.id()) {
            let shared = compared.iter().copied();
            let shared: Vec<Bucket> =
                shared.filter(|bucket| layout.replicas(*bucket).contains(&node)).collect();
            for buckets in shared.chunks(BUCKETS_MAX) {
                for bucket in self.not_fetched(&layout, node, buckets).await {
                    compared.remove(&bucket);
                }
            }
        }
        self.replica().note_compared(layout.version()).await?;
        compared.retain(is_sound);
        Ok(compared)
    }

    /// Pulls `buckets` from another node. Returns the buckets that failed, and those in which that node may have lost
    /// writes.
    async fn not_fetched(&self, layout: &Layout, from: NodeId, buckets: &[Bucket]) -> Vec<Bucket> {
        let Ok(differing) = self.differing(from, buckets).await else { return buckets.to_vec() };
        let mut failed = Vec::new();
        for bucket in differing {
            let is_fetched = self.is_up(from)
                && self.pull_bucket(bucket, layout, from).await.is_ok_and(|pulled| pulled.is_whole);
            if !is_fetched {
                failed.push(bucket);
            }
        }
        failed
    }
}

/// Returns the cutoff up to which values have expired on every clock, given that the slowest clock shows `now_ms`.
pub(crate) fn expired_by(now_ms: u64) -> u64 {
    now_ms.saturating_sub(u64::try_from(CLOCK_SKEW_MAX.as_millis()).unwrap_or(u64::MAX))
}
