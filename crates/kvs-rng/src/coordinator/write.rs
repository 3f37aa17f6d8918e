//! Quorum writes: choosing the coordinating replica and assigning versions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::entity::capability::Usage;
use kvs_core::env::uncancelled;
use kvs_core::limits::{self, BATCH_BYTES_MAX, BATCH_OPS_MAX};
use kvs_core::{CallOptions, Consistency, Key, Outcome};
use tokio::time::Instant;

use super::error::{Failure, RingError, named};
use super::fan_out::Tally;
use super::message::{self, BucketRequest, RowMessage, WriteRequest};
use super::{Coordinator, LAYOUT_TRIES, later};
use crate::bytes::Bytes;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::{Layout, Stage};
use crate::replica::{Item, Write};
use crate::version::Dot;

/// The timeout for probing a node that appears to be down.
const PROBE_TIMEOUT: Duration = Duration::from_millis(200);

impl Coordinator {
    /// Writes rows of a partition atomically, and returns once W replicas have them.
    ///
    /// Several writes to one row apply in order. Dropping the future doesn't cancel the write. On failure, check the
    /// [`outcome`](RingError::outcome): *not applied* means that no replica assigned a version.
    pub async fn write(
        &self,
        partition: &[u8],
        writes: Vec<Write>,
        options: &CallOptions,
    ) -> Result<(), RingError> {
        let bytes = check(partition, &writes)?;
        if writes.is_empty() {
            return Ok(());
        }
        let until = self.until("write", options)?;
        let permit = self.inner.in_flight.write(bytes, until).await?;
        self.inner.meters.writes(bytes);
        let (this, partition, restore) = (self.clone(), partition.to_vec(), options.restore);
        uncancelled(async move {
            let _permit = permit;
            let writing = this.write_until(&partition, writes, restore, until);
            this.inner.meters.write.measure(writing).await
        })
        .await
    }

    async fn write_until(
        &self,
        partition: &[u8],
        writes: Vec<Write>,
        restore: Option<u64>,
        until: Instant,
    ) -> Result<(), RingError> {
        let mut tries = 0;
        loop {
            let layout = self.layout_for("write")?;
            if let Some(saver) = layout.saver().filter(|saver| !saver.is_restore()) {
                return Err(RingError::Saved { operation: "write", saver: saver.clone() });
            }
            layout.admit(partition, Usage::Write, restore).map_err(RingError::Request)?;
            match self.write_under(layout, partition, &writes, until).await {
                Err(RingError::LayoutChanged { from, .. }) if tries < LAYOUT_TRIES => {
                    tries += 1;
                    self.fetch_layout(from).await;
                }
                done => return done,
            }
        }
    }

    async fn write_under(
        &self,
        layout: Arc<Layout>,
        partition: &[u8],
        writes: &[Write],
        until: Instant,
    ) -> Result<(), RingError> {
        let bucket = layout.bucket_of(partition);
        self.check_quorum(&layout, bucket, until).await?;
        let mut nodes = self.preferred(layout.replicas(bucket));
        if layout.stage(bucket) == Stage::Joint {
            // Prefer replicas that keep the bucket. If the coordinating replica loses it mid-write, the outcome is
            // unknown.
            let stays = layout.table().replicas(bucket);
            nodes.sort_by_key(|node| {
                (
                    *node == self.id() && self.replica().is_stalled(),
                    !self.is_up(*node),
                    !stays.contains(node),
                )
            });
        }
        self.write_at(&layout, &nodes, partition, writes, until).await
    }

    /// Rejects a write before it gets a version if W replicas aren't available. Probes the nodes that appear to be down
    /// only if the quorum depends on them.
    pub(super) async fn check_quorum(
        &self,
        layout: &Layout,
        bucket: Bucket,
        until: Instant,
    ) -> Result<(), RingError> {
        let (needed, since) = (layout.needed_to_write(bucket), layout.records_since(bucket));
        let (up, down): (Vec<_>, Vec<_>) =
            layout.replicas(bucket).iter().partition(|node| self.is_up(**node));
        if needed.are_met(|node| up.contains(&node)) {
            return Ok(());
        }
        let until = until.min(later(PROBE_TIMEOUT));
        let request = BucketRequest { layout: since, bucket: bucket.0 };
        let body = message::encode(&request)?;
        let probes = down.iter().map(|node| self.call(*node, message::PROBE, body.clone(), until));
        let mut tally = Tally { answered: up, ..Tally::default() };
        for (node, probed) in down.iter().zip(join_all(probes).await) {
            match probed {
                Ok(()) => tally.answered.push(*node),
                Err(Failure::Layout { mine }) if mine > since => {
                    return Err(RingError::LayoutChanged { operation: "write", from: *node });
                }
                Err(failure) => tally.failed.push((*node, failure)),
            }
        }
        if needed.are_met(|node| tally.answered.contains(&node)) {
            return Ok(());
        }
        Err(tally.error("write", needed.most(), Outcome::NotApplied))
    }

    /// Versions the writes locally and replicates them.
    pub(super) async fn mint(
        &self,
        layout: &Arc<Layout>,
        partition: &[u8],
        writes: Vec<Write>,
        until: Instant,
    ) -> Result<(), RingError> {
        let bucket = layout.bucket_of(partition);
        for write in &writes {
            self.catch_up(bucket, partition, write, until).await?;
        }
        let blind: BTreeSet<Vec<u8>> = writes
            .iter()
            .filter(|write| write.seen.is_none())
            .map(|write| write.clustering.clone())
            .collect();
        let items = {
            let Ok(_stay) = self.stay(bucket, layout.records_since(bucket)).await else {
                return Err(RingError::LayoutChanged { operation: "write", from: self.id() });
            };
            // After the deadline, the write could shadow later writes by other clients.
            let minted = self.replica().mint_until(bucket, partition, writes, Some(until)).await?;
            minted.ok_or(RingError::Deadline { operation: "write" })?
        };
        let minted: Vec<(Key, Dot)> = items.iter().map(|item| self.newest(item)).collect();
        let (mut found, layout) = self.replicate(layout, bucket, items, until).await?;
        // Any two write quorums overlap. So `found` includes every write that was acknowledged before this one began
        // and that this replica missed. Such a write must not remain a sibling, because it could win by timestamp.
        found.retain(|item| blind.contains(item.key.clustering()));
        if found.is_empty() {
            return Ok(());
        }
        if Instant::now() >= until {
            // This node stalled. The caller has given up, and other clients may have written since.
            let outcome = Outcome::Unknown;
            return Err(Tally::default().error(
                "write",
                layout.needed_to_write(bucket).most(),
                outcome,
            ));
        }
        let settled = match self.stay(bucket, layout.records_since(bucket)).await {
            Ok(_stay) => self.replica().settle(bucket, minted, found).await.map_err(Failure::from),
            // The versions that were found are outdated.
            Err(changed) => Err(changed),
        };
        // The write already has a version, so the outcome is unknown.
        let settled = settled.map_err(|error| RingError::Refused {
            operation: "write",
            by: self.id(),
            reason: error.to_string(),
            outcome: Outcome::Unknown,
            is_retryable: true,
        })?;
        if settled.is_empty() {
            return Ok(());
        }
        self.replicate(&layout, bucket, settled, until).await.map(drop)
    }

    /// Returns the dot of this node's newest write to a key.
    fn newest(&self, item: &Item) -> (Key, Dot) {
        let counter = item.versions.context().counter(self.id());
        (item.key.clone(), Dot::new(self.id(), counter))
    }

    /// Fetches the key from a quorum if the write's token covers versions that this replica hasn't seen. If that fails,
    /// the write becomes a sibling of those versions.
    async fn catch_up(
        &self,
        bucket: Bucket,
        partition: &[u8],
        write: &Write,
        until: Instant,
    ) -> Result<(), RingError> {
        let Some(seen) = &write.seen else { return Ok(()) };
        let key = Key::new(partition, write.clustering.clone());
        if self.replica().get(bucket, &key).await?.has_seen(seen) {
            return Ok(());
        }
        let since = self.since(bucket);
        if let Ok(versions) = self.read_until(&key, Consistency::Linearizable, until).await
            && let Ok(_stay) = self.stay(bucket, since).await
        {
            self.replica().store(bucket, vec![Item { key, versions }]).await?;
        }
        Ok(())
    }

    /// Coordinates the write on the first of `nodes` that can assign versions.
    async fn write_at(
        &self,
        layout: &Arc<Layout>,
        nodes: &[NodeId],
        partition: &[u8],
        writes: &[Write],
        until: Instant,
    ) -> Result<(), RingError> {
        let operation = "write";
        let bucket = layout.bucket_of(partition);
        let (needed, since) = (layout.needed_to_write(bucket).most(), layout.records_since(bucket));
        let mut tally = Tally::default();
        for node in nodes {
            if *node == self.id() {
                match self.mint(layout, partition, writes.to_vec(), until).await {
                    Err(error) if error.is_elsewhere() && nodes.len() > 1 => {
                        tally.failed.push((*node, error.into()));
                        continue;
                    }
                    done => return done,
                }
            }
            let left = until.saturating_duration_since(Instant::now());
            // Leave time for the response to arrive, even if it only reports an unknown outcome.
            let deadline_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX) / 10 * 9;
            let body = message::encode(&WriteRequest {
                layout: since,
                partition: Bytes(partition.to_vec()),
                rows: writes.iter().map(RowMessage::from).collect(),
                deadline_ms,
            })?;
            let failure = match self.call(*node, message::WRITE, body, until).await {
                Ok(()) => return Ok(()),
                Err(failure) => failure,
            };
            match failure {
                Failure::Layout { mine } if mine > since => {
                    return Err(RingError::LayoutChanged { operation, from: *node });
                }
                Failure::Refused(refusal) if !refusal.elsewhere => {
                    return Err(RingError::Refused {
                        operation,
                        by: *node,
                        reason: refusal.reason,
                        outcome: outcome(refusal.is_unknown),
                        is_retryable: refusal.is_retryable,
                    });
                }
                Failure::Short(short) => {
                    return Err(RingError::Quorum {
                        operation,
                        needed: short.needed as usize,
                        answered: message::shortened_all(&short.answered),
                        failed: message::shortened_all(&short.failed),
                        outcome: outcome(short.is_unknown),
                    });
                }
                Failure::NotSent(_) | Failure::Layout { .. } | Failure::Refused(_) => {
                    tally.failed.push((*node, failure));
                }
                // The replica may have versioned the write, so trying another one could apply it twice.
                Failure::Lost(_) | Failure::Message(_) => {
                    return Err(RingError::Quorum {
                        operation,
                        needed,
                        answered: Vec::new(),
                        failed: vec![named(*node, failure)],
                        outcome: Outcome::Unknown,
                    });
                }
            }
        }
        Err(tally.error(operation, needed, Outcome::NotApplied))
    }
}

fn outcome(is_unknown: bool) -> Outcome {
    if is_unknown { Outcome::Unknown } else { Outcome::NotApplied }
}

/// Checks a batch against its limits, and returns its size in bytes.
pub(super) fn check(partition: &[u8], writes: &[Write]) -> Result<usize, RingError> {
    limits::check_partition(partition)?;
    limits::at_most("operations in a batch", writes.len(), BATCH_OPS_MAX)?;
    let mut bytes = 0;
    for write in writes {
        let value = write.value.as_deref().unwrap_or_default();
        limits::check_clustering(&write.clustering)?;
        limits::check_value(value)?;
        bytes += write.clustering.len() + value.len();
    }
    // A single value may be as large as the batch limit, and its key comes on top.
    if writes.len() > 1 {
        limits::at_most("bytes in a batch", bytes, BATCH_BYTES_MAX)?;
    }
    Ok(bytes)
}
