//! `DUMP` and `RESTORE`, against a real Redis server.

use redis::{Value, cmd};

use super::*;

/// Sends a request whose arguments are separated by spaces. `@` stands for `payload`.
async fn send(
    server: &mut MultiplexedConnection,
    request: &str,
    payload: &[u8],
) -> Result<Value, String> {
    let mut command = Cmd::new();
    for word in request.split(' ') {
        command.arg(if word == "@" { payload } else { word.as_bytes() });
    }
    command.query_async(server).await.map_err(|error| error.to_string())
}

async fn dump(server: &mut MultiplexedConnection, key: &str) -> Vec<u8> {
    cmd("DUMP").arg(key).query_async(server).await.unwrap()
}

#[tokio::test]
async fn every_type_moves_from_redis_and_back() {
    let Some(redis) = Redis::start().await else { return };
    let listening = start(server(None)).await;
    let (ours, theirs) = (&mut resp2(listening.address()).await, &mut resp2(redis.address).await);
    let many = |pattern: &str| {
        (0..1_100).map(|n| pattern.replace('#', &n.to_string())).collect::<Vec<_>>().join(" ")
    };
    let numbers = "0 127 128 -1 4095 -4096 32767 -8388608 2147483647 -9223372036854775808";
    let stream = "XADD k 1-5 a 1; XADD k 2-0 a 2; XADD k 3-1 b x c y; XADD k 4-0 a 4; XGROUP CREATE k g 0; \
                  XGROUP CREATE k late $; XGROUP CREATECONSUMER k g idle; XREADGROUP GROUP g ann COUNT 3 STREAMS k >; \
                  XCLAIM k g bob 0 3-1; XDEL k 2-0";
    let cases = [
        ("SET k -300".to_owned(), "GET k"),
        (format!("SET k {}", "abc".repeat(500)), "GET k"),
        ("PFADD k a b".to_owned(), "GET k"),
        (format!("RPUSH k {numbers} {} {}", "x".repeat(70), "y".repeat(9_000)), "LRANGE k 0 -1"),
        (format!("RPUSH k {}", many("e#")), "LRANGE k 0 -1"),
        (format!("SADD k {numbers}"), "SORT k"),
        (format!("SADD k {}", many("m#")), "SORT k ALPHA"),
        ("HSET k a 1 2 b".to_owned(), "HMGET k a 2"),
        (format!("HSET k {}", many("f# #")), "HMGET k f0 f1099"),
        ("ZADD k 1 a 1.5 b -inf c".to_owned(), "ZRANGE k 0 -1 WITHSCORES"),
        (format!("ZADD k {}", many("#.5 m#")), "ZRANGE k 1000 1002 WITHSCORES"),
        (stream.to_owned(), "XRANGE k - +; XPENDING k g; XPENDING k late"),
        ("XGROUP CREATE k g $ MKSTREAM".to_owned(), "XLEN k; XPENDING k g"),
    ];
    for (setup, reads) in cases {
        for request in format!("DEL k; {setup}").split("; ") {
            send(theirs, request, b"").await.unwrap();
        }
        let mut expected = Vec::new();
        for read in reads.split("; ").chain(["TYPE k"]) {
            expected.push((read, Ok(send(theirs, read, b"").await.unwrap())));
        }
        // Each case also replaces the previous one's type.
        send(ours, "RESTORE k 900000 @ REPLACE", &dump(theirs, "k").await).await.unwrap();
        assert!(matches!(send(ours, "TTL k", b"").await, Ok(Value::Int(1..=900))), "{setup:.30}");
        send(theirs, "RESTORE k 0 @ REPLACE", &dump(ours, "k").await).await.unwrap();
        for (read, expected) in expected {
            assert_eq!(send(ours, read, b"").await, expected, "{setup:.30}: {read}");
            assert_eq!(
                send(theirs, read, b"").await,
                expected,
                "{setup:.30}: {read}, back in Redis"
            );
        }
    }
}

#[tokio::test]
async fn options_and_errors_match_redis() {
    let Some(redis) = Redis::start().await else { return };
    let listening = start(server(None)).await;
    let (ours, theirs) = (&mut resp2(listening.address()).await, &mut resp2(redis.address).await);
    let requests = "DUMP k; RESTORE k 0 @; RESTORE k -1 @; RESTORE k -1 @ REPLACE; RESTORE k x @ REPLACE; \
                    RESTORE k 0 short REPLACE; RESTORE k 0 a-payload-with-a-wrong-checksum REPLACE; GET k; TTL k; \
                    RESTORE n 0 @ IDLETIME -1; RESTORE n 0 @ IDLETIME x; RESTORE n 0 @ FREQ 256; RESTORE n 0 @ FREQ; \
                    RESTORE n 0 @ FREQ 1 IDLETIME 1; RESTORE n 0 @ NOPE; EXISTS n; RESTORE n 0 @ IDLETIME 9; \
                    RESTORE n 99999999999999 @ ABSTTL REPLACE FREQ 9; PEXPIRETIME n; RESTORE n 0 @ REPLACE; TTL n; \
                    RESTORE n 1 @ ABSTTL REPLACE; EXISTS n; MULTI; RESTORE n 0 @; RESTORE k 0 @ REPLACE; GET n; EXEC";
    let payload = b"\0\x01v\x06\0\x07\xE5\xA6\x32\xEC\x6D\xB6\x5D";
    for request in requests.split("; ") {
        assert_eq!(
            send(ours, request, payload).await,
            send(theirs, request, payload).await,
            "{request}"
        );
    }
}

#[tokio::test]
async fn refused_requests_change_nothing() {
    let listening = start(server(None)).await;
    let ours = &mut resp2(listening.address()).await;
    send(ours, "FEED.ADD feed entry", b"").await.unwrap();
    send(ours, "SET k v", b"").await.unwrap();
    let valid = dump(ours, "k").await;
    let twice = kvs_transfer::rdb::encode::set(&[b"a".to_vec(), b"a".to_vec()]);
    let long = kvs_transfer::rdb::encode::hash(&[(vec![b'f'; 2_000], kvs::Raw(Vec::new()))]);
    for (request, payload, expected) in [
        ("DUMP feed", &valid, "has the type feed"),
        ("RESTORE feed 0 @ REPLACE", &valid, "WRONGTYPE"),
        ("RESTORE k 0 @ REPLACE", &twice, "Bad data format"),
        ("RESTORE k 0 @ REPLACE", &long, "field name of more than 1013 bytes"),
    ] {
        let error = send(ours, request, payload).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(dump(ours, "k").await, valid);
    assert_eq!(send(ours, "FEED.LEN feed", b"").await, Ok(Value::Int(1)));
}
