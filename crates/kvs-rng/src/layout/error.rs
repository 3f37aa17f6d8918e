//! Why a layout is refused.

use std::net::SocketAddr;

use thiserror::Error;

use super::quorum::QuorumError;
use super::{Level, MEMBERS_MAX, NAME_LEN_MAX, VIRTUAL_NODES_MAX};
use crate::hash::{Bucket, HashingError};
use crate::identity::NodeId;

/// Why a layout, or a change of one, is refused. The layout is what it was; the same change on the
/// same layout is always refused.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum LayoutError {
    /// The node is a member already; what is new about it is told by an update.
    #[error("node {id} is already a member, at {address}")]
    AlreadyMember {
        /// The node.
        id: NodeId,
        /// The address it is known by.
        address: SocketAddr,
    },

    /// Another member has the address.
    #[error("node {id} can't have the address {address}: it is the address of node {holder}")]
    AddressTaken {
        /// The node that wants it.
        id: NodeId,
        /// The address.
        address: SocketAddr,
        /// The member that has it.
        holder: NodeId,
    },

    /// The node is to take the place of a member, but that place is another one.
    #[error(
        "node {id} can't replace node {old}: its {what} is {given}, not {expected}; restart it with the old \
         node's {what}"
    )]
    OtherPlace {
        /// The node that wants the place.
        id: NodeId,
        /// The member that has it.
        old: NodeId,
        /// What differs.
        what: &'static str,
        /// What the member has.
        expected: String,
        /// What the node has.
        given: String,
    },

    /// No member has this id.
    #[error("node {id} is not a member")]
    UnknownNode {
        /// The node.
        id: NodeId,
    },

    /// Without its last node there is no cluster.
    #[error("node {id} is the last member and can't leave")]
    LastNode {
        /// The node.
        id: NodeId,
    },

    /// The layout is already what the change makes it.
    #[error("the layout already has these settings: nothing changed")]
    Unchanged,

    /// There is nothing to cancel.
    #[error("no rebalance is in progress: nothing changed")]
    Resting,

    /// Data is moving for another change.
    #[error(
        "another rebalance is in progress: try again when it has finished (`kvs ring status`), or try to \
         cancel it (`kvs ring cancel`)"
    )]
    Moving,

    /// The change that is under way can't be stopped: the quorum wants more copies than there were, and some nodes have come
    /// while others left.
    #[error(
        "this rebalance can no longer be cancelled, because nodes have both joined and left: wait for it to \
         finish (`kvs ring status`)"
    )]
    Mixed,

    /// A member that is to leave is on its way out already.
    #[error("node {id} is already leaving: `kvs ring status` shows the progress")]
    Leaving {
        /// The member.
        id: NodeId,
    },

    /// The same, for some seconds.
    #[error(
        "another rebalance is switching some buckets to their new replicas: try again in a few seconds"
    )]
    Joint,

    /// Copies that are gone are being made anew.
    #[error(
        "the replicas of a permanently removed member are being rebuilt, which can't be cancelled"
    )]
    Restoring,

    /// Some nodes have yet to remove what was collected before.
    #[error("the previous garbage collection is still running: try again when it has finished")]
    Collecting,

    /// Somebody saves the ring already.
    #[error("{by} is already backing up the ring: try again when it has finished")]
    Saving {
        /// Who.
        by: String,
    },

    /// Whoever says so doesn't save the ring.
    #[error("the ring has resumed writes since this backup began")]
    NotSaving,

    /// Who saves the ring has too long a name.
    #[error("a backup's name may have at most {NAME_LEN_MAX} bytes")]
    SaverName,

    /// The layout is another one by now.
    #[error("the change was prepared for layout version {of}, which is outdated")]
    Outdated {
        /// The version.
        of: u64,
    },

    /// A bucket can't go on like that.
    #[error("bucket {bucket} is in a different rebalance stage")]
    Stage {
        /// The bucket.
        bucket: Bucket,
    },

    /// The cluster is full.
    #[error("a cluster has at most {MEMBERS_MAX} nodes")]
    TooManyMembers,

    /// A member can't be as described.
    #[error("node {id} at {address}: {problem}")]
    Member {
        /// The node.
        id: NodeId,
        /// Its address.
        address: SocketAddr,
        /// What is wrong.
        problem: &'static str,
    },

    /// The cluster's name is empty or too long.
    #[error("a cluster's name must have 1 to 255 bytes")]
    ClusterName,

    /// Too few or too many virtual nodes.
    #[error("the number of virtual nodes must be 1 to {VIRTUAL_NODES_MAX}, not {virtual_nodes}")]
    VirtualNodes {
        /// What was given.
        virtual_nodes: u32,
    },

    /// This release doesn't support the feature level.
    #[error(
        "the ring is at feature level {level}, and this release only supports levels up to {}: run a newer release",
        Level::LATEST
    )]
    Level {
        /// The level of the ring.
        level: Level,
    },

    /// The hashing can't be.
    #[error(transparent)]
    Hashing(#[from] HashingError),

    /// The quorum can't be.
    #[error(transparent)]
    Quorum(#[from] QuorumError),

    /// Bytes that are no layout.
    #[error("invalid layout: {detail}")]
    Decode {
        /// What was found.
        detail: String,
    },
}

impl LayoutError {
    /// Whether the same change may be made later, when data has moved.
    pub fn is_passing(&self) -> bool {
        matches!(self, Self::Moving | Self::Joint)
    }
}
