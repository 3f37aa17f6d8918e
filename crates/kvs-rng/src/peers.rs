//! What the parts of a node that talk to others are given: the other nodes, and the layouts.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use thiserror::Error;

use crate::identity::NodeId;
use crate::layout::Layout;

/// The other nodes.
#[async_trait]
pub trait Peers: Send + Sync + 'static {
    /// Runs a request at `to`, by the part of that node which knows `method`, and gives its answer. Takes no
    /// longer than `deadline`.
    async fn call(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError>;

    /// Whether `node` seems to be up: a preference, never a promise.
    fn is_up(&self, node: NodeId) -> bool;

    /// Returns the protocol version negotiated on the latest connection to `node`, or `None` if there was none.
    fn protocol(&self, _node: NodeId) -> Option<u16> {
        None
    }
}

/// A request got no answer.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{reason}")]
pub struct PeerError {
    /// Whether it may have been executed. If not it is safe to send it again, also elsewhere.
    pub sent: bool,
    /// What happened.
    pub reason: String,
}

/// The layouts that a node knows of.
#[async_trait]
pub trait Layouts: Send + Sync + 'static {
    /// The newest layout here; `None` before the node is part of a ring.
    fn current(&self) -> Option<Arc<Layout>>;

    /// Asks `from`, which has shown a newer layout, for it. When it returns, [`current`] is newer, or
    /// it could not be had.
    ///
    /// [`current`]: Self::current
    async fn fetch_newer(&self, from: NodeId);
}
