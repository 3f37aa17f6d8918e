//! Databases 1 to 15, on one node and on several.

use std::collections::BTreeSet;

use futures_util::future::join_all;
use kvs::Database;
use kvs::cluster::Quorum;

use super::nodes::start_two_nodes;
use super::*;

/// Requests and their replies, with spaces for line breaks. They start in database 1, and databases 1 and 2 are empty.
const SCRIPT: &[(&str, &str)] = &[
    ("MSET a 1 {b} 2 c 3|MGET a {b} x|MSETNX x 1 a 2", "+OK *3 $1 1 $1 2 $-1 :0"),
    ("RENAME c {d}|EXISTS a c {d}|DBSIZE|KEYS a*", "+OK :2 :3 *1 $1 a"),
    ("SELECT 2|GET a|DBSIZE|RANDOMKEY|SELECT 1", "+OK $-1 :0 $-1 +OK"),
    ("WATCH a {b}|MULTI|INCR a|INCR {d}|EXEC", "+OK +OK +QUEUED +QUEUED *2 :2 :4"),
    ("WATCH a|INCR a|MULTI|INCR {b}|EXEC", "+OK :3 +OK +QUEUED *-1"),
    ("MULTI|SELECT 2|SET a two|EXEC|GET a|SELECT 1", "+OK +QUEUED +QUEUED *2 +OK +OK $3 two +OK"),
    ("HSET h f v|EXPIRE h 5000|MOVE h 2|MOVE h 2|MOVE a 2|EXISTS h", ":1 :1 :1 :0 :0 :0"),
    ("COPY a h DB 2|COPY a b DB 2|COPY a a DB 2 REPLACE|COPY a e", ":0 :1 :1 :1"),
    ("SELECT 2|HGET h f|PERSIST h|MGET a b", "+OK $1 v :1 *2 $1 3 $1 3"),
    ("COPY a h DB 1|COPY h a DB 1 REPLACE|FLUSHDB|DBSIZE", ":1 :1 +OK :0"),
    ("SELECT 1|HGET a f|DEL a {b} {d} e h x|SCAN 0", "+OK $1 v :5 *2 $1 0 *0"),
    ("MOVE a 1", "-ERR source and destination objects are the same"),
    ("MOVE a 16", "-ERR DB index is out of range"),
    ("MOVE a x", "-ERR value is not an integer or out of range"),
];

/// Sends requests that are separated by `|` as one pipeline, and returns the lines of the replies.
async fn ask(raw: &mut Raw, requests: &str) -> String {
    let replies = raw.replies_to(&format!("{}\r\n", requests.replace('|', "\r\n"))).await;
    replies.trim_end().replace("\r\n", " ")
}

/// Connects to `database`, and waits until its bucket has an owner.
async fn connect_to(listening: &Listening, database: u8) -> Raw {
    let mut raw = Raw::connect(listening).await;
    assert_eq!(ask(&mut raw, &format!("SELECT {database}")).await, "+OK");
    eventually(async || ask(&mut raw, "DEL none").await.starts_with(':')).await;
    raw
}

async fn run_script(raw: &mut Raw) {
    for (requests, expected) in SCRIPT {
        assert_eq!(ask(raw, requests).await, *expected, "{requests}");
    }
}

/// Increments two keys in turn. No reader may see the second ahead of the first, and none may read them out of order.
async fn assert_pipelines_keep_their_order(writer: &mut Raw, reader: &mut Raw) {
    const PAIRS: usize = 200;
    assert_eq!(ask(writer, "MSET first 0 second 0").await, "+OK");
    let increments = vec!["INCR first|INCR second"; PAIRS].join("|");
    let reads = vec!["GET second|GET first"; PAIRS].join("|");
    let (written, read) = tokio::join!(ask(writer, &increments), ask(reader, &reads));
    assert_eq!(written, Vec::from_iter((1..=PAIRS).map(|n| format!(":{n} :{n}"))).join(" "));
    let values: Vec<usize> = read.split(' ').filter_map(|word| word.parse().ok()).collect();
    assert_eq!(values.len(), 2 * PAIRS, "{read}");
    assert!(values.as_chunks().0.iter().all(|[second, first]| second <= first), "{read}");
    assert_eq!(ask(writer, "DEL first second").await, ":2");
}

/// Errors and large replies in the middle of a pipeline affect no other command.
async fn assert_commands_are_independent(raw: &mut Raw) {
    let replies =
        ask(raw, "INCR n|SET t x|INCR t|INCR n|HGET t f|NOPE|INCR n|GETDEL n|DEL t").await;
    assert!(
        replies.starts_with(":1 +OK -ERR value is not an integer or out of range :2 -WRONGTYPE"),
        "{replies}"
    );
    assert!(replies.ends_with(":3 $1 3 :1") && !replies.contains("kvsdb"), "{replies}");
    assert_eq!(ask(raw, "SETRANGE big 599999 x").await, ":600000");
    let replies =
        ask(raw, "INCR n|GETRANGE big 0 -1|INCR n|GETRANGE big 0 -1|INCR n|DEL n big").await;
    let counts: Vec<_> = replies.split(' ').filter(|word| word.starts_with(':')).collect();
    assert_eq!((counts, replies.matches("$600000").count()), (vec![":1", ":2", ":3", ":2"], 2));
}

#[tokio::test]
async fn the_script_gets_the_replies_of_redis() {
    let Some(redis) = Redis::start().await else { return };
    let mut raw = Raw::connect_to(redis.address).await;
    assert_eq!(ask(&mut raw, "SELECT 1").await, "+OK");
    run_script(&mut raw).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_are_separate_on_one_node() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    for kvs in [Kvs::memory(), node.clone()] {
        let listening = start(entity_server(kvs)).await;
        let (mut zero, mut one) =
            (connect_to(&listening, 0).await, connect_to(&listening, 1).await);
        assert_eq!(ask(&mut zero, "SET a zero").await, "+OK");
        run_script(&mut one).await;
        assert_commands_are_independent(&mut one).await;
        assert_pipelines_keep_their_order(&mut one, &mut connect_to(&listening, 1).await).await;

        assert_eq!(ask(&mut one, "MSET a one b one|EXPIRE b 5000").await, "+OK :1");
        assert_eq!(
            ask(&mut zero, "KEYS *|DBSIZE|RANDOMKEY|GET a").await,
            "*1 $1 a :1 $1 a $4 zero"
        );
        assert!(ask(&mut one, "CLIENT INFO").await.contains(" db=1 "));
        let expected = "db0:keys=1,expires=0,avg_ttl=0 db1:keys=2,expires=1,avg_ttl=0";
        eventually(async || ask(&mut zero, "INFO keyspace").await.ends_with(expected)).await;
        let both = "MULTI|INCR n|SELECT 1|INCR n|SELECT 0|EXEC";
        assert!(ask(&mut zero, both).await.ends_with("*4 :1 +OK :1 +OK"));
        assert_eq!(
            ask(&mut zero, "FLUSHDB|DBSIZE|SELECT 1|DBSIZE|FLUSHALL|DBSIZE").await,
            "+OK :0 +OK :3 +OK :0"
        );
    }
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_atomic_and_ordered_through_every_node() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = start_two_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let servers = nodes.iter().map(|kvs| start(entity_server(kvs.clone())));
    let servers = join_all(servers).await;
    connect_to(&servers[0], 2).await;
    // One of the nodes isn't the owner.
    for (here, there) in [(&servers[0], &servers[1]), (&servers[1], &servers[0])] {
        let mut raw = connect_to(here, 1).await;
        run_script(&mut raw).await;
        assert_commands_are_independent(&mut raw).await;
        assert_pipelines_keep_their_order(&mut raw, &mut connect_to(there, 1).await).await;
    }
    let mut raw = connect_to(&servers[0], 1).await;
    let replies = ask(&mut raw, "MULTI|SET one 1|SELECT 0|SET zero 0|EXEC").await;
    assert!(!replies.contains('-'), "{replies}");
    let replies = ask(&mut raw, "MGET zero one|SELECT 1|MGET zero one").await;
    assert_eq!(replies, "*2 $1 0 $-1 +OK *2 $-1 $1 1");
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}

#[tokio::test]
async fn a_scan_continues_on_a_server_that_does_not_know_its_cursor() {
    let kvs = Kvs::memory();
    let names: BTreeSet<String> = (0..2_500).map(|n| format!("key/{n}")).collect();
    for name in &names {
        kvs.entities()
            .database(Database::new(3).unwrap())
            .register::<u8>(&**name)
            .set(&1)
            .await
            .unwrap();
    }
    // This name sorts after the keys of database 3.
    kvs.register::<u8>(b"\xFF\xFFz".to_vec()).set(&1).await.unwrap();
    let servers = [(); 2].map(|()| start(entity_server(kvs.clone())));
    let servers = join_all(servers).await;
    let mut clients = Vec::new();
    for listening in &servers {
        clients.push(client(&format!("redis://{}/3", listening.address())).await.unwrap());
    }
    for servers_used in [1, 2] {
        let (mut cursor, mut found) = (0, Vec::new());
        for call in 0.. {
            let keys: Vec<String>;
            let redis = &mut clients[call % servers_used];
            (cursor, keys) =
                redis::cmd("SCAN").arg::<u64>(cursor).query_async(redis).await.unwrap();
            found.extend(keys);
            if cursor == 0 {
                break;
            }
        }
        // One server reads the names once, in order.
        assert_eq!(found.iter().eq(&names), servers_used == 1);
        assert_eq!(BTreeSet::from_iter(found), names);
    }
    let mut zero = resp2(servers[0].address()).await;
    let page: (u64, Vec<Vec<u8>>) = redis::cmd("SCAN").arg(0).query_async(&mut zero).await.unwrap();
    assert_eq!(page, (0, vec![b"\xFF\xFFz".to_vec()]));
}

#[tokio::test]
async fn commands_that_would_leave_the_database_are_refused() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    for (requests, expected) in [
        (r#"GET "\xFF\xFFkvsdb\x01a""#, "reserved for databases 1 to 15"),
        ("SWAPDB 0 1", "SWAPDB is not supported"),
        ("CONFIG GET databases", "$2 16"),
        ("WATCH a|MULTI|SELECT 1|EXEC", "-EXECABORT"),
        ("SELECT 1|RING.GET a", "works only in database 0"),
        (r#"COPY a "\xFF\xFFkvsdb\x02a" DB 0"#, "reserved for databases 1 to 15"),
        (r#"SET a 1|COPY a "" DB 15 REPLACE"#, "an empty key"),
        (r#"SELECT 15|COPY "" users"#, "an empty key"),
        (r#"MOVE "" 1"#, "an empty key"),
        (r#"SET 1 one|SELECT 0|RPUSH l 1|SORT l GET "\xFF\xFFkvsdb\x0F*""#, "*1 $-1"),
        ("SELECT 1", "+OK"),
        (&format!("GET {}", "k".repeat(1_017)), "is 1017, the limit is 1016"),
    ] {
        let replies = ask(&mut raw, requests).await;
        assert!(replies.contains(expected), "{requests}: {replies}");
    }
    let listening = start(server_of(Kvs::memory(), RedisStrings::Ring, None)).await;
    let refused = ask(&mut Raw::connect(&listening).await, "SELECT 1").await;
    assert!(refused.contains("--redis-strings ring"), "{refused}");
}
