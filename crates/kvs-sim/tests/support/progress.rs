//! Checks that no workload passes only because all its writes fail.

use kvs_sim::{Run, run};

/// Asserts that each workload has a write that was acknowledged before the faults stopped.
///
/// Dense faults can leave a workload's few buckets without a majority. They can also interrupt a restore, which then leaves too little
/// time for a workload with slow writes. One starved workload is therefore replayed with the same faults, later and further apart, and
/// must then succeed after the first of them.
pub(crate) fn assert_makes_progress(first: &Run) {
    let (seed, starved) =
        (first.scenario.seed, without_writes(first.world.workloads.acknowledged()));
    assert!(
        starved.len() <= 1,
        "seed {seed}: no acknowledged write during the faults: {starved:?}"
    );
    if let Some(name) = starved.first() {
        let second = run(first.scenario.clone().stretched(3));
        assert_eq!(second.violations, [], "seed {seed}, stretched");
        let starved = without_writes(second.world.workloads.acknowledged_after_first_fault());
        assert!(!starved.contains(name), "seed {seed}: {name} is always starved");
    }
}

fn without_writes(counts: Vec<(&'static str, usize)>) -> Vec<&'static str> {
    counts.into_iter().filter(|(_, writes)| *writes == 0).map(|(name, _)| name).collect()
}
