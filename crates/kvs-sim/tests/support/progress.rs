//! Checks that no workload passes only because all its writes fail.

use kvs_sim::{Run, run};

/// Asserts that each workload has a write that was acknowledged during the faults.
///
/// Dense faults can leave a workload's few buckets without a majority for the whole run. That may starve one workload, which must
/// then succeed when the same faults are further apart.
pub(crate) fn assert_makes_progress(first: &Run) {
    let (seed, starved) = (first.scenario.seed, without_writes(first));
    assert!(
        starved.len() <= 1,
        "seed {seed}: no acknowledged write during the faults: {starved:?}"
    );
    if let Some(name) = starved.first() {
        let second = run(first.scenario.clone().stretched(3));
        assert_eq!(second.violations, [], "seed {seed}, stretched");
        assert!(!without_writes(&second).contains(name), "seed {seed}: {name} is always starved");
    }
}

fn without_writes(run: &Run) -> Vec<&'static str> {
    let counts = run.world.workloads.acknowledged().into_iter();
    counts.filter(|(_, writes)| *writes == 0).map(|(name, _)| name).collect()
}
