//! Entities stay linearizable, and records keep their acknowledged writes, while nodes are killed and paused.

use crate::cluster::Cluster;
use crate::history::wait_until_readable;
use crate::membership::assert_nothing_lost;

#[test]
fn histories_are_linearizable_while_nodes_are_killed_and_paused() {
    histories(&[0, 3], &[1]);
}

#[test]
#[ignore = "takes minutes: cargo xtask test --thorough"]
fn histories_are_linearizable_while_any_node_is_killed_or_paused() {
    histories(&[0, 1, 2, 3, 4], &[1, 4, 0]);
}

fn histories(killed: &[usize], frozen: &[usize]) {
    assert_nothing_lost(Cluster::start(5, &[]), |cluster, load, history| {
        let wait_for_progress = || {
            load.wait_for_progress(60);
            history.wait_for_progress();
        };
        for (round, &victim) in killed.iter().enumerate() {
            cluster[victim].kill();
            // Every second victim restarts only after the other nodes have marked it down.
            if round % 2 == 1 {
                cluster.wait_until_down(victim);
            }
            wait_for_progress();
            cluster[victim].start();
            wait_for_progress();
        }
        for &frozen in frozen {
            cluster[frozen].freeze();
            wait_until_readable(&cluster.wait_until_down(frozen));
            // Fewer calls, because each client soon picks the paused node and waits for its timeout.
            load.wait_for_progress(30);
            history.wait_for_calls(40);
            cluster[frozen].thaw();
            wait_for_progress();
        }
        for node in [2, 3] {
            cluster[node].kill();
        }
        for node in [2, 3] {
            cluster[node].start();
        }
        cluster.wait_for_all();
    });
}
