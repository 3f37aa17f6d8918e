//! Coordinator errors.

use std::sync::Arc;

use kvs_core::limits::LimitError;
use kvs_core::{DbaError, Outcome};
use thiserror::Error;

use super::message::{self, MessageError, Refusal, Response, Short};
use crate::identity::NodeId;
use crate::layout::Saver;
use crate::peers::PeerError;
use crate::replica::ReplicaError;

/// A call on the ring failed.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum RingError {
    /// A key, value, batch or page exceeded a limit. Not applied; not retryable.
    #[error(transparent)]
    Limit(#[from] LimitError),

    /// The request was refused, for example because its token belongs to another key. Not applied.
    #[error(transparent)]
    Request(DbaError),

    /// The deadline passed before the work began. Not applied; retryable.
    #[error("{operation}: the deadline passed before the work began; nothing was done")]
    Deadline {
        /// The operation.
        operation: &'static str,
    },

    /// This node hasn't joined a ring yet. Not applied; retryable.
    #[error("{operation}: this node has no layout yet; nothing was done")]
    NoLayout {
        /// The operation.
        operation: &'static str,
    },

    /// The layout changed during the call. Not applied; retryable.
    #[error("{operation}: {from} has a newer layout; nothing was done")]
    LayoutChanged {
        /// The operation.
        operation: &'static str,
        /// The node with the newer layout.
        from: NodeId,
    },

    /// A backup is blocking writes. Not applied; retryable after the backup.
    #[error("{saver}: try again when the backup has finished")]
    Saved {
        /// The operation.
        operation: &'static str,
        /// The backup.
        saver: Arc<Saver>,
    },

    /// This node has too many calls in flight. Not applied; retryable.
    #[error("{operation}: this node has too many requests in flight; nothing was done")]
    Busy {
        /// The operation.
        operation: &'static str,
    },

    /// Too few replicas responded. Retryable.
    #[error(
        "{operation}: {needed} replicas had to answer; answered: {answered:?}; failed: {failed:?}; \
         outcome: {outcome:?}"
    )]
    Quorum {
        /// The operation.
        operation: &'static str,
        /// The number of replicas required.
        needed: usize,
        /// The replicas that responded.
        answered: Vec<String>,
        /// The replicas that failed, with the reasons.
        failed: Vec<String>,
        /// Whether anything may have changed.
        outcome: Outcome,
    },

    /// The local replica failed.
    #[error(transparent)]
    Replica(#[from] ReplicaError),

    /// The coordinating replica rejected the request.
    #[error("{operation}: {by} refused: {reason}")]
    Refused {
        /// The operation.
        operation: &'static str,
        /// The replica.
        by: NodeId,
        /// The reason.
        reason: String,
        /// Whether anything may have changed.
        outcome: Outcome,
        /// Whether the same call may succeed later.
        is_retryable: bool,
    },

    /// A message could not be encoded. Not applied; not retryable.
    #[error(transparent)]
    Message(#[from] MessageError),
}

impl RingError {
    /// Returns whether anything may have changed.
    pub fn outcome(&self) -> Outcome {
        match self {
            Self::Quorum { outcome, .. } | Self::Refused { outcome, .. } => *outcome,
            Self::Replica(error) => error.outcome(),
            Self::Request(error) => error.outcome(),
            _ => Outcome::NotApplied,
        }
    }

    /// Returns whether the same call may succeed later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::Limit(_) | Self::Message(_) => false,
            Self::Request(error) => error.is_retryable(),
            Self::Replica(error) => error.is_retryable(),
            Self::Refused { is_retryable, .. } => *is_retryable,
            _ => true,
        }
    }

    /// Converts the error into a response for another node.
    pub(super) fn to_response<T>(&self) -> Response<T> {
        let is_unknown = self.outcome() == Outcome::Unknown;
        match self {
            Self::Quorum { needed, answered, failed, .. } => Response::Short(Short {
                needed: u32::try_from(*needed).unwrap_or(u32::MAX),
                answered: answered.clone(),
                failed: failed.clone(),
                is_unknown,
            }),
            other => Response::Refused(Refusal {
                is_unknown,
                is_retryable: other.is_retryable(),
                elsewhere: other.is_elsewhere(),
                reason: other.to_string(),
            }),
        }
    }

    /// Returns whether the problem is local to this node, so that another replica may succeed.
    pub(super) fn is_elsewhere(&self) -> bool {
        match self {
            Self::Busy { .. } | Self::NoLayout { .. } => true,
            Self::Replica(error) => error.is_of_this_node(),
            _ => false,
        }
    }

    fn operation(&self) -> &'static str {
        match self {
            Self::Deadline { operation }
            | Self::NoLayout { operation }
            | Self::LayoutChanged { operation, .. }
            | Self::Saved { operation, .. }
            | Self::Busy { operation }
            | Self::Quorum { operation, .. }
            | Self::Refused { operation, .. } => operation,
            _ => "ring",
        }
    }
}

impl From<RingError> for DbaError {
    fn from(error: RingError) -> Self {
        match error {
            RingError::Limit(error) => Self::Limit(error),
            RingError::Request(error) => error,
            RingError::Replica(ReplicaError::Limit(error)) => Self::Limit(error),
            RingError::Replica(ReplicaError::Store(error)) => error,
            RingError::Deadline { operation } => Self::Deadline { operation },
            RingError::Quorum { operation, needed, answered, failed, outcome } => {
                Self::Quorum { operation, needed, answered, failed, outcome }
            }
            other => Self::Ring {
                operation: other.operation(),
                outcome: other.outcome(),
                is_retryable: other.is_retryable(),
                reason: other.to_string(),
            },
        }
    }
}

/// The failure of a request to one replica.
#[derive(Clone, Debug, Error)]
pub(super) enum Failure {
    /// Definitely not executed.
    #[error("not sent: {0}")]
    NotSent(String),
    /// Possibly executed.
    #[error("{0}")]
    Lost(String),
    /// The replica has a different layout. Not executed.
    #[error("the replica has layout version {mine}")]
    Layout { mine: u64 },
    /// The replica rejected the request.
    #[error("{}", .0.reason)]
    Refused(Refusal),
    /// The replica versioned the write, but too few others stored it.
    #[error("too few replicas acknowledged the write")]
    Short(Short),
    /// The request could not be encoded, or the response is malformed.
    #[error("{0}")]
    Message(#[from] MessageError),
}

impl From<PeerError> for Failure {
    fn from(error: PeerError) -> Self {
        let reason = message::shortened(&error.reason);
        if error.sent { Self::Lost(reason) } else { Self::NotSent(reason) }
    }
}

impl From<ReplicaError> for Failure {
    fn from(error: ReplicaError) -> Self {
        RingError::from(error).into()
    }
}

/// Treats a local error like a remote replica's rejection.
impl From<RingError> for Failure {
    fn from(error: RingError) -> Self {
        Self::Refused(Refusal {
            is_unknown: error.outcome() == Outcome::Unknown,
            is_retryable: error.is_retryable(),
            elsewhere: error.is_elsewhere(),
            reason: error.to_string(),
        })
    }
}

/// Formats a node and its failure for an error message.
pub(super) fn named(node: NodeId, what: impl std::fmt::Display) -> String {
    format!("{node} ({what})")
}
