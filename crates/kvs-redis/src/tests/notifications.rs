//! Keyspace notifications.

use std::collections::BTreeSet;

use kvs::internal::key_events::Topic;
use kvs_core::Scan;
use kvs_core::entity::{Rows, changelog};
use kvs_core::testing::{LoweredLimit, SkewedClock};

use super::comparison::as_in_redis;
use super::nodes::{GROUPS, Ring};
use super::*;
use crate::call::Flag;
use crate::commands::registry;

/// A TTL that passes only when a test moves the clock.
const HOUR_MS: i64 = 3_600_000;

/// Every write command of Redis, also where it changes nothing or empties its key.
const WRITES: &[&str] = &[
    "SET s 1; SET s 2 NX; SET s 2 XX GET; SET no 1 XX; SET s 3 NX GET; SET s2 1 NX GET; SET s 1 EX 9000; SET s 1 KEEPTTL",
    "SETNX s 1; SETNX s3 1; SETEX s 9000 1; PSETEX s 9000000 1; GETSET s4 1; MSET s 1 s5 2; MSETNX s 1 no 1; MSETNX s6 1 s7 1",
    "DECR s; DECRBY s 2; INCR s; INCRBY s 1; INCRBYFLOAT s 0.5; INCR s; APPEND s x; SETRANGE s 1 y; SETRANGE s 1 ''",
    "GETEX s; GETEX s EX 9000; GETEX s PERSIST; GETEX s PERSIST; GETEX no EX 9; GETEX s7 EXAT 1; GETDEL s6; GETDEL no",
    "SETBIT b 1 1; SETBIT b 1 1; SETBIT b 2 0; SETBIT b 99 0; BITFIELD b INCRBY u8 0 0",
    "BITFIELD b SET u8 0 7; BITFIELD b SET u8 0 7; BITFIELD b GET u8 0; BITOP NOT b2 b; BITOP OR b2 no; BITOP OR b2 no",
    "PFADD p a; PFADD p a; PFMERGE p2 p",
    "EXPIRE s 9000; EXPIRE s 9 NX; PEXPIRE s 9000000; EXPIREAT s 9000000000; PERSIST s; PERSIST s; PEXPIREAT s5 1",
    "RENAME s s2; RENAME s2 s2; RENAMENX s2 s3; RENAMENX s2 s; COPY s c; COPY s c; COPY s c DB 2; MOVE s 2; MOVE c 2",
    r#"RESTORE r 0 "\x00\xc0\x01\x0b\x00\x4f\xa7\x5a\xc5\x2c\x9e\xf8\x75"; DEL r; DEL no; DEL s3 no s3 s4; UNLINK c"#,
    "HSET h a 1; HSET h a 2; HMSET h b 1; HSETNX h a 1; HSETNX h c 1; HINCRBY h a -2; HINCRBYFLOAT h a 0.5",
    "LPUSH h x; HDEL h no; HDEL h a; HDEL h b c",
    "RPUSH l a b c d e f g h i j k; LPUSH l a; LPUSHX l a; RPUSHX l z; LPUSHX no a; LSET l 0 y; LREM l 1 a; LREM l 1 no",
    "LINSERT l BEFORE b x; LINSERT l BEFORE no x; LPOP l; RPOP l; LPOP no; LPOP l 0; BLPOP no l 0; BRPOP l 0",
    "LMPOP 2 no l LEFT; BLMPOP 0 1 l RIGHT; LMOVE l m LEFT RIGHT; BLMOVE m l RIGHT LEFT 0; RPOPLPUSH l l; BRPOPLPUSH l m 0",
    "SORT l ALPHA; SORT l ALPHA STORE o; SORT no STORE o; LTRIM l 0 1; LTRIM l 1 0; LTRIM no 0 1; RPOP m 5",
    "SADD e a b c; SADD e a; SREM e no; SREM e a; SMOVE e f b; SMOVE e f no; SUNIONSTORE g e f; SDIFFSTORE g e f",
    "SINTERSTORE g e e; SINTERSTORE g e f; SPOP e; SPOP no; SMOVE f e b; SADD f b; SMOVE f e b; SMOVE e e b",
    "ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i; ZADD z 1 a; ZADD z 0 a; ZADD no XX 1 a; ZADD z INCR 1 a; ZINCRBY z 1 i",
    "ZINCRBY z 0 a; ZINCRBY z2 0 a; ZADD z NX INCR 1 a; COPY z z2 REPLACE",
    "ZUNIONSTORE y 1 z; ZINTERSTORE y 2 z no; ZINTERSTORE y 1 z; ZDIFFSTORE y 1 z; ZRANGESTORE y z 0 0; ZREMRANGEBYLEX y - +",
    "ZREM z no; ZREM z a; ZREMRANGEBYRANK z 0 0; ZREMRANGEBYSCORE z 3 3; ZPOPMIN z; ZPOPMAX z; ZPOPMIN no",
    "BZPOPMIN no z 0; BZPOPMAX z 0; ZMPOP 2 no z MIN; BZMPOP 0 1 z MAX",
    "GEOADD w 1 1 a; GEOADD w 1 1 a; GEORADIUS w 1 1 9 km; GEORADIUS w 1 1 9 km STORE v; GEORADIUSBYMEMBER w a 9 km STORE v",
    "GEOSEARCHSTORE v w FROMMEMBER a BYRADIUS 9 km; GEOSEARCHSTORE v w FROMLONLAT 9 9 BYRADIUS 9 km",
    "XADD x 1 f v; XADD x MAXLEN 2 2 f v; XADD x MAXLEN 2 3 f v; XADD no NOMKSTREAM 1 f v; XSETID x 9",
    "XGROUP CREATE x g 0; XGROUP CREATE x2 g 0 MKSTREAM; XGROUP CREATECONSUMER x g c; XGROUP CREATECONSUMER x g c",
    "XREADGROUP GROUP g c STREAMS x >; XCLAIM x g c 0 2; XAUTOCLAIM x g c 0 0; XACK x g 2; XGROUP SETID x g 0",
    "XGROUP DELCONSUMER x g no; XGROUP DELCONSUMER x g c; XGROUP DESTROY x g; XGROUP DESTROY x g; XDEL x 7; XDEL x 2; XTRIM x MAXLEN 5; XTRIM x MAXLEN 0",
    r#"EVAL "redis.call('RPUSH', KEYS[1], 1) redis.call('SET', 'undeclared', 1) redis.call('LPOP', KEYS[1])" 1 q"#,
];

fn writes() -> impl Iterator<Item = &'static str> {
    WRITES.iter().flat_map(|line| line.split("; "))
}

/// A connection that has subscribed to a pattern.
struct Subscriber(Raw);

impl Subscriber {
    async fn connect(address: SocketAddr, pattern: &str) -> Self {
        Self::on(Raw::connect_to(address).await, pattern).await
    }

    async fn on(mut raw: Raw, pattern: &str) -> Self {
        raw.send(array(&["PSUBSCRIBE", pattern])).await;
        assert_eq!(raw.words().await[..2], ["psubscribe", pattern]);
        Self(raw)
    }

    /// Returns the next message's channel, from the number of its database on, and its payload.
    async fn event(&mut self) -> String {
        let words = self.0.words().await;
        format!("{} {}", words[2].split_once('@').unwrap().1.replace("__:", " "), words[3])
    }

    /// Returns the events before the first one that ends with `last`.
    async fn events_before(&mut self, last: &str) -> Vec<String> {
        let mut events = Vec::new();
        loop {
            let event = self.event().await;
            if event.ends_with(last) {
                return events;
            }
            events.push(event);
        }
    }

    /// Returns the sorted events of one node's keys that expire within `ms`. The timers of one check run concurrently, so it
    /// waits for another check.
    async fn expired_within(&mut self, raw: &mut Raw, ms: u64) -> Vec<String> {
        let mut events = Vec::new();
        for ms in [ms, 1] {
            raw.prepare(&format!("SET last v PX {ms}")).await;
            events.extend(self.events_before("expired last").await);
        }
        events.sort_unstable();
        events
    }
}

/// Sets `flags`, and returns a client and a subscriber of all events.
async fn enable(address: SocketAddr, flags: &str) -> (Raw, Subscriber) {
    let mut raw = Raw::connect_to(address).await;
    raw.prepare(&format!("CONFIG SET notify-keyspace-events {flags}")).await;
    (raw, Subscriber::connect(address, "__key*").await)
}

#[test]
fn every_write_command_is_compared() {
    let compared = BTreeSet::from_iter(writes().filter_map(|it| it.split(' ').next()));
    for command in registry::all().iter().filter(|it| it.has(Flag::Write) && it.has_keys()) {
        let name = command.name;
        assert!(name.contains('.') || compared.contains(name), "add {name} to WRITES");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_events_of_writes_match_redis() {
    let Some(redis) = Redis::start().await else { return };
    let ring = Ring::start::<1>().await;
    let mut servers =
        [enable(ring.ports[0].address(), "KEAn").await, enable(redis.address, "KEAn").await];
    let mut differences = Vec::new();
    // Without `n`, most commands run outside a transaction.
    let rounds =
        [(0, "@", "KEAn"), (0, "@", "EA"), (1, "@", "KEAn"), (1, "MULTI; @; EXEC", "KEAn")];
    for (database, form, flags) in rounds {
        let requests = writes().map(|it| form.replace('@', it));
        let start =
            format!("FLUSHALL; SELECT {database}; CONFIG SET notify-keyspace-events {flags}");
        for request in [start].into_iter().chain(requests) {
            let mut events = Vec::new();
            for (raw, subscriber) in &mut servers {
                raw.run(&request).await;
                raw.prepare("INCR last").await;
                events.push(subscriber.events_before("incrby last").await);
            }
            if events[0] != events[1] {
                differences.push(format!("{request}: {:?}, not {:?}", events[0], events[1]));
            }
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    ring.stop().await;
}

/// Several nodes publish these events, so their order isn't compared.
#[tokio::test(flavor = "multi_thread")]
async fn the_replies_and_events_of_writes_across_buckets_match_redis() {
    let Some(redis) = Redis::start().await else { return };
    let ring = Ring::start::<3>().await;
    let (mut ours, mut subscriber) = enable(ring.ports[0].address(), "EAn").await;
    let (mut theirs, mut expected) = enable(redis.address, "EAn").await;
    for form in ["@", "MULTI; EXISTS other; @; EXEC"] {
        let requests = writes().map(|it| form.replace('@', it));
        for request in ["FLUSHALL".to_owned()].into_iter().chain(requests) {
            let request = format!("{request}; SET last v");
            let reply = as_in_redis(ours.run(&request).await);
            assert_eq!(reply, theirs.run(&request).await, "{request}");
            let mut missing = expected.events_before("set last").await;
            missing.push("0 set last".to_owned());
            while !missing.is_empty() {
                let event = subscriber.event().await;
                let index = missing.iter().position(|it| *it == event);
                missing.remove(index.unwrap_or_else(|| panic!("{request}: {event}")));
            }
        }
    }
    ring.stop().await;
}

/// The writes arrive at the owner and at another node, from the same process (as those of HTTP do) and from a client.
#[tokio::test(flavor = "multi_thread")]
async fn typed_writes_cause_each_event_once() {
    let ring = Ring::start::<3>().await;
    let (mut raw, mut subscriber) = enable(ring.ports[0].address(), "EAn").await;
    let client = super::remote::remote(&[ring.ports[1].address().to_string()]);
    let options = kvs::CallOptions::default();
    for (n, entities) in
        [ring.nodes[2].entities(), ring.nodes[0].entities(), &client].into_iter().enumerate()
    {
        let entities = entities.database(kvs::Database::new(1).unwrap());
        let key = kvs::IdempotencyKey::new(["first", "second", "third"][n]).unwrap();
        for _retry in 0..2 {
            let once = options.clone().idempotency_key(key.clone());
            entities.register::<i64>("a").with(once).increment(1).await.unwrap();
        }
        assert!(!entities.register::<i64>("a").compare_and_set(Some(&7), Some(&8)).await.unwrap());
        for commits in [false, true] {
            let step = entities.transaction(["a", "s"], &options).await.unwrap();
            step.register::<i64>("a").delete().await.unwrap();
            step.set::<String>("s").add("ada").await.unwrap();
            if commits {
                step.commit().await.unwrap();
            }
        }
        entities.set::<String>("s").pop(1).await.unwrap();
        let expected = ["1 new a", "1 incrby a", "1 del a", "1 new s", "1 sadd s", "1 spop s"];
        assert_eq!(subscriber.events_before("del s").await, expected, "{n}");
    }
    raw.prepare("SELECT 1; SET k v; DEL k").await;
    assert_eq!(subscriber.events_before("del k").await, ["1 new k", "1 set k"]);
    ring.stop().await;
}

#[tokio::test]
async fn the_letters_select_the_events() {
    let listening = start(server(None)).await;
    let (mut raw, mut subscriber) = enable(listening.address(), "''").await;
    for (flags, shown, expected) in [
        ("Kl", "lK", "0 l rpush"),
        ("Elg", "glE", "0 del s, 0 del f, 0 rpush l"),
        ("Eld", "ldE", "0 feed.add f, 0 rpush l"),
        ("Elm", "lEm", "0 keymiss no, 0 rpush l"),
        ("A", "A", ""),
        ("E$", "$E", "0 set s"),
    ] {
        raw.prepare(&format!("CONFIG SET notify-keyspace-events {flags}")).await;
        assert!(raw.run("CONFIG SET notify-keyspace-events K?").await.starts_with("-ERR"));
        assert!(raw.run("CONFIG GET notify-keyspace-events").await.ends_with(&bulk(shown)));
        for request in ["SET s v", "FEED.ADD f v", "GET s", "GET no", "DEL s f", "RPUSH l v"] {
            raw.prepare(request).await;
        }
        for event in expected.split_terminator(", ") {
            assert_eq!(subscriber.event().await, event, "{flags}");
        }
    }
}

/// A command runs without a recorder if its row says that it has no generic events.
#[tokio::test]
async fn generic_events_do_not_depend_on_the_other_classes() {
    let mut rounds = Vec::new();
    for flags in ["EA", "Eg"] {
        let listening = start(server(None)).await;
        let (mut raw, mut subscriber) = enable(listening.address(), flags).await;
        for request in writes().chain(["SET last v", "DEL last"]) {
            raw.run(request).await;
        }
        let mut events = subscriber.events_before("del last").await;
        events.retain(|it| matches!(it.split(' ').nth(1), Some("del" | "expire" | "persist")));
        events.sort_unstable();
        rounds.push(events);
    }
    assert!(rounds[0].len() > 20, "{rounds:?}");
    assert_eq!(rounds[0], rounds[1]);
}

#[tokio::test]
async fn a_transaction_that_does_not_commit_has_no_events() {
    let listening = start(server(None)).await;
    let (mut raw, mut subscriber) = enable(listening.address(), "EA").await;
    raw.prepare("WATCH k; SET k 1; MULTI; DEL k; EXEC; MULTI; DEL k; DISCARD; SET last v").await;
    assert_eq!(subscriber.events_before("last").await, ["0 set k"]);
}

#[tokio::test]
async fn events_do_not_limit_the_size_of_a_write() {
    let listening = start(entity_server(super::large_keys::store(11_000).await)).await;
    let (mut raw, mut subscriber) = enable(listening.address(), "EA").await;
    // A step removes 10,000 members, with two rows each.
    let _limit = LoweredLimit::transaction_ops(21_000);
    assert_eq!(raw.run("ZREMRANGEBYRANK day 1 10900").await, ":10900\r\n");
    assert_eq!(subscriber.event().await, "0 zremrangebyrank day");
}

#[tokio::test]
async fn a_subscriber_gets_only_the_keys_that_its_user_may_read() {
    let (server, listening) = blocking::listening(server(None)).await;
    let (mut raw, _all) = enable(listening.address(), "EA").await;
    server.users.set_for_test("app", "reset on >pw ~last ~app:* %W~drop:* &* +@all db=0");
    let mut app = Raw::connect(&listening).await;
    app.prepare("AUTH app pw").await;
    let mut subscriber = Subscriber::on(app, "__key*").await;
    let writes = "MSET secret v drop:1 v app:1 v; SELECT 1; SET app:2 v; SELECT 0; SET last v";
    raw.prepare(writes).await;
    assert_eq!(subscriber.events_before("last").await, ["0 set app:1"]);

    server.users.set_for_test("app", "resetkeys ~last ~secret");
    raw.prepare(writes).await;
    assert_eq!(subscriber.events_before("last").await, ["0 set secret"]);
}

#[tokio::test]
async fn a_database_that_is_served_as_database_0_has_both_numbers() {
    let listening = start(server(None)).await;
    let (mut raw, mut all) = enable(listening.address(), "EA").await;
    let mut real = Subscriber::connect(listening.address(), "__keyevent@3__:*").await;
    raw.prepare("RING.DATABASE 3").await;
    raw.prepare("MSET k v last v").await;
    assert_eq!(all.events_before("last").await, ["0 set k"]);
    assert_eq!(real.events_before("last").await, ["3 set k"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_keys_that_reach_their_ttl_are_reported_as_expired() {
    let (ring, embedded) = (Ring::start::<1>().await, start(server(None)).await);
    for port in [&ring.ports[0], &embedded] {
        let (mut raw, mut subscriber) = enable(port.address(), "Ex").await;
        raw.prepare("SET string v PX 50; HSET hash f v; PEXPIRE hash 50; SET again v PX 20").await;
        eventually(async || raw.run("SET again v NX").await == "+OK\r\n").await;
        let mut expected = vec!["again", "hash", "string"];
        for (key, change) in
            [("a", "PERSIST a"), ("b", "DEL b"), ("c", "EXPIRE c 9000"), ("d", "SET d v XX")]
        {
            // On a slow machine the key expires first.
            let replies = raw.run(&format!("SET {key} v PX 500; {change}")).await;
            expected.extend(
                (replies.ends_with(":0\r\n") || replies.ends_with("$-1\r\n")).then_some(key),
            );
        }
        let has_moved = raw.run("SET old v PX 500; RENAME old new").await == "+OK\r\n+OK\r\n";
        expected.push(if has_moved { "new" } else { "old" });
        expected.sort_unstable();
        let expected = Vec::from_iter(expected.iter().map(|key| format!("0 expired {key}")));
        assert_eq!(subscriber.expired_within(&mut raw, 500).await, expected);
    }
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_ttl_from_before_the_setting_is_reported() {
    let clock = Arc::<SkewedClock>::default();
    let ring = Ring::start_configured::<1>(|_, config| config.node.env.clock = clock.clone()).await;
    let address = ring.ports[0].address();
    Raw::connect_to(address).await.prepare(&format!("SET k v PX {HOUR_MS}")).await;
    let (_, mut subscriber) = enable(address, "Ex").await;

    // The garbage collector adds the missing timer.
    let store = ring.nodes[0].node().unwrap().entities();
    let log = Rows::new(store.rows(), &store.as_change_logs().unwrap().log_of(b"k").unwrap());
    let timers = async || log.scan(&Scan::prefix([changelog::TIMERS])).await.unwrap().len();
    eventually(async || timers().await == 1).await;
    clock.skew(HOUR_MS);
    assert_eq!(subscriber.event().await, "0 expired k");
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_expires_after_many_others_does_not_wait_for_them() {
    const KEYS: usize = 2_000;
    let clock = Arc::<SkewedClock>::default();
    let ring = Ring::start_configured::<1>(|_, config| config.node.env.clock = clock.clone()).await;
    let (mut raw, mut subscriber) = enable(ring.ports[0].address(), "Ex").await;
    let script = format!("for n = 1, {KEYS} do redis.call('SET', n, '', 'PX', {HOUR_MS}) end");
    raw.prepare(&format!("SELECT 1; EVAL \"{script}\" 0; SET turn v PX {}", HOUR_MS + 1)).await;
    clock.skew(2 * HOUR_MS);
    let mut events = BTreeSet::from_iter(subscriber.events_before("expired turn").await);
    assert!(events.len() < KEYS / 2, "{} came first", events.len());
    while events.len() < KEYS {
        assert!(events.insert(subscriber.event().await), "an event came twice");
    }
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_expires_before_it_has_moved_is_reported() {
    let mut ring = Ring::start::<1>().await;
    super::database_0::start_slow_move(&mut ring).await;
    let (mut raw, mut subscriber) = enable(ring.ports[0].address(), "Ex").await;
    let (always, soon) = (kvs::Condition::Always, kvs::Expiry::After(Duration::from_millis(1)));
    ring.nodes[0].register::<u8>("behind").set_until(&1, always, soon).await.unwrap();
    assert_eq!(subscriber.event().await, "0 expired behind");

    // After the move, such an event would be lost.
    let _port = super::database_0::finish_move(&ring).await;
    raw.prepare("CONFIG SET notify-keyspace-events Ex").await;
    subscriber.0.expect_end().await;
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_gets_the_events_of_all_nodes_or_is_disconnected() {
    let clock = Arc::<SkewedClock>::default();
    let mut ring =
        Ring::start_configured::<3>(|_, config| config.node.env.clock = clock.clone()).await;
    let (mut raw, _) = enable(ring.ports[1].address(), "E$x").await;
    let mut subscriber = Subscriber::connect(ring.ports[0].address(), "__key*").await;
    let mut expected = BTreeSet::new();
    for n in 0..GROUPS {
        raw.prepare(&format!("SET {{{n}}} v PX 100")).await;
        expected.extend(["set", "expired"].map(|event| format!("0 {event} {{{n}}}")));
    }
    while !expected.is_empty() {
        let event = subscriber.event().await;
        assert!(expected.remove(&event), "{event}");
    }

    raw.prepare(&format!("SELECT 1; SET timer v PX {HOUR_MS}")).await;
    subscriber.events_before("1 set timer").await;
    let everything = Subscriber::connect(ring.ports[0].address(), "*").await;
    ring.stop_last().await;
    for Subscriber(mut raw) in [subscriber, everything] {
        raw.expect_end().await;
    }

    // The next owner has the timer.
    let (events, _following) = ring.nodes[0].follow_keys(&[Topic::Expiries]).await;
    eventually(async || raw.run("EXISTS timer").await == ":1\r\n").await;
    clock.skew(HOUR_MS);
    while !events.next().await.events.iter().any(|(name, _)| name.0.ends_with(b"timer")) {}
    ring.stop().await;
}

#[tokio::test]
async fn a_subscriber_that_never_reads_is_disconnected() {
    let (listening, mut slow) = start_connected(server(None)).await;
    let (mut raw, _) = enable(listening.address(), "KEA").await;
    for n in 0..100 {
        slow = Subscriber::on(slow, &format!("__[k{n}]ey*")).await.0;
    }
    let (key, mut count) = ("k".repeat(1_000), 0);
    while raw.run("PUBSUB NUMPAT").await != ":0\r\n" {
        count += 1;
        assert_eq!(raw.run(&format!("INCR {key}")).await, format!(":{count}\r\n"));
        assert!(count < 5_000, "a gigabyte is buffered");
    }
    drop(slow);
}
