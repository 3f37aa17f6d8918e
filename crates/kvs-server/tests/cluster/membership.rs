//! Adding and removing nodes while a cluster holds data and serves clients.

use crate::cluster::Cluster;
use crate::history::{History, wait_until_readable};
use crate::load::Load;
use crate::retry;
use crate::support::assert_fails;

/// Runs `scenario` under load. Then asserts that every node returns all acknowledged writes, and that the history is
/// linearizable.
pub(crate) fn assert_nothing_lost(
    mut cluster: Cluster,
    scenario: impl FnOnce(&mut Cluster, &Load, &History),
) {
    let resp_addrs = cluster.resp_addrs();
    let load = Load::start(2, &resp_addrs);
    load.wait_for_progress(200);
    let history = History::of(&resp_addrs, |history| {
        history.wait_for_progress();
        scenario(&mut cluster, &load, history);
        load.wait_for_progress(100);
        history.wait_for_progress();
    });
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs());
    wait_until_readable(&cluster.resp_addrs());
    history.assert_feed_matches(&cluster.resp_addrs());
    history.assert_linearizable();
    cluster.assert_healthy();
}

#[test]
fn three_nodes_become_five_and_then_four() {
    assert_nothing_lost(Cluster::start(3, &[]), |cluster, load, history| {
        for name in ["n3", "n4"] {
            cluster.join(name);
        }
        // Restart a joining node, and the node that bootstrapped the cluster.
        for victim in [4, 0] {
            cluster[victim].kill();
            history.wait_for_progress();
            cluster[victim].start();
        }
        cluster.wait_for_rebalance();
        load.wait_for_progress(100);
        let output = cluster.run(&["ring", "plan", "leave", "n1"]);
        assert!(output.contains(" of 16 buckets would change"), "{output}");
        let output = cluster.run(&["ring", "leave", "n1"]);
        assert!(output.contains("n1 is leaving"), "{output}");
        let gone = cluster.remove(1);
        cluster.wait_for_rebalance();
        drop(gone);
    });
}

#[test]
fn invalid_changes_are_refused_before_any_data_moves() {
    let mut cluster = Cluster::start(2, &[]);
    let mut client = cluster[0].client();
    retry("no write is accepted", || client.put("greeting", "hello"));
    let refused = |words: &[&str], reason: &str| assert_fails(&cluster.output(words), reason);
    refused(&["ring", "leave", "nobody"], "no member has the name or id");
    refused(&["ring", "leave", "n1"], "1 nodes would be left");
    refused(&["ring", "plan", "leave", "n1"], "1 nodes would be left");
    refused(&["ring", "plan", "quorum", "3,1,1"], "is weak");
    refused(&["ring", "quorum", "5,3,3"], "2 nodes would be left");
    refused(&["ring", "cancel"], "nothing changed");
    refused(&["ring", "remove", "n1"], "is still reachable");
    refused(&["ring", "place", "n1"], "--weight <N>|--zone <ZONE>");
    refused(&["ring", "place", "n1", "--weight", "0"], "its weight must be 1 to 1000");
    let output = cluster.run(&["ring", "place", "n1", "--weight", "200", "--zone", "b"]);
    assert!(output.contains("n1 has its new weight or zone"));
    let status = client.ring().unwrap();
    assert!(status["moving"].is_null(), "{status}");
    cluster.assert_healthy();
}
