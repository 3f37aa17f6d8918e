//! Adding and removing nodes while a cluster holds data and serves clients.

use std::sync::Mutex;

use crate::client::Client;
use crate::cluster::{Cluster, done};
use crate::history::{History, all_are_read_through};
use crate::load::Load;
use crate::until;

/// Waits until every node has the expected number of members and no rebalance in progress.
pub(crate) fn has_settled(cluster: &Cluster) {
    for node in cluster.nodes() {
        let mut client = Client::new(node.addresses().resp);
        let last = Mutex::default();
        until(
            || format!("{} sees data move: {:?}", node.name, last.lock().unwrap()),
            || {
                let ring = client.ring().ok()?;
                let members = ring["members"].as_array()?.len();
                let is_settled = members == cluster.nodes().len() && ring["moving"].is_null();
                *last.lock().unwrap() = ring;
                is_settled.then_some(())
            },
        );
    }
}

/// Asserts that every node returns all acknowledged writes, and that the history is linearizable.
pub(crate) fn nothing_is_lost(cluster: &mut Cluster, load: Load, history: &History) {
    let written = load.stop();
    written.is_read_through(&cluster.doors());
    all_are_read_through(&cluster.doors());
    history.is_what_all_show(&cluster.doors());
    history.is_linearizable();
    cluster.is_unharmed();
}

#[test]
fn three_nodes_become_five_and_then_four() {
    // Few buckets, because the clients leave little CPU time for the rebalance.
    let mut cluster = Cluster::start(3, &["--buckets", "64"]);
    let doors = cluster.doors();
    let load = Load::start(2, &doors);
    load.goes_on(200);
    let history = History::of(&doors, |history| {
        history.goes_on();
        for name in ["n3", "n4"] {
            let mut node = cluster.newcomer(name, &[]);
            node.start();
            cluster.add(node);
        }
        // Restart a joining node, and the node that bootstrapped the cluster.
        for victim in [4, 0] {
            cluster[victim].kill();
            history.goes_on();
            cluster[victim].start();
        }
        has_settled(&cluster);
        load.goes_on(100);
        let said = done(cluster.command_line(&["ring", "plan", "leave", "n1"]).output().unwrap());
        assert!(said.contains(" of 64 buckets would change"), "{said}");
        let said = done(cluster.command_line(&["ring", "leave", "n1"]).output().unwrap());
        assert!(said.contains("n1 is leaving"), "{said}");
        let gone = cluster.remove(1);
        has_settled(&cluster);
        drop(gone);
        load.goes_on(100);
        history.goes_on();
    });
    nothing_is_lost(&mut cluster, load, &history);
}

#[test]
fn what_makes_no_sense_is_refused_before_anything_moves() {
    let mut cluster = Cluster::start(2, &[]);
    let mut client = Client::new(cluster.doors()[0]);
    until(|| "no write is taken".to_owned(), || client.put("greeting", "hello").ok());
    let refused = |words: &[&str], reason: &str| {
        let ended = cluster.command_line(words).output().unwrap();
        let error = String::from_utf8_lossy(&ended.stderr);
        assert!(!ended.status.success() && error.contains(reason), "{words:?}: {error}");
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
    let mut said = cluster.command_line(&["ring", "place", "n1", "--weight", "200", "--zone", "b"]);
    assert!(done(said.output().unwrap()).contains("n1 has its new weight or zone"));
    let status = client.ring().unwrap();
    assert!(status["moving"].is_null(), "{status}");
    cluster.is_unharmed();
}
