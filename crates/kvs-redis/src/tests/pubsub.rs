//! Publish/subscribe, on one node and across nodes.

use async_trait::async_trait;
use kvs::cluster::{NodeId, Quorum, RegionHandler};
use tokio::sync::Notify;

use super::nodes::{GROUPS, start_two_nodes, wait_for_owners};
use super::*;

fn message(channel: &str, payload: &str) -> String {
    array(&["message", channel, payload])
}

/// Connects and sends one subscription command.
async fn subscriber(listening: &Listening, command: &str, name: &str) -> Raw {
    let mut raw = Raw::connect(listening).await;
    let confirmation = format!("*3\r\n{}{}:1\r\n", bulk(command), bulk(name));
    raw.assert_reply(array(&[command, name]), confirmation).await;
    raw
}

/// Reads until the server closes the connection, and returns the number of bytes.
async fn drain(raw: &mut Raw) -> usize {
    let mut rest = Vec::new();
    // A reset also counts as closed.
    let _ = timeout(SOON, raw.0.read_to_end(&mut rest)).await.unwrap();
    rest.len()
}

#[tokio::test]
async fn replies_match_redis_in_both_protocols() {
    let Some(redis) = Redis::start().await else { return };
    let listening = start(server(None)).await;
    let requests = [
        "UNSUBSCRIBE",
        "PUNSUBSCRIBE a",
        "SUNSUBSCRIBE",
        "PUBLISH a x",
        "MULTI\r\nPUBLISH a x\r\nPUBSUB NUMSUB a\r\nEXEC",
        "SUBSCRIBE a a",
        "SSUBSCRIBE b",
        "PSUBSCRIBE c*",
        "PING",
        "PING x",
        "PING a b",
        "GET k",
        "GET",
        "PUBSUB NUMPAT",
        "PUBSUB NUMSUB a b",
        "PUBSUB SHARDNUMSUB a b",
        "PUBSUB CHANNELS",
        "PUBSUB SHARDCHANNELS ?",
        "SPUBLISH a x",
        "UNSUBSCRIBE",
        "PUNSUBSCRIBE",
        "PING",
        "SUNSUBSCRIBE b c",
        "PING",
        "PUBSUB CHANNELS a b",
        "PUBSUB NUMPAT x",
        "PUBSUB NOPE",
        "SUBSCRIBE a",
        "RESET",
        "PUBSUB NUMSUB a",
    ];
    let requests = requests.join("\r\n") + "\r\n";
    for hello in ["HELLO 2\r\n", "HELLO 3\r\n"] {
        let mut ours = Raw::connect(&listening).await;
        let mut theirs = Raw::connect_to(redis.address).await;
        ours.replies_to(hello).await;
        theirs.replies_to(hello).await;
        assert_eq!(ours.replies_to(&requests).await, theirs.replies_to(&requests).await);
    }
}

#[tokio::test]
async fn a_transaction_publishes_only_if_it_commits() {
    let listening = start(server(None)).await;
    let mut reader = subscriber(&listening, "subscribe", "c").await;
    let mut raw = Raw::connect(&listening).await;
    raw.replies_to("WATCH k\r\nSET k 1\r\nMULTI\r\nPUBLISH c aborted\r\nEXEC\r\n").await;
    raw.replies_to("MULTI\r\nPUBLISH c discarded\r\nDISCARD\r\n").await;
    let replies =
        raw.replies_to("MULTI\r\nPUBLISH c one\r\nINCR k\r\nPUBLISH c two\r\nEXEC\r\n").await;
    assert!(replies.ends_with("*3\r\n:1\r\n:2\r\n:1\r\n"), "{replies}");
    let expected = message("c", "one") + &message("c", "two") + &array(&["pong", ""]);
    reader.assert_reply("PING\r\n", expected).await;
}

#[tokio::test]
async fn a_blocked_resp3_client_receives_messages() {
    let listening = start(server(None)).await;
    let (mut reader, mut raw) = (Raw::connect(&listening).await, Raw::connect(&listening).await);
    reader.replies_to("HELLO 3\r\nSUBSCRIBE c\r\n").await;
    reader.assert_reply("PING\r\nBZPOPMIN z 0\r\n", "+PONG\r\n").await;
    raw.assert_reply("PUBLISH c x\r\n", ":1\r\n").await;
    reader.expect(message("c", "x").replacen('*', ">", 1)).await;
    raw.assert_reply("ZADD z 1 m\r\n", ":1\r\n").await;
    reader.expect("*3\r\n$1\r\nz\r\n$1\r\nm\r\n,1\r\n").await;
}

#[tokio::test]
async fn a_slow_subscriber_is_disconnected_and_delays_nobody() {
    let listening = start(server(None)).await;
    let mut slow = subscriber(&listening, "subscribe", "c").await;
    let mut fast = subscriber(&listening, "subscribe", "c").await;
    let mut raw = Raw::connect(&listening).await;
    let payload = "x".repeat(4 << 20);
    let (request, expected) = (array(&["PUBLISH", "c", &payload]), message("c", &payload));
    let mut found = vec![0; expected.len()];
    for _ in 0..16 {
        assert!(raw.replies_to(&request).await.starts_with(':'));
        timeout(SOON, fast.0.read_exact(&mut found)).await.unwrap().unwrap();
        assert!(found == expected.as_bytes());
    }
    assert!(drain(&mut slow).await < 16 * payload.len());
    raw.assert_reply("PUBLISH c x\r\n", ":1\r\n").await;
}

#[tokio::test]
async fn names_and_the_cost_of_patterns_are_limited() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let too_long = "a".repeat(20_000);
    for request in [array(&["SUBSCRIBE", "a", &too_long]), array(&["PUBLISH", &too_long, "x"])] {
        assert!(raw.replies_to(&request).await.starts_with("-ERR a channel name or pattern"));
    }
    let mut costly =
        subscriber(&listening, "psubscribe", &format!("*{}b", "a".repeat(1_000))).await;
    let mut plain = subscriber(&listening, "psubscribe", "*a").await;
    let channel = "a".repeat(10_000);
    raw.assert_reply(array(&["PUBLISH", &channel, "x"]), ":1\r\n").await;
    plain.expect(array(&["pmessage", "*a", &channel, "x"])).await;
    assert_eq!(drain(&mut costly).await, 0);
}

/// A node that hangs until it is released, and then fails the call.
#[derive(Default)]
struct Unresponsive {
    called: Notify,
    released: Notify,
}

#[async_trait]
impl RegionHandler for Unresponsive {
    async fn call(&self, _: NodeId, _: Vec<u8>) -> Vec<u8> {
        self.called.notify_one();
        self.released.notified().await;
        Vec::new()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_cross_nodes_in_order_and_a_loss_disconnects() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let here = start(entity_server(nodes[0].clone())).await;
    let mut raw = Raw::connect(&here).await;
    wait_for_owners(&mut raw).await;
    // The other node has no Redis port yet.
    raw.assert_reply("PUBLISH c x\r\nPUBSUB NUMPAT\r\n", ":0\r\n:0\r\n").await;

    let other = Arc::new(entity_server(nodes[1].clone()));
    let there = listen("127.0.0.1:0".parse().unwrap(), other.clone()).await.unwrap();
    let mut readers =
        [subscriber(&here, "subscribe", "c").await, subscriber(&there, "subscribe", "c").await];
    let _patterns =
        [subscriber(&here, "psubscribe", "p*").await, subscriber(&there, "psubscribe", "p*").await];
    let mut shard = subscriber(&there, "ssubscribe", "c").await;
    raw.assert_reply("PUBSUB NUMSUB c\r\nPUBSUB NUMPAT\r\n", "*2\r\n$1\r\nc\r\n:2\r\n:1\r\n").await;
    raw.assert_reply("PUBSUB CHANNELS\r\n", array(&["c"])).await;
    raw.assert_reply("PUBLISH p1 x\r\nSPUBLISH c x\r\n", ":2\r\n:1\r\n").await;
    shard.expect(array(&["smessage", "c", "x"])).await;

    // Some of the transactions run on the other node.
    let (mut requests, mut replies, mut messages) = (String::new(), String::new(), String::new());
    for n in 0..GROUPS {
        for m in 0..40 {
            requests += &format!("PUBLISH c {n}.{m}\r\n");
            replies += ":2\r\n";
            messages += &message("c", &format!("{n}.{m}"));
        }
        requests += &format!("MULTI\r\nINCR {{{n}}}\r\nPUBLISH c {n}\r\nEXEC\r\n");
        replies += "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n:2\r\n";
        messages += &message("c", &n.to_string());
    }
    raw.assert_reply(requests, replies).await;
    for reader in &mut readers {
        reader.expect(&messages).await;
    }

    // Publishers stop waiting for a hung node. Once it is back, it disconnects the subscribers that missed a message.
    let hung = Arc::new(Unresponsive::default());
    nodes[1].node().unwrap().owners().on_call("redis/pubsub", hung.clone());
    raw.assert_reply("PUBLISH c lost\r\n", ":1\r\n").await;
    raw.assert_reply("PUBLISH c late\r\n".repeat(100), ":1\r\n".repeat(100)).await;
    timeout(SOON, hung.called.notified()).await.unwrap();
    other.messaging.pubsub.serve_peers();
    hung.released.notify_one();
    let [local, remote] = &mut readers;
    assert_eq!(drain(remote).await, 0);
    local.expect(message("c", "lost") + &message("c", "late").repeat(100)).await;
    for kvs in &nodes {
        kvs.shutdown().await;
    }
}
