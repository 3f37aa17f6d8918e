//! `CLIENT MAXAGE`, and messages that only some nodes need.

use kvs::cluster::Quorum;

use super::nodes::start_two_nodes;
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
        eventually(async || !server.pubsub.is_sent_to(id, channel.as_bytes())).await;
        let mut subscriber = Raw::connect(&subscribing).await;
        let confirmation = format!("*3\r\n{}{}:1\r\n", bulk(command), bulk(name));
        subscriber.assert_reply(format!("{command} {name}\r\n"), confirmation).await;
        assert!(server.pubsub.is_sent_to(id, channel.as_bytes()));
        eventually(async || !server.pubsub.is_sent_to(id, b"other")).await;
        publisher.assert_reply(&publish, ":1\r\n").await;
    }
}
