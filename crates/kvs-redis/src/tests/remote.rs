//! Typed handles behave the same over the Redis port as on an embedded store.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures_util::TryStreamExt;
use kvs::client::{Address, RemoteEntities, Servers};
use kvs::entities::{self, Executor};
use kvs::{CallOptions, CommandId, DbaError, Eid, Key, LeaderboardError, Outcome};
use redis::cmd;
use serde::{Deserialize, Serialize};

use super::*;

/// Returns an executor for the servers at these addresses.
pub(super) fn remote(addresses: &[String]) -> Executor {
    remote_by(addresses, Env::system())
}

/// Like [`remote`], with the client's own clock.
fn remote_by(addresses: &[String], env: Env) -> Executor {
    let addresses = addresses.iter().map(|address| address.parse::<Address>().unwrap()).collect();
    Executor::remote(Arc::new(RemoteEntities::new(Arc::new(Servers::new(addresses, None, env)))))
}

fn at(listening: &Listening) -> String {
    listening.address().to_string()
}

/// Returns an address that refuses connections.
fn closed_address() -> String {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Goal {
    minute: u8,
    by: String,
}

#[tokio::test]
async fn handles_of_any_type_work_over_the_port() {
    let kvs = Kvs::memory();
    let listening = start(server_of(kvs.clone(), RedisStrings::Ring, None)).await;
    let remote = remote(&[at(&listening)]);
    let goals = remote.feed::<Goal>("goals");
    let goal = |minute| Goal { minute, by: "Saka".to_owned() };
    for minute in 1..=90 {
        assert_eq!(goals.add(&goal(minute)).await.unwrap(), Eid(minute.into()));
    }
    let all: Vec<_> =
        goals.all(None).map_ok(|entry| entry.value.minute).try_collect().await.unwrap();
    assert_eq!(all, (1..=90).rev().collect::<Vec<_>>());
    assert!(goals.remove(Eid(45)).await.unwrap());
    assert_eq!(kvs.feed::<Goal>("goals").head().await.unwrap().unwrap().value, goal(90));
    assert_eq!(kvs.feed::<Goal>("goals").len().await.unwrap(), 89);

    let pairs = remote.sorted::<(u8, String)>("pairs");
    assert!(pairs.insert(&(2, "b".into())).await.unwrap());
    assert!(!pairs.insert(&(2, "b".into())).await.unwrap());
    let register = remote.register::<i64>("visitors");
    assert_eq!(register.increment(41).await.unwrap(), 41);
    assert_eq!(kvs.increment("visitors", 1).await.unwrap(), 42);
    assert_eq!(remote.type_of("pairs").await.unwrap().as_deref(), Some("sorted"));

    let error = remote.feed::<Goal>("pairs").add(&goal(1)).await.unwrap_err();
    assert!(matches!(error, DbaError::WrongType { .. }), "{error}");
    let board = remote.leaderboard::<String>("board");
    let error = board.set(&"ann".into(), f64::NAN).await.unwrap_err();
    assert!(matches!(error, LeaderboardError::NotFinite { .. }), "{error}");
    let error = pairs.insert(&(0, "x".repeat(2_000))).await.unwrap_err();
    assert!(matches!(error, DbaError::Limit(_)), "{error}");
}

/// Starts a proxy that drops the connection in place of every fifth reply. Connecting and sending one request takes
/// four replies.
async fn flaky_proxy(to: std::net::SocketAddr, cuts: Arc<AtomicUsize>) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    kvs::env::spawn(async move {
        let mut answers = 0;
        while let Ok((client, _)) = listener.accept().await {
            let server = TcpStream::connect(to).await.unwrap();
            let (mut from_client, mut to_client) = client.into_split();
            let (mut from_server, mut to_server) = server.into_split();
            let requests = async { tokio::io::copy(&mut from_client, &mut to_server).await };
            let replies = async {
                let mut buffer = vec![0; 64 << 10];
                loop {
                    let length = from_server.read(&mut buffer).await?;
                    answers += 1;
                    if length == 0 || answers % 5 == 0 {
                        cuts.fetch_add(1, Ordering::Relaxed);
                        return Ok::<(), io::Error>(());
                    }
                    to_client.write_all(&buffer[..length]).await?;
                }
            };
            // Connections are served one at a time, until either side closes.
            tokio::select! {
                biased;
                _ = replies => {}
                _ = requests => {}
            }
        }
    });
    address
}

#[tokio::test]
async fn retried_commands_are_applied_once_and_in_order() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let cuts = Arc::<AtomicUsize>::default();
    let remote = remote(&[flaky_proxy(listening.address(), cuts.clone()).await]);
    let feed = remote.feed::<u64>("f");
    for n in 1..=20 {
        assert_eq!(feed.add(&n).await.unwrap(), Eid(n));
        assert_eq!(remote.register::<i64>("r").increment(1).await.unwrap(), n as i64);
    }
    let all: Vec<_> =
        kvs.feed::<u64>("f").all(None).map_ok(|entry| entry.value).try_collect().await.unwrap();
    assert_eq!(all, (1..=20).rev().collect::<Vec<_>>());
    assert!(cuts.load(Ordering::Relaxed) > 10);
}

#[tokio::test]
async fn the_client_fails_over_to_the_next_server() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let feed = remote(&[closed_address(), at(&listening)]).feed::<u64>("f");
    for n in 1..=3 {
        assert_eq!(feed.add(&n).await.unwrap(), Eid(n));
    }
    let gone = remote(&[closed_address()]).feed::<u64>("f");
    let gone = gone.with(CallOptions::default().deadline(Duration::from_millis(1)));
    let error = gone.add(&4).await.unwrap_err();
    assert!(error.to_string().contains("can't be reached"), "{error}");
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, true));
}

#[tokio::test]
async fn a_client_with_a_wrong_clock_can_write_to_a_busy_entity() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    // More commands than an entity keeps results for.
    for n in 1..=1_100 {
        let options = CallOptions::default().command(kvs.command_id());
        kvs.feed::<u64>("f").with(options).add(&n).await.unwrap();
    }
    let now_ms = Env::system().clock.now_ms();
    let year_ms = 365 * 24 * 3_600 * 1_000;
    let clocks_ms = [now_ms - 30_000, now_ms - year_ms, now_ms + 90_000, now_ms + year_ms];
    for (n, clock_ms) in (1_101..).zip(clocks_ms) {
        let (env, _) = Env::manual(clock_ms, n);
        let feed = remote_by(&[at(&listening)], env).feed::<u64>("f");
        assert_eq!(feed.add(&n).await.unwrap(), Eid(n), "{clock_ms}");
        assert!(feed.remove(Eid(n)).await.unwrap());
    }
    // An id that the caller created with a slow clock works too.
    let late = CommandId::new(&Env::manual(now_ms - 30_000, 7).0);
    let feed = remote(&[at(&listening)]).feed::<u64>("f");
    for _ in 0..2 {
        let once = feed.clone().with(CallOptions::default().command(late));
        assert_eq!(once.add(&7).await.unwrap(), Eid(1_105));
    }
}

#[tokio::test]
async fn a_client_with_another_node_protocol_changes_nothing() {
    let (_listening, mut raw) = start_connected(entity_server(Kvs::memory())).await;
    let increment = r#"ENTITY.EXEC n "\x01\x04\x05\x02\x00""#;
    for request in [increment, "RING.PROTOCOL 9", increment] {
        let reply = raw.run(request).await;
        assert!(reply.starts_with("-ERR this client doesn't have node protocol"), "{reply}");
    }
    let mut raw = raw.with_node_protocol().await;
    assert_eq!(raw.run("EXISTS n").await, ":0\r\n");
    raw.run(increment).await;
    assert_eq!(raw.run("EXISTS n").await, ":1\r\n");
}

#[tokio::test]
async fn encoded_commands_are_checked() {
    let kvs = Kvs::memory();
    let listening = start(entity_server(kvs.clone())).await;
    let url = format!("redis://{}", listening.address());
    let mut redis = with_node_protocol(client(&url).await.unwrap()).await;
    let mut ask = async |arguments: &[&[u8]]| -> RedisResult<Vec<u8>> {
        cmd("ENTITY.EXEC").arg(arguments).query_async(&mut redis).await
    };
    // Format version, register, increment, amount (zigzag), and "the value is an encoded integer".
    let increment = |by: u8| vec![1, 4, 5, 2 * by, 0];
    let id = CommandId::new(&Env::system()).to_string();
    let once = ask(&[b"n", &increment(2), b"ID", id.as_bytes()]).await.unwrap();
    assert_eq!(ask(&[b"n", &increment(2), b"id", id.as_bytes()]).await.unwrap(), once);
    assert_eq!(kvs.register::<i64>("n").get().await.unwrap(), Some(2));

    // An invalid command is reported in the encoded reply.
    let mut newer = increment(2);
    newer[0] = 99;
    let longer = [increment(2), vec![0]].concat();
    let other = increment(3);
    for (arguments, expected) in [
        (&[b"n", &other[..], b"ID", id.as_bytes()][..], "already used for a different command"),
        (&[b"n", &newer], "version 99"),
        (&[b"n", &longer], "left over"),
        (&[b"n", b""], "empty"),
        (&[b"", &other], "empty"),
    ] {
        let answer = ask(arguments).await.unwrap();
        let failure = entities::Answer::from_bytes(answer).failure().unwrap();
        assert!(failure.to_string().contains(expected), "{expected}: {failure}");
        assert_eq!(failure.outcome(), Outcome::NotApplied);
    }
    for (arguments, expected) in [
        (&[&b"n"[..]][..], "wrong number of arguments"),
        (&[b"n", &other, b"ID"], "syntax error"),
        (&[b"n", &other, b"XX"], "syntax error"),
        (&[b"n", &other, b"ID", b"7"], "must be a UUID; nothing was changed"),
        (&[b"n", &other, b"ID", id.as_bytes(), b"x"], "syntax error"),
    ] {
        let error = ask(arguments).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{expected}: {error}");
    }
    assert_eq!(kvs.register::<i64>("n").get().await.unwrap(), Some(2));
}

#[tokio::test]
async fn keys_are_listed_and_deleted_by_prefix_everywhere() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let listening = start(entity_server(node.clone())).await;
    let remote = typed_client(&listening).await;
    for kvs in [&node, &remote] {
        let keys: Vec<Key> = (0..40).map(|n| Key::from(format!("a/{n:02}"))).collect();
        for key in &keys {
            kvs.put(key.clone(), &7).await.unwrap();
        }
        kvs.put("b", &7).await.unwrap();
        assert_eq!(kvs.keys("a/").try_collect::<Vec<_>>().await.unwrap(), keys);
        assert_eq!(kvs.delete_prefix("a/").await.unwrap(), 40);
        assert_eq!(kvs.keys("").try_collect::<Vec<_>>().await.unwrap(), [Key::from("b")]);
    }
    let mut raw = Raw::connect(&listening).await;
    raw.assert_reply("RING.KEYS b LIMIT 1\r\n", "*2\r\n:0\r\n*1\r\n*2\r\n$1\r\nb\r\n$0\r\n\r\n")
        .await;
}

#[tokio::test]
async fn puts_fail_over_after_their_server_stops() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let gone = start(entity_server(node.clone())).await;
    let there = start(entity_server(node.clone())).await;
    let addresses = [&gone, &there].map(|it| it.address().to_string());
    let remote = Kvs::connect(addresses, None).await.unwrap();
    remote.put("a", &0).await.unwrap();
    gone.stop().await;
    let mut failed = 0;
    for n in 1..=5 {
        failed += usize::from(remote.put("a", &n).await.is_err());
    }
    assert!(failed <= 1, "{failed} of 5 puts failed");
    assert_eq!(node.get("a").await.unwrap(), Some(5));
}

#[tokio::test]
async fn a_client_reaches_a_database() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, one) = (node_in(directory.path()).await, "1".parse().unwrap());
    let listening = start(entity_server(kvs.clone())).await;
    let client = Kvs::connect([at(&listening)], None).await.unwrap().database(one);
    let transaction = client.transaction(["a", "b"]).await.unwrap();
    transaction.feed::<u8>("a").add(&7).await.unwrap();
    transaction.commit().await.unwrap();
    let names: Vec<_> = client.names("").map_ok(|found| found.name).try_collect().await.unwrap();
    assert_eq!(names, [b"a"]);
    assert_eq!(kvs.database(one).feed::<u8>("a").len().await.unwrap(), 1);
    #[cfg(feature = "search")]
    {
        let fields = kvs::search::Fields::new().text("name");
        let index = client.index::<Value>("i", &fields).await.unwrap();
        index.put([("7", &json!({ "name": "Saka" }))]).await.unwrap();
        assert_eq!(index.search("saka").await.unwrap().total, 1);
        assert_eq!(kvs.database(one).indexes().await.unwrap(), ["i"]);
        assert!(client.remove_index("i").await.unwrap());
    }
    assert!(kvs.names("").try_next().await.unwrap().is_none());
}
