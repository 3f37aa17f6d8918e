//! Which nodes can be reached, by what calls have shown lately.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::slow_owner::Pace;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::disk::format;
use crate::log::{OWNS, error};
use crate::peers::{Layouts, PeerError, Peers};

/// What the question whether a node owns a bucket is called, and its answer.
pub(crate) const OWNER_QUESTION: &str = "question for an owner";
/// How long a node may take to say whether it owns a bucket: one that is slower is as good as none.
const PROBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a failed call speaks against a node.
const SHUNNED: Duration = Duration::from_secs(1);

/// Calls of other nodes, and what they show of these. A preference, never a promise.
pub(crate) struct PeerHealth {
    pub(super) me: NodeId,
    pub(super) peers: Arc<dyn Peers>,
    pub(super) layouts: Arc<dyn Layouts>,
    /// When the last call of a node failed, if none was answered since.
    failed: Mutex<BTreeMap<NodeId, Instant>>,
    pub(crate) pace: Pace,
}

impl PeerHealth {
    /// What the node `me` knows of others, at first nothing. `is_pace_judged` says whether one that answers
    /// late can become [slow](Self::is_slow).
    pub(crate) fn new(
        me: NodeId,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        is_pace_judged: bool,
    ) -> Self {
        Self { me, peers, layouts, failed: Mutex::default(), pace: Pace::new(is_pace_judged) }
    }

    fn failures(&self) -> MutexGuard<'_, BTreeMap<NodeId, Instant>> {
        self.failed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A call was answered.
    pub(crate) fn answered(&self, node: NodeId) {
        self.failures().remove(&node);
    }

    /// A call was not.
    pub(crate) fn failed(&self, node: NodeId) {
        self.failures().insert(node, Instant::now());
    }

    /// Whether gossip takes another node for up.
    pub(crate) fn is_up(&self, node: NodeId) -> bool {
        self.peers.is_up(node)
    }

    /// See [`Peers::protocol`].
    pub(crate) fn protocol(&self, node: NodeId) -> Option<u16> {
        self.peers.protocol(node)
    }

    /// Whether another node is up by gossip, and has answered since the last call that failed, however long ago that was.
    pub(crate) fn is_responsive(&self, node: NodeId) -> bool {
        self.peers.is_up(node) && !self.failures().contains_key(&node)
    }

    /// Whether another node seems to be there, by gossip and by what calls have shown.
    pub(crate) fn seems_up(&self, node: NodeId) -> bool {
        let is_shunned =
            || self.failures().get(&node).is_some_and(|failed| failed.elapsed() < SHUNNED);
        self.peers.is_up(node) && !is_shunned()
    }

    /// Runs a request at `to`, and takes note of whether it was answered.
    pub(crate) async fn call(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        let answer = self.call_within(to, method, body, deadline).await;
        // A loaded node may miss a deadline.
        if answer.is_err() && !self.pace.is_loaded(to) {
            self.failed(to);
        }
        answer
    }

    /// The same for a request that takes as long as its caller lets it: if that was too short, it says nothing of the node.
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
                self.pace.note_work(to, 1, answer.len());
            }
            Err(_) if began.elapsed() < deadline => self.failed(to),
            Err(_) => {}
        }
        answer
    }

    /// The same for a request that takes its time: that it was not answered says nothing of the node.
    pub(crate) async fn call_patiently(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError> {
        self.peers.call(to, method, body, deadline).await
    }

    /// Asks `node` whether it owns a bucket.
    pub(crate) async fn ask_owner(&self, bucket: Bucket, node: NodeId) -> kvs_core::Result<bool> {
        let body = format::encode(OWNER_QUESTION, &bucket.0)?;
        match self.call(node, OWNS, body, PROBE_TIMEOUT).await {
            Ok(answer) => format::decode(OWNER_QUESTION, &answer),
            Err(error) => Err(error::elsewhere(&error.reason)),
        }
    }
}
