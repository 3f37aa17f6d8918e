//! Rolling upgrades, with the binaries of earlier releases.

use std::path::Path;

use super::Release::{self, *};
use super::data::{assert_has_data, assert_upgraded, start_ring};
use super::{THIS_RELEASE, stop_and_install};
use crate::cluster::{Cluster, start_together};
use crate::membership::assert_nothing_lost;
use crate::node::Node;
use crate::support::{assert_contains, assert_fails};
use crate::until_contains;

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_fourth_release_is_upgraded_under_load() {
    upgrade_under_load(Fourth);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_ring_of_the_fifth_release_is_upgraded_under_load() {
    upgrade_under_load(Fifth);
}

fn upgrade_under_load(release: Release) {
    let (old, new) = (&*release.binary(), Path::new(THIS_RELEASE));
    assert_nothing_lost(Cluster::start_program(old, 3, &[]), |cluster, load, history| {
        // A node can be rolled back until the feature level is raised.
        for (n, binary) in [(0, new), (1, new), (2, new), (1, old), (1, new)] {
            stop_and_install(cluster, n, binary);
            history.wait_for_progress();
            cluster.start_node(n);
            load.wait_for_progress(100);
            history.wait_for_progress();
        }
        assert_contains(&cluster.run(&["ring", "upgrade"]), &["feature level 5"]);
        cluster.join("n3");
        cluster.wait_for_rebalance();
    });
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the releases for it"]
fn a_mixed_ring_rises_to_the_level_that_all_members_support() {
    let mut cluster = Cluster::start_program(&Fourth.binary(), 3, &["--buckets", "16"]);
    let (old, new) = (&*Fifth.binary(), Path::new(THIS_RELEASE));
    for (n, binary) in [(0, new), (1, new), (2, old)] {
        stop_and_install(&mut cluster, n, binary);
        cluster.start_node(n);
    }
    until_contains("raises it to 4", || cluster[0].run(&["ring", "status"]));
    assert_contains(&cluster[0].run(&["ring", "upgrade"]), &["feature level 4"]);
    let refusal = "n2 runs a release that only supports feature level 4";
    assert_fails(&cluster[0].output(&["ring", "upgrade"]), refusal);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the releases for it"]
fn skipping_a_release_is_refused_and_a_full_stop_works() {
    for release in [First, Second, Third] {
        let mut cluster = start_ring(release);
        stop_and_install(&mut cluster, 0, THIS_RELEASE.as_ref());
        cluster[0].spawn();
        assert!(!cluster[0].wait_for_exit().success());
        assert_contains(&cluster[0].log(), &["stop all nodes", "one node at a time to 0.1.1"]);

        cluster[0].program = release.binary();
        cluster.start_node(0);
        assert_has_data(&cluster[0], release);

        (0..3).for_each(|n| stop_and_install(&mut cluster, n, THIS_RELEASE.as_ref()));
        start_together(cluster.nodes_mut());
        assert_upgraded(cluster.nodes(), release);

        let mut late = cluster.new_member("late", &[]);
        late.program = release.binary();
        late.spawn();
        assert!(!late.wait_for_exit().success());
        assert_contains(&late.log(), &["needs a newer release"]);
    }
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the releases for it"]
fn the_first_node_raises_the_level_if_the_operator_has_not() {
    let (mut cluster, previous) = (start_ring(Third), &*Fourth.binary());
    for (n, binary) in [(0, previous), (1, previous), (2, previous), (0, THIS_RELEASE.as_ref())] {
        stop_and_install(&mut cluster, n, binary);
        cluster.start_node(n);
    }
    assert_upgraded(cluster.nodes(), Third);
}

#[test]
#[ignore = "`cargo xtask test --thorough` builds the release for it"]
fn a_single_node_raises_its_level_automatically() {
    let mut node = Node::temporary(&[]);
    for (binary, level) in [(Fourth.binary(), 3), (THIS_RELEASE.into(), 5)] {
        node.program = binary;
        node.start();
        node.wait_for_ring("the level differs", |ring| ring["level"] == level);
        node.terminate();
    }
}
