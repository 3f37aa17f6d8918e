//! Runs the workloads' transactions across buckets.

use kvs_sim::operations::Operation;

use super::*;

const WORKLOADS: [&str; 3] = ["transfers", "redis-transfers", "http-shop"];

fn scenario(seed: u64, nodes: Option<usize>) -> Scenario {
    Scenario { workloads: WORKLOADS.into(), ..Scenario::new(seed, nodes) }
}

fn survive(scenario: Scenario) -> Run {
    let run = run(scenario);
    assert!(run.violations.is_empty(), "{}", report(&run));
    run
}

#[test]
fn transactions_are_atomic_under_faults() {
    let acknowledged = survive(scenario(1, Some(3))).world.workloads.acknowledged();
    assert!(acknowledged.iter().all(|(_, count)| *count > 0), "{acknowledged:?}");
}

in_parts!(many_seeds, u64, 2..=13, |seeds| {
    seeds.into_iter().for_each(|seed| drop(survive(scenario(seed, None))));
});

in_parts!(during_long_operations, u64, 1..=4, |seeds| {
    for seed in seeds {
        let during = scenario(seed, Some(3)).during(&[Operation::Backup, Operation::Rebalance]);
        survive(Scenario { workloads: WORKLOADS.into(), ..during }.with_shipping());
    }
});
