//! Which nodes hold a bucket.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::LayoutError;
use crate::hash::Bucket;
use crate::identity::NodeId;

/// For each bucket its *preference list*: the distinct nodes that hold it, the first being its
/// primary. All lists have the same length, unless nodes are gone for good and others have yet to take their places.
///
/// In bytes it is the sorted list of nodes and, for each bucket, positions in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "TableV1", into = "TableV1")]
pub struct Table {
    copies: usize,
    /// The lists of all buckets, one after the other, each filled up with [`NOBODY`].
    nodes: Vec<NodeId>,
    /// How long the lists are, if there are shorter ones.
    lengths: Vec<u8>,
}

/// At the end of a list whose nodes are gone.
const GAP: NodeId = NodeId::from_bytes([0; 16]);
/// Its position in the list of nodes.
const GAP_INDEX: u16 = u16::MAX;

impl Table {
    /// Every bucket on one node.
    pub(super) fn single(node: NodeId, buckets: u32) -> Self {
        Self::new(1, vec![node; buckets as usize])
    }

    /// A table of lists of `copies` distinct nodes each, one after the other.
    pub(super) fn new(copies: usize, nodes: Vec<NodeId>) -> Self {
        Self { copies, nodes, lengths: Vec::new() }
    }

    /// A table of lists of at most `copies` distinct nodes each.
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

    /// The same without a node that is gone.
    pub(super) fn without(&self, gone: NodeId) -> Self {
        Self::of_lists(
            self.copies,
            self.lists().map(|list| list.iter().filter(move |it| **it != gone)),
        )
    }

    /// Whether nodes are gone whose places nobody has taken.
    pub(super) fn has_gaps(&self) -> bool {
        !self.lengths.is_empty()
    }

    /// The same with `new`, which holds nothing yet, in all places of `old`.
    pub(super) fn replaced(&self, old: NodeId, new: NodeId) -> Self {
        let place = |node: &NodeId| if *node == old { new } else { *node };
        Self { nodes: self.nodes.iter().map(place).collect(), ..self.clone() }
    }

    /// How many nodes hold a bucket; at least 1.
    pub fn copies(&self) -> usize {
        self.copies
    }

    /// How many buckets there are.
    pub fn buckets(&self) -> usize {
        self.nodes.len() / self.copies
    }

    /// The preference list of a bucket; empty if there is no such bucket.
    pub fn replicas(&self, bucket: Bucket) -> &[NodeId] {
        let bucket = bucket.0 as usize;
        let start = bucket.saturating_mul(self.copies);
        let length = self.lengths.get(bucket).map_or(self.copies, |length| usize::from(*length));
        self.nodes.get(start..start.saturating_add(length)).unwrap_or_default()
    }

    /// The preference lists of all buckets, in order.
    pub fn lists(&self) -> impl Iterator<Item = &[NodeId]> {
        (0..).map(Bucket).take(self.buckets()).map(|bucket| self.replicas(bucket))
    }

    /// The nodes that hold anything.
    pub fn nodes(&self) -> BTreeSet<NodeId> {
        self.lists().flatten().copied().collect()
    }

    /// How many copies of buckets have to move from node to node on the way from this table to
    /// `next`: those that `next` places where this one has none.
    pub fn moved(&self, next: &Self) -> usize {
        let lists = self.lists().zip(next.lists());
        lists.map(|(old, new)| new.iter().filter(|node| !old.contains(node)).count()).sum()
    }
}

/// The bytes of a table.
#[derive(Serialize, Deserialize)]
struct TableV1 {
    copies: u8,
    /// Sorted.
    nodes: Vec<NodeId>,
    /// Positions in `nodes`, `copies` of them for each bucket; [`NOWHERE`] at the end of lists that are shorter.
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
