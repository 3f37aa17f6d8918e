//! Consensus errors.

use std::sync::Arc;

use kvs_core::Outcome;
use openraft::errors::Fatal;
use thiserror::Error;

use super::config::Types;
use crate::identity::NodeId;
use crate::layout::Layout;

/// This node's Raft instance can't start or has stopped.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ConsensusError {
    /// The configuration is invalid. Nothing was started.
    #[error("invalid consensus configuration: {0}")]
    Config(String),
    /// The store failed or is corrupt, or Raft was shut down. Not retryable until the node restarts.
    #[error("layout consensus has stopped on this node: {0}")]
    Stopped(String),
}

impl ConsensusError {
    pub(crate) fn stopped(error: impl ToString) -> Self {
        Self::Stopped(error.to_string())
    }
}

impl From<Fatal<Types>> for ConsensusError {
    fn from(error: Fatal<Types>) -> Self {
        Self::stopped(error)
    }
}

/// A cluster could not be bootstrapped.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FoundError {
    /// This node already belongs to a cluster. Nothing changed; not retryable.
    #[error("this node already belongs to a cluster; no cluster was created")]
    Exists,
    /// This node is not the layout's only member. Nothing changed; not retryable.
    #[error("a cluster's first layout must have the bootstrapping node {node} as its only member")]
    Members {
        /// This node.
        node: NodeId,
    },
    /// Raft failed during the bootstrap. Another attempt resumes where this one stopped.
    #[error(transparent)]
    Consensus(#[from] ConsensusError),
}

/// A layout change failed, or its outcome is unknown.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ProposeError {
    /// The change is invalid for the current layout, or admission rejected it. Not applied; not retryable on the same
    /// layout.
    #[error("the change was rejected: {reason}")]
    Refused {
        /// The reason.
        reason: String,
        /// The layout that the change was checked against, if any.
        layout: Option<Arc<Layout>>,
    },
    /// No leader is elected or reachable. Not applied; retryable.
    #[error("timed out waiting for a layout leader; nothing changed")]
    NoLeader,
    /// The leader can't reach a majority of the voters. Not applied; retryable once they are back.
    #[error("a majority of the layout's voters is unreachable; nothing changed")]
    NoMajority,
    /// Too many changes are in progress. Not applied; retryable.
    #[error("too many layout changes are in progress; nothing changed")]
    Busy,
    /// The change can't be admitted yet. Not applied; retryable.
    #[error("nothing changed yet: {0}")]
    NotNow(String),
    /// The change was in flight when it timed out or the leader failed. It may have been applied, or may still be, so
    /// check the layout before retrying.
    #[error("the change may have been applied, or may still be: {0}")]
    Unknown(String),
    /// No seed was reachable or responded. Not applied; retryable.
    #[error("no cluster member could be reached; nothing changed: {0}")]
    Unreachable(String),
    /// This node's Raft instance has stopped. Not applied; not retryable until the node restarts.
    #[error("nothing changed: {0}")]
    Stopped(String),
}

impl ProposeError {
    /// Returns whether the change may have been applied.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Unknown(_) => Outcome::Unknown,
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::NoLeader | Self::NoMajority | Self::Busy | Self::NotNow(_) | Self::Unreachable(_)
        )
    }
}

/// A node's layout could not be fetched. Nothing changed; retryable.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum FetchError {
    /// The node was unreachable or rejected the request.
    #[error("{0}")]
    Call(String),
    /// The node hasn't joined a cluster yet.
    #[error("the node has no layout yet")]
    None,
}
