//! Replica errors.

use kvs_core::limits::LimitError;
use kvs_core::{DbaError, Outcome};
use thiserror::Error;

use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::version::ClockAhead;

/// A replica operation failed. [`outcome`](Self::outcome) says whether anything may have changed, and
/// [`is_retryable`](Self::is_retryable) whether the same call may succeed later.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ReplicaError {
    /// A key, value, batch or a key's siblings exceeded a limit. Not applied; not retryable.
    #[error("{0}; nothing was written")]
    Limit(#[from] LimitError),

    /// This node's hybrid clock is too far ahead of its system clock. Not applied; retryable once the system clock is
    /// corrected or has caught up.
    #[error("{0}; nothing was written")]
    ClockAhead(#[from] ClockAhead),

    /// The data directory is a stale copy: peers have later writes by this node. The node would reuse dots if it
    /// assigned versions, and its reads may miss acknowledged writes. Not applied; not retryable. Delete the directory
    /// and join as a new node.
    #[error(
        "node {node}'s data directory is a stale copy: peers have later writes by this node; nothing was \
         done. Delete the directory and let the node join again"
    )]
    OldFolder {
        /// This node.
        node: NodeId,
    },

    /// The node started uncleanly or on a new disk, and hasn't recovered the bucket yet. Not applied; retryable, and
    /// other replicas may succeed immediately.
    #[error(
        "bucket {bucket} is still recovering from a power loss or a lost disk on this node; nothing was done"
    )]
    Recovering {
        /// The bucket.
        bucket: Bucket,
    },

    /// The bucket is moving to this node, which hasn't pulled it yet. Not applied; retryable, and other replicas can
    /// coordinate the write immediately.
    #[error("bucket {bucket} is still being streamed to this node; nothing was done")]
    Joining {
        /// The bucket.
        bucket: Bucket,
    },

    /// Writes are paused during a layout change. Not applied; retryable shortly.
    #[error("writes are briefly paused while a node joins; nothing was done")]
    Held,

    /// The replica is closed. Not applied; not retryable on this handle.
    #[error("the replica is closed; nothing was done")]
    Closed,

    /// The store failed to persist the metadata that must precede a write. Not applied; retryable if the store's error
    /// is.
    #[error("the write was not started: {0}")]
    NotBegun(#[source] DbaError),

    /// The store failed; its error says whether anything may have changed.
    #[error(transparent)]
    Store(#[from] DbaError),
}

impl ReplicaError {
    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Store(error) => error.outcome(),
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether the call was not applied for a reason local to this node, such as its disk, clock or recovery
    /// state.
    pub fn is_of_this_node(&self) -> bool {
        match self {
            Self::Limit(_) | Self::Held => false,
            Self::Store(error) => error.outcome() == Outcome::NotApplied,
            _ => true,
        }
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::ClockAhead(_) | Self::Recovering { .. } | Self::Joining { .. } | Self::Held => {
                true
            }
            Self::NotBegun(error) | Self::Store(error) => error.is_retryable(),
            _ => false,
        }
    }
}
