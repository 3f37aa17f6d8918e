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
#[cfg(test)]
mod tests;

use std::fmt;

use kvs_core::Key;

use crate::replicas::Replicas;
use crate::world::World;

pub use order::Order;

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

/// Runs all checks.
pub(crate) fn all(world: &World) -> Vec<Violation> {
    let operations = world.history.operations();
    let order = Order::new(world.mints.by_key());
    let doubles = world.mints.doubles();
    let mut violations: Vec<_> =
        doubles.into_iter().map(|what| Violation::new("dots", None, what)).collect();
    violations.extend(acknowledged::check(&operations, &order));
    violations.extend(deleted::check(&operations, &order));
    violations.extend(expired::check(&operations, &order));
    violations.extend(available::check(&operations));
    violations.extend(refused::check(&operations, &order));
    violations.extend(batches::check(&operations, &order));
    violations.extend(converged::check(&Replicas::of(world)));
    let calls = world.calls.all();
    violations.extend(backups::check(&world.backups.all(), &operations, &calls));
    violations.extend(entities::check(&calls, world.reports().len()));
    violations.extend(boards::check(&world.boards));
    violations.extend(world.workloads.violations());
    violations
}
