//! `CLUSTER`, `ROLE` and `WAIT`.

use kvs::cluster::Quorum;
use tokio::time::Instant;

use super::nodes::start_two_nodes;
use super::*;
use crate::state::Topology;

#[tokio::test]
async fn a_standalone_server_has_no_cluster_support_and_no_replicas() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let disabled = "-ERR This instance has cluster support disabled\r\n";
    for (request, expected) in [
        ("CLUSTER SLOTS", disabled),
        ("ASKING", disabled),
        ("CLUSTER KEYSLOT", "-ERR wrong number of arguments for 'cluster|keyslot' command\r\n"),
        ("ROLE", "*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n"),
        ("WAIT 0 0", ":0\r\n"),
        ("WAIT 1 0", ":0\r\n"),
        ("WAIT 1 -1", "-ERR timeout is negative\r\n"),
        ("MULTI\r\nWAIT 1 9999999\r\nEXEC", "+OK\r\n+QUEUED\r\n*1\r\n:0\r\n"),
    ] {
        assert_eq!(raw.replies_to(&format!("{request}\r\n")).await, expected, "{request}");
    }
    let began = Instant::now();
    raw.assert_reply("WAIT 1 20\r\n", ":0\r\n").await;
    assert!(began.elapsed() >= Duration::from_millis(20));
}

async fn expect_slots(raw: &mut Raw, servers: &[&(String, Listening)]) {
    let mut expected = format!("*1\r\n*{}\r\n:0\r\n:16383\r\n", 2 + servers.len());
    for (id, listening) in servers {
        let port = listening.address().port();
        expected += &format!("*4\r\n$9\r\n127.0.0.1\r\n:{port}\r\n{id}*0\r\n");
    }
    eventually(async || raw.replies_to("CLUSTER SLOTS\r\n").await == expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_agree_on_the_primary_and_on_its_successor() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let mut servers = Vec::new();
    for node in &nodes {
        let mut server = entity_server(node.clone());
        server.discovery.topology = Some(Arc::new(Topology::new(None)));
        let listening = start(server).await;
        let id = Raw::connect(&listening).await.replies_to("CLUSTER MYID\r\n").await;
        assert!(id.starts_with("$40\r\n"), "{id}");
        servers.push((id, listening));
    }
    servers.sort_by(|one, other| one.0.cmp(&other.0));
    let (replica, primary) = (servers.pop().unwrap(), servers.pop().unwrap());
    expect_slots(&mut Raw::connect(&primary.1).await, &[&primary, &replica]).await;
    let mut raw = Raw::connect(&replica.1).await;
    expect_slots(&mut raw, &[&primary, &replica]).await;
    let mut subscriber = Raw::connect(&replica.1).await;
    subscriber.assert_reply("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    for (request, expected) in [
        ("PUBSUB NUMSUB c", "c\r\n:1\r\n"),
        ("READONLY\r\nPUBSUB NUMSUB c", "c\r\n:0\r\n"),
        ("CLUSTER KEYSLOT foo", ":12182\r\n"),
        ("CLUSTER KEYSLOT a{foo}b", ":12182\r\n"),
        ("CLUSTER INFO", "cluster_state:ok"),
        ("CLUSTER NODES", "@0 myself,slave "),
        ("CLUSTER SHARDS", "$7\r\nreplica\r\n"),
        ("INFO cluster", "cluster_enabled:1"),
        ("HELLO", "$4\r\nmode\r\n$7\r\ncluster\r\n"),
        ("ASKING", "+OK\r\n"),
        ("WAIT 1 0", ":1\r\n"),
        ("CLUSTER MYSHARDID", "$40\r\n"),
    ] {
        let reply = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(reply.contains(expected), "{request}: {reply}");
    }
    primary.1.stop().await;
    expect_slots(&mut raw, &[&replica]).await;
    raw.assert_reply("PUBSUB NUMSUB c\r\n", "*2\r\n$1\r\nc\r\n:1\r\n").await;
    let lines = raw.replies_to("CLUSTER NODES\r\n").await;
    assert!(lines.contains("myself,master - 0 0 1 connected 0-16383\n"), "{lines}");
    assert!(lines.contains(" slave,fail "), "{lines}");
    for node in &nodes {
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_weak_quorum_keeps_no_subscriber_on_a_node_that_is_cut_off() {
    let directory = tempfile::tempdir().unwrap();
    let [node, other] = start_two_nodes(directory.path(), Quorum { n: 2, w: 1, r: 1 }).await;
    let (_listening, mut raw) = start_connected(entity_server(node.clone())).await;
    raw.assert_reply("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    other.shutdown().await;
    raw.expect_end().await;
    node.node().unwrap().can_serve().await.unwrap();
}
