//! Nodes that restart with an empty or stale data directory.

use std::fs;

use kvs_testkit::copy_directory;

use crate::client::members;
use crate::cluster::Cluster;
use crate::load::{Load, Written};
use crate::node::Node;
use crate::raw::Raw;
use crate::support::assert_contains;
use crate::until_contains;

#[test]
fn wiped_nodes_rejoin_without_data_loss() {
    let mut cluster = Cluster::start(5, &[]);
    let load = Load::start(2, &cluster.resp_addrs());
    load.wait_for_progress(200);
    // The first node is wiped too, so it needs `--join` like the others.
    let others: Vec<_> = cluster.nodes()[1..].iter().map(|node| node.addresses().rpc).collect();
    let join = others.iter().flat_map(|other| ["--join".to_owned(), other.to_string()]);
    cluster[0].flags.extend(join);
    for victim in [3, 0, 3] {
        let ring = cluster[victim].client().ring().unwrap();
        let old = cluster[victim].member(&ring).unwrap()["id"].as_str().unwrap();
        cluster[victim].kill();
        cluster[victim].wipe();
        load.wait_for_progress(100);
        cluster.start_node(victim);
        load.wait_for_progress(100);
        for node in cluster.nodes() {
            node.wait_for_ring(&format!("{} remembers the old node {old}", node.name), |ring| {
                let is_current =
                    |it: &serde_json::Value| it["id"] != old && it["role"] != "learner";
                members(ring).len() == 5 && members(ring).iter().all(is_current)
            });
        }
    }
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs());
    cluster.assert_healthy();
    // The data doesn't depend on the nodes that were never wiped.
    for away in [1, 2] {
        cluster[away].kill();
        written.assert_readable_on(&cluster.wait_until_down(away));
        cluster.start_node(away);
    }
}

/// A wiped node without `--join` bootstraps a new cluster. Its former cluster must not accept it as a member.
/// The node exits, unless the operator confirms the new cluster.
#[test]
fn a_wiped_node_without_join_is_not_readmitted() {
    let mut cluster = Cluster::start(3, &[]);
    let load = Load::start(1, &cluster.resp_addrs()[1..]);
    load.wait_for_progress(50);
    cluster[0].kill();
    cluster[0].wipe();
    for _ in 0..2 {
        cluster[0].spawn();
        assert!(!cluster[0].wait_for_exit().success());
    }
    cluster[0].wait_for_log("has a member with its name and address");
    cluster[0].flags.push("--keep-new-cluster".to_owned());
    cluster[0].start();
    cluster[0]
        .wait_for_ring("the wiped node did not bootstrap a ring", |ring| members(ring).len() == 1);
    // Both sides log why they reject each other.
    cluster.nodes().iter().for_each(|node| node.wait_for_log("bootstraps its own cluster"));
    load.wait_for_progress(50);
    cluster.wait_for(&[1, 2]);
    load.wait_for_progress(50);
    let written = load.stop();
    written.assert_readable_on(&cluster.resp_addrs()[1..]);
    // The new cluster has one node, which is too few for its quorum.
    assert_eq!(cluster[0].client().ring().unwrap()["state"], "no_quorum");
}

#[test]
fn a_wiped_node_with_a_cluster_key_starts_no_cluster() {
    let mut node = Node::temporary(&[]);
    node.add_file("--cluster-key-file", "key", "the key of this cluster");
    // Only the first start has `--bootstrap`.
    for _ in 0..2 {
        node.start();
        node.kill();
    }
    node.wipe();
    node.spawn();
    assert!(!node.wait_for_exit().success());
    assert_contains(&node.log(), &["belongs to no cluster", "--join", "--bootstrap"]);
}

/// Until its former peers call, a wiped first node is such a cluster.
#[test]
fn a_new_cluster_refuses_commands_until_a_write_quorum_has_joined() {
    let first = Node::started(&["--quorum", "3,2,2"]);
    let connections = ["GET coins", "SET coins 1", "KEYS *"]
        .map(|command| Raw::send(first.addresses().resp, &format!("{command}\r\nQUIT")));
    for connection in connections {
        assert_contains(&connection.rest(), &["-UNAVAILABLE ", "serves no data"]);
    }
    assert_contains(&first.get("/servez"), &["HTTP/1.1 503 ", "serves no data"]);

    let _second = Node::started(&["--join", &first.addresses().rpc.to_string()]);
    until_contains(":1\r\n", || first.redis("SET coins 1\r\nEXISTS coins"));
}

/// A stale copy of a data directory lacks the node's later versions. If the node continued from it, it would reuse
/// those versions, and its new writes would be discarded as old.
#[test]
fn a_stale_data_directory_is_detected() {
    let mut cluster = Cluster::start(3, &[]);
    let before = Written::fill(&mut cluster[2].client(), "before", 20, 100);
    assert_eq!(cluster[2].terminate(), Some(0));
    let copy = cluster.directory().join("copy");
    copy_directory(&cluster[2].data, &copy);
    for run in ["one", "two"] {
        cluster.start_node(2);
        let _ = Written::fill(&mut cluster[2].client(), "same", 20, 100);
        let _ = Written::fill(&mut cluster[2].client(), run, 20, 100);
        assert_eq!(cluster[2].terminate(), Some(0));
    }
    let since = Written::fill(&mut cluster[0].client(), "same", 20, 200);

    cluster[2].wipe();
    fs::rename(&copy, &cluster[2].data).unwrap();
    cluster[2].spawn();
    let load = Load::start(1, &cluster.resp_addrs()[..2]);
    let mut client = cluster[0].client();
    until_contains("is a stale copy", || {
        // Reads and writes show the node the versions that its peers have.
        (0..20).for_each(|n| drop(client.get(&format!("same-{n}"))));
        cluster[2].log()
    });
    load.wait_for_progress(100);
    let written = load.stop().and(before).and(since);
    written.assert_readable_on(&cluster.resp_addrs()[..2]);
}
