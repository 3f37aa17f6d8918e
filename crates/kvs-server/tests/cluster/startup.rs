//! The status of a node before it has joined, and the warnings of a new ring.

use std::net::SocketAddr;

use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::{assert_contains, assert_fails, get, stdout_of};
use crate::{retry, until, until_contains, until_some};

#[test]
fn a_joining_node_is_healthy_but_not_ready() {
    let directory = TempDir::new().unwrap();
    let mut founder = Node::started_in(directory.path(), "founder", &[]);
    let seed = founder.addresses().rpc.to_string();
    founder.terminate();

    let mut joiner =
        Node::new(directory.path(), "joiner", &["--join", &seed, "--log-format", "json"]);
    joiner.spawn();
    let port_in = |line: &str| -> Option<SocketAddr> {
        serde_json::from_str::<Value>(line).ok()?["http"].as_str()?.parse().ok()
    };
    let http = until_some("no HTTP port", || joiner.log().lines().find_map(port_in));
    assert!(get(http, "/healthz").starts_with("HTTP/1.1 200 "));
    assert_contains(&get(http, "/readyz"), &["HTTP/1.1 503 ", "waiting to join"]);
    assert_contains(&get(http, "/metrics"), &["\nkvs_ready 0\n"]);
    // The ring may have users, so nobody counts as logged in.
    assert_contains(&get(http, "/v1/users"), &["HTTP/1.1 503 ", "hasn't read the users"]);

    founder.start();
    assert_eq!(joiner.wait_until_serving().http, http);
    joiner.wait_for_http("/readyz", "HTTP/1.1 200 ");
    joiner.wait_for_http("/metrics", "\nkvs_ready 1\n");
}

#[test]
fn status_warns_of_fewer_members_than_replicas() {
    let mut cluster = Cluster::start(2, &[]);
    let warning = "fewer members than N";
    let status = String::from_utf8(cluster[0].output(&["ring", "status"]).stdout).unwrap();
    assert!(status.contains(warning), "{status}");

    cluster.join("n2");
    cluster.wait_for_all();
    let status = || String::from_utf8(cluster[0].output(&["ring", "status"]).stdout).unwrap();
    assert!(!status().contains(warning), "{}", status());
}

#[test]
fn status_warns_of_unreplicated_data_until_the_quorum_changes() {
    let directory = TempDir::new().unwrap();
    let first = Node::started_in(directory.path(), "first", &["--quorum", "1,1,1"]);
    let seed = first.addresses().rpc.to_string();
    let second = Node::started_in(directory.path(), "second", &["--join", &seed]);
    let status = || String::from_utf8(second.output(&["ring", "status"]).stdout).unwrap();
    let warning = "each record has a single replica";
    assert!(status().contains(warning), "{}", status());
    first.wait_for_log(warning);

    let set_quorum = |quorum: &str| second.output(&["ring", "quorum", quorum]);
    assert_fails(&set_quorum("2,1,1"), "2,1,1");
    let output = stdout_of(set_quorum("2,2,1"));
    assert!(output.starts_with("the quorum is changing to 2,2,1; "), "{output}");
    let is_changed = || (status().contains("2,2,1") && !status().contains(warning)).then_some(());
    until(status, is_changed);

    let mut client = second.client();
    retry("no write is accepted", || client.put("greeting", "hello"));
    assert_fails(&set_quorum("2,2,1"), "already has these settings");
    // The quorum can also be changed once the ring holds data.
    stdout_of(set_quorum("2,2,2"));
    until(status, || {
        (status().contains("2,2,2") && !status().contains("buckets moved")).then_some(())
    });
    assert_eq!(client.get("greeting").unwrap().as_deref(), Some("hello"));
    stdout_of(set_quorum("auto"));
    until_contains("2,2,1", status);
}

#[test]
fn a_ring_without_data_grows_without_a_rebalance() {
    let mut cluster = Cluster::start_single();
    for name in ["second", "third"] {
        cluster.join(name);
        cluster.wait_for_all();
        // The node has read the ring's settings once it answers this.
        let joined = cluster.nodes().last().unwrap();
        until_contains("*2\r\n", || joined.redis("RING.DATABASE"));
    }
    until_contains("version=3 members=3", || cluster[0].log());
    for node in cluster.nodes() {
        assert_contains(&node.get("/metrics"), &["\nkvs_entity_take_overs_total 0\n"]);
    }
}
