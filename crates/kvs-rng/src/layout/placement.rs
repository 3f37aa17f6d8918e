//! The placement table.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::LayoutError;
use crate::hash::Bucket;
use crate::identity::NodeId;

/// Each bucket's *preference list*: the distinct nodes that hold it, primary first. All lists have the same length,
/// except while permanently lost nodes are being replaced.
///
/// It is encoded as the sorted list of nodes, followed by each bucket's indices into that list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "TableV1", into = "TableV1")]
pub struct Table {
    copies: usize,
    /// All lists concatenated, each padded with [`GAP`].
    nodes: Vec<NodeId>,
    /// The length of each list. Empty if all lists are full.
    lengths: Vec<u8>,
}

/// The padding of a list that has lost nodes.
const GAP: NodeId = NodeId::from_bytes([0; 16]);
/// The encoded index of [`GAP`].
const GAP_INDEX: u16 = u16::MAX;

impl Table {
    /// Creates a table with every bucket on one node.
    pub(super) fn single(node: NodeId, buckets: u32) -> Self {
        Self::new(1, vec![node; buckets as usize])
    }

    /// Creates a table from concatenated lists of `copies` distinct nodes each.
    pub(super) fn new(copies: usize, nodes: Vec<NodeId>) -> Self {
        Self { copies, nodes, lengths: Vec::new() }
    }

    /// Creates a table from lists of at most `copies` distinct nodes each.
    pub(super) fn of_lists<'a>(
        copies: usize,
        lists: impl Iterator<Item = impl IntoIterator<Item = &'a NodeId>>,
    ) -> Self {
        let (mut nodes, mut lengths) = (Vec::new(), Vec::new());
        for list in lists {
            let start = nodes.len();
            nodes.extend(list.into_iter().take(copies).copied());
            // Lossless: there are at most REPLICAS_MAX copies.
            lengths.push((nodes.len() - start) as u8);
            nodes.resize(start + copies, GAP);
        }
        if lengths.iter().all(|length| usize::from(*length) == copies) {
            lengths.clear();
        }
        Self { copies, nodes, lengths }
    }

    /// Returns the table without a lost node.
    pub(super) fn without(&self, gone: NodeId) -> Self {
        Self::of_lists(
            self.copies,
            self.lists().map(|list| list.iter().filter(move |it| **it != gone)),
        )
    }

    /// Returns whether any list is missing a lost node's replacement.
    pub(super) fn has_gaps(&self) -> bool {
        !self.lengths.is_empty()
    }

    /// Returns the table with `old` replaced by `new`, which must not hold any bucket yet.
    pub(super) fn replaced(&self, old: NodeId, new: NodeId) -> Self {
        let place = |node: &NodeId| if *node == old { new } else { *node };
        Self { nodes: self.nodes.iter().map(place).collect(), ..self.clone() }
    }

    /// Returns the number of replicas per bucket, at least 1.
    pub fn copies(&self) -> usize {
        self.copies
    }

    /// Returns the number of buckets.
    pub fn buckets(&self) -> usize {
        self.nodes.len() / self.copies
    }

    /// Returns a bucket's preference list, which is empty if the bucket doesn't exist.
    pub fn replicas(&self, bucket: Bucket) -> &[NodeId] {
        let bucket = bucket.0 as usize;
        let start = bucket.saturating_mul(self.copies);
        let length = self.lengths.get(bucket).map_or(self.copies, |length| usize::from(*length));
        self.nodes.get(start..start.saturating_add(length)).unwrap_or_default()
    }

    /// Returns the preference lists of all buckets, in order.
    pub fn lists(&self) -> impl Iterator<Item = &[NodeId]> {
        (0..).map(Bucket).take(self.buckets()).map(|bucket| self.replicas(bucket))
    }

    /// Returns the nodes that hold at least one bucket.
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.lists().flatten().copied().collect()
    }

    /// Counts the replicas that must be copied to get from this table to `next`.
    pub fn moved(&self, next: &Self) -> usize {
        let lists = self.lists().zip(next.lists());
        lists.map(|(old, new)| new.iter().filter(|node| !old.contains(node)).count()).sum()
    }
}

/// The encoding of a table.
#[derive(Serialize, Deserialize)]
struct TableV1 {
    copies: u8,
    /// Sorted.
    nodes: Vec<NodeId>,
    /// `copies` indices into `nodes` per bucket. Shorter lists are padded with [`GAP_INDEX`].
    places: Vec<u16>,
}

impl From<Table> for TableV1 {
    fn from(table: Table) -> Self {
        let nodes: Vec<_> = table.nodes().into_iter().collect();
        // Lossless: a layout has at most MEMBERS_MAX nodes and REPLICAS_MAX copies.
        let place = |node| nodes.binary_search(node).map_or(GAP_INDEX, |place| place as u16);
        let places = table.nodes.iter().map(place).collect();
        Self { copies: table.copies as u8, nodes, places }
    }
}

impl TryFrom<TableV1> for Table {
    type Error = LayoutError;

    fn try_from(bytes: TableV1) -> Result<Self, LayoutError> {
        let refused =
            |detail: &str| LayoutError::Decode { detail: format!("the placement table {detail}") };
        let copies = usize::from(bytes.copies);
        if copies == 0 || !bytes.places.len().is_multiple_of(copies) {
            return Err(refused("has lists of unequal length"));
        }
        if !bytes.nodes.is_sorted_by(|a, b| a < b) {
            return Err(refused("has its nodes out of order"));
        }
        let mut lists = Vec::new();
        for places in bytes.places.chunks_exact(copies) {
            let length = places.iter().position(|place| *place == GAP_INDEX).unwrap_or(copies);
            let (places, gaps) = places.split_at(length);
            let nodes = places.iter().map(|place| bytes.nodes.get(usize::from(*place)));
            let nodes = nodes.collect::<Option<Vec<_>>>();
            let Some(nodes) = nodes.filter(|_| gaps.iter().all(|gap| *gap == GAP_INDEX)) else {
                return Err(refused("places a bucket on an unknown node"));
            };
            if nodes.iter().collect::<BTreeSet<_>>().len() < length {
                return Err(refused("places a bucket on the same node twice"));
            }
            lists.push(nodes);
        }
        let table = Self::of_lists(copies, lists.into_iter());
        if table.nodes().len() < bytes.nodes.len() {
            return Err(refused("lists a node without buckets"));
        }
        Ok(table)
    }
}
