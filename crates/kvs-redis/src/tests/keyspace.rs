//! Listing and flushing keys, partly compared with a real Redis server.

use std::collections::BTreeSet;

use super::comparison::{BlockingServers, assert_as_in_redis};
use super::*;

const LETTERS: [&str; 12] = ["a", "b", "c", "*", "?", "[", "]", "^", "-", "\\\\", "B", ":"];

/// Builds a quoted key or pattern from [`LETTERS`].
fn word(letters: &[u8]) -> String {
    let letters = letters.iter().map(|letter| LETTERS[usize::from(*letter) % LETTERS.len()]);
    format!("\"{}\"", letters.take(8).collect::<String>())
}

/// Sorts the lines of replies, because keys can be listed in any order.
fn sorted(replies: &str) -> Vec<&str> {
    let mut lines: Vec<_> = replies.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn keys_are_listed_as_in_redis() {
    let Some(mut servers) = BlockingServers::start(async { Kvs::memory() }) else { return };
    let kinds = ["FLUSHALL", "flushdb async", "FLUSHDB SYNC"];
    bolero::check!().with_type::<(Vec<Vec<u8>>, Vec<Vec<u8>>)>().with_iterations(200).for_each(
        |(keys, patterns)| {
            let mut setup = format!("{}\r\n", kinds[keys.len() % kinds.len()]);
            for key in keys.iter().filter(|key| !key.is_empty()) {
                setup.push_str(&format!("SET {} v\r\n", word(key)));
            }
            let mut requests = vec![setup, "DBSIZE\r\n".to_owned(), "KEYS *\r\n".to_owned()];
            for pattern in patterns.iter().map(|pattern| word(pattern)) {
                requests.push(format!("KEYS {pattern}\r\n"));
                requests.push(format!("SCAN 0 COUNT 1000 MATCH {pattern} TYPE string\r\n"));
            }
            for request in requests {
                let (found, expected) = servers.send(&request);
                assert_eq!(sorted(&found), sorted(&expected), "{request} of {keys:?}");
            }
        },
    );
}

#[tokio::test]
async fn invalid_requests_fail_as_in_redis() {
    assert_as_in_redis(&[
        "SCAN",
        "SCAN x",
        "SCAN 0 COUNT",
        "SCAN 0 COUNT x",
        "SCAN 0 COUNT 0",
        "SCAN 0 COUNT -1",
        "SCAN 0 MATCH",
        "SCAN 0 WAT x",
        "SCAN 0 MATCH a COUNT 5 match b",
        "SCAN 0 TYPE hash",
        "SCAN 99999999999999999999",
        "KEYS",
        "KEYS a b",
        "DBSIZE x",
        "RANDOMKEY",
        "RANDOMKEY x",
        "FLUSHALL x",
        "FLUSHDB SYNC ASYNC",
    ])
    .await;
}

async fn scanned(redis: &mut MultiplexedConnection, options: &[&str]) -> Vec<String> {
    let (mut cursor, mut found) = ("0".to_owned(), Vec::new());
    loop {
        let mut scan = redis::cmd("SCAN");
        let (next, keys): (String, Vec<String>) =
            scan.arg(&cursor).arg(options).query_async(redis).await.unwrap();
        found.extend(keys);
        // Some clients hold the cursor in a double.
        assert!(next.parse::<u64>().unwrap() < 1 << 53, "{next}");
        cursor = next;
        if cursor == "0" {
            return found;
        }
    }
}

#[tokio::test]
async fn a_scan_returns_every_key_once() {
    let directory = tempfile::tempdir().unwrap();
    let config = kvs::ClusterConfig::new(directory.path(), "127.0.0.1:0".parse().unwrap());
    let node = Kvs::cluster(config).await.unwrap();
    for kvs in [Kvs::memory(), node.clone()] {
        let listening = start(entity_server(kvs.clone())).await;
        let mut redis = resp2(listening.address()).await;
        let names: BTreeSet<String> = (0..3_000).map(|n| format!("key/{n}")).collect();
        let mut pipe = redis::pipe();
        for name in &names {
            pipe.cmd("SET").arg(name).arg("v").ignore();
        }
        for name in names.iter().take(7) {
            pipe.cmd("EXPIRE").arg(name).arg(86_400).ignore();
        }
        pipe.cmd("FEED.ADD").arg("feed").arg("entry").ignore();
        let () = pipe.query_async(&mut redis).await.unwrap();

        let found = scanned(&mut redis, &["MATCH", "key/*"]).await;
        assert_eq!((found.len(), BTreeSet::from_iter(found)), (3_000, names.clone()));
        assert_eq!(scanned(&mut redis, &["TYPE", "feed"]).await, ["feed"]);
        let size: u64 = redis::cmd("DBSIZE").query_async(&mut redis).await.unwrap();
        assert_eq!(size, 3_001);
        // `INFO` counts in the background.
        let mut info = String::new();
        eventually(async || {
            info = redis::cmd("INFO").arg("keyspace").query_async(&mut redis).await.unwrap();
            info.contains("\r\ndb0:keys=3001,")
        })
        .await;
        assert!(info.contains("keys=3001,expires=7,avg_ttl=0"), "{info}");
        let any: String = redis::cmd("RANDOMKEY").query_async(&mut redis).await.unwrap();
        assert!(any == "feed" || names.contains(&any), "{any}");

        kvs.files("replays").put_bytes("7", b"replay").await.unwrap();
        let () = redis::cmd("FLUSHALL").query_async(&mut redis).await.unwrap();
        assert!(scanned(&mut redis, &[]).await.is_empty());
        let any: Option<String> = redis::cmd("RANDOMKEY").query_async(&mut redis).await.unwrap();
        assert_eq!(any, None);
    }
    node.shutdown().await;
}

#[tokio::test]
async fn randomkey_can_return_every_key() {
    let listening = start(server(None)).await;
    let mut redis = resp2(listening.address()).await;
    // More keys than one call picks from.
    let names: BTreeSet<String> = (0..150).map(|n| format!("key/{n}")).collect();
    let mut pipe = redis::pipe();
    for name in &names {
        pipe.cmd("SET").arg(name).arg("v").ignore();
    }
    let () = pipe.query_async(&mut redis).await.unwrap();
    let mut found = BTreeSet::new();
    while found != names {
        found.insert(redis::cmd("RANDOMKEY").query_async(&mut redis).await.unwrap());
    }
}

#[tokio::test]
async fn flushdb_after_a_failed_select_deletes_nothing() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.send("SET a 1\r\nSELECT 16\r\nFLUSHDB\r\nKEYS *\r\nSELECT 0\r\nKEYS *\r\n").await;
    let replies = raw.replies_to("").await;
    let lines: Vec<_> = replies.lines().collect();
    assert!(lines[2].starts_with("-ERR this connection selected"), "{lines:?}");
    assert!(lines[3].starts_with("-ERR this connection selected"), "{lines:?}");
    assert_eq!(lines[4..], ["+OK", "*1", "$1", "a"]);
}
