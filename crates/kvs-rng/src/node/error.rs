//! Startup errors.

use std::net::SocketAddr;
use std::time::Duration;

use kvs_core::DbaError;
use thiserror::Error;

use super::open_ports::Exposed;
use crate::consensus::{ConsensusError, FoundError, ProposeError, RecoverError};
use crate::identity::{ClusterId, NodeId};
use crate::layout::{LayoutError, Quorum, QuorumError, QuorumSetting};
use crate::membership::MembershipError;
use crate::transport::StartError;
use crate::transport::handshake::HandshakeError;

/// A node could not start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum NodeError {
    /// The store failed, or contains data that can't be decoded. Nothing was started.
    #[error(transparent)]
    Store(#[from] DbaError),
    /// The store contains an embedded store's records, which a node would neither serve nor replicate. Nothing changed;
    /// not retryable.
    #[error(
        "the data directory belongs to an embedded store, which a node can't use: start the node on \
         an empty directory; to migrate the data, save it to an archive and load that into the \
         cluster"
    )]
    Embedded,
    /// A member is running a release before the previous one. No stored data changed, so the node can be started with its
    /// old release again. Not retryable while that member runs.
    #[error(
        "{member} runs a release with another node protocol, which can't form a ring with this one; no data was changed. \
         Stop all nodes, and then start them with this release, or move to a standby with `kvs dump switch`"
    )]
    OtherProtocol {
        /// The member's name.
        member: String,
    },
    /// The store has never belonged to a cluster member. Nothing changed; not retryable.
    #[error("the data directory doesn't belong to a cluster member")]
    NoNode,
    /// The disk lost synced writes, and the second copy of the node's identity and votes. Not retryable.
    #[error(
        "the data directory has lost synced writes, and its file VITAL can't restore the node's identity and votes: replace this node \
         with a new one on an empty directory"
    )]
    LostIdentity,
    /// The disk lost synced writes, and no other replica exists. The node won't start until the directory is restored
    /// or its `LOST` file is deleted.
    #[error(
        "the data directory has lost synced writes, and the cluster has no other replica: restore the \
         directory from a backup, or delete its file LOST to continue with the remaining data"
    )]
    LostAlone,
    /// The store failed while the node was applying its stored layout. Retryable.
    #[error("the layout could not be applied: {0}")]
    Entering(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// The node could not be made the only voter of the layout's Raft group.
    #[error(transparent)]
    Recover(#[from] RecoverError),
    /// The node would listen on a non-loopback address without authentication. Nothing changed; not retryable.
    #[error(
        "{0}: give all nodes the same key (`NodeConfig::protect`), or listen on 127.0.0.1; \
         `allow_unprotected` allows it"
    )]
    Exposed(#[from] Exposed),
    /// The read lease is out of range. Nothing changed; not retryable.
    #[error("the read lease must be between 100 ms and a minute, not {found:?}")]
    ReadLease {
        /// The configured duration.
        found: Duration,
    },
    /// The data directory belongs to a cluster with a different name. Nothing changed; not retryable.
    #[error(
        "the data directory belongs to the cluster {found:?}, not {expected:?}; \
         start the node with that cluster name, or on an empty directory"
    )]
    OtherCluster {
        /// The name in the directory.
        found: String,
        /// The configured name.
        expected: String,
    },
    /// The stored layout and the stored identity belong to different clusters, so two directories were mixed. Nothing
    /// changed; not retryable.
    #[error("the data directory belongs to cluster {expected}, but its layout belongs to {found}")]
    MixedFolder {
        /// The layout's cluster.
        found: ClusterId,
        /// The node's cluster.
        expected: ClusterId,
    },
    /// An earlier start began to join another cluster. Nothing changed; not retryable.
    #[error(
        "this node began to join cluster {began}, but its seeds belong to {found}; correct the seeds, or start it on an empty data directory"
    )]
    JoinsAnother {
        /// The cluster of the earlier attempt.
        began: ClusterId,
        /// The seeds' cluster.
        found: ClusterId,
    },
    /// The node was removed from the cluster, or is missing from its layout. Start a new node on an empty data
    /// directory.
    #[error("{node} is no longer a member of the cluster; start it on an empty data directory")]
    Removed {
        /// This node.
        node: NodeId,
    },
    /// A cluster-wide setting differs from the cluster's value. Nothing changed; not retryable.
    #[error(
        "the {what} of this cluster is {found}, not {given}: omit the setting, or use that value"
    )]
    Differs {
        /// The setting.
        what: &'static str,
        /// The cluster's value.
        found: String,
        /// The configured value.
        given: String,
    },
    /// The configured quorum differs from the cluster's. Nothing changed; not retryable.
    #[error(
        "the quorum of this cluster is {found}, not {given}: start the node without that setting; to change the \
         cluster's quorum, then run `kvs ring quorum {given}`"
    )]
    QuorumDiffers {
        /// The cluster's setting.
        found: QuorumSetting,
        /// The configured quorum.
        given: Quorum,
    },
    /// The node has no cluster and no seeds, and [may not](super::NodeConfig::requires_bootstrap) start a new cluster.
    /// Nothing changed; not retryable.
    #[error(
        "the data directory belongs to no cluster: to join one, or to replace a member that lost its disk, give another \
         member's address with --join; to start a new, empty cluster, pass --bootstrap"
    )]
    NoCluster,
    /// The quorum is invalid. Nothing changed; not retryable.
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    /// The settings don't form a valid initial layout. Nothing changed; not retryable.
    #[error(transparent)]
    Layout(#[from] LayoutError),
    /// The transport could not start listening.
    #[error(transparent)]
    Transport(#[from] StartError),
    /// Gossip could not start listening.
    #[error(transparent)]
    Membership(#[from] MembershipError),
    /// The layout's Raft group failed.
    #[error(transparent)]
    Consensus(#[from] ConsensusError),
    /// The cluster could not be bootstrapped.
    #[error("bootstrapping a cluster: {0}")]
    Found(#[from] FoundError),
    /// The handshake with the seeds failed because of a different cluster name, cluster id, key or protocol version.
    /// Nothing changed; not retryable.
    #[error("the cluster at {address} can't be joined: {reason}")]
    Refused {
        /// The seed's address.
        address: SocketAddr,
        /// Why the seed or this node rejected the handshake.
        reason: HandshakeError,
    },
    /// Every `join` address points to this node. Nothing changed; not retryable.
    #[error("all join addresses point to this node; give another member's address, or none")]
    JoinsItself,
    /// A node with the same id is running at another address, so one data directory is a copy of the other. Nothing
    /// changed in the cluster. Not retryable while the other node runs.
    #[error(
        "{node} is already running at {address}, so one data directory is a copy of the other; \
         stop that node first, or start this one on an empty directory"
    )]
    RunsElsewhere {
        /// This node.
        node: NodeId,
        /// The other node's address.
        address: SocketAddr,
    },
    /// The cluster did not admit the node.
    #[error("joining the cluster: {0}")]
    Join(#[source] ProposeError),
    /// The cluster did not accept the node's new name or address.
    #[error("announcing this node's name and address: {0}")]
    Update(#[source] ProposeError),
    /// The node bootstrapped a cluster, but another cluster has a member with its name and address. It serves no data. Not
    /// retryable, except with [`keep_new_cluster`](super::NodeConfig::keep_new_cluster) and no seeds.
    #[error(
        "this node started a new cluster on an empty directory, but the cluster at {address} has a member with its name and \
         address: restart it on an empty directory with --join {address}; to keep the new cluster, or to save what was \
         written to it, restart it with --keep-new-cluster and without --join"
    )]
    FormerCluster {
        /// The address of a node in the other cluster.
        address: SocketAddr,
    },
}
