//! Atomicity and errors of commands that change several keys.

use super::nodes::Ring;
use super::*;

#[tokio::test]
async fn definite_failures_are_not_reported_as_unknown() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    raw.replies_to("FEED.ADD g v\r\nFEED.ADD h v\r\nSET a old\r\nFILE.PUT directory f v\r\n").await;
    let long = "k".repeat(1_025);
    for (request, reply, value) in [
        (format!("MSET a new {long} v"), "-ERR ", "old"),
        ("MSET a new \"\" v".to_owned(), "-ERR ", "old"),
        (format!("DEL a {long}"), "-ERR ", "old"),
        (format!("UNLINK a {long}"), "-ERR ", "old"),
        ("MSET g v h v".to_owned(), "-WRONGTYPE ", "old"),
        ("DEL absent directory".to_owned(), "-WRONGTYPE ", "old"),
        ("MSET a new h v z v".to_owned(), "-PARTIAL 2 keys were set", "new"),
        ("DEL directory z".to_owned(), "-PARTIAL 1 keys were deleted", "new"),
    ] {
        let replies = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(replies.starts_with(reply), "{request}: {replies}");
        raw.assert_reply("GET a\r\n", format!("$3\r\n{value}\r\n")).await;
    }
}

/// Sets and deletes eight keys that start with `prefix`, while another client reads them.
async fn assert_atomic(writer: &Listening, reader: &Listening, prefix: &str) {
    let (mut writer, mut reader) = (Raw::connect(writer).await, Raw::connect(reader).await);
    let keys = Vec::from_iter((0..8).map(|n| format!("{prefix}{n}")));
    let (pairs, keys) = (keys.join(" v "), keys.join(" "));
    let writes = vec![format!("MSET {pairs} v; DEL {keys}"); 5].join("; ");
    let reads = vec![format!("MGET {keys}; EXISTS {keys}"); 10].join("; ");
    for _ in 0..10 {
        let (written, read) = tokio::join!(writer.run(&writes), reader.run(&reads));
        assert_eq!(written, "+OK\r\n:8\r\n".repeat(5));
        assert_eq!(read.matches("*8").count(), 10, "{read}");
        for replies in read.split("*8").skip(1) {
            assert!(matches!(replies.matches('v').count(), 0 | 8), "{replies}");
            assert!(replies.ends_with(":0\r\n") || replies.ends_with(":8\r\n"), "{replies}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_on_any_keys_are_atomic_on_one_node() {
    let ring = Ring::start::<1>().await;
    assert_atomic(&ring.ports[0], &ring.ports[0], "slot/").await;
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_on_one_hash_tag_are_atomic_on_several_nodes() {
    let ring = Ring::start::<3>().await;
    assert_atomic(&ring.ports[0], &ring.ports[1], "{0}slot/").await;
    ring.stop().await;
}

#[tokio::test]
async fn commands_that_exceed_a_transaction_still_work() {
    let listening = start(server(None)).await;
    let mut redis = resp2(listening.address()).await;
    let value = "v".repeat(9 << 20);
    let mut set = command_of("MSET");
    set.arg("a").arg(&value).arg("b").arg(&value);
    set.exec_async(&mut redis).await.unwrap();
    let found: Vec<String> = query(&mut redis, "MGET a b").await;
    assert!(found.len() == 2 && found.iter().all(|it| *it == value));
}
