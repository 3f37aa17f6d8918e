//! Scenarios with long operations.

use std::ops::Range;

use kvs_core::Database;

use super::{Fault, Scenario};
use crate::operations::Operation;
use crate::workloads;

/// The time without faults in which the operations prepare their data, and often start.
const QUIET_MS: u64 = 4_000;

impl Scenario {
    /// Returns this scenario with all workloads, which run during `operations`. Add the HTTP workload [separately](Self::with_http).
    #[must_use]
    pub fn during(mut self, operations: &[Operation]) -> Self {
        // The layout must not change while a node runs on an old directory.
        self.faults.retain(|(_, it)| !matches!(it, Fault::PutBack(_)));
        self.faults.iter_mut().for_each(|(at_ms, _)| *at_ms += QUIET_MS);
        let joining = usize::from(operations.contains(&Operation::Rebalance));
        Self {
            nodes: self.nodes + joining,
            late: self.late + joining,
            lasts_ms: self.lasts_ms + QUIET_MS,
            workloads: workloads::names().filter(|name| *name != workloads::HTTP).collect(),
            operations: operations.to_vec(),
            ..self
        }
    }

    /// Returns this scenario with a move of database 0, and with only the workload that pushes to lists there.
    #[must_use]
    pub fn with_move(self) -> Self {
        let workloads = vec![workloads::MOVE];
        Self { workloads, clients: 0, drill: None, ..self.during(&[Operation::Move]) }
    }

    /// Returns the database of the clients that use the Rust API. They must stay out of database 0 while it moves.
    pub fn home(&self) -> Database {
        let moves = self.operations.contains(&Operation::Move);
        Database::new(if moves { 2 } else { 0 }).unwrap_or_default()
    }

    /// Returns the numbers of the other databases that clients may use. A move fills database 1, and an import database 15.
    pub fn databases(&self) -> Range<u8> {
        if self.operations.is_empty() { 1..16 } else { 3..15 }
    }
}
