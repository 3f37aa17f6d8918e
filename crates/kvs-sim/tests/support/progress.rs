//! Checks that no workload passes only because all its writes fail.

use kvs_sim::{Run, run};

/// Asserts that each workload has a write that was acknowledged during the faults.
///
/// Dense faults can leave a workload's few buckets without a majority for the whole run. Such a workload must succeed when the same
/// faults are further apart.
pub(crate) fn assert_makes_progress(first: &Run) {
    let mut starved = without_writes(first);
    if starved.is_empty() {
        return;
    }
    let (seed, second) = (first.scenario.seed, run(first.scenario.clone().stretched(3)));
    assert_eq!(second.violations, [], "seed {seed}, stretched");
    starved.retain(|name| without_writes(&second).contains(name));
    assert!(
        starved.is_empty(),
        "seed {seed}: no acknowledged write during the faults: {starved:?}"
    );
}

fn without_writes(run: &Run) -> Vec<&'static str> {
    let counts = run.world.workloads.acknowledged().into_iter();
    counts.filter(|(_, writes)| *writes == 0).map(|(name, _)| name).collect()
}
