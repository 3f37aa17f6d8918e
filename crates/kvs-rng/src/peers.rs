//! Traits for calling other nodes and for reading the layout.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kvs_core::entity::capability::Usage;
use kvs_core::{Database, DbaError};
use thiserror::Error;

use crate::identity::NodeId;
use crate::layout::Layout;
use crate::scheduling::SchedulingDelay;

/// RPC to the other nodes.
#[async_trait]
pub trait Peers: Send + Sync + 'static {
    /// Calls `method` on the node `to`, and returns its reply. Takes no longer than `deadline`.
    async fn call(
        &self,
        to: NodeId,
        method: u16,
        body: Vec<u8>,
        deadline: Duration,
    ) -> Result<Vec<u8>, PeerError>;

    /// Returns whether `node` appears to be up. This is only a routing hint.
    fn is_up(&self, node: NodeId) -> bool;

    /// Returns this node's scheduling delay, which stretches the timeouts of its callers.
    #[doc(hidden)]
    fn scheduling_delay(&self) -> SchedulingDelay {
        SchedulingDelay::default()
    }
}

/// A request got no reply.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
#[error("{reason}")]
pub struct PeerError {
    /// Whether the request may have been executed. If not, it is safe to retry on any node.
    pub sent: bool,
    /// A description of the failure.
    pub reason: String,
}

/// A node's source of layouts.
#[async_trait]
pub trait Layouts: Send + Sync + 'static {
    /// Returns the current layout, or `None` before the node has joined a ring.
    fn current(&self) -> Option<Arc<Layout>>;

    /// Returns whether there is a layout that [is served](Layout::is_served).
    fn is_served(&self) -> bool {
        self.current().is_some_and(|layout| layout.is_served())
    }

    /// Returns whether the [state](crate::layout::DatabaseStates) of `database` allows all reads and commands.
    fn is_open(&self, database: Database) -> bool {
        self.current().is_none_or(|it| it.restricted() & (1 << database.number()) == 0)
    }

    /// Fetches the layout from `from`, which has reported a newer one. On return, [`current`] is newer unless the fetch
    /// failed, or the layout could not be applied in time. Cancel-safe.
    ///
    /// [`current`]: Self::current
    async fn fetch_newer(&self, from: NodeId);
}

impl dyn Layouts {
    /// Calls [`Layout::admit`] on the current layout. A read in an open database doesn't need the layout.
    pub(crate) fn admit(
        &self,
        name: &[u8],
        usage: Usage,
        job: Option<u64>,
    ) -> Result<(), DbaError> {
        if usage != Usage::Write && self.is_open(Database::of(name)) {
            return Ok(());
        }
        self.current().map_or(Ok(()), |layout| layout.admit(name, usage, job))
    }
}
