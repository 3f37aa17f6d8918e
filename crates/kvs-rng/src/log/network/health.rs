//! Tracks which peers are reachable, from the results of recent calls.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::slow_owner::LatencyTracker;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::disk::format;
use crate::log::{OWNS, error};
use crate::peers::{Layouts, PeerError, Peers};
use crate::rare_cell::RareCell;
use crate::scheduling::SchedulingDelay;

/// The name of the ownership probe and its reply in decoding errors.
pub(crate) const OWNER_QUESTION: &str = "ownership probe";
/// The timeout of an ownership probe. An owner that is slower counts as absent.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a node is avoided after a failed call.
const BACKOFF: Duration = Duration::from_secs(1);

/// Makes calls to peers and records their results. These are only routing hints.
pub(crate) struct PeerHealth {
    pub(super) me: NodeId,
    peers: Arc<dyn Peers>,
    pub(super) layouts: Arc<dyn Layouts>,
    /// The time of each node's last failed call, unless a later call succeeded.
    failed: RareCell<BTreeMap<NodeId, Instant>>,
    pub(crate) latency: LatencyTracker,
    pub(crate) delay: SchedulingDelay,
}

impl PeerHealth {
    /// Creates the tracker for the node `me`. If `detects_slow_owners` is false, no node ever counts as
    /// [slow](Self::is_slow).
    pub(crate) fn new(
        me: NodeId,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        detects_slow_owners: bool,
    ) -> Self {
        Self {
            me,
            delay: peers.scheduling_delay(),
            peers,
            layouts,
            failed: RareCell::default(),
            latency: LatencyTracker::new(detects_slow_owners),
        }
    }

    /// Records a successful call.
    pub(crate) fn answered(&self, node: NodeId) {
        if let Some(mut failed) = self.failed.lock_if_set() {
            failed.remove(&node);
        }
    }

    /// Records a failed call.
    pub(crate) fn failed(&self, node: NodeId) {
        self.failed.lock().insert(node, Instant::now());
    }

    /// Returns whether gossip reports the node as up.
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.peers.is_up(node)
    }

    /// Returns whether gossip reports the node as up, and its last call succeeded, however long ago that was.
    pub(crate) fn is_responsive(&self, node: NodeId) -> bool {
        self.peers.is_up(node) && self.failed_at(node).is_none()
    }

    /// Returns whether gossip reports the node as up, and no call has failed recently.
    pub(crate) fn seems_up(&self, node: NodeId) -> bool {
        self.peers.is_up(node) && self.failed_at(node).is_none_or(|at| at.elapsed() >= BACKOFF)
    }

    fn failed_at(&self, node: NodeId) -> Option<Instant> {
        self.failed.lock_if_set()?.get(&node).copied()
    }

    /// Calls `to`, and records the result. The `deadline` is that of an idle machine.
    pub(crate) async fn call(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        let answer = self.call_within(to, method, body, self.delay.stretch(deadline)).await;
        // A loaded node may miss a deadline.
        if answer.is_err() && !self.latency.is_loaded(to) {
            self.failed(to);
        }
        answer
    }

    /// Like [`call`](Self::call), for a deadline that a client chose. It isn't stretched, and a timeout doesn't count
    /// against the node.
    pub(crate) async fn call_within(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        let began = Instant::now();
        let answer = self.peers.call(to, method, body, deadline).await;
        match &answer {
            Ok(answer) => {
                self.answered(to);
                self.latency.note_work(to, 1, answer.len());
            }
            Err(_) if began.elapsed() < deadline => self.failed(to),
            Err(_) => {}
        }
        answer
    }

    /// Like [`call`](Self::call), without recording the result. For requests that may be slow.
    pub(crate) async fn call_untracked(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        self.peers.call(to, method, body, self.delay.stretch(deadline)).await
    }

    /// Asks `node` whether it owns a bucket.
    pub(crate) async fn ask_owner(&self, bucket: Bucket, node: NodeId) -> kvs_core::Result<bool> {
        let body = format::encode(OWNER_QUESTION, &bucket.0)?;
        match self.call(node, OWNS, body, PROBE_TIMEOUT).await {
            Ok(answer) => format::decode(OWNER_QUESTION, &answer),
            Err(error) => Err(error::unavailable(&error.reason)),
        }
    }
}
