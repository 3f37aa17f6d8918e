//! Cached, shared and local reads, and messages that only some nodes need.

use kvs::cluster::Quorum;

use super::nodes::{GROUPS, start_in_zones, start_two_nodes, wait_for_owners};
use super::*;

#[tokio::test]
async fn only_plain_reads_with_a_maximum_age_are_cached() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    for (requests, last_reply) in [
        ("SET k 1;CLIENT MAXAGE 3600000;GET k;SET k 2;GET k", "1"),
        ("SELECT 1;GET k", "$-1"),
        ("SELECT 0;MULTI;GET k;EXEC", "2"),
        ("WATCH k;GET k", "2"),
        ("UNWATCH;GET k", "1"),
        ("LLEN k;DEL k;LLEN k", ":0"),
        ("SRANDMEMBER s;SADD s a;SRANDMEMBER s", "a"),
        ("CLIENT MAXAGE 0;GET k", "$-1"),
        (
            "CLIENT MAXAGE -1",
            "-ERR the maximum age must be a number of milliseconds, or 0 for none",
        ),
    ] {
        let replies = raw.replies_to(&(requests.replace(';', "\r\n") + "\r\n")).await;
        assert_eq!(replies.lines().last(), Some(last_reply), "{requests}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_gets_a_channel_from_the_moment_that_it_confirms_a_subscription() {
    let directory = tempfile::tempdir().unwrap();
    let [one, other] = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let (server, id) = (Arc::new(entity_server(one)), other.node().unwrap().id());
    let publishing = listen("127.0.0.1:0".parse().unwrap(), server.clone()).await.unwrap();
    let (mut publisher, subscribing) =
        (Raw::connect(&publishing).await, start(entity_server(other)).await);
    for (command, name, channel) in
        [("subscribe", "news", "news"), ("psubscribe", "cup:*", "cup:1")]
    {
        let publish = format!("PUBLISH {channel} goal\r\n");
        publisher.assert_reply(&publish, ":0\r\n").await;
        eventually(async || !server.messaging.pubsub.is_sent_to(id, channel.as_bytes())).await;
        let mut subscriber = Raw::connect(&subscribing).await;
        let confirmation = format!("*3\r\n{}{}:1\r\n", bulk(command), bulk(name));
        subscriber.assert_reply(format!("{command} {name}\r\n"), confirmation).await;
        assert!(server.messaging.pubsub.is_sent_to(id, channel.as_bytes()));
        eventually(async || !server.messaging.pubsub.is_sent_to(id, b"other")).await;
        publisher.assert_reply(&publish, ":1\r\n").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_reply_shows_each_readers_last_write() {
    let directory = tempfile::tempdir().unwrap();
    let [one, _other] = start_two_nodes(directory.path(), Quorum { n: 2, w: 2, r: 1 }).await;
    let (listening, mut raw) = start_connected(entity_server(one)).await;
    wait_for_owners(&mut raw).await;
    raw.assert_reply(format!("SET {{0}} {}\r\n", "x".repeat(2_000)), "+OK\r\n").await;
    let client = async |_| {
        let mut redis = resp2(listening.address()).await;
        for _ in 0..30 {
            let length: usize = query(&mut redis, "APPEND {0} x").await;
            assert!(query::<String>(&mut redis, "GET {0}").await.len() >= length);
        }
    };
    futures_util::future::join_all((0..16).map(client)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_local_read_needs_only_the_clients_zone() {
    let (directory, quorum) = (tempfile::tempdir().unwrap(), Quorum { n: 3, w: 2, r: 2 });
    let [a, b, here, _neighbor] =
        start_in_zones(directory.path(), quorum, ["a", "b", "c", "c"]).await;
    let (_listening, mut raw) = start_connected(entity_server(here.clone())).await;
    wait_for_owners(&mut raw).await;
    let eventual = kvs::CallOptions::default().consistency(kvs::Consistency::Eventual);
    let is_found = async |n| {
        here.set::<String>(format!("{{{n}}}"))
            .with(eventual.clone())
            .len()
            .await
            .is_ok_and(|len| len == 1)
    };
    for n in 0..GROUPS {
        raw.assert_reply(format!("SADD {{{n}}} x\r\n"), ":1\r\n").await;
    }
    for n in 0..GROUPS {
        eventually(async || is_found(n).await).await;
    }
    for node in [a, b] {
        node.shutdown().await;
    }
    for n in 0..GROUPS {
        eventually(async || is_found(n).await).await;
    }
}
