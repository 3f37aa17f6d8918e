//! Quorum reads and writes, and the ring as a store.
//!
//! A [`Coordinator`] executes one node's client requests. Any node accepts any request, and finds the N replicas of the
//! partition's bucket in the layout.
//!
//! # A write
//! One of the N replicas, the *coordinating replica*, assigns the write a version and stores it on top of its own
//! state. Function names call this *minting*. This node takes that role if it is a replica and isn't about to hand the
//! bucket over. Otherwise it forwards the write. It tries the next replica only if the previous one definitely didn't
//! start the write. The coordinating replica sends the key's new state to the others, and acknowledges once W replicas
//! have it, including itself. The rest receive it in the background, and unreachable ones get a [hint](crate::hints).
//!
//! ```text
//!  client ──▶ node ── Write ──▶ replica ── Store ──▶ replica     W = 2: acknowledged here
//!                                       └─ Store ──▶ replica     in the background
//! ```
//!
//! The outcome is one of *acknowledged*, *not applied* (no version was assigned), and *unknown* (a version was
//! assigned, but fewer than W replicas confirmed it). A write with an unknown outcome may appear later, in full. Before
//! assigning a version, the node checks that W replicas appear to be up. A batch is versioned at once and sent as one
//! message, so it is atomic on each replica. The exception is a batch whose siblings don't fit in one frame, which is
//! sent in pieces.
//!
//! # A read
//! The coordinator queries R replicas, nearest first, and all others as soon as one fails or is slow. The result is the
//! merge of the first R responses. With R + W > N, they include every acknowledged write. Stale replicas are repaired
//! in the background. During a write, or after one with an unknown outcome, one read may see the write and the next may
//! not, until it is repaired.
//!
//! # Sequential writes
//! A write without a causal token supersedes the versions on its coordinating replica. That replica may have missed an
//! earlier acknowledged write. The two would then be siblings, and clocks would pick the winner. To prevent this, each
//! replica that stores a write responds with any additional versions that it has. Since W > N/2, one of any W replicas
//! has the earlier write. The coordinating replica then re-versions its write to supersede it, before acknowledging.
//!
//! # Layout changes
//!
//! Each request carries the layout version in which its bucket last changed (`Layout::records_since`). A replica with a
//! different version rejects the request. The side with the older layout fetches the newer one, and the coordinator
//! retries up to three times.
//!
//! Data that was read from a bucket before a change of its replicas, or before a garbage collection, must never be
//! stored in that bucket afterwards. It could bring a deleted record back. Code that sends versions to a replica must
//! therefore pass the `records_since` from the time when it read them, or read them again.

mod anti_entropy;
mod bucket_store;
mod calls;
mod dirty_batch;
mod dirty_keys;
mod error;
mod fan_out;
mod gc;
mod hinted_handoff;
mod keys;
mod limits;
mod merge;
pub mod message;
mod prepared_write;
mod pull;
mod read;
mod read_repair;
mod records;
mod recovery;
mod replicate;
mod ring;
mod scan;
mod serve;
mod state;
mod streaming;
mod telemetry;
#[cfg(test)]
mod tests;
mod write;

use std::sync::Arc;
use std::time::Duration;

use kvs_core::CallOptions;
use kvs_core::env::Env;
use kvs_macros::SendSync;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;

use crate::hints::Hints;
use crate::identity::NodeId;
use crate::layout::Layout;
use crate::replica::Replica;
use crate::scheduling::SchedulingDelay;
use crate::throttle::Throttle;
use limits::InFlight;
use streaming::Received;
use telemetry::Meters;

pub use crate::peers::{Layouts, PeerError, Peers};
pub use crate::throttle::TRANSFER_RATE;
pub use error::RingError;
pub(crate) use gc::expired_by;
pub use hinted_handoff::ReplayError;
pub use message::MessageError;
pub use prepared_write::PreparedWrite;
pub use ring::Ring;
pub use serve::HandleError;
pub use state::RingState;

/// How long a coordinator waits for replicas if the call has no deadline.
pub const GATHER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a read waits for the first replicas before it also queries the others.
pub const HEDGE_DELAY: Duration = Duration::from_millis(20);
/// How often a call is retried after a layout change.
const LAYOUT_TRIES: usize = 3;
/// Why a replica refuses requests.
const STALLED: &str = "the node's disk has stalled";
/// The timeout for fetching a newer layout.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);

/// Serves a node's clients and the requests of other coordinators. Clones share state.
#[derive(Clone, SendSync)]
pub struct Coordinator {
    inner: Arc<Inner>,
}

struct Inner {
    id: NodeId,
    replica: Replica,
    peers: Arc<dyn Peers>,
    layouts: Arc<dyn Layouts>,
    hints: Hints,
    env: Env,
    gather_timeout: Duration,
    delay: SchedulingDelay,
    in_flight: InFlight,
    meters: Meters,
    throttle: Throttle,
    /// Wakes the hint replay.
    seen_up: Notify,
    /// Wakes the task that streams incoming buckets.
    layout_changed: Notify,
    received: Mutex<Received>,
    /// Limits how many incoming buckets are stored concurrently.
    copying: Semaphore,
}

impl Coordinator {
    /// Creates the coordinator of node `id` with its local `replica`. [`GATHER_TIMEOUT`] suits most networks.
    pub fn new(
        id: NodeId,
        replica: Replica,
        peers: Arc<dyn Peers>,
        layouts: Arc<dyn Layouts>,
        hints: Hints,
        env: Env,
        gather_timeout: Duration,
    ) -> Self {
        let inner = Inner {
            id,
            replica,
            delay: peers.scheduling_delay(),
            peers,
            layouts,
            hints,
            env,
            gather_timeout,
            in_flight: InFlight::default(),
            meters: Meters::default(),
            throttle: Throttle::default(),
            seen_up: Notify::new(),
            layout_changed: Notify::new(),
            received: Mutex::default(),
            copying: Semaphore::new(pull::STORED_AT_ONCE),
        };
        Self { inner: Arc::new(inner) }
    }

    /// Limits rebalancing and anti-entropy to `bytes` per second, or removes the limit if it is 0. Recovery after data
    /// loss is never limited.
    pub fn limit_transfers(&self, bytes: u64) {
        self.inner.throttle.set(bytes);
    }

    /// Returns this node's id.
    pub fn id(&self) -> NodeId {
        self.inner.id
    }

    /// Returns the local replica.
    pub fn replica(&self) -> &Replica {
        &self.inner.replica
    }

    /// Returns the hints that this node keeps for others.
    pub fn hints(&self) -> &Hints {
        &self.inner.hints
    }

    /// Returns the current layout, or `None` before the node has joined a ring.
    pub fn layout(&self) -> Option<Arc<Layout>> {
        self.inner.layouts.current()
    }

    /// Waits for this node's client writes in flight to finish.
    pub(crate) async fn writes_ended(&self) {
        self.inner.in_flight.no_writes().await;
    }

    /// Returns the layout if the ring serves, or an error that names `operation`.
    fn layout_for(&self, operation: &'static str) -> Result<Arc<Layout>, RingError> {
        let layout = self.layout().ok_or(RingError::NoLayout { operation })?;
        layout.check_served(operation).map_err(RingError::Request)?;
        Ok(layout)
    }

    /// Fetches the layout of `from`, with a short timeout. Does nothing if `from` is this node.
    async fn fetch_layout(&self, from: NodeId) {
        if from == self.id() {
            return;
        }
        let fetch = self.inner.layouts.fetch_newer(from);
        if tokio::time::timeout(FETCH_TIMEOUT, fetch).await.is_err() {
            tracing::debug!(%from, "timed out fetching a newer layout");
        }
    }

    /// Returns the default timeout of a call, which is longer on a busy machine.
    fn gather_timeout(&self) -> Duration {
        self.inner.delay.stretch(self.inner.gather_timeout)
    }

    /// Returns the deadline of a call that starts now.
    fn until(&self, operation: &'static str, options: &CallOptions) -> Result<Instant, RingError> {
        let wait = options.deadline.unwrap_or_else(|| self.gather_timeout());
        if wait.is_zero() {
            return Err(RingError::Deadline { operation });
        }
        Ok(later(wait))
    }

    /// Returns whether a node appears to be up. This node always does.
    fn is_up(&self, node: NodeId) -> bool {
        node == self.id() || self.inner.peers.is_up(node)
    }

    /// Sorts `nodes` by preference: this node, then live ones, then the rest. The sort is stable. This node comes last
    /// while its disk hangs.
    fn preferred(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        let mut nodes = nodes.to_vec();
        let is_stalled = self.replica().is_stalled();
        nodes.sort_by_key(|node| ((*node == self.id()) == is_stalled, !self.is_up(*node)));
        nodes
    }
}

/// Returns the instant `wait` from now, capped at a year.
fn later(wait: Duration) -> Instant {
    const YEAR: Duration = Duration::from_secs(365 * 24 * 3600);
    Instant::now() + wait.min(YEAR)
}
