//! `SLOWLOG`, `MONITOR`, `CLIENT KILL` and `RING.TOP`.

use kvs::cluster::Quorum;
use tokio::io::{AsyncBufReadExt, BufReader};

use super::comparison::assert_as_in_redis;
use super::nodes::start_nodes;
use super::*;

type SlowEntry = (u64, u64, u64, Vec<String>, String, String);

/// Returns the slow log's commands, oldest first.
async fn slow_commands(raw: &mut Raw) -> Vec<String> {
    let reply = redis::parse_redis_value(raw.replies_to("SLOWLOG GET -1\r\n").await.as_bytes());
    let entries = reply.unwrap().into_sequence().unwrap().into_iter().rev();
    let entries = entries.map(|entry| redis::from_redis_value::<SlowEntry>(entry).unwrap());
    let commands = entries.map(|entry| entry.3.join(" "));
    commands.filter(|command| command != "ECHO end").collect()
}

async fn top(raw: &mut Raw) -> Value {
    let reply = raw.replies_to("RING.TOP\r\n").await;
    serde_json::from_str(reply.lines().nth(1).unwrap_or(&reply)).unwrap()
}

#[tokio::test]
async fn the_slow_log_truncates_requests_and_hides_passwords() {
    let (_listening, mut raw) = start_connected(server(Some("secret"))).await;
    let (value, keys) = ("x".repeat(128), " k".repeat(30));
    raw.replies_to(&format!(
        "AUTH secret\r\nCONFIG SET slowlog-log-slower-than 0\r\nSLOWLOG RESET\r\nAUTH secret\r\nAUHT secret\r\n\
         HELLO 2 AUTH default secret\r\nACL SETUSR ann >secret\r\nCONFIG SET requirepass secret\r\n\
         SET k {value}yy\r\nMGET{keys} a b c\r\nGET\r\nMULTI\r\nAUTH secret\r\nINCR n\r\nEXEC\r\n"
    ))
    .await;
    assert_eq!(
        slow_commands(&mut raw).await,
        [
            "SLOWLOG RESET",
            "AUTH (redacted)",
            "HELLO 2 AUTH (redacted) (redacted)",
            "ACL SETUSR (redacted) (redacted)",
            "CONFIG SET requirepass (redacted)",
            &format!("SET k {value}... (2 more bytes)"),
            &format!("MGET{keys} ... (3 more arguments)"),
            "MULTI",
            "EXEC ; AUTH (redacted) ; INCR n",
        ]
    );
    raw.assert_reply("CONFIG SET slowlog-max-len 2\r\nSLOWLOG LEN\r\n", "+OK\r\n:2\r\n").await;
}

#[tokio::test]
async fn the_slow_log_ignores_time_spent_blocked() {
    let (listening, mut raw) = start_connected(server(None)).await;
    raw.replies_to("CONFIG SET slowlog-log-slower-than 60000000\r\n").await;
    let mut other = Raw::connect(&listening).await;
    raw.send("BLPOP list 0\r\nRPUSH list pipelined\r\n").await;
    while !other.replies_to("CLIENT LIST\r\n").await.contains("flags=b") {}
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(100)).await;
    tokio::time::resume();
    other.assert_reply("CLIENT UNBLOCK 1\r\n", ":1\r\n").await;
    raw.expect("*-1\r\n:1\r\n").await;
    raw.assert_reply("SLOWLOG LEN\r\n", ":0\r\n").await;
}

#[tokio::test]
async fn settings_and_errors_match_redis() {
    assert_as_in_redis(&[
        "CONFIG GET slowlog-log-slower-than\r\nCONFIG SET slowlog-log-slower-than -2",
        "CONFIG SET slowlog-max-len 5 slowlog-log-slower-than x\r\nCONFIG GET slowlog-max-len",
        "CONFIG SET slowlog-max-len 1 slowlog-max-len 2\r\nCONFIG SET slowlog-max-len -1",
        "SLOWLOG GET -2\r\nSLOWLOG GET 0\r\nSLOWLOG NOPE\r\nSLOWLOG LEN 1",
        "CLIENT KILL\r\nCLIENT KILL USER nobody\r\nCLIENT KILL USER default\r\nCLIENT KILL ID 9 x",
        "CLIENT KILL SKIPME x\r\nCLIENT KILL TYPE x\r\nCLIENT KILL LADDR nowhere",
    ])
    .await;
}

#[tokio::test]
async fn client_kill_selects_by_user_and_age() {
    let server = server(None);
    server.users.set_for_test("app", "on >pw ~* +@read");
    let listening = start(server).await;
    let (mut admin, mut app) = (Raw::connect(&listening).await, Raw::connect(&listening).await);
    app.assert_reply("AUTH app pw\r\n", "+OK\r\n").await;
    admin.assert_reply("CLIENT KILL USER app MAXAGE 3600\r\n", ":0\r\n").await;
    admin.assert_reply("CLIENT KILL USER app\r\n", ":1\r\n").await;
    app.expect_end().await;
}

#[tokio::test]
async fn a_monitor_sees_commands_transactions_and_scripts() {
    let listening = start(server(Some("secret"))).await;
    let (mut raw, mut monitor) = (Raw::connect(&listening).await, Raw::connect(&listening).await);
    monitor.assert_reply("AUTH secret\r\nMONITOR\r\n", "+OK\r\n+OK\r\n").await;
    let requests = "AUTH secret\r\nAUHT secret\r\nCONFIG GET save\r\nSET \"\\xff\\a\\n'\" 1\r\nMULTI\r\nSELECT 2\r\n\
        GET k\r\nEXEC\r\nEVAL \"return redis.call('get', KEYS[1])\" 1 k\r\n";
    raw.replies_to(requests).await;
    let (from, mut lines) = (raw.0.local_addr().unwrap(), BufReader::new(monitor.0).lines());
    for expected in [
        format!(r#"[0 {from}] "AUTH" "(redacted)""#),
        format!(r#"[0 {from}] "SET" "\xff\a\n'" "1""#),
        format!(r#"[0 {from}] "MULTI""#),
        format!(r#"[2 {from}] "SELECT" "2""#),
        format!(r#"[2 {from}] "GET" "k""#),
        format!(r#"[2 {from}] "EXEC""#),
        format!(r#"[2 {from}] "EVAL" "return redis.call('get', KEYS[1])" "1" "k""#),
        r#"[2 lua] "get" "k""#.to_owned(),
    ] {
        let line = timeout(SOON, lines.next_line()).await.unwrap().unwrap().unwrap();
        let (time, rest) = line.split_once(' ').unwrap();
        assert!(time.starts_with('+') && time.parse::<f64>().is_ok(), "{line}");
        assert_eq!(rest, expected);
    }
}

#[tokio::test]
async fn a_monitor_that_does_not_read_is_disconnected() {
    let listening = start(server(None)).await;
    let (mut raw, mut monitor) = (Raw::connect(&listening).await, Raw::connect(&listening).await);
    monitor.assert_reply("MONITOR\r\n", "+OK\r\n").await;
    // Each byte takes four in the monitor's line.
    let request = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$200000\r\n{}\r\n", "\0".repeat(200_000));
    let mut count = 0;
    while raw.replies_to("CLIENT LIST\r\n").await.contains("flags=O") {
        raw.assert_reply(&request, "+OK\r\n").await;
        count += 1;
        assert!(count < 100);
    }
    assert!(count > 10);
}

#[tokio::test]
async fn a_user_sees_only_the_top_keys_that_it_may_read() {
    let server = server(None);
    server.users.set_for_test("app", "on >pw ~app:* +@all");
    let (_listening, mut raw) = start_connected(server).await;
    raw.replies_to("SET other 1234567890\r\nGET other\r\nSET app:1 x\r\n").await;
    while top(&mut raw).await["big"]["complete"].as_bool() == Some(false) {}
    for (login, keys) in [("", json!(["other", "app:1"])), ("AUTH app pw\r\n", json!(["app:1"]))] {
        raw.replies_to(login).await;
        let top = top(&mut raw).await;
        assert_eq!(column(&top["hot"]["keys"], "key"), keys);
        assert_eq!(column(&top["big"]["keys"], "key"), keys);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn top_covers_all_nodes() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 3] = start_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    // The third node has no server.
    let mut servers = Vec::new();
    for (kvs, key) in nodes.iter().zip(["first", "second"]) {
        let listening = start(entity_server(kvs.clone())).await;
        let requests = format!("RING.GET {key}\r\n").repeat(4) + &"RING.GET both\r\n".repeat(4);
        Raw::connect(&listening).await.replies_to(&requests).await;
        servers.push(listening);
    }
    let mut raw = Raw::connect(&servers[0]).await;
    // A busy machine can make a node look down.
    let mut until_states = async |expected: [&str; 3]| loop {
        let top = top(&mut raw).await;
        let mut states: Vec<String> =
            serde_json::from_value(column(&top["nodes"], "state")).unwrap();
        states.sort();
        if states == expected && top["hot"]["missing_nodes"].as_array().unwrap().len() == 1 {
            break top;
        }
    };
    let report = timeout(SOON, until_states(["unsupported", "up", "up"])).await.unwrap();
    assert_eq!(report["hot"]["keys"][0]["key"], "both");
    assert_eq!(report["hot"]["keys"].as_array().unwrap().len(), 3);
    nodes[2].shutdown().await;
    timeout(SOON, until_states(["down", "up", "up"])).await.unwrap();
    for kvs in &nodes[..2] {
        kvs.shutdown().await;
    }
}
