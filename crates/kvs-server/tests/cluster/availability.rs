//! What a node tells load balancers, operators and waiting clients when it can serve only some keys, or none.

use std::net::SocketAddr;

use crate::cluster::Cluster;
use crate::node::Node;
use crate::raw::Raw;
use crate::support::assert_contains;
use crate::{until_contains, until_some};

#[track_caller]
fn wait_for_status(node: &Node, path: &str, status: u16) -> String {
    node.wait_for_http(path, &format!("HTTP/1.1 {status} "))
}

#[track_caller]
fn wait_for_reply(address: SocketAddr, request: &str, part: &str) {
    until_contains(part, || Raw::ask(address, request));
}

/// Connects a subscriber, and a worker that blocks in `request`.
fn waiting_clients(address: SocketAddr, request: &str) -> (Raw, Raw) {
    wait_for_reply(address, "LLEN jobs", ":0");
    let mut subscriber = Raw::send(address, "SUBSCRIBE goals");
    subscriber.skip_through(":1");
    let worker = Raw::send(address, request);
    wait_for_reply(address, "INFO clients", "blocked_clients:1\r\n");
    (subscriber, worker)
}

#[test]
fn nodes_serve_until_half_of_the_buckets_are_unavailable() {
    let mut cluster = Cluster::start(5, &["--buckets", "64"]);
    let mut client = cluster[0].client();
    cluster[0].wait_for_voters();

    cluster[3].kill();
    cluster[4].kill();
    cluster.wait_for(&[0, 1, 2]);
    for node in &cluster.nodes()[..3] {
        wait_for_status(node, "/readyz", 503);
        wait_for_status(node, "/servez", 200);
    }
    let ring = client.ring().ok().unwrap();
    let unavailable = ring["unavailable_buckets"].as_array().unwrap().len();
    assert!((1..32).contains(&unavailable) && ring["state"] == "healthy", "{ring}");
    let text = cluster.run(&["ring", "status"]);
    assert!(text.contains("partly unavailable") && text.contains(" of 64 buckets"), "{text}");
    assert!(!text.contains("recover-voters"), "{text}");

    cluster[2].kill();
    cluster.wait_for(&[0, 1]);
    let response = wait_for_status(&cluster[0], "/servez", 503);
    assert!(response.contains("reaches a quorum for only"), "{response}");
    let text = cluster.run(&["ring", "status"]);
    assert_contains(&text, &["kvs ring recover-voters", "permanently lost"]);
    cluster[0].wait_for_log("kvs ring recover-voters");
}

#[test]
fn a_node_that_is_cut_off_sends_cluster_clients_to_the_others() {
    let cluster = Cluster::start(3, &["--buckets", "16", "--redis-cluster"]);
    for address in cluster.resp_addrs() {
        wait_for_reply(address, "CLUSTER INFO", "cluster_known_nodes:3");
    }
    let is_primary =
        |it: &&Node| Raw::ask(it.addresses().resp, "CLUSTER NODES").contains("myself,master");
    let primary = until_some("there is no primary", || cluster.nodes().iter().find(is_primary));
    let others = || cluster.nodes().iter().filter(|node| node.name != primary.name);
    let address = primary.addresses().resp;
    let (subscriber, worker) = waiting_clients(address, "XREAD BLOCK 0 STREAMS jobs $");

    others().for_each(Node::freeze);
    wait_for_reply(address, "CLUSTER INFO", "cluster_state:fail");
    for request in ["SET a 1", "GET a", "PUBLISH goals 1"] {
        assert!(Raw::ask(address, request).starts_with("-CLUSTERDOWN "), "{request}");
    }
    assert!(Raw::ask(address, "RING.GET a").starts_with("-UNAVAILABLE "));
    wait_for_reply(address, "CLUSTER NODES", "myself,slave,fail");
    assert!(!Raw::ask(address, "CLUSTER SLOTS").contains(&format!(":{}\r\n", address.port())));
    assert_eq!(subscriber.rest(), "");
    assert!(worker.rest().starts_with("-UNAVAILABLE "));

    others().for_each(Node::thaw);
    wait_for_reply(address, "CLUSTER INFO", "cluster_state:ok");
    wait_for_reply(address, "SET a 1", "+OK");
}

#[test]
fn a_node_that_has_left_disconnects_its_waiting_clients() {
    let cluster = Cluster::start(4, &[]);
    let (address, http) = (cluster[3].addresses().resp, cluster[3].addresses().http);
    let (subscriber, worker) = waiting_clients(address, "BLPOP jobs 0");
    let mut monitor = Raw::send(address, "MONITOR");
    assert_eq!(monitor.line(), "+OK\r\n");
    wait_for_reply(address, "FEED.ADD news first", ":");
    let mut reader = Raw::send(http, "GET /v1/events?feed=news HTTP/1.1\r\nHost: kvs\r\n");
    assert!(reader.line().starts_with("HTTP/1.1 200 "));

    wait_for_reply(cluster[0].addresses().resp, "RING.LEAVE n3", "+OK");
    assert_eq!(subscriber.rest(), "");
    assert!(worker.rest().contains("this node has left the cluster"));
    monitor.rest();
    for request in ["SUBSCRIBE goals", "PUBLISH goals 1", "BLPOP jobs 0", "MONITOR"] {
        assert!(Raw::send(address, request).rest().contains("has left the cluster"), "{request}");
    }
    wait_for_status(&cluster[3], "/servez", 503);
    wait_for_status(&cluster[3], "/v1/events?feed=news", 503);
    reader.rest();
}
