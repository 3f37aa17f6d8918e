//! The properties that every run must satisfy.

mod acknowledged;
mod available;
mod backups;
mod batches;
mod boards;
mod converged;
mod deleted;
mod entities;
mod expired;
mod order;
mod refused;
mod snapshots;
#[cfg(test)]
mod tests;

use std::fmt;

use kvs_check::Limits;
use kvs_core::Key;

use crate::replicas::Replicas;
use crate::world::World;

pub use order::Order;

/// A linearizability search that exceeds these limits fails the run, because the histories should be easy to decide.
pub(crate) const LIMITS: Limits = Limits { steps_max: 5_000_000, nodes_max: 300_000 };

/// A violation of a property.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The name of the failed check.
    pub check: &'static str,
    /// The affected key.
    pub key: Option<Key>,
    /// A description of the violation.
    pub what: String,
}

impl Violation {
    pub(crate) fn new(check: &'static str, key: Option<&Key>, what: String) -> Self {
        Self { check, key: key.cloned(), what }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.key {
            Some(key) => write!(f, "{} ({key}): {}", self.check, self.what),
            None => write!(f, "{}: {}", self.check, self.what),
        }
    }
}

/// The cluster's state after the final reads.
pub(crate) struct Observed {
    order: Order,
    replicas: Replicas,
    /// The number of running nodes.
    nodes: usize,
}

impl Observed {
    pub(crate) fn of(world: &World) -> Self {
        let order = Order::new(world.mints.by_key());
        Self { order, replicas: Replicas::of(world), nodes: world.reports().len() }
    }
}

/// Runs all checks.
pub(crate) fn all(world: &World, Observed { order, replicas, nodes }: &Observed) -> Vec<Violation> {
    let operations = world.history.operations();
    let doubles = world.mints.doubles();
    let mut violations: Vec<_> =
        doubles.into_iter().map(|what| Violation::new("dots", None, what)).collect();
    violations.extend(acknowledged::check(&operations, order));
    violations.extend(deleted::check(&operations, order));
    violations.extend(expired::check(&operations, order));
    violations.extend(available::check(&operations));
    violations.extend(refused::check(&operations, order));
    violations.extend(batches::check(&operations, order));
    violations.extend(converged::check(replicas));
    let calls = world.calls.all();
    violations.extend(backups::check(&world.backups.all(), &operations, &calls));
    for snapshot in world.backups.snapshots() {
        violations.extend(match snapshot.read(world) {
            Ok(saved) => snapshots::check(&saved, &operations, &calls, order),
            Err(error) => vec![Violation::new("archives can be loaded", None, error.to_string())],
        });
    }
    violations.extend(entities::check(&calls, *nodes));
    violations.extend(boards::check(&world.boards));
    violations.extend(world.workloads.violations());
    violations
}
