//! Which ports the nodes of a scenario have.

use super::{Drill, Scenario};
use crate::random::Draw;
use crate::workloads::HTTP;

impl Scenario {
    /// Returns this scenario with HTTP ports and their workload. Call it after [`during`](Self::during), which replaces the workloads.
    ///
    /// No seed selects this workload, because its requests would change the runs that tests have pinned.
    ///
    /// ```
    /// assert!(kvs_sim::Scenario::calm(1).with_http().has_http());
    /// ```
    #[must_use]
    pub fn with_http(mut self) -> Self {
        self.workloads.push(HTTP);
        self
    }

    /// Returns whether the nodes have HTTP ports.
    ///
    /// ```
    /// assert!(!kvs_sim::Scenario::new(1, None).has_http());
    /// ```
    pub fn has_http(&self) -> bool {
        self.workloads.contains(&HTTP)
    }

    /// Returns whether `node` has no ports, like a node that is embedded in an application. One seed in four has such a node.
    pub(crate) fn is_embedded(&self, node: usize) -> bool {
        // This drill uses the Redis port of every node.
        self.drill != Some(Drill::BusyMachines)
            && node == Draw::new(self.seed, "embedded node").index(self.nodes * 4)
    }
}
