//! Membership and quorum changes of a ring under load.

use kvs_rng::layout::Quorum;

use super::{DURATION_MS, Fault};
use crate::random::Draw;

/// The quorums that a ring may change to, as N, W and R.
const QUORUMS: [(u8, u8, u8); 5] = [(2, 2, 1), (3, 2, 2), (3, 3, 2), (4, 3, 2), (5, 3, 3)];

/// The joins, leaves and other operator requests of one scenario.
#[derive(Default)]
pub(crate) struct Changes {
    /// The number of nodes that join.
    pub(crate) late: usize,
    /// The node that leaves gracefully, if any.
    pub(crate) leaves: Option<usize>,
    /// The node that is lost permanently, if any.
    pub(crate) lost: Option<usize>,
    /// The changes with their times.
    pub(crate) faults: Vec<(u64, Fault)>,
}

impl Changes {
    /// Generates the changes for a cluster that starts with `nodes` nodes and `quorum`.
    pub(crate) fn draw(seed: u64, nodes: usize, quorum: &Quorum) -> Self {
        let mut changes = Self::growth(seed, nodes, quorum);
        let draw = Draw::new(seed, "changes");
        if draw.chance(60) {
            changes.overlap(&draw, nodes, quorum);
        }
        changes
    }

    fn growth(seed: u64, nodes: usize, quorum: &Quorum) -> Self {
        let draw = Draw::new(seed, "growth");
        if !draw.chance(50) {
            return Self::default();
        }
        let late = draw.index(3);
        let mut faults = Vec::new();
        for node in nodes..nodes + late {
            faults.push((draw.between(500, DURATION_MS / 2), Fault::Join(node)));
        }
        let leaves = draw.index(nodes);
        let may_leave = nodes + late > usize::from(quorum.n) && draw.chance(70);
        let leaves = may_leave.then_some(leaves);
        faults.extend(leaves.map(|node| (draw.between(500, DURATION_MS), Fault::Leave(node))));
        Self { late, leaves, lost: None, faults }
    }

    /// Adds up to three more changes, most of which start while the previous one is still rebalancing.
    fn overlap(&mut self, draw: &Draw, nodes: usize, quorum: &Quorum) {
        // The nodes that stay throughout.
        let left = nodes - 1 - usize::from(self.leaves.is_some());
        let mut now = draw.between(500, DURATION_MS / 2);
        for _ in 0..draw.between(1, 3) {
            match draw.below(3) {
                0 => self.lose(now, draw, nodes, left, quorum),
                1 => {
                    let fits = |(n, _, _): &&(u8, u8, u8)| usize::from(*n) <= left;
                    let fitting: Vec<_> = QUORUMS.iter().filter(fits).collect();
                    let chosen = fitting.get(draw.index(fitting.len()));
                    self.faults.extend(chosen.map(|&&(n, w, r)| {
                        let quorum = Quorum { n, w, r };
                        (now, Fault::SetQuorum(quorum))
                    }));
                }
                // Cancelling the joins could leave too few nodes for the leave.
                _ if self.leaves.is_some() && nodes - 1 < usize::from(quorum.w.max(quorum.r)) => {}
                _ => self.faults.push((now, Fault::Cancel)),
            }
            now += draw.between(50, 2500);
        }
    }

    /// Loses one node, if the others can do without it. After a leave, only N other nodes are sure to have all its
    /// data.
    fn lose(&mut self, now: u64, draw: &Draw, nodes: usize, left: usize, quorum: &Quorum) {
        let needed = if self.leaves.is_some() { quorum.n } else { quorum.w.max(quorum.r) };
        let node = draw.index(nodes);
        if self.lost.is_some() || self.leaves == Some(node) || left < usize::from(needed) {
            return;
        }
        self.lost = Some(node);
        let removed = now + draw.between(100, 4000);
        self.faults.extend([(now, Fault::Lose(node)), (removed, Fault::Remove(node))]);
    }
}
