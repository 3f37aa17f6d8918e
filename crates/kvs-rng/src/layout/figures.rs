//! Placement quality: how balanced a ring is, and how much data moves when it changes.

use std::collections::BTreeMap;

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_128;

use super::{Change, Layout, LayoutError, Member, Quorum, Share, Table};
use crate::hash::Hashing;
use crate::identity::{ClusterId, NodeId};

/// The placement quality of a ring of equally weighted nodes.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Figures {
    /// The number of nodes.
    pub nodes: u32,
    /// The number of replicas on the fullest node, relative to the mean.
    pub load: f64,
    /// The highest number of primaries on one node, relative to the mean.
    pub primaries: f64,
    /// The replicas that move when a node joins, relative to its fair share, which is the minimum.
    pub join: f64,
    /// The replicas that move when a node leaves, relative to the number it held, which is the minimum. This is the
    /// worst case over all nodes, or 0 if there are at most N nodes.
    pub leave: f64,
}

/// Measures rings of the given sizes, which must be ascending and at least 1. Nodes join one at a time.
///
/// Costs about as many layout changes as the sum of the sizes plus three times the largest.
pub fn measure(
    counts: &[u32],
    hashing: Hashing,
    virtual_nodes: u32,
    quorum: Quorum,
) -> Result<Vec<Figures>, LayoutError> {
    let cluster = ClusterId::from_bytes(xxh3_128(b"figures").to_le_bytes());
    let mut ring = Layout::found(cluster, "figures", hashing, virtual_nodes, quorum, node(0))?;
    let mut figures = Vec::new();
    for nodes in counts {
        while ring.members().len() < *nodes as usize {
            ring = ring.apply(&Change::Join(node(ring.members().len())))?;
        }
        figures.push(figures_of(&ring)?);
    }
    Ok(figures)
}

fn figures_of(ring: &Layout) -> Result<Figures, LayoutError> {
    let shares = ring.shares();
    let newcomer = node(ring.members().len());
    let joined = ring.apply(&Change::Join(newcomer))?;
    let copies = joined.copies() * joined.table().buckets();
    let fair = copies as f64 / joined.members().len() as f64;
    let mut leave: f64 = 0.0;
    if ring.members().len() > ring.copies() {
        for (id, share) in &shares {
            let left = ring.apply(&Change::Leave(*id))?;
            let moved = moved(ring.table(), left.table());
            leave = leave.max(moved / f64::from(share.replicas));
        }
    }
    Ok(Figures {
        nodes: shares.len() as u32,
        load: fullest(&shares, |share| share.replicas),
        primaries: fullest(&shares, |share| share.primaries),
        join: moved(ring.table(), joined.table()) / fair,
        leave,
    })
}

fn moved(before: &Table, after: &Table) -> f64 {
    before.moved(after) as f64
}

/// Returns the maximum relative to the mean.
fn fullest(shares: &BTreeMap<NodeId, Share>, count: impl Fn(&Share) -> u32) -> f64 {
    let counts = shares.values().map(|share| f64::from(count(share)));
    let (sum, most) = counts.fold((0.0, 0.0_f64), |(sum, most), n| (sum + n, most.max(n)));
    most * shares.len() as f64 / sum
}

/// Returns a member with a deterministic pseudo-random id.
fn node(number: usize) -> Member {
    let id = NodeId::from_bytes(xxh3_128(&number.to_le_bytes()).to_le_bytes());
    let [.., high, low] = number.to_be_bytes();
    Member::new(id, format!("node-{number}"), ([10, 0, high, low], 4343).into())
}
