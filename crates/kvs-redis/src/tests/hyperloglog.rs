//! The HyperLogLog commands.

use futures_util::future::join_all;
use kvs::cluster::Quorum;

use super::comparison::Choices;
use super::large_keys::assert_replies;
use super::nodes::{start_two_nodes, wait_for_owners};
use super::*;

fn pfadd(key: &str, elements: impl Iterator<Item = usize>) -> String {
    let elements = elements.map(|n| format!("{}{n}", "x".repeat(n % 20)));
    Vec::from_iter([format!("PFADD {key}")].into_iter().chain(elements)).join(" ")
}

#[tokio::test]
async fn bytes_and_estimates_match_redis() {
    let Some(redis) = Redis::start().await else { return };
    let (listening, choices) = (start(server(None)).await, Choices::new());
    let (mut ours, mut theirs) = (resp2(listening.address()).await, resp2(redis.address).await);
    for _ in 0..200 {
        let [key, other] = ["a|b|c"; 2].map(|keys| choices.one_of(keys));
        let count = [0, 1, 30, 300, 900][choices.below(5)];
        let change = match choices.below(10) {
            0 => format!("DEL {key}"),
            1 => format!("PFMERGE {key} {other} none"),
            2 => format!("PFMERGE {key}"),
            3 => format!("EXPIREAT {key} 4102444800"),
            _ => pfadd(&key, (0..count).map(|_| choices.below(100_000))),
        };
        // With two keys, Redis doesn't cache the estimate in the string.
        let estimate = format!("PFCOUNT {key} {other}");
        for request in [change, estimate, format!("GET {key}"), format!("EXPIRETIME {key}")] {
            let found: redis::Value = query(&mut ours, &request).await;
            let expected: redis::Value = query(&mut theirs, &request).await;
            assert!(found == expected, "{request:.40}, with the seed {}", choices.seed);
        }
    }
}

#[tokio::test]
async fn a_damaged_value_is_refused_and_nothing_changes() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let mut connection = resp2(listening.address()).await;
    let value = |encoding: u8, body: &[u8]| [&b"HYLL"[..], &[encoding], &[0; 11], body].concat();
    for (bytes, error) in [
        (Vec::new(), "-WRONGTYPE"),
        (b"HYLL\x01".to_vec(), "-WRONGTYPE"),
        (value(2, b"\x7f\xff"), "-WRONGTYPE"),
        (value(0, &[0; 12_287]), "-WRONGTYPE"),
        (value(0, &[0xff; 12_288]), "-INVALIDOBJ"),
        (value(1, b"\x7f"), "-INVALIDOBJ"),
        (value(1, b"\x7f\xfe"), "-INVALIDOBJ"),
        (value(1, b"\x7f\xfe\x83"), "-INVALIDOBJ"),
        (value(1, &b"\x7f\xff".repeat(200_000)), "-INVALIDOBJ"),
    ] {
        command_of("SET k").arg(&bytes).exec_async(&mut connection).await.unwrap();
        let requests = ["PFADD k a", "PFCOUNT k", "PFCOUNT new k", "PFMERGE k", "PFMERGE new k"];
        assert_replies(&mut raw, &requests.map(|request| (request, error))).await;
        assert!(query::<Vec<u8>>(&mut connection, "GET k").await == bytes);
    }
    assert_replies(&mut raw, &[("EXISTS new;SADD s a;PFADD s a", ":0 :1 -WRONGTYPE")]).await;
}

#[tokio::test]
async fn only_a_change_aborts_a_watcher() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let cases = [
        ("PFADD k a;WATCH k;PFADD k a;PFCOUNT k;MULTI;PFADD k b;PFCOUNT k x;EXEC", "*2 :1 :2"),
        ("WATCH k;PFADD k c;MULTI;PFCOUNT k;EXEC", "*-1"),
    ];
    assert_replies(&mut raw, &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_writers_on_several_nodes_lose_no_element() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 2, w: 2, r: 1 }).await;
    let ports = join_all(nodes.clone().map(|kvs| start(entity_server(kvs)))).await;
    let mut raw = Raw::connect(&ports[0]).await;
    wait_for_owners(&mut raw).await;
    let writer = async |n: usize| {
        let starts = (400 * n..400 * (n + 1)).step_by(20);
        let pipeline: String = starts.map(|it| pfadd("{0}", it..it + 20) + "\r\n").collect();
        Raw::connect(&ports[n % 2]).await.assert_reply(pipeline, ":1\r\n".repeat(20)).await;
    };
    join_all((0..8).map(writer)).await;
    let mut connection = resp2(ports[1].address()).await;
    assert_eq!(query::<i64>(&mut connection, &pfadd("{0}", 0..3_200)).await, 0);
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}
