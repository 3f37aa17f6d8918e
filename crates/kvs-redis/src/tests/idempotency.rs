//! `ID text` on writes and on `EXEC`.

use super::*;

const REUSED: &str = "-ERR command id \"a\" on ";

/// Sends each list of requests, and asserts how the replies start. `+OK` and `+QUEUED` are left out.
async fn assert_replies(raw: &mut Raw, cases: &[(&str, &str)]) {
    for (requests, expected) in cases {
        let replies = raw.replies_to(&format!("{}\r\n", requests.replace("; ", "\r\n"))).await;
        let replies = replies.replace("+OK\r\n", "").replace("+QUEUED\r\n", "");
        assert!(replies.replace("\r\n", " ").starts_with(expected), "{requests}: {replies}");
    }
}

/// Runs `cases` on an embedded store and on a node.
pub(super) async fn assert_everywhere(cases: &[(&str, &str)]) {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    for kvs in [Kvs::memory(), node.clone()] {
        let listening = start(entity_server(kvs)).await;
        assert_replies(&mut Raw::connect(&listening).await, cases).await;
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_with_an_id_is_applied_once() {
    let too_long = format!("FEED.ADD f x ID {}", "k".repeat(256));
    assert_everywhere(&[
        ("FEED.ADD f x ID a; FEED.ADD f x; FEED.ADD f x id a", ":1 :2 :1 "),
        ("FEED.ADD f y ID a", REUSED),
        (r#"FEED.ADD f "\x01\x01\x01x" RAW ID b; FEED.ADD f "\x01\x01\x01x" ID b RAW"#, ":3 :3 "),
        // The entry may be any word.
        ("FEED.ADD f ID; FEED.ADD f RAW; FEED.ADD f ID ID ID; FEED.ADD f ID ID ID", ":4 :5 :6 :6 "),
        ("FEED.GET f 6", "$2 ID "),
        ("FEED.ADD f x ID", "-ERR syntax error"),
        ("FEED.ADD f x ID c ID d", "-ERR syntax error"),
        ("FEED.ADD f x ID \"\"", "-ERR length in bytes of an empty idempotency key"),
        (&too_long, "-ERR length in bytes of an idempotency key is 256, the limit is 255"),
        ("FEED.LEN f; DEL f; FEED.ADD f x ID a; EXISTS f", ":6 :1 :1 :0 "),
        ("LEADERBOARD.ADD b ann 2 ID a; LEADERBOARD.ADD b ann 1", "$1 2 $1 3 "),
        ("LEADERBOARD.ADD b ann 2 ID a; LEADERBOARD.SCORE b ann", "$1 2 $1 3 "),
        ("LEADERBOARD.SET b ann 2 ID a", REUSED),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_with_an_id_is_applied_once() {
    assert_everywhere(&[
        ("MULTI; INCR {t}n; FEED.ADD {t}f x; EXEC ID a", "*2 :1 :1 "),
        ("MULTI; incr {t}n; FEED.ADD {t}f x; EXEC ID a", "*2 :1 :1 "),
        ("MULTI; INCR {t}n; FEED.ADD {t}f y; EXEC ID a", REUSED),
        ("MULTI; INCR {t}n; EXEC ID a", REUSED),
        ("MULTI; INCR {t}a; INCR {t}n; EXEC ID a", REUSED),
        ("GET {t}n; EXISTS {t}a", "$1 1 :0 "),
        // A failed `WATCH` doesn't use up the id, and doesn't hide the first reply.
        ("WATCH {t}n; INCR {t}n; MULTI; INCR {t}n; EXEC ID b", ":2 *-1 "),
        ("MULTI; INCR {t}n; EXEC ID b", "*1 :3 "),
        ("WATCH {t}n; INCR {t}n; MULTI; INCR {t}n; EXEC ID b", ":4 *1 :3 "),
        // The commands may have ids of their own.
        ("MULTI; FEED.ADD {t}f x ID c; FEED.ADD {t}f x ID c; EXEC", "*2 :2 :2 "),
        ("MULTI; FEED.ADD {t}f x ID c; FEED.ADD {t}f y ID c; EXEC", "*2 :2 -ERR command id"),
        ("MULTI; PING; EXEC ID d", "*1 +PONG "),
        ("MULTI; INCR {t}n; EXEC ID", "-EXECABORT "),
        ("EXEC ID e", "-ERR EXEC without MULTI"),
        ("GET {t}n", "$1 4 "),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_without_keys_is_applied_once() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    for kvs in [Kvs::memory(), node.clone()] {
        let (listening, mut subscriber) = start_connected(entity_server(kvs)).await;
        subscriber
            .assert_reply("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n")
            .await;
        let mut raw = Raw::connect(&listening).await;
        for requests in [
            "MULTI; PUBLISH c 1; EXEC ID a",
            "WATCH w; MULTI; PUBLISH c 2; EXEC ID a",
            r#"MULTI; EVAL "return redis.call('PUBLISH', 'c', 3)" 0; EXEC ID b"#,
            r#"MULTI; EVAL "return redis.call('INCR', 'n')" 0; EXEC ID c"#,
        ] {
            assert_replies(&mut raw, &[(requests, "*1 :1 "); 2]).await;
        }
        let cases =
            [("MULTI; PUBLISH c 9; EXEC ID a", REUSED), ("PUBLISH c 4; EXISTS /exec", ":1 :0 ")];
        assert_replies(&mut raw, &cases).await;
        for payload in 1..=4 {
            subscriber
                .expect(format!("*3\r\n$7\r\nmessage\r\n$1\r\nc\r\n$1\r\n{payload}\r\n"))
                .await;
        }
    }
    node.shutdown().await;
}

#[tokio::test]
async fn a_stored_reply_is_never_sent_in_another_protocol() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    assert_replies(&mut raw, &[("MULTI; GET n; EXEC ID a", "*1 $-1 ")]).await;
    raw.replies_to("HELLO 3\r\n").await;
    assert_replies(&mut raw, &[("MULTI; GET n; EXEC ID a", REUSED)]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn flushall_forgets_the_ids() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let (_listening, mut raw) = start_connected(entity_server(kvs.clone())).await;
    let cases = [
        ("FEED.ADD f x ID a", ":1 "),
        ("FLUSHALL", ""),
        ("FEED.ADD f y ID a; FEED.LEN f", ":1 :1 "),
    ];
    assert_replies(&mut raw, &cases).await;
    kvs.shutdown().await;
}
