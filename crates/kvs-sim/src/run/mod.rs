//! Drives one simulation, from cluster formation to the final checks.

mod drills;
mod driver;
mod expiry;
mod faults;
mod growth;
mod incidents;
mod replays;
mod stages;
mod standby;

use kvs_core::internal::simulated;

use crate::check::{self, Violation};
use crate::isolation::isolate;
use crate::rules::Rule;
use crate::scenario::Scenario;
use crate::world::World;
use driver::Driver;

/// The result of a simulation.
#[derive(Debug)]
pub struct Run {
    /// The scenario that was run.
    pub scenario: Scenario,
    /// A hash of everything that clients observed. Identical runs have equal hashes.
    pub hash: u64,
    /// The counts of record operations by outcome.
    pub counts: Counts,
    /// The counts of entity calls by outcome.
    pub calls: Counts,
    /// The violations found, if any.
    pub violations: Vec<Violation>,
    /// The simulation's final state and histories.
    pub world: World,
}

/// Counts of operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Counts {
    /// All operations.
    pub operations: usize,
    /// Acknowledged writes and successful reads.
    pub done: usize,
    /// Operations that failed and changed nothing.
    pub not_applied: usize,
    /// Writes with an unknown outcome.
    pub unknown: usize,
}

/// Runs a scenario, after waiting for other simulations in this process to finish.
pub fn run(scenario: Scenario) -> Run {
    let _isolation = isolate();
    simulated::set(scenario.limits, scenario.without.and_then(Rule::safeguard));
    let world = World::new(scenario.clone());
    let mut driver = Driver::new(world.clone());
    let observed = driver.run();
    let mut violations = driver.into_violations();
    match observed {
        Ok(observed) => violations.extend(check::all(&world, &observed)),
        Err(violation) => violations.push(violation),
    }
    violations.extend(world.operations.violations());
    simulated::set(None, None);
    let hash = world.hash();
    Run { scenario, hash, counts: count(&world), calls: count_calls(&world), violations, world }
}

fn count(world: &World) -> Counts {
    use crate::history::Outcome;
    let mut counts = Counts::default();
    for operation in world.history.operations() {
        counts.operations += 1;
        match operation.outcome {
            Outcome::Done | Outcome::Found(_) => counts.done += 1,
            Outcome::NotApplied => counts.not_applied += 1,
            Outcome::Unknown => counts.unknown += 1,
        }
    }
    counts
}

fn count_calls(world: &World) -> Counts {
    use kvs_check::history::Outcome;
    let mut counts = Counts::default();
    for call in world.calls.all() {
        counts.operations += 1;
        match call.outcome().0 {
            Outcome::Ok(_) => counts.done += 1,
            Outcome::NotApplied => counts.not_applied += 1,
            Outcome::Unknown => counts.unknown += 1,
        }
    }
    counts
}
