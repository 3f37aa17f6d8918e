//! Sends the requests of log shipping to members and to owners.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::{Batch, DbaError, Outcome, Result};
use kvs_macros::boxed;
use serde::de::DeserializeOwned;
use tokio::time::{Instant, sleep};

use super::entries::{Applied, Step};
use super::message::{Refusal, Request, SHIP, WHAT};
use super::round::RoundError;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::disk::format;
use crate::log::disk::writes::Writes;
use crate::log::{Logs, Owners, error};

/// The timeouts of a small request, and of one that transfers entries.
const TIMEOUT: Duration = Duration::from_secs(1);
const BULK_TIMEOUT: Duration = Duration::from_secs(4);
/// How long a request to an owner is retried, which outlasts a failover.
const RETRY_MAX: Duration = Duration::from_secs(10);
pub(super) const PAUSE: Duration = Duration::from_millis(50);

#[doc(hidden)]
impl Logs {
    /// Returns whether the ring ships its logs.
    pub fn is_shipping(&self) -> bool {
        self.driver.stamps.is_on()
    }

    /// Returns the buckets of which this node has dropped entries that the backup lacks.
    pub fn dropped_buckets(&self) -> Vec<Bucket> {
        let logs = self.driver.buckets.all().into_iter();
        logs.filter(|log| log.lock().retained.has_dropped_unshipped()).map(|log| log.id).collect()
    }

    /// Adds a copy of `writes` to the log of the bucket of `partition`, so that the backup gets them. `restore` is the restore
    /// that they belong to.
    ///
    /// A client may send the related commands to other nodes, so stamps are exchanged with all members. Writes that reclaim space
    /// are then stamped after the commands before them, and puts no later than the commands that follow.
    #[boxed]
    pub async fn ship_records(
        &self,
        partition: &[u8],
        writes: &Batch,
        restore: Option<u64>,
    ) -> Result<()> {
        let bucket = self.bucket_of(partition).unwrap_or_default();
        let request = Request::Append { restore, copy: Writes::of_records(partition, writes)? };
        if writes.makes_room() {
            self.driver.participation.clock.pass(Instant::now() + RETRY_MAX).await?;
            self.exchange_stamps().await;
            self.driver.stamps.observe(self.driver.stamps.next() + 1);
        }
        self.call_owner::<()>(bucket, &request).await?;
        if writes.ops().iter().any(|op| op.value().is_some()) {
            self.exchange_stamps().await;
        }
        Ok(())
    }

    /// Has the dirty records copied into the logs, and waits for that for at most a second.
    ///
    /// Returns a time such that each write to a record that was acknowledged before it has a committed copy, which the next round
    /// of this node includes. That is the start of this call, unless the copies lag. Returns `None` if too few replicas can tell, or
    /// if the ring ships no records.
    ///
    /// # Errors
    /// [`RoundError::Gap`] if too many replicas of a bucket have given up dirty keys of the current chain.
    #[boxed]
    pub async fn copy_records(&self) -> Result<Option<u64>, RoundError> {
        let clock = &self.driver.env.clock;
        let began_ms = clock.is_confirmed().then(|| clock.now_ms());
        let lag_ms = self.record_lag_ms().await?;
        Ok(began_ms.zip(lag_ms).map(|(began_ms, lag_ms)| began_ms.saturating_sub(lag_ms)))
    }

    /// Waits until the writes to records that are acknowledged now have copies, or until about `limit` has passed. Returns
    /// `false` if some copies may be missing.
    #[boxed]
    pub async fn await_record_copies(&self, limit: Duration) -> bool {
        let began = Instant::now();
        while self.driver.layouts.current().is_some_and(|it| it.record_chain().is_some()) {
            let waited = began.elapsed();
            let Ok(lag_ms) = self.record_lag_ms().await else { return false };
            if lag_ms.is_some_and(|it| Duration::from_millis(it) <= waited) {
                return true;
            }
            if began.elapsed() >= limit {
                return false;
            }
            sleep(PAUSE).await;
        }
        true
    }

    /// Applies `step` to a bucket of a standby, unless the bucket has reached its position. Returns the bucket's position.
    #[boxed]
    pub async fn apply_shipped(&self, writer: u64, bucket: Bucket, step: Step) -> Result<Applied> {
        self.call_owner(bucket, &Request::Apply { writer, bucket, step }).await
    }

    /// Returns writes that would store the intents and decisions that a bucket of a standby has. The intents lack their entities.
    #[boxed]
    pub async fn open_transactions(&self, writer: u64, bucket: Bucket) -> Result<Vec<Writes>> {
        self.call_owner(bucket, &Request::OpenTransactions { writer, bucket }).await
    }

    /// Waits until the backup has all entries that are committed now, or shipping is switched off.
    pub(crate) async fn until_shipped(&self) {
        // A wrong clock must not advance the stamps.
        while self.is_shipping() && !self.driver.env.clock.is_confirmed() {
            sleep(TIMEOUT).await;
        }
        let Some(now_ms) = self.driver.stamp() else { return };
        while self.is_shipping() && self.driver.shipped_ms.load(Ordering::Relaxed) <= now_ms {
            sleep(TIMEOUT).await;
        }
    }

    async fn exchange_stamps(&self) {
        let mut members = self.live_members();
        members.retain(|node| *node != self.driver.id && self.driver.peers.is_responsive(*node));
        self.call_all::<()>(&members, &Request::Stamp).await;
    }

    /// Returns the members that gossip reports as up.
    pub(super) fn live_members(&self) -> Vec<NodeId> {
        let Some(layout) = self.driver.layouts.current() else { return Vec::new() };
        layout
            .members()
            .keys()
            .copied()
            .filter(|it| *it == self.driver.id || self.is_up(*it))
            .collect()
    }

    /// Returns the replies of those `nodes` that have sent one.
    pub(super) async fn call_all<T: DeserializeOwned>(
        &self,
        nodes: &[NodeId],
        request: &Request,
    ) -> BTreeMap<NodeId, T> {
        let replies = join_all(nodes.iter().map(|node| self.call_node(*node, request))).await;
        nodes.iter().zip(replies).filter_map(|(node, reply)| Some((*node, reply.ok()?))).collect()
    }

    /// Sends a request to a member, which may be this node.
    pub(super) async fn call_node<T: DeserializeOwned>(
        &self,
        to: NodeId,
        request: &Request,
    ) -> Result<T> {
        format::decode(WHAT, self.driver.stamps.receive(&self.send(to, request).await?))
    }

    #[boxed]
    async fn send(&self, to: NodeId, request: &Request) -> Result<Vec<u8>> {
        if to == self.driver.id {
            return self.driver.participation.unless_stalled(self.serve(request)).await;
        }
        let (body, method) =
            (self.driver.stamps.attach(format::encode(WHAT, request)?), request.method());
        let timeout = if method == SHIP { TIMEOUT } else { BULK_TIMEOUT };
        let reply = self.driver.peers.call_untracked(to, method, body, timeout).await;
        reply.map_err(|failure| error::unavailable(&failure.reason))
    }

    /// Sends a request that is safe to repeat to the owner of `bucket`.
    async fn call_owner<T: DeserializeOwned>(
        &self,
        bucket: Bucket,
        request: &Request,
    ) -> Result<T> {
        let (driver, until) = (&self.driver, Instant::now() + self.driver.stretch(RETRY_MAX));
        loop {
            let to = driver.likely_owner(bucket).unwrap_or(driver.id);
            let Refusal { reason, is_retryable, owner } = match self.call_node(to, request).await {
                Ok(Ok(reply)) => return Ok(reply),
                Ok(Err(refusal)) => refusal,
                Err(error) => {
                    driver.peers.failed(to);
                    Refusal { reason: error.to_string(), is_retryable: true, owner: None }
                }
            };
            if !is_retryable || Instant::now() >= until {
                return Err(DbaError::Ring {
                    operation: "log shipping",
                    reason,
                    outcome: Outcome::Unknown,
                    is_retryable,
                });
            }
            driver.ownership.cache.note(bucket, owner);
            sleep(PAUSE).await;
        }
    }
}
