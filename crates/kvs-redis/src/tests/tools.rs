//! What monitoring tools, key browsers and libraries ask besides data.

use super::comparison::assert_as_in_redis;
use super::*;

/// Returns the value of a field in the reply to `INFO`.
fn field<'a>(info: &'a str, name: &str) -> &'a str {
    let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.unwrap_or_else(|| panic!("no {name} in {info}"))
}

#[tokio::test]
async fn info_counts_hits_commands_errors_and_bytes() {
    let (listening, mut raw) = start_connected(server(None)).await;
    let requests = "SET k v\r\nGET k\r\nGET none\r\nMGET k none none\r\nEXISTS k k none\r\nHLEN none\r\n\
        HGET k f\r\nGET\r\nMULTI\r\nINCR k\r\nGET k\r\nHGETALL none\r\nEXEC\r\n";
    let replies = raw.replies_to(requests).await;
    let info = raw.replies_to("INFO ALL\r\n").await;
    assert_eq!((field(&info, "keyspace_hits"), field(&info, "keyspace_misses")), ("5", "6"));
    assert_eq!(field(&info, "errorstat_ERR"), "count=2");
    assert_eq!(field(&info, "errorstat_WRONGTYPE"), "count=1");
    for (command, calls, failures) in [
        ("cmdstat_get", "calls=3,", ",rejected_calls=1,failed_calls=0"),
        ("cmdstat_incr", "calls=1,", ",rejected_calls=0,failed_calls=1"),
    ] {
        let line = field(&info, command);
        assert!(line.starts_with(calls) && line.ends_with(failures), "{command}: {line}");
    }
    assert!(field(&info, "total_net_input_bytes").parse::<usize>().unwrap() > requests.len());
    assert!(field(&info, "total_net_output_bytes").parse::<usize>().unwrap() > replies.len());
    assert!(!raw.replies_to("INFO\r\n").await.contains("cmdstat"));

    let info = raw.replies_to("CONFIG RESETSTAT\r\nINFO ALL\r\n").await;
    assert_eq!(field(&info, "keyspace_hits"), "0");
    assert!(!info.contains("cmdstat_get") && !info.contains("errorstat_"), "{info}");
    Raw::connect(&listening).await.assert_reply("CLIENT ID\r\n", ":2\r\n").await;
}

#[tokio::test]
async fn introspection_replies_match_redis() {
    let long = "x".repeat(65);
    assert_as_in_redis(&[
        "SET k 12345678\r\nOBJECT ENCODING k\r\nSET k v\r\nOBJECT ENCODING k\r\nOBJECT REFCOUNT k",
        format!("SET k {long}\r\nOBJECT ENCODING k").as_str(),
        format!("HSET h a b\r\nOBJECT ENCODING h\r\nHSET h a {long}\r\nOBJECT ENCODING h").as_str(),
        format!("ZADD z 1 a\r\nOBJECT ENCODING z\r\nZADD z 2 {long}\r\nOBJECT ENCODING z").as_str(),
        "SADD s 1\r\nOBJECT ENCODING s\r\nSADD s a\r\nOBJECT ENCODING s\r\nRPUSH l a\r\nOBJECT ENCODING l",
        "OBJECT FREQ k\r\nOBJECT ENCODING none\r\nOBJECT ENCODING\r\nOBJECT NOPE k",
        "MEMORY USAGE\r\nMEMORY USAGE none\r\nMEMORY USAGE k SAMPLES -1\r\nMEMORY USAGE k SAMPLES x",
        "CLIENT REPLY SKIP\r\nECHO a\r\nECHO b\r\nCLIENT REPLY OFF\r\nNOPE\r\nCLIENT REPLY SKIP\r\nCLIENT REPLY ON",
        "CLIENT REPLY x\r\nCLIENT NO-EVICT on\r\nCLIENT LIST TYPE x\r\nCLIENT LIST TYPE pubsub",
        "CLIENT KILL ID 999\r\nCLIENT KILL ID 0\r\nCLIENT KILL a b\r\nCLIENT KILL nobody",
        "CONFIG SET slowlog-log-slower-than -1\r\nSLOWLOG RESET\r\nSLOWLOG LEN\r\nSLOWLOG GET 1\r\nLATENCY LATEST",
        "CLIENT UNBLOCK 999\r\nCLIENT UNBLOCK x\r\nCLIENT UNBLOCK 1 x\r\nFUNCTION FLUSH\r\nFUNCTION LIST",
        "CLIENT REPLY OFF\r\nSUBSCRIBE a b\r\nPING\r\nUNSUBSCRIBE a b\r\nCLIENT REPLY ON",
        "CONFIG GET list-max-listpack-size\r\nCONFIG SET list-max-ziplist-size 5\r\nEXPIRE k x NX AB",
        "CONFIG SET maxmemory 0\r\nCONFIG SET nope 1\r\nCONFIG GET notify-keyspace-events",
    ])
    .await;
}

#[tokio::test]
async fn memory_usage_sizes_every_type() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let value = "x".repeat(500);
    for write in [
        "SET k $",
        "HSET k f $",
        "ZADD k 1 $",
        "SADD k $",
        "RPUSH k $",
        "FEED.ADD k $",
        "SORTED.INSERT k $",
        "LEADERBOARD.SET k $ 1",
    ] {
        raw.replies_to(&format!("DEL k\r\n{}\r\n", write.replace('$', &value))).await;
        let reply = raw.replies_to("MEMORY USAGE k\r\n").await;
        let size = reply.strip_prefix(':').and_then(|size| size.trim().parse().ok());
        assert!(size.is_some_and(|size: usize| (500..5_000).contains(&size)), "{write}: {reply}");
    }
}

#[tokio::test]
async fn client_kill_closes_the_selected_connections() {
    let listening = start(server(None)).await;
    let (mut raw, mut other) = (Raw::connect(&listening).await, Raw::connect(&listening).await);
    other.assert_reply("SUBSCRIBE c\r\n", "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n").await;
    let list = raw.replies_to("CLIENT LIST TYPE pubsub\r\n").await;
    assert!(list.contains(" flags=P ") && list.contains(" sub=1 psub=0 "), "{list}");
    raw.assert_reply("CLIENT KILL TYPE pubsub\r\n", ":1\r\n").await;
    other.expect_end().await;
}

#[tokio::test]
async fn missing_features_are_refused_by_name() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    for (request, expected) in [
        ("pfdebug getreg k", "-ERR PFDEBUG is not supported: kvs has no commands for debugging"),
        ("JSON.GET k", "-ERR unknown command 'JSON.GET': kvs has no JSON type"),
        ("HTTL k FIELDS 1 f", "-ERR unknown command 'HTTL': kvs has no TTLs on hash fields"),
        ("FCALL f 0", "-ERR FCALL is not supported: kvs has no functions"),
        ("FUNCTION LOAD x", "-ERR FUNCTION is not supported: kvs has no functions"),
        ("CLIENT TRACKING ON REDIRECT 1", "-ERR CLIENT TRACKING with REDIRECT is not supported"),
    ] {
        let reply = raw.replies_to(&format!("{request}\r\n")).await;
        assert!(reply.starts_with(expected), "{request}: {reply}");
    }
}
