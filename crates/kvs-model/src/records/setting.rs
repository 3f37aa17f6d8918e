//! The fixed parameters of a scenario.

use kvs_rng::hash::{Bucket, Hashing};
use kvs_rng::identity::{ClusterId, NodeId};
use kvs_rng::layout::{Change, Layout, LayoutError, Member, Quorum};
use kvs_rng::log::core::world::node;

use super::Rules;

/// The record's bucket.
pub(super) const KEY: Bucket = Bucket(0);

/// A client write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Write {
    /// The replica that coordinates the write and assigns its version, or `None` for any.
    pub minter: Option<NodeId>,
    /// Whether the write is a delete.
    pub deletes: bool,
}

/// The events that may occur, and how often.
#[derive(Clone, Debug)]
pub struct Setting {
    /// The enabled rules.
    pub rules: Rules,
    /// The number of ring members, three of which hold the bucket.
    pub members: u8,
    /// The ring changes, in order.
    pub changes: Vec<Change>,
    /// The nodes that initially hold the record, which counts as acknowledged.
    pub held: Vec<NodeId>,
    /// A former replica that initially holds a stale version, which has since been deleted and garbage collected.
    pub left_behind: Option<NodeId>,
    /// The writes, in order.
    pub writes: Vec<Write>,
    /// The number of reads.
    pub reads: u8,
    /// Whether reads repair stale replicas.
    pub repairs: bool,
    /// The number of tombstone GC rounds.
    pub collections: u8,
    /// The number of times that a joint bucket rolls back because a new replica is unresponsive.
    pub silences: u8,
    /// The number of crashes.
    pub crashes: u8,
    /// The only node that may crash, or `None` for any.
    pub faulty: Option<NodeId>,
}

impl Setting {
    /// Creates a setting with only these ring changes, and all rules enabled.
    pub fn new(changes: Vec<Change>) -> Self {
        Self {
            rules: Rules::ALL,
            members: 4,
            changes,
            held: Vec::new(),
            left_behind: None,
            writes: Vec::new(),
            reads: 0,
            repairs: false,
            collections: 0,
            silences: 0,
            crashes: 0,
            faulty: None,
        }
    }
}

/// Returns a member. Those after the third have so little weight that they get the bucket only as a last resort.
pub(super) fn member(number: u8) -> Member {
    let name = format!("node-{number}");
    let weight = if number <= 3 { 1000 } else { 1 };
    let address = ([127, 0, 0, 1], 4000 + u16::from(number)).into();
    Member { weight, ..Member::new(node(number), name, address) }
}

/// Returns the initial layout: nodes 1, 2 and 3 hold the bucket, and node 4, if present, holds nothing.
pub(super) fn ring(members: u8) -> Result<Layout, LayoutError> {
    let cluster = ClusterId::from_bytes([1; 16]);
    let hashing = Hashing::new(8, 1).unwrap_or_default();
    let quorum = Quorum { n: 3, w: 2, r: 2 };
    let mut layout = Layout::found(cluster, "model", hashing, 1, quorum, member(1))?;
    for number in 2..=members {
        layout = layout.apply(&Change::Join(member(number)))?;
    }
    Ok(layout)
}
