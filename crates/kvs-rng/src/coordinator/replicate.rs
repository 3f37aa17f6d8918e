//! Replicating a newly versioned write to the other replicas.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::StreamExt;
use kvs_core::{Key, Outcome, env};
use tokio::time::{Instant, sleep_until};

use super::calls::item_len;
use super::error::{Failure, RingError};
use super::fan_out::{Pending, Tally};
use super::{Coordinator, LAYOUT_TRIES, later};
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::Item;
use crate::transport::frame::FRAME_MAX;

/// The part of a frame that is reserved for everything but the items.
const FRAME_SLACK: usize = 64 << 10;

impl Coordinator {
    /// Returns once W replicas have `items`, or as soon as that becomes impossible. The other replicas get the items in
    /// the background, or a hint. The result has the additional versions that those W replicas had, and the layout that
    /// they used.
    ///
    /// If the bucket's replicas change, replication restarts, so a quorum never mixes responses from different layouts.
    /// This ensures that new replicas find every acknowledged write.
    pub(super) async fn replicate(
        &self,
        layout: &Arc<Layout>,
        bucket: Bucket,
        mut items: Vec<Item>,
        until: Instant,
    ) -> Result<(Vec<Item>, Arc<Layout>), RingError> {
        let mut layout = layout.clone();
        for _ in 0..=LAYOUT_TRIES {
            let from = match self.replicate_under(&layout, bucket, items.clone(), until).await {
                Err(RingError::LayoutChanged { from, .. }) => from,
                done => return done.map(|found| (found, layout)),
            };
            self.fetch_layout(from).await;
            let Some(current) = self.reread(bucket, &items).await else { break };
            (layout, items) = current;
            // A write-blocking backup didn't wait for the writes of a node that was absent.
            if layout.is_absent(self.id()) {
                break;
            }
        }
        // The write already has a version, so the outcome is unknown.
        let needed = layout.needed_to_write(bucket).most();
        Err(Tally::default().error("write", needed, Outcome::Unknown))
    }

    /// Rereads the keys of `items` under the current layout, and returns both. Returns `None` if this replica no longer
    /// has the writes.
    async fn reread(&self, bucket: Bucket, items: &[Item]) -> Option<(Arc<Layout>, Vec<Item>)> {
        let _stay = self.replica().fence().stay().await;
        let layout = self.layout().filter(|it| it.replicas(bucket).contains(&self.id()))?;
        let mut current = Vec::with_capacity(items.len());
        for Item { key, versions: minted } in items {
            let versions = self.replica().get(bucket, key).await.ok()?;
            if !versions.descends(minted) {
                return None;
            }
            current.push(Item { key: key.clone(), versions });
        }
        // The ring may have begun to ship its records since this replica stored the writes.
        let keys = Vec::from_iter(items.iter().map(|item| item.key.clone()));
        self.replica().add_dirty(bucket, keys, Some(Instant::now())).await.ok()?;
        Some((layout, current))
    }

    /// Sends the current state of `items` to `node` after the bucket has changed.
    async fn resend(&self, node: NodeId, bucket: Bucket, items: &[Item]) -> Result<(), Failure> {
        let mut tries = 0;
        while let Some((layout, current)) = self.reread(bucket, items).await {
            let since = layout.records_since(bucket);
            match self.send_since(node, bucket, since, &current).await {
                Err(Failure::Layout { mine }) if mine > since && tries < LAYOUT_TRIES => {
                    tries += 1;
                    self.fetch_layout(node).await;
                }
                sent => return sent,
            }
        }
        Err(Failure::NotSent("the bucket has moved to other nodes".to_owned()))
    }

    /// Replicates `items`, which are already in the local store. The local sync runs concurrently and counts towards W
    /// when it finishes. It isn't awaited if W other replicas are faster.
    async fn replicate_under(
        &self,
        layout: &Layout,
        bucket: Bucket,
        items: Vec<Item>,
        until: Instant,
    ) -> Result<Vec<Item>, RingError> {
        let (needed, since) = (layout.needed_to_write(bucket), layout.records_since(bucket));
        let others = layout.replicas(bucket).iter().filter(|node| **node != self.id());
        let mut tally = Tally { silent: others.copied().collect(), ..Tally::default() };
        // Slow replicas may take longer than the caller's deadline.
        let until_stored = until.max(later(self.gather_timeout()));
        let items: Arc<[Item]> = items.into();
        let mut pending: Pending<Vec<Item>> = Pending::new();
        let mut more = Vec::new();
        let (id, replica) = (self.id(), self.replica().clone());
        pending.push(Box::pin(async move {
            let synced = replica.synced().await;
            (id, synced.map(|()| Vec::new()).map_err(Failure::from))
        }));
        for node in tally.silent.iter().copied() {
            let (this, items) = (self.clone(), items.clone());
            pending.push(Box::pin(async move {
                // Send a batch as one message whenever possible, so that it is stored atomically.
                let bytes_max = FRAME_MAX - FRAME_SLACK;
                (node, this.store_at(node, bucket, since, &items, bytes_max, until_stored).await)
            }));
        }
        let mut is_late = false;
        let is_enough = loop {
            if needed.are_met(|node| tally.answered.contains(&node)) {
                break true;
            }
            let has_failed = |node| tally.failed.iter().any(|(it, _)| *it == node);
            if is_late || !needed.are_met(|node| !has_failed(node)) {
                break false;
            }
            tokio::select! {
                biased;
                Some((node, stored)) = pending.next() => {
                    tally.silent.remove(&node);
                    match stored {
                        Ok(held) => {
                            tally.answered.push(node);
                            more.extend(held);
                        }
                        Err(Failure::Layout { mine }) if mine > since => {
                            return Err(RingError::LayoutChanged { operation: "write", from: node });
                        }
                        Err(failure) => tally.failed.push((node, failure)),
                    }
                }
                () = sleep_until(until) => is_late = true,
            }
        };
        let missed = tally.failed.iter().map(|(node, _)| *node).filter(|node| *node != self.id());
        let missed = missed.collect();
        self.finish_later(bucket, items, pending, missed, tally.silent.clone());
        if is_enough {
            Ok(more)
        } else {
            Err(tally.error("write", needed.most(), Outcome::Unknown))
        }
    }

    /// Waits for the remaining replicas in the background, and stores hints for those that `missed` the write. If the
    /// background limit is reached, the `silent` ones get hints immediately.
    fn finish_later(
        &self,
        bucket: Bucket,
        items: Arc<[Item]>,
        mut pending: Pending<Vec<Item>>,
        mut missed: Vec<NodeId>,
        mut silent: BTreeSet<NodeId>,
    ) {
        if pending.is_empty() && missed.is_empty() {
            return;
        }
        let this = self.clone();
        let bytes = items.iter().map(item_len).sum::<usize>().saturating_mul(1 + pending.len());
        let permit = self.inner.in_flight.late(bytes);
        if permit.is_none() {
            pending.clear();
        }
        let finish = async move {
            let _permit = permit;
            while let Some((node, stored)) = pending.next().await {
                silent.remove(&node);
                let stored = match stored {
                    // The write must reach the bucket's current replicas.
                    Err(Failure::Layout { .. }) => this.resend(node, bucket, &items).await,
                    stored => stored.map(drop),
                };
                // This node already has the write, so it needs no hint.
                if let Err(failure) = stored
                    && node != this.id()
                {
                    tracing::debug!(%node, %bucket, %failure, "a replica missed a write");
                    missed.push(node);
                }
            }
            missed.extend(silent);
            let keys: Vec<&Key> = items.iter().map(|item| &item.key).collect();
            for node in missed {
                if let Err(error) = this.hints().add(node, bucket, &keys).await {
                    tracing::warn!(%node, %error, "failed to store a hint");
                }
            }
        };
        env::spawn(finish);
    }
}
