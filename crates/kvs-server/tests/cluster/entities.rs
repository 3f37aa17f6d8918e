//! Linearizability of entities while nodes are killed and paused.

use crate::cluster::Cluster;
use crate::history::{History, wait_until_readable};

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
    let mut cluster = Cluster::start(5, &[]);
    let resp_addrs = cluster.resp_addrs();
    let history = History::of(&resp_addrs, |history| {
        history.wait_for_progress();
        for &victim in killed {
            cluster[victim].kill();
            history.wait_for_progress();
            cluster[victim].start();
            history.wait_for_progress();
        }
        for &frozen in frozen {
            cluster[frozen].freeze();
            wait_until_readable(&cluster.wait_until_down(frozen));
            // Fewer calls, because each client soon picks the paused node and waits for its timeout.
            history.wait_for_calls(40);
            cluster[frozen].thaw();
            history.wait_for_progress();
        }
        for node in [2, 3] {
            cluster[node].kill();
        }
        for node in [2, 3] {
            cluster[node].start();
        }
        history.wait_for_progress();
    });
    cluster.wait_for_all();
    history.assert_feed_matches(&resp_addrs);
    history.assert_linearizable();
}
