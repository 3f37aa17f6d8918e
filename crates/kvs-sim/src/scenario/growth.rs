//! A single node that grows into a cluster under load, with a quorum that follows the members.

use kvs_rng::layout::Quorum;

use super::plan::Plan;
use super::{DURATION_MS, Fault, Scenario};
use crate::random::Draw;

impl Scenario {
    /// Returns whether a seed [grows](Self::growing) by default.
    ///
    /// ```
    /// assert!((1..50).any(kvs_sim::Scenario::draws_growth));
    /// ```
    pub fn draws_growth(seed: u64) -> bool {
        Draw::new(seed, "grows").chance(15)
    }

    /// Returns a scenario in which two or three nodes join a single one, during crashes, power failures and partitions. Some
    /// seeds cancel a join, or decommission a node.
    ///
    /// ```
    /// let scenario = kvs_sim::Scenario::growing(1);
    /// assert_eq!(scenario.nodes - scenario.late, 1);
    /// ```
    pub fn growing(seed: u64) -> Self {
        let draw = Draw::new(seed, "growing");
        let nodes = draw.pick([3, 3, 4]);
        let mut plan =
            Plan::new(Draw::new(seed, "growing faults"), nodes, Quorum::for_members(nodes), true);
        // At first, one node has the only copy and the only clock.
        plan.may_wipe = false;
        plan.draw();
        let mut faults = plan.faults;
        faults.retain(|(_, fault)| !matches!(fault, Fault::Clock(..)));
        faults.extend((1..nodes).map(|it| (draw.between(500, DURATION_MS / 2), Fault::Join(it))));
        let at = draw.between(500, DURATION_MS - 500);
        match draw.below(4) {
            0 => faults.push((at, Fault::Cancel)),
            1 => faults.push((at, Fault::Leave(draw.index(nodes)))),
            _ => {}
        }
        faults.sort_by_key(|(at, _)| *at);
        Self {
            nodes,
            late: nodes - 1,
            zones: 0,
            quorum: Quorum::for_members(1),
            has_automatic_quorum: true,
            durable: true,
            drill: None,
            faults,
            ..Self::new(seed, Some(3))
        }
    }
}
