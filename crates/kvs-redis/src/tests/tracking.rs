//! Client-side caching.

use std::collections::BTreeSet;

use kvs::internal::key_events::Topic;
use kvs_core::testing::SkewedClock;

use super::nodes::{GROUPS, Ring};
use super::*;

/// The key in an invalidation of all keys, which is a null.
const ALL: &str = "_";

/// A client that records its invalidations.
struct Cache {
    raw: Raw,
    invalidated: BTreeSet<String>,
}

impl Cache {
    async fn connect(listening: &Listening, options: &str) -> Self {
        let mut raw = Raw::connect(listening).await;
        raw.prepare("HELLO 3").await;
        let mut cache = Self { raw, invalidated: BTreeSet::new() };
        assert_eq!(cache.ask(&format!("CLIENT TRACKING ON {options}")).await, "+OK");
        cache
    }

    /// Returns the next reply, or `None` after an invalidation.
    async fn receive(&mut self) -> Option<String> {
        let words = self.raw.words().await;
        if words.first().is_none_or(|it| it != "invalidate") {
            return Some(words.join(" "));
        }
        self.invalidated.extend(words.into_iter().skip(1));
        None
    }

    /// Sends requests that semicolons separate, one by one, and returns the last reply.
    async fn ask(&mut self, requests: &str) -> String {
        let mut reply = None;
        for request in requests.split("; ") {
            self.raw.send(format!("{request}\r\n")).await;
            reply = None;
            while reply.is_none() {
                reply = self.receive().await;
            }
        }
        reply.unwrap()
    }

    /// Waits until `key` is invalidated, and takes all invalidated keys.
    async fn until(&mut self, key: &str) -> String {
        while !self.invalidated.contains(key) && !self.invalidated.contains(ALL) {
            assert_eq!(self.receive().await, None);
        }
        Vec::from_iter(std::mem::take(&mut self.invalidated)).join(" ")
    }
}

#[tokio::test]
async fn each_mode_tracks_its_keys() {
    for (options, reads, expected) in [
        ("", "GET a; MGET b z", "a b z"),
        ("NOLOOP", "MULTI; GET a; EXISTS z; EXEC", "a z"),
        ("", r#"EVAL_RO "return redis.call('GET', KEYS[1])" 1 a; GET z"#, "a z"),
        ("", "SELECT 1; GET a; SELECT 0; GET z", "z"),
        ("", "GET a; CLIENT TRACKING OFF; CLIENT TRACKING ON; GET z", "z"),
        ("OPTIN", "GET a; CLIENT CACHING YES; GET z; GET b", "z"),
        ("OPTIN", "CLIENT CACHING YES; MULTI; PTTL a; GET z; EXEC; GET b", "a z"),
        ("OPTOUT", "GET a; CLIENT CACHING NO; GET b; GET z", "a z"),
        ("", "GET a; CLIENT TRACKING ON OPTIN; GET b; CLIENT CACHING YES; GET z", "a z"),
        ("OPTIN", "GET a; CLIENT CACHING YES; CLIENT TRACKING ON; GET z", "z"),
        ("BCAST", "PING", "a ab b z"),
        ("BCAST PREFIX a PREFIX z", "GET b", "a ab z"),
    ] {
        let (listening, mut writer) = start_connected(server(None)).await;
        let mut cache = Cache::connect(&listening, options).await;
        cache.ask(reads).await;
        writer.prepare("MSET a 1 ab 1 b 1").await;
        writer.prepare("SET z 1").await;
        assert_eq!(cache.until("z").await, expected, "{options}: {reads}");
    }
}

#[tokio::test]
async fn invalid_options_change_nothing() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    assert!(raw.run("CLIENT TRACKING ON").await.contains("needs RESP3"));
    raw.prepare("HELLO 3").await;
    for options in [
        "MAYBE",
        "ON WHAT",
        "ON PREFIX a",
        "ON BCAST PREFIX",
        "ON BCAST OPTIN",
        "ON OPTIN OPTOUT",
        "ON BCAST PREFIX a PREFIX ab",
    ] {
        let reply = raw.run(&format!("CLIENT TRACKING {options}; CLIENT GETREDIR")).await;
        assert!(reply.starts_with("-ERR") && reply.ends_with(":-1\r\n"), "{options}: {reply}");
    }
    raw.prepare("CLIENT TRACKING ON OPTIN").await;
    for request in ["CLIENT TRACKING ON BCAST", "CLIENT TRACKING ON OPTOUT", "CLIENT CACHING NO"] {
        assert!(raw.run(request).await.starts_with("-ERR"), "{request}");
    }
    assert!(raw.run("CLIENT TRACKINGINFO").await.contains("optin"));
    assert!(raw.run("INFO clients").await.contains("tracking_clients:1\r\n"));
    assert!(raw.run("RESET; INFO clients").await.contains("tracking_clients:0\r\n"));
}

#[tokio::test]
async fn an_invalidation_follows_its_read_and_reaches_a_blocked_client() {
    let (server, listening) = blocking::listening(server(None)).await;
    let mut cache = Cache::connect(&listening, "").await;
    cache.raw.assert_reply("GET own\r\nSET own 1\r\n", "_\r\n+OK\r\n").await;
    assert_eq!(cache.until("own").await, "own");

    cache.ask("GET k").await;
    cache.raw.send("BLPOP jobs 0\r\n").await;
    blocking::until_blocked(&server, 1).await;
    Raw::connect(&listening).await.prepare("SET k 1").await;
    assert_eq!(cache.until("k").await, "k");
}

#[tokio::test]
async fn a_read_behind_a_blocked_command_delays_no_invalidation() {
    let (server, listening) = blocking::listening(server(None)).await;
    let mut writer = Raw::connect(&listening).await;
    let mut cache = Cache::connect(&listening, "").await;
    cache.ask("GET k").await;
    cache.raw.send("BLPOP jobs 0\r\nGET k\r\n").await;
    blocking::until_blocked(&server, 1).await;
    writer.prepare("SET k 1").await;
    assert_eq!(cache.until("k").await, "k");
    writer.prepare("RPUSH jobs job").await;
    assert_eq!(cache.receive().await.unwrap(), "jobs job");
    assert_eq!(cache.receive().await.unwrap(), "1");
}

#[tokio::test]
async fn a_broadcast_names_only_the_keys_that_the_user_may_read() {
    let (server, listening) = blocking::listening(server(None)).await;
    let mut writer = Raw::connect(&listening).await;
    writer.prepare("PING").await;
    let mut cache = Cache::connect(&listening, "BCAST").await;
    server.users.set_for_test("app", "reset on >pw ~app:* +@all db=0");
    assert_eq!(cache.ask("AUTH app pw").await, "+OK");
    let mut blind = Cache::connect(&listening, "BCAST").await;
    server.users.set_for_test("writer", "reset on >pw ~* +set +ping");
    assert_eq!(blind.ask("AUTH writer pw").await, "+OK");
    writer.prepare("SET secret v; SELECT 1; SET app:1 v; SELECT 0; SET app:0 v").await;
    assert_eq!(cache.until("app:0").await, "app:0");
    blind.ask("PING; PING").await;
    assert_eq!(blind.invalidated, BTreeSet::new());
}

#[tokio::test]
async fn a_broadcast_reports_the_expiry_of_keys_that_others_have_read() {
    let (directory, clock) = (tempfile::tempdir().unwrap(), Arc::<SkewedClock>::default());
    let mut config = node_config(directory.path());
    config.node.env.clock = clock.clone();
    let node = Kvs::cluster(config).await.unwrap();
    let (listening, mut writer) = start_connected(entity_server(node.clone())).await;
    let mut cache = Cache::connect(&listening, "BCAST PREFIX session:").await;
    eventually(async || node.key_events().is_wanted(Topic::Expiries)).await;
    writer.prepare("SET session:1 v EX 3600").await;
    assert_eq!(cache.until("session:1").await, "session:1");
    clock.skew(3_600_000);
    assert_eq!(cache.until("session:1").await, "session:1");
    node.shutdown().await;
}

#[tokio::test]
async fn a_stream_that_was_read_is_tracked() {
    let (listening, mut writer) = start_connected(server(None)).await;
    let mut cache = Cache::connect(&listening, "").await;
    cache.ask("XREAD STREAMS news 0; GET last").await;
    writer.prepare("XADD news * f v").await;
    writer.prepare("SET last v").await;
    assert_eq!(cache.until("last").await, "last news");
}

#[tokio::test(flavor = "multi_thread")]
async fn expiry_flushes_and_a_new_database_0_invalidate() {
    let (ring, embedded) = (Ring::start::<1>().await, start(server(None)).await);
    for port in [&ring.ports[0], &embedded] {
        let mut writer = Raw::connect(port).await;
        for (ttl_ms, change) in [
            (300, "PING"),
            (9_000_000, "FLUSHDB"),
            (9_000_000, "FLUSHALL"),
            (9_000_000, "RING.DATABASE 1"),
        ] {
            writer.prepare(&format!("SET k v PX {ttl_ms}")).await;
            let mut cache = Cache::connect(port, "").await;
            let mut value = cache.ask("GET k").await;
            writer.prepare(change).await;
            while value == "v" {
                cache.until("k").await;
                value = cache.ask("GET k").await;
            }
            assert_eq!(value, "_", "{change}");
        }
    }
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_across_buckets_invalidates_all_its_keys() {
    let ring = Ring::start::<3>().await;
    let mut cache = Cache::connect(&ring.ports[0], "").await;
    assert_eq!(cache.ask("MULTI; GET a; GET b; GET c; EXEC").await, "_ _ _");
    Raw::connect(&ring.ports[1]).await.prepare("MSETNX a 1 b 2 c 3").await;
    while cache.invalidated.len() < 3 && !cache.invalidated.contains(ALL) {
        assert_eq!(cache.receive().await, None);
    }
    assert_eq!(cache.ask("MGET a b c").await, "1 2 3");
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cache_follows_rust_writes_on_another_node_and_is_emptied_when_a_node_is_lost() {
    let mut ring = Ring::start::<3>().await;
    let mut cache = Cache::connect(&ring.ports[0], "").await;
    for n in 0..GROUPS {
        let key = format!("{{{n}}}");
        let (read, register) =
            (format!("GET {key}"), ring.nodes[1].register::<kvs::Raw>(key.as_str()));
        assert_eq!(cache.ask(&read).await, "_");
        let writing = async {
            for value in b'1'..=b'5' {
                register.set(&kvs::Raw(vec![value])).await.unwrap();
            }
        };
        // Like a real cache, this reads again only after an invalidation that follows the reply.
        let reading = async {
            loop {
                cache.invalidated.clear();
                cache.until(&key).await;
                if cache.ask(&read).await == "5" {
                    break;
                }
            }
        };
        tokio::join!(writing, reading);
    }
    cache.invalidated.clear();
    ring.stop_last().await;
    cache.until(ALL).await;
    ring.stop().await;
}
