//! Adding and removing nodes while a cluster holds data and serves clients.

use std::sync::Mutex;

use crate::client::Client;
use crate::cluster::{Cluster, stdout_of};
use crate::history::{History, wait_until_readable};
use crate::load::Load;
use crate::until;

/// Waits until every node has the expected number of members and no rebalance in progress.
pub(crate) fn wait_for_rebalance(cluster: &Cluster) {
    for node in cluster.nodes() {
        let mut client = Client::new(node.addresses().resp);
        let last = Mutex::default();
        until(
            || format!("{} still sees a rebalance: {:?}", node.name, last.lock().unwrap()),
            || {
                let ring = client.ring().ok()?;
                let members = ring["members"].as_array()?.len();
                let is_done = members == cluster.nodes().len() && ring["moving"].is_null();
                *last.lock().unwrap() = ring;
                is_done.then_some(())
            },
        );
    }
}

/// Asserts that every node returns all acknowledged writes, and that the history is linearizable.
pub(crate) fn assert_nothing_lost(cluster: &mut Cluster, load: Load, history: &History) {
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs());
    wait_until_readable(&cluster.resp_addrs());
    history.assert_feed_matches(&cluster.resp_addrs());
    history.assert_linearizable();
    cluster.assert_healthy();
}

#[test]
fn three_nodes_become_five_and_then_four() {
    // Few buckets, because the clients leave little CPU time for the rebalance.
    let mut cluster = Cluster::start(3, &["--buckets", "64"]);
    let resp_addrs = cluster.resp_addrs();
    let load = Load::start(2, &resp_addrs);
    load.wait_for_progress(200);
    let history = History::of(&resp_addrs, |history| {
        history.wait_for_progress();
        for name in ["n3", "n4"] {
            let mut node = cluster.new_member(name, &[]);
            node.start();
            cluster.add(node);
        }
        // Restart a joining node, and the node that bootstrapped the cluster.
        for victim in [4, 0] {
            cluster[victim].kill();
            history.wait_for_progress();
            cluster[victim].start();
        }
        wait_for_rebalance(&cluster);
        load.wait_for_progress(100);
        let output =
            stdout_of(cluster.command_line(&["ring", "plan", "leave", "n1"]).output().unwrap());
        assert!(output.contains(" of 64 buckets would change"), "{output}");
        let output = stdout_of(cluster.command_line(&["ring", "leave", "n1"]).output().unwrap());
        assert!(output.contains("n1 is leaving"), "{output}");
        let gone = cluster.remove(1);
        wait_for_rebalance(&cluster);
        drop(gone);
        load.wait_for_progress(100);
        history.wait_for_progress();
    });
    assert_nothing_lost(&mut cluster, load, &history);
}

#[test]
fn invalid_changes_are_refused_before_any_data_moves() {
    let mut cluster = Cluster::start(2, &[]);
    let mut client = Client::new(cluster.resp_addrs()[0]);
    until(|| "no write is accepted".to_owned(), || client.put("greeting", "hello").ok());
    let refused = |words: &[&str], reason: &str| {
        let output = cluster.command_line(words).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains(reason), "{words:?}: {error}");
    };
    refused(&["ring", "leave", "nobody"], "no member has the name or id");
    refused(&["ring", "leave", "n1"], "1 nodes would be left");
    refused(&["ring", "plan", "leave", "n1"], "1 nodes would be left");
    refused(&["ring", "plan", "quorum", "3,1,1"], "is weak");
    refused(&["ring", "quorum", "5,3,3"], "2 nodes would be left");
    refused(&["ring", "cancel"], "nothing changed");
    refused(&["ring", "remove", "n1"], "is still reachable");
    refused(&["ring", "place", "n1"], "--weight <N>|--zone <ZONE>");
    refused(&["ring", "place", "n1", "--weight", "0"], "its weight must be 1 to 1000");
    let mut output =
        cluster.command_line(&["ring", "place", "n1", "--weight", "200", "--zone", "b"]);
    assert!(stdout_of(output.output().unwrap()).contains("n1 has its new weight or zone"));
    let status = client.ring().unwrap();
    assert!(status["moving"].is_null(), "{status}");
    cluster.assert_healthy();
}
