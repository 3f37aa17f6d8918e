//! The stopped ring of any release upgrades itself when this release starts it.

use super::Release::{self, *};
use super::data::{assert_has_data, assert_upgraded};
use super::fixtures::stopped_ring;
use crate::cluster::{Cluster, start_together};
use crate::support::{assert_contains, kvs_command, stdout_of};
use crate::{until_contains, until_true};

fn upgrade(release: Release) -> Cluster {
    let mut cluster = stopped_ring(release);
    start_together(cluster.nodes_mut());
    assert_upgraded(cluster.nodes(), release);
    cluster
}

#[test]
fn a_ring_of_the_first_release() {
    upgrade(First);
}

#[test]
fn a_ring_of_the_second_release() {
    upgrade(Second);
}

#[test]
fn a_ring_of_the_third_release() {
    upgrade(Third);
}

#[test]
fn a_ring_of_the_fourth_release() {
    let cluster = upgrade(Fourth);
    cluster.wait_for_all();
    let set_tier = || cluster[0].redis("BOARD.SETTIER xp before 2");
    until_contains(":2\r\n", set_tier);
    assert_has_data(&cluster[1], Fourth);
}

#[test]
fn a_ring_of_the_fifth_release() {
    let mut cluster = upgrade(Fifth);
    assert_has_data(&cluster[1], Fifth);

    // It has an admin, and never granted anonymous access.
    cluster[0].login = None;
    assert_contains(&cluster[0].redis("GET greeting/before"), &["-NOAUTH"]);
    cluster[1].run(&["user", "enable", "default"]);
    until_contains("\nbefore\r", || cluster[0].redis("GET greeting/before"));
}

#[test]
fn a_ring_of_the_sixth_release() {
    upgrade(Sixth);
}

#[test]
fn a_lost_node_does_not_block_the_upgrade() {
    let mut cluster = stopped_ring(First);
    cluster.remove(0);
    cluster[0].start();
    cluster[0].wait_for_http("/readyz", "upgrades itself");
    cluster[1].start();
    assert_upgraded(cluster.nodes(), First);
    until_true("n0 stays", || cluster.output(&["ring", "remove", "n0"]).status.success());
    cluster.join("n3");
    cluster.wait_for_rebalance();
    assert_upgraded(cluster.nodes(), First);
}

#[test]
fn a_node_says_why_it_waits_and_a_late_one_catches_up() {
    let mut cluster = stopped_ring(Third);
    cluster[0].start();
    let reason = "upgrades itself once most of its nodes run this release";
    cluster[0].wait_for_http("/readyz", reason);
    assert_contains(&cluster[0].run(&["ring", "status"]), &[reason]);
    assert_contains(&cluster[0].redis("RING.PUT device offline"), &["-UNAVAILABLE", reason]);
    assert_contains(
        &cluster[0].redis("SET greeting bye"),
        &["-UNAVAILABLE", "waiting for n", reason],
    );
    for n in 1..3 {
        cluster[n].start();
        assert_upgraded(&cluster.nodes()[..=n], Third);
    }
}

#[test]
fn the_only_survivor_upgrades_after_it_recovers_the_voters() {
    let mut cluster = stopped_ring(Second);
    let mut recover = kvs_command(&["ring", "recover-voters", "--majority-is-lost-for-good"]);
    stdout_of(recover.arg("--data-dir").arg(&cluster[2].data).output().unwrap());
    cluster[2].start();
    cluster[2]
        .wait_for_ring("the ring is not upgraded", |ring| !ring.to_string().contains("upgrade"));
    cluster[2].run(&["ring", "remove", "n0", "--accept-loss"]);
}
