//! Network partitions between nodes, while clients can reach every node.

use crate::cluster::Cluster;
use crate::history::{History, all_are_read_through};
use crate::load::Load;

/// The number of acknowledged writes to wait for between two faults.
const SOME: u64 = 60;
/// The number of successful calls to wait for during a partition. It is lower, because calls without a quorum are slow
/// to fail.
const FEW: usize = 40;

#[test]
fn histories_are_linearizable_while_links_are_cut() {
    histories(&[3], &[([0, 1], [2, 3, 4])], &[1], 4);
}

#[test]
#[ignore = "takes minutes: cargo xtask test --thorough"]
fn histories_are_linearizable_while_any_links_are_cut() {
    histories(&[0, 3], &[([0, 1], [2, 3, 4]), ([2, 4], [0, 1, 3])], &[1, 2], 10);
}

fn histories(lonely: &[usize], sides: &[([usize; 2], [usize; 3])], odd: &[usize], moments: usize) {
    let (mut cluster, links) = Cluster::start_linked(5);
    let doors = cluster.doors();
    let history = History::of(&doors, |history| {
        history.goes_on();
        // Isolate one node until all others have noticed.
        for &lonely in lonely {
            let others = all_but(lonely);
            links.part(&[lonely], &others);
            cluster.wait_for(&others);
            let others: Vec<_> = others.iter().map(|n| doors[*n]).collect();
            all_are_read_through(&others);
            history.goes_on_for(FEW);
            links.heal();
            history.goes_on();
        }
        // Split the cluster, so that each side has a quorum for some of the entities.
        for (some, others) in sides {
            links.part(some, others);
            history.goes_on_for(FEW);
            links.heal();
            history.goes_on();
        }
        // One-way failures: a node that can only send, and then one that can only receive.
        for &odd in odd {
            links.cut(&all_but(odd), &[odd]);
            history.goes_on_for(FEW);
            links.heal();
            links.cut(&[odd], &all_but(odd));
            history.goes_on_for(FEW);
            links.heal();
            history.goes_on();
        }
        // Partial partitions: some pairs can't reach each other, but the other nodes reach both.
        links.part(&[0], &[1, 2]);
        history.goes_on_for(FEW);
        links.part(&[3], &[4]);
        history.goes_on_for(FEW);
        links.heal();
        // Partitions that are too short for the failure detector.
        for n in 0..moments {
            links.part(&[n % 5], &all_but(n % 5));
            history.goes_on_for(10);
            links.heal();
            history.goes_on_for(20);
        }
        // A partition, a crash and a pause together.
        links.part(&[0, 1], &[2, 3, 4]);
        cluster[2].kill();
        history.goes_on_for(10);
        links.heal();
        cluster[3].freeze();
        cluster[2].start();
        history.goes_on_for(FEW);
        cluster[3].thaw();
        history.goes_on();
    });
    cluster.wait_for_all();
    history.is_what_all_show(&doors);
    history.is_linearizable();
    cluster.is_unharmed();
}

#[test]
fn cuts_cost_no_acknowledged_write() {
    let (mut cluster, links) = Cluster::start_linked(5);
    let load = Load::start(2, &cluster.doors());
    load.goes_on(SOME);
    for lonely in [0, 3] {
        links.part(&[lonely], &all_but(lonely));
        cluster.wait_for(&all_but(lonely));
        load.goes_on(SOME);
        links.heal();
        load.goes_on(SOME);
    }
    links.part(&[0, 1], &[2, 3, 4]);
    load.goes_on(SOME);
    links.heal();
    for odd in [1, 2] {
        links.cut(&all_but(odd), &[odd]);
        load.goes_on(SOME);
        links.heal();
        links.cut(&[odd], &all_but(odd));
        load.goes_on(SOME);
        links.heal();
        load.goes_on(SOME);
    }
    cluster.wait_for_all();
    let written = load.stop();
    written.is_read_through(&cluster.doors());
    cluster.is_unharmed();
}

fn all_but(one: usize) -> Vec<usize> {
    (0..5).filter(|n| *n != one).collect()
}
