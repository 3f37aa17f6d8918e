//! A single node grows into a cluster whose quorum follows the members.

use super::*;

fn grow_correctly(seed: u64) {
    let run = run(Scenario::growing(seed));
    let violations: Vec<_> = run.violations.iter().map(ToString::to_string).collect();
    assert!(
        violations.is_empty(),
        "{}\n  to replay: cargo xtask sim --seed {seed} --growing --http=false --verbose",
        violations.join("\n")
    );
    assert!(run.counts.done >= 20, "seed {seed}: nothing was done: {:?}", run.counts);
}

#[test]
fn one_node_grows_correctly_under_faults() {
    grow_correctly(1);
}

in_parts!(many_nodes_grow_correctly_under_faults, u64, 2..=17, |seeds| {
    seeds.into_iter().for_each(grow_correctly);
});
