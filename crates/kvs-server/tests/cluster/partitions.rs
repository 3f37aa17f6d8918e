//! Network partitions between nodes, while clients can reach every node.

use crate::cluster::Cluster;
use crate::history::{History, wait_until_readable};
use crate::load::Load;

/// The number of acknowledged writes to wait for between two faults.
const WRITES_PER_STEP: u64 = 60;
/// The number of successful calls to wait for during a partition. It is lower, because calls without a quorum are slow
/// to fail.
const CALLS_PER_PARTITION: usize = 40;

#[test]
fn histories_are_linearizable_while_links_are_cut() {
    histories(&[3], &[([0, 1], [2, 3, 4])], &[1], 4);
}

#[test]
#[ignore = "takes minutes: cargo xtask test --thorough"]
fn histories_are_linearizable_while_any_links_are_cut() {
    histories(&[0, 3], &[([0, 1], [2, 3, 4]), ([2, 4], [0, 1, 3])], &[1, 2], 10);
}

fn histories(
    isolated: &[usize],
    sides: &[([usize; 2], [usize; 3])],
    one_way: &[usize],
    blips: usize,
) {
    let (mut cluster, links) = Cluster::start_linked(5);
    let resp_addrs = cluster.resp_addrs();
    let history = History::of(&resp_addrs, |history| {
        history.wait_for_progress();
        // Isolate one node until all others have noticed.
        for &isolated in isolated {
            links.partition(&[isolated], &all_but(isolated));
            wait_until_readable(&cluster.wait_until_down(isolated));
            history.wait_for_calls(CALLS_PER_PARTITION);
            links.heal();
            history.wait_for_progress();
        }
        // Split the cluster, so that each side has a quorum for some of the entities.
        for (some, others) in sides {
            links.partition(some, others);
            history.wait_for_calls(CALLS_PER_PARTITION);
            links.heal();
            history.wait_for_progress();
        }
        // One-way failures: a node that can only send, and then one that can only receive.
        for &one_way in one_way {
            links.cut(&all_but(one_way), &[one_way]);
            history.wait_for_calls(CALLS_PER_PARTITION);
            links.heal();
            links.cut(&[one_way], &all_but(one_way));
            history.wait_for_calls(CALLS_PER_PARTITION);
            links.heal();
            history.wait_for_progress();
        }
        // Partial partitions: some pairs can't reach each other, but the other nodes reach both.
        links.partition(&[0], &[1, 2]);
        history.wait_for_calls(CALLS_PER_PARTITION);
        links.partition(&[3], &[4]);
        history.wait_for_calls(CALLS_PER_PARTITION);
        links.heal();
        // Partitions that are too short for the failure detector.
        for n in 0..blips {
            links.partition(&[n % 5], &all_but(n % 5));
            history.wait_for_calls(10);
            links.heal();
            history.wait_for_calls(20);
        }
        // A partition, a crash and a pause together.
        links.partition(&[0, 1], &[2, 3, 4]);
        cluster[2].kill();
        // Each entity may now have one replica on each side, and so no majority.
        history.wait_for_attempts(CALLS_PER_PARTITION);
        links.heal();
        cluster[3].freeze();
        cluster[2].start();
        history.wait_for_calls(CALLS_PER_PARTITION);
        cluster[3].thaw();
        history.wait_for_progress();
    });
    cluster.wait_for_all();
    history.assert_feed_matches(&resp_addrs);
    history.assert_linearizable();
    cluster.assert_healthy();
}

#[test]
fn partitions_lose_no_acknowledged_write() {
    let (mut cluster, links) = Cluster::start_linked(5);
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(WRITES_PER_STEP);
    for isolated in [0, 3] {
        links.partition(&[isolated], &all_but(isolated));
        cluster.wait_until_down(isolated);
        load.wait_for_progress(WRITES_PER_STEP);
        links.heal();
        load.wait_for_progress(WRITES_PER_STEP);
    }
    links.partition(&[0, 1], &[2, 3, 4]);
    load.wait_for_progress(WRITES_PER_STEP);
    links.heal();
    for one_way in [1, 2] {
        links.cut(&all_but(one_way), &[one_way]);
        load.wait_for_progress(WRITES_PER_STEP);
        links.heal();
        links.cut(&[one_way], &all_but(one_way));
        load.wait_for_progress(WRITES_PER_STEP);
        links.heal();
        load.wait_for_progress(WRITES_PER_STEP);
    }
    cluster.wait_for_all();
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs());
    cluster.assert_healthy();
}

fn all_but(one: usize) -> Vec<usize> {
    (0..5).filter(|n| *n != one).collect()
}
