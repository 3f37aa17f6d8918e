//! The layout: members, quorum and the placement table.
//!
//! A [`Layout`] is a value that all nodes agree on. It has the ring's members, the replication factor, and each
//! bucket's *preference list*, the nodes that hold it. Each [`Change`] produces the next version.
//!
//! # How buckets are placed
//! Consistent hashing (Karger et al., *Consistent Hashing and Random Trees*, STOC 1997) places each node's tokens on
//! the hash ring, and a node prefers the buckets near its tokens. With tokens alone, the fullest of many nodes is far
//! above the mean. So each node also has a quota, its weighted fair share rounded to an integer, as in consistent
//! hashing with bounded loads (Mirrokni, Thorup and Zadimoghaddam, SODA 2018). The planner starts from the current
//! table:
//!
//! 1. It drops replicas on departed nodes, and those that a smaller N makes redundant.
//! 2. It fixes lists that are too short or span fewer zones than possible.
//! 3. It moves replicas from nodes above their quota to nodes below it, choosing the buckets that the receiver prefers.
//! 4. It orders each list so that every node is the *primary*, the first entry, for its fair share of buckets. The
//!    other replicas follow in ring order. This moves no data.
//!
//! Loads are then balanced to within one replica, and data movement is close to the minimum: a joining node's share, or
//! a leaving node's replicas.
//!
//! When a new table requires moving data, buckets [move in stages](Stage). Layout versions also drive garbage
//! collection (see [`Collection`]) and write-blocking backups (see [`Saver`]).
//!
//! **The table is stored, not recomputed.** Another release may have a better planner, so nodes must agree on the
//! resulting layout rather than on the change.

mod access;
mod automatic_quorum;
mod bytes;
mod change;
mod error;
pub mod figures;
mod forecast;
mod format;
mod gc;
mod member;
mod placement;
mod plan;
mod primaries;
mod quorum;
mod quotas;
mod read_only;
mod rebalance;
mod rebalance_steps;
mod required_replies;
mod restore;
mod shipping;
mod tokens;
mod zones;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::hash::{Bucket, Hashing};
use crate::identity::{ClusterId, NodeId};

pub(crate) use access::StateChange;
pub use access::{DatabaseState, DatabaseStates, Loading};
pub use automatic_quorum::QuorumSetting;
pub(crate) use automatic_quorum::{FORMING, QuorumRule};
pub use change::Change;
pub use error::LayoutError;
pub use forecast::{Forecast, Prospect};
pub use format::Format;
pub(crate) use format::UPGRADING;
pub use gc::Collection;
pub use member::{Member, NAME_LEN_MAX, WEIGHT_DEFAULT, WEIGHT_MAX};
pub use placement::Table;
pub use quorum::{Quorum, QuorumError, REPLICAS_MAX};
pub use read_only::Saver;
pub use rebalance::{Progress, ReplicaSet, Stage};
pub use rebalance_steps::Arrivals;
pub use required_replies::Needed;
#[doc(hidden)]
pub use shipping::Shipping;

/// The maximum number of nodes in a cluster.
pub const MEMBERS_MAX: usize = 1000;
/// The default number of virtual nodes for a node of default weight.
pub const VIRTUAL_NODES_DEFAULT: u32 = 128;
/// The maximum number of virtual nodes for a node of default weight.
pub const VIRTUAL_NODES_MAX: u32 = 1024;

/// The cluster configuration that all nodes agree on. See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "bytes::LayoutV1", into = "bytes::LayoutV1")]
pub struct Layout {
    cluster: ClusterId,
    name: String,
    version: u64,
    hashing: Hashing,
    virtual_nodes: u32,
    quorum: Quorum,
    quorum_rule: QuorumRule,
    is_forming: bool,
    members: BTreeMap<NodeId, Member>,
    /// The placement table. During a rebalance, this is the target.
    table: Table,
    moving: Option<rebalance::Moving>,
    /// Each bucket's [`since`](Self::since) version. Empty until the first rebalance or GC.
    since: Vec<u64>,
    /// The version before the first rebalance or GC.
    first_move: u64,
    /// Each bucket's [`collected`](Self::collected) version. Empty until the first GC.
    collected: Vec<u64>,
    collection: Option<Arc<Collection>>,
    /// The version in which writes were last blocked or the state of log shipping changed, or 0.
    stopped: u64,
    saver: Option<Arc<Saver>>,
    format: Format,
    shipping: Arc<Shipping>,
    states: Arc<DatabaseStates>,
}

/// A node's share of the buckets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Share {
    /// The buckets for which it is the primary.
    pub primaries: u32,
    /// All buckets that it holds, including those.
    pub replicas: u32,
}

impl Layout {
    /// Creates a new cluster's first layout: version 1, with one member, with the latest [`Format`].
    ///
    /// `hashing` and `virtual_nodes` (1 to 1024) can never be changed. The quorum is fixed. Weak quorums are accepted;
    /// use [`Quorum::check`] to reject them.
    pub fn found(
        cluster: ClusterId,
        name: &str,
        hashing: Hashing,
        virtual_nodes: u32,
        quorum: Quorum,
        first: Member,
    ) -> Result<Self, LayoutError> {
        let table = Table::single(first.id, hashing.buckets());
        let members = BTreeMap::from([(first.id, first)]);
        let name = name.to_owned();
        let layout = Self {
            cluster,
            name,
            version: 1,
            hashing,
            virtual_nodes,
            quorum,
            quorum_rule: QuorumRule::Fixed,
            is_forming: false,
            members,
            table,
            moving: None,
            since: Vec::new(),
            first_move: 0,
            collected: Vec::new(),
            collection: None,
            stopped: 0,
            saver: None,
            format: Format::LATEST,
            shipping: Arc::default(),
            states: Arc::default(),
        };
        layout.check()?;
        Ok(layout)
    }

    /// Returns the cluster's id.
    pub fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// Returns the cluster's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the version, which starts at 1 and increases with each change.
    pub fn version(&self) -> u64 {
        self.version
    }

    /// Returns the mapping from partitions to buckets.
    pub fn hashing(&self) -> Hashing {
        self.hashing
    }

    /// Returns the number of tokens of a node of default weight.
    pub fn virtual_nodes(&self) -> u32 {
        self.virtual_nodes
    }

    /// Returns the replication factor and the read and write quorums.
    pub fn quorum(&self) -> Quorum {
        self.quorum
    }

    /// Returns the members. There is at least one.
    pub fn members(&self) -> &BTreeMap<NodeId, Member> {
        &self.members
    }

    /// Returns the member with this id, if any.
    pub fn member(&self, id: NodeId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Returns the placement table. During a rebalance, it applies to a bucket once that has [settled](Stage).
    pub fn table(&self) -> &Table {
        &self.table
    }

    /// Returns the target number of replicas per bucket: N, or the number of remaining members if that is lower.
    pub fn copies(&self) -> usize {
        usize::from(self.quorum.n).min(self.members.len().saturating_sub(self.leaving().count()))
    }

    /// Returns how many replicas each key lacks because the ring has fewer members than N.
    pub fn replicas_missing(&self) -> usize {
        usize::from(self.quorum.n) - self.copies()
    }

    /// A warning for operators, if the ring is set up in a way that risks data or availability.
    pub fn warning(&self) -> Option<&'static str> {
        if self.replicas_missing() > 0 {
            return Some(
                "the ring has fewer members than N, so every key has too few replicas and the next failure may stop \
                 writes: add a node, or lower N with `kvs ring quorum auto`",
            );
        }
        let is_alone = self.quorum.n == 1 && self.members.len() > 1;
        is_alone.then_some(
            "N is 1: each record has a single replica and is lost if that disk fails; `kvs ring quorum auto` \
             adds replicas",
        )
    }

    /// Counts the buckets of which `node` is the only replica with every acknowledged write.
    pub(crate) fn only_copies(&self, node: NodeId) -> usize {
        self.buckets().filter(|bucket| self.replica_sets(*bucket).0.nodes == [node]).count()
    }

    /// Returns the bucket of a partition.
    pub fn bucket_of(&self, partition: &[u8]) -> Bucket {
        self.hashing.bucket(partition)
    }

    /// Returns each member's share of the buckets.
    pub fn shares(&self) -> BTreeMap<NodeId, Share> {
        let mut shares: BTreeMap<_, _> =
            self.members.keys().map(|id| (*id, Share::default())).collect();
        for bucket in self.buckets() {
            for (place, node) in self.replicas(bucket).iter().enumerate() {
                let share = shares.entry(*node).or_default();
                share.replicas += 1;
                share.primaries += u32::from(place == 0);
            }
        }
        shares
    }

    /// Validates the layout's settings and members.
    fn check(&self) -> Result<(), LayoutError> {
        if self.name.is_empty() || self.name.len() > NAME_LEN_MAX {
            return Err(LayoutError::ClusterName);
        }
        if !(Format::FIRST..=Format::LATEST).contains(&self.format) {
            return Err(LayoutError::Format { format: self.format });
        }
        let virtual_nodes = self.virtual_nodes;
        if !(1..=VIRTUAL_NODES_MAX).contains(&virtual_nodes) {
            return Err(LayoutError::VirtualNodes { virtual_nodes });
        }
        if self.members.len() > MEMBERS_MAX {
            return Err(LayoutError::TooManyMembers);
        }
        self.quorum.check(true)?;
        for member in self.members.values() {
            change::check_member(&self.members, member)?;
        }
        Ok(())
    }
}

#[cfg(test)]
pub(crate) mod tests;
