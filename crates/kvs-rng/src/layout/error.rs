//! Layout errors.

use std::net::SocketAddr;

use thiserror::Error;

use super::quorum::QuorumError;
use super::{Format, MEMBERS_MAX, NAME_LEN_MAX, VIRTUAL_NODES_MAX};
use crate::hash::{Bucket, HashingError};
use crate::identity::NodeId;

/// A layout or a layout change is invalid. The layout is unchanged, and the same change on the same layout always
/// fails.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LayoutError {
    /// The node is already a member. Use an update to change its settings.
    #[error("node {id} is already a member, at {address}")]
    AlreadyMember {
        /// The node.
        id: NodeId,
        /// Its current address.
        address: SocketAddr,
    },

    /// Another member has the address.
    #[error("node {id} can't have the address {address}: it is the address of node {holder}")]
    AddressTaken {
        /// The node that requested the address.
        id: NodeId,
        /// The address.
        address: SocketAddr,
        /// The member that has it.
        holder: NodeId,
    },

    /// A replacement node differs from the member that it replaces.
    #[error(
        "node {id} can't replace node {old}: its {what} is {given}, not {expected}; restart it with the old \
         node's {what}"
    )]
    OtherPlace {
        /// The replacement node.
        id: NodeId,
        /// The member to replace.
        old: NodeId,
        /// The setting that differs.
        what: &'static str,
        /// The member's value.
        expected: String,
        /// The replacement's value.
        given: String,
    },

    /// No member has this id.
    #[error("node {id} is not a member")]
    UnknownNode {
        /// The node.
        id: NodeId,
    },

    /// The last member can't leave.
    #[error("node {id} is the last member and can't leave")]
    LastNode {
        /// The node.
        id: NodeId,
    },

    /// The change would have no effect.
    #[error("the layout already has these settings: nothing changed")]
    Unchanged,

    /// There is nothing to cancel.
    #[error("no rebalance is in progress: nothing changed")]
    Resting,

    /// Another rebalance is in progress.
    #[error(
        "another rebalance is in progress: try again when it has finished (`kvs ring status`), or try to \
         cancel it (`kvs ring cancel`)"
    )]
    Moving,

    /// The rebalance can't be cancelled, because the quorum needs more replicas than there were, and nodes have both
    /// joined and left.
    #[error(
        "this rebalance can no longer be cancelled, because nodes have both joined and left: wait for it to \
         finish (`kvs ring status`)"
    )]
    Mixed,

    /// The member is already leaving.
    #[error("node {id} is already leaving: `kvs ring status` shows the progress")]
    Leaving {
        /// The member.
        id: NodeId,
    },

    /// Another rebalance has joint buckets. Retryable within seconds.
    #[error(
        "another rebalance is switching some buckets to their new replicas: try again in a few seconds"
    )]
    Joint,

    /// The replicas of a lost member are being rebuilt.
    #[error(
        "the replicas of a permanently removed member are being rebuilt, which can't be cancelled"
    )]
    Restoring,

    /// The previous garbage collection hasn't finished.
    #[error("the previous garbage collection is still running: try again when it has finished")]
    Collecting,

    /// Another backup is already blocking writes.
    #[error("{by} is already backing up the ring: try again when it has finished")]
    Saving {
        /// The name of that backup.
        by: String,
    },

    /// A restore is blocking writes.
    #[error("{reason}")]
    RestoreUnfinished {
        /// The state of that restore, and what to do.
        reason: String,
    },

    /// This backup is not the one blocking writes.
    #[error("the ring has resumed writes since this backup began")]
    NotSaving,

    /// The backup's name is too long.
    #[error("a backup's name may have at most {NAME_LEN_MAX} bytes")]
    SaverName,

    /// The change was computed for an older layout.
    #[error("the change was prepared for layout version {of}, which is outdated")]
    Outdated {
        /// The version.
        of: u64,
    },

    /// The stage transition is invalid for this bucket.
    #[error("bucket {bucket} is in a different rebalance stage")]
    Stage {
        /// The bucket.
        bucket: Bucket,
    },

    /// The cluster is full.
    #[error("a cluster has at most {MEMBERS_MAX} nodes")]
    TooManyMembers,

    /// A member's settings are invalid.
    #[error("node {id} at {address}: {problem}")]
    Member {
        /// The node.
        id: NodeId,
        /// Its address.
        address: SocketAddr,
        /// The problem.
        problem: &'static str,
    },

    /// The cluster's name is empty or too long.
    #[error("a cluster's name must have 1 to 255 bytes")]
    ClusterName,

    /// Too few or too many virtual nodes.
    #[error("the number of virtual nodes must be 1 to {VIRTUAL_NODES_MAX}, not {virtual_nodes}")]
    VirtualNodes {
        /// The given number.
        virtual_nodes: u32,
    },

    /// This release doesn't know the ring's format.
    #[error(
        "the ring has format {format}, and this release only reads formats up to {}: run a newer release",
        Format::LATEST
    )]
    Format {
        /// The format of the ring.
        format: Format,
    },

    /// The hashing settings are invalid.
    #[error(transparent)]
    Hashing(#[from] HashingError),

    /// The quorum is invalid.
    #[error(transparent)]
    Quorum(#[from] QuorumError),

    /// The bytes are not a valid layout.
    #[error("invalid layout: {detail}")]
    Decode {
        /// The problem.
        detail: String,
    },
}

impl LayoutError {
    /// Returns whether the same change may succeed once the current rebalance has progressed.
    pub fn is_passing(&self) -> bool {
        matches!(self, Self::Moving | Self::Joint)
    }
}
