//! Steps of a remote transaction whose locks the owner holds under a lease.

use kvs_core::codec::Bytes;
use serde::{Deserialize, Serialize};

use super::transaction::{StepReply, Together};

/// A step of a remote transaction that holds the locks of its entities.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum LeaseCommand {
    /// Waits for the locks, runs the first step, and keeps the locks. Sent to the first entity.
    Acquire(Together),
    /// Runs a later step, with the reply of a [`Together`]. Sent to the lease's address.
    Step {
        /// The lease. If it has expired, the step waits for the locks like any other.
        id: u64,
        /// The step.
        step: Together,
    },
    /// Releases the locks without a commit. Sent to the lease's address.
    Release {
        /// The lease.
        id: u64,
    },
}

impl LeaseCommand {
    /// Returns whether the command changes no data, which holds for all but the commit.
    pub fn is_query(&self) -> bool {
        match self {
            Self::Acquire(step) | Self::Step { step, .. } => !step.is_last,
            Self::Release { .. } => true,
        }
    }

    /// Returns whether the sender holds locks. The command must then never queue behind requests that may be waiting
    /// for those locks.
    pub fn holds_locks(&self) -> bool {
        !matches!(self, Self::Acquire(_))
    }
}

/// The reply to [`LeaseCommand::Acquire`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Granted {
    pub(crate) id: u64,
    /// The name to send further steps to. The first entity's own mailbox may be blocked by a command that waits for
    /// the locks.
    pub(crate) address: Bytes,
    pub(crate) seen: StepReply,
}
