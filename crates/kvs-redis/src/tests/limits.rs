//! Limits on requests, replies and connections.

use super::*;

#[tokio::test]
async fn unauthenticated_clients_can_only_authenticate() {
    let (listening, mut raw) = start_connected(server(Some("secret"))).await;
    let no_auth = "-NOAUTH Authentication required.\r\n";
    for request in ["PING", "GET k", "SET k v", "NOPE", "INCR k", "INFO", "COMMAND", "CLIENT LIST"]
    {
        raw.assert_reply(format!("{request}\r\n"), no_auth).await;
    }
    raw.assert_reply("HELLO 3\r\n", "-NOAUTH HELLO must be called").await;
    for bytes in ["*11\r\n", "*2\r\n$4\r\nAUTH\r\n$16385\r\n"] {
        let mut raw = Raw::connect(&listening).await;
        raw.assert_reply(bytes, "-ERR Protocol error: unauthenticated ").await;
    }

    let mut raw = Raw::connect(&listening).await;
    let wrong = "-WRONGPASS invalid username-password pair or user is disabled.\r\n";
    raw.assert_reply("AUTH wrong\r\n", wrong).await;
    raw.assert_reply("AUTH other secret\r\n", wrong).await;
    raw.assert_reply("HELLO 2 AUTH default wrong\r\n", wrong).await;
    raw.assert_reply("PING\r\n", no_auth).await;
    raw.assert_reply("AUTH secret\r\nPING\r\n", "+OK\r\n+PONG\r\n").await;
    raw.assert_reply("RESET\r\nPING\r\n", format!("+RESET\r\n{no_auth}")).await;
    raw.assert_reply("HELLO 3 AUTH default secret SETNAME me\r\n", "%8\r\n").await;

    // The higher limits apply from the next request in the pipeline.
    let mut raw = Raw::connect(&listening).await;
    let value = "v".repeat(100_000);
    raw.send("AUTH secret\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n").await;
    raw.assert_reply(format!("$100000\r\n{value}\r\n"), "+OK\r\n+OK\r\n").await;
}

#[tokio::test]
async fn a_connection_over_the_limit_gets_an_error() {
    let (listening, mut first) = start_connected(server(None).clients_max(2)).await;
    let mut second = Raw::connect(&listening).await;
    first.assert_reply("PING\r\n", "+PONG\r\n").await;
    second.assert_reply("PING\r\n", "+PONG\r\n").await;
    let mut third = Raw::connect(&listening).await;
    third.expect_last("-ERR max number of clients reached\r\n").await;
    first.assert_reply("PING\r\n", "+PONG\r\n").await;
    drop(second);
    // The slot is free once the server notices the disconnection.
    let reconnect = async {
        loop {
            let mut next = Raw::connect(&listening).await;
            let (mut kind, _) = (0, next.0.write_all(b"PING\r\n").await);
            if let Ok(byte) = next.0.read_u8().await {
                kind = byte;
            }
            if kind == b'+' {
                break;
            }
        }
    };
    timeout(SOON, reconnect).await.unwrap();
}

#[tokio::test]
async fn idle_unauthenticated_connections_are_evicted() {
    let (listening, mut known) =
        start_connected(server(Some("secret")).unauthenticated_max(2)).await;
    known.assert_reply("AUTH secret\r\n", "+OK\r\n").await;
    let mut first = Raw::connect(&listening).await;
    let mut second = Raw::connect(&listening).await;
    let mut third = Raw::connect(&listening).await;
    third.assert_reply("AUTH secret\r\n", "+OK\r\n").await;
    first.expect_end().await;
    second.assert_reply("AUTH secret\r\n", "+OK\r\n").await;
    known.assert_reply("PING\r\n", "+PONG\r\n").await;
}

#[tokio::test]
async fn a_client_that_does_not_read_blocks_no_other() {
    let (listening, mut other) = start_connected(server(None)).await;
    let value = "v".repeat(1 << 20);
    other
        .assert_reply(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1048576\r\n{value}\r\n"), "+OK\r\n")
        .await;

    let mut stalled = Raw::connect(&listening).await;
    stalled.send("GET k\r\n".repeat(200)).await;
    for _ in 0..10 {
        other.assert_reply("PING\r\n", "+PONG\r\n").await;
    }
    // When the client starts reading, it gets every reply.
    let reply = format!("$1048576\r\n{value}\r\n");
    for _ in 0..200 {
        stalled.expect(&reply).await;
    }
}

#[tokio::test]
async fn size_errors_report_the_length_that_was_sent() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let request = |command: &str, bytes: usize| {
        format!(
            "*3\r\n${}\r\n{command}\r\n$1\r\nk\r\n${bytes}\r\n{}\r\n",
            command.len(),
            "v".repeat(bytes)
        )
    };
    let refused = "-ERR value length in bytes is 16777216, the limit is 167772";
    raw.assert_reply(request("SET", 16 << 20), refused).await;
    let mut raw = Raw::connect(&listening).await;
    raw.assert_reply(request("SET", 12 << 20), "+OK\r\n").await;
    let refused = "-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n";
    raw.assert_reply(request("APPEND", 5 << 20), refused).await;
}

#[tokio::test]
async fn an_oversized_reply_becomes_an_error() {
    let (_listening, mut raw) =
        start_connected(server_of(Kvs::memory(), RedisStrings::Ring, None)).await;
    let value = "v".repeat(16 << 20);
    raw.assert_reply(format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$16777216\r\n{value}\r\n"), "+OK\r\n")
        .await;
    raw.assert_reply("MGET k k k\r\n", "-ERR the reply would exceed 33554432 bytes").await;
    raw.assert_reply("", "; request fewer keys\r\n").await;
    raw.assert_reply("PING\r\n", "+PONG\r\n").await;
}

#[tokio::test]
async fn all_state_of_a_connection_shares_one_account() {
    // Each form has over 40 KB, and a connection's reserve is 64 KiB.
    let names = |word: &str| String::from_iter((0..40).map(|n| format!(" {word}{n:01000}")));
    let watch = format!("WATCH{}", names(""));
    let tracking = format!("CLIENT TRACKING ON BCAST{}", names("PREFIX "));
    let subscribe = watch.replacen("WATCH", "SUBSCRIBE", 1);
    let (_listening, mut raw) = start_connected(server(None).memory(0)).await;
    raw.prepare("HELLO 3").await;
    assert!(raw.run(&tracking).await.contains("is used up"));
    raw.prepare(&watch).await;
    assert!(raw.run(&subscribe).await.contains("is used up"));
    raw.prepare("UNWATCH").await;
    raw.prepare(&subscribe).await;
    assert!(raw.run(&watch).await.contains("is used up"));
}
