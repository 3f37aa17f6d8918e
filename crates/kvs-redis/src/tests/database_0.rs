//! Serving another database as database 0, and moving the keys there.

use std::cell::Cell;
use std::collections::BTreeSet;

use futures_util::TryStreamExt;
use futures_util::future::join_all;
use kvs::Database;
use kvs::internal::states::{self, Access, StoredSettings};
use kvs::internal::{MovePhase, REDIS_SETTINGS, RedisSettings, remaining_names};

use super::backpressure::{assert_reply, connect};
use super::nodes::{GROUPS, Ring};
use super::*;
use crate::state::sentinel::Sentinel;

/// The reply of `RING.DATABASE` once database 1 is served.
const MOVED: &str = "*2\r\n:1\r\n:0\r\n";
const UNRELATED_KEYS: &str = "MULTI; INCR a; INCR b; INCR c; INCR d; EXEC";

/// Moves the keys to database 1. A move is cancelled if a node is too slow, so this starts it again.
async fn move_keys(listening: &Listening) {
    let mut raw = Raw::connect(listening).await;
    eventually(async || {
        let state = raw.run("RING.DATABASE").await;
        if state == "*2\r\n:0\r\n:0\r\n" {
            raw.prepare("RING.DATABASE 1 MOVE").await;
        }
        state == MOVED
    })
    .await;
}

/// Returns the names in the real database 0.
async fn left_behind(ring: &Ring) -> Vec<String> {
    let names = remaining_names(ring.nodes[0].database(Database::ZERO).entities(), b"");
    names.map_ok(|it| it.name.escape_ascii().to_string()).try_collect().await.unwrap()
}

/// Starts a move that only the commands of clients advance, until [`finish_move`].
pub(super) async fn start_slow_move(ring: &mut Ring) -> Raw {
    ring.ports.iter_mut().for_each(|port| port.tasks.clear());
    let (database, phase) = (Database::new(1).unwrap(), MovePhase::Moving);
    let settings = RedisSettings { database, phase, ..Default::default() };
    let entities = ring.nodes[0].entities().all_databases();
    let register = entities.register::<kvs::Raw>(RedisSettings::NAME);
    register.set(&settings.encode().unwrap()).await.unwrap();
    ring.nodes[0].refresh_redis_ports().await;
    Raw::connect(&ring.ports[0]).await
}

/// Lets a new port of a single node move the remaining keys.
pub(super) async fn finish_move(ring: &Ring) -> (Listening, Raw) {
    let (listening, mut raw) = start_connected(entity_server(ring.nodes[0].clone())).await;
    eventually(async || raw.run("RING.DATABASE").await == MOVED).await;
    (listening, raw)
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_key_with_two_different_values_is_set_aside() {
    let mut ring = Ring::start::<1>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare("SET n 1 EXAT 9000000000; ZADD z 1 m; RPUSH list a b; XADD stream * a 1").await;
    raw.prepare("FEED.ADD feed a; LEADERBOARD.SET top m 1").await;
    raw.prepare("BOARD.DECLARE cup COLUMNS points; BOARD.SET cup m 1").await;
    raw.prepare(r#"TABLE.CREATE table KEY id; TABLE.PUT table 1 '{"id":1}'"#).await;
    // Both ways to copy a key are interrupted before they delete it.
    let entities = ring.nodes[0].entities().all_databases();
    for key in ["n", "z", "list", "stream", "feed", "top", "cup", "table"] {
        raw.prepare(&format!("COPY {key} {key} DB 1; COPY {key} large/{key}")).await;
        let large = format!("large/{key}");
        let moved = Database::new(1).unwrap().qualify(large.as_bytes());
        entities.replace_rows(moved, entities.rows_of(large)).await.unwrap();
    }
    // These differ in their value, in a row, and only in their header.
    raw.prepare(
        "SET other old; FEED.ADD news old; FEED.PUT cleared k v; COPY cleared cleared DB 1",
    )
    .await;
    raw.prepare("SELECT 1; SET other new; FEED.ADD news new; FEED.CLEAR cleared").await;
    start_slow_move(&mut ring).await;
    let (_listening, mut raw) = finish_move(&ring).await;
    assert_eq!(raw.run("DBSIZE; GET other").await, format!(":19\r\n{}", bulk("new")));
    let left = left_behind(&ring).await;
    let keys = BTreeSet::from_iter(left.iter().filter_map(|name| name.splitn(4, '/').nth(3)));
    assert_eq!((left.len(), keys), (3, ["cleared", "news", "other"].into()));
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_only_garbage_collection_has_changed_is_not_set_aside() {
    let mut ring = Ring::start::<1>().await;
    let entities = ring.nodes[0].entities().all_databases();
    let feed = entities.feed::<u64>("feed");
    let first = feed.add(&1).await.unwrap();
    feed.add_all(&[2, 3]).await.unwrap();
    feed.remove(first).await.unwrap();
    let moved = Database::new(1).unwrap().qualify(b"feed");
    entities.replace_rows(moved.clone(), entities.rows_of("feed")).await.unwrap();
    entities.clean_up(&moved).await.unwrap();

    start_slow_move(&mut ring).await;
    let (_listening, mut raw) = finish_move(&ring).await;
    assert_eq!(raw.run("FEED.LEN feed").await, ":2\r\n");
    assert_eq!(left_behind(&ring).await, [""; 0]);
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_counts_once_during_and_after_a_move() {
    let order = |key: &str| format!("MULTI; INCR {key}; EXEC ID order");
    let mut ring = Ring::start::<1>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    for key in ["early", "early/deleted", "late", "late/deleted"] {
        raw.prepare(&order(key)).await;
    }
    raw.prepare("DEL early/deleted; DEL late/deleted").await;
    let retry = async |raw: &mut Raw, key: &str| {
        raw.prepare(&order(key)).await;
        raw.prepare(&order(&format!("{key}/deleted"))).await;
        let found = raw.run(&format!("GET {key}; EXISTS {key}/deleted")).await;
        assert_eq!(found, "$1\r\n1\r\n:0\r\n", "{key}");
    };
    retry(&mut start_slow_move(&mut ring).await, "early").await;
    let (_listening, mut raw) = finish_move(&ring).await;
    retry(&mut raw, "late").await;
    ring.stop().await;
}

/// Replies as a node does that hasn't heard of an upgrade yet, and so doesn't read the settings.
struct Outdated;

#[async_trait::async_trait]
impl kvs::cluster::RegionHandler for Outdated {
    async fn call(&self, _: kvs::cluster::NodeId, _: Vec<u8>) -> Vec<u8> {
        RedisSettings::default().encode().unwrap().0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_key_moves_while_a_node_still_uses_database_0() {
    let ring = Ring::start::<2>().await;
    for kvs in &ring.nodes {
        kvs.node().unwrap().owners().on_call(REDIS_SETTINGS.service.region, Arc::new(Outdated));
    }
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare("SET k v; RING.DATABASE 1 MOVE").await;
    eventually(async || raw.run("RING.DATABASE").await.ends_with(":0\r\n")).await;
    assert_eq!(left_behind(&ring).await, ["k"]);
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_does_not_close_the_connection_of_a_slow_pop() {
    let ring = Ring::start::<1>().await;
    let (mut admin, mut worker) =
        (Raw::connect(&ring.ports[0]).await, Raw::connect(&ring.ports[0]).await);
    admin.prepare("RPUSH jobs job").await;
    let lock = ring.nodes[0].entities().transaction(["jobs"], &Default::default()).await.unwrap();
    worker.send("LPOP jobs\r\n").await;
    eventually(async || admin.run("CLIENT LIST").await.contains("cmd=lpop")).await;
    // This returns once the node has stopped waiting for its busy connections.
    admin.prepare("RING.DATABASE 1 MOVE").await;
    drop(lock);

    // The pop may have reached its deadline.
    let has_job = worker.words().await == ["job"];
    move_keys(&ring.ports[0]).await;
    assert_eq!(admin.run("LLEN jobs").await, if has_job { ":0\r\n" } else { ":1\r\n" });
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_commands_on_unnamed_keys_wait_for_the_move() {
    let mut ring = Ring::start::<1>().await;
    Raw::connect(&ring.ports[0]).await.prepare("MSET a 1 b 10; RPUSH list 2 1").await;
    let mut raw = start_slow_move(&mut ring).await;
    let script = r#"EVAL "return redis.call('INCRBY', KEYS[1], redis.call('GET', 'b'))" 1 a"#;
    assert_eq!(raw.run(script).await, ":11\r\n");
    assert_eq!(raw.run("SORT list").await, array(&["1", "2"]));
    assert_eq!(raw.run("TIMELINE.FOLLOW home news").await, ":1\r\n");
    let listing = raw.run(r#"EVAL "return redis.pcall('KEYS', '*')" 0"#).await;
    assert!(listing.starts_with("-UNAVAILABLE") && listing.contains("moving"), "{listing}");
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_closing_of_a_deleted_board_follows_its_feed() {
    let ring = Ring::start::<1>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    // A key of another type keeps the closing in the outbox.
    raw.prepare("SET prizes x").await;
    raw.prepare("BOARD.DECLARE cup COLUMNS points PERIODS season CLOSINGS prizes").await;
    raw.prepare("MULTI; BOARD.CLOSE cup 1; DEL cup; EXEC").await;
    move_keys(&ring.ports[0]).await;
    raw.prepare("DEL prizes").await;
    eventually(async || raw.run("FEED.LEN prizes").await == ":1\r\n").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn database_0_reopens_only_after_the_closings_of_deleted_boards_have_left() {
    let ring = Ring::start::<3>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare("SET prizes x").await;
    raw.prepare("BOARD.DECLARE cup COLUMNS points PERIODS season CLOSINGS prizes").await;
    raw.prepare("MULTI; BOARD.CLOSE cup 1; DEL cup; EXEC").await;
    move_keys(&ring.ports[0]).await;
    let refusal = raw.run("RING.DATABASE 1").await;
    assert!(refusal.contains("'cup'") && refusal.contains(": \"prizes\""), "{refusal}");

    raw.prepare("DEL prizes; RING.DATABASE 1").await;
    assert_eq!(raw.run("FEED.LEN prizes").await, ":1\r\n");
    assert_eq!(left_behind(&ring).await, [""; 0]);
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flush_deletes_undelivered_closings() {
    let ring = Ring::start::<1>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare("SELECT 1; SET cup/closings x; BOARD.DECLARE cup COLUMNS points PERIODS season")
        .await;
    raw.prepare("MULTI; BOARD.CLOSE cup 1; EXEC; FLUSHDB").await;
    // With a key of another type in the feed's place, delivering a closing would fail.
    raw.prepare("DEL cup/closings; SET cup/closings x").await;
    let kvs = ring.nodes[0].database(Database::new(1).unwrap());
    kvs.existing_board::<String, i64>("cup").publish_closings().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn closings_during_the_move_follow_the_earlier_ones() {
    // In database 0, a pipeline keeps no order between keys.
    async fn in_order(raw: &mut Raw, requests: &str) -> String {
        let mut reply = String::new();
        for request in requests.split("; ") {
            reply = raw.run(request).await;
            assert!(!reply.starts_with('-'), "{request}: {reply}");
        }
        reply
    }

    let mut ring = Ring::start::<1>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    let boards = ["direct", "background", "behind", "pending"];
    for board in boards {
        raw.prepare(&format!("BOARD.DECLARE {board} COLUMNS points PERIODS season")).await;
        raw.prepare(&format!("BOARD.CLOSE {board} 1")).await;
    }
    // A key of another type keeps the second closing in the board's outbox.
    in_order(
        &mut raw,
        "RENAME pending/closings aside; SET pending/closings x; BOARD.CLOSE pending 2",
    )
    .await;
    let mut raw = start_slow_move(&mut ring).await;
    in_order(&mut raw, "DEL pending/closings; RENAME aside pending/closings; EXISTS pending").await;
    assert!(
        in_order(&mut raw, "BOARD.CLOSE direct 2; FEED.LEN direct/closings")
            .await
            .ends_with(":2\r\n")
    );

    // In a transaction, a closing is left to the background. One board has moved without its feed, and one feed without its board.
    raw.prepare("MULTI; BOARD.CLOSE background 2; EXEC; FEED.LEN behind/closings").await;
    let old = ring.nodes[0].entities().transaction(["behind"], &Default::default()).await.unwrap();
    old.existing_board::<String, i64>("behind").close_season().await.unwrap();
    old.commit().await.unwrap();
    // A closing whose feed has arrived is delivered during the move, so the timers have run by then.
    raw.prepare("MULTI; BOARD.CLOSE direct 3; EXEC").await;
    eventually(async || raw.run("FEED.LEN direct/closings").await == ":3\r\n").await;

    let (_listening, mut raw) = finish_move(&ring).await;
    for board in ["background", "behind", "pending"] {
        eventually(async || raw.run(&format!("FEED.LEN {board}/closings")).await == ":2\r\n").await;
    }
    assert_eq!(left_behind(&ring).await, [""; 0]);
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replacing_restore_from_before_the_move_serves_database_0_again() {
    let (ring, archive) = (Ring::start::<1>().await, tempfile::tempdir().unwrap());
    let (mut raw, path) = (Raw::connect(&ring.ports[0]).await, archive.path().join("a.zip"));
    raw.prepare("SET wallet 100").await;
    ring.nodes[0].save(&path, |_| {}).await.unwrap();
    move_keys(&ring.ports[0]).await;
    let options = kvs::archive::RestoreOptions::default().replace(true);
    ring.nodes[0].restore(&path, &options, |_| {}).await.unwrap();
    assert_eq!(raw.run("GET wallet; RING.DATABASE").await, bulk("100") + "*2\r\n:0\r\n:0\r\n");
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_database_refuses_other_clients_until_it_is_reopened() {
    let ring = Ring::start::<1>().await;
    let (kvs, mut raw) = (&ring.nodes[0], Raw::connect(&ring.ports[0]).await);
    raw.prepare("SET wallet 100").await;
    move_keys(&ring.ports[0]).await;
    let transaction = kvs.entities().transaction(["other"], &Default::default()).await.unwrap();
    for error in [
        kvs.increment("wallet", 5).await.unwrap_err().to_string(),
        kvs.register::<i64>("wallet").get().await.unwrap_err().to_string(),
        transaction.register::<i64>("other").set(&1).await.unwrap_err().to_string(),
    ] {
        assert!(error.contains("has moved to database 1"), "{error}");
    }
    drop(transaction);
    kvs.put("record", &1).await.unwrap();
    raw.prepare("FILE.PUT photos cat v").await;

    raw.prepare("RING.DATABASE 1").await;
    assert_eq!(kvs.increment("wallet", 5).await.unwrap(), 5);
    assert_eq!(raw.run("GET wallet").await, bulk("100"));
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_database_lists_its_files_but_refuses_an_empty_listing() {
    let ring = Ring::start::<1>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare("SET wallet 100").await;
    move_keys(&ring.ports[0]).await;
    let remote = typed_client(&ring.ports[0]).await;
    for kvs in [&ring.nodes[0], &remote] {
        for error in [
            kvs.names("").try_next().await.unwrap_err().to_string(),
            kvs.names("wal").try_next().await.unwrap_err().to_string(),
            kvs.entities().count().await.unwrap_err().to_string(),
        ] {
            assert!(error.contains("has moved to database 1"), "{error}");
        }
    }
    raw.prepare("FILE.PUT photos cat v").await;
    for kvs in [&ring.nodes[0], &remote] {
        let names: Vec<_> = kvs.names("pho").map_ok(|it| it.name).try_collect().await.unwrap();
        assert_eq!(names, [b"photos"]);
        let error = kvs.boards::<String, i64>().erase_all("", "saka").await.unwrap_err();
        assert!(error.to_string().contains("has moved to database 1"), "{error}");
    }
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_target_serves_only_redis_clients_until_all_keys_have_arrived() {
    let mut ring = Ring::start::<1>().await;
    ring.nodes[0].increment("wallet", 100).await.unwrap();
    Raw::connect(&ring.ports[0]).await.prepare("MSET a 1 b 2").await;
    let mut raw = start_slow_move(&mut ring).await;
    let kvs = &ring.nodes[0];
    let ports = kvs.redis_settings().await.unwrap();
    let stored = StoredSettings { ports, access: Access::Moving }.encode().unwrap();
    assert_eq!(stored.0, [1, 1, 1, 2, 0x80, 0x80, 1]);
    kvs.entities().register::<kvs::Raw>(RedisSettings::NAME).set(&stored).await.unwrap();
    states::apply_stored(kvs).await.unwrap();

    let target = kvs.database(ports.database);
    for error in [
        target.increment("wallet", 5).await.unwrap_err().to_string(),
        target.register::<i64>("wallet").get().await.unwrap_err().to_string(),
        target.entities().type_of("wallet").await.unwrap_err().to_string(),
        target
            .entities()
            .remove(b"wallet".as_slice(), &Default::default())
            .await
            .unwrap_err()
            .to_string(),
        target.entities().names("").try_next().await.unwrap_err().to_string(),
        kvs.names("").try_collect::<Vec<_>>().await.unwrap_err().to_string(),
    ] {
        assert!(error.contains("are moving to database 1"), "{error}");
    }
    assert_eq!(raw.run("INCR a; EXISTS new").await, ":2\r\n:0\r\n");
    assert!(raw.run("MULTI; INCR b; EXEC").await.ends_with(":3\r\n"));
    let status = kvs_frontend::status::Member::without_schedule(kvs.clone());
    let status = kvs_frontend::status::Node::ring(&status).await;
    assert_eq!(status["jobs"][0]["kind"], "move");
    assert_eq!(status["databases"][1]["state"], "loading");
    let _port = finish_move(&ring).await;
    assert_eq!(target.increment("wallet", 5).await.unwrap(), 105);
    ring.stop().await;
}

/// Moves counters while a command, a transaction and a script with an undeclared key increment them.
async fn assert_no_increment_is_lost(ring: Ring) {
    let forms = [
        "INCR @",
        "MULTI; INCR @; EXEC",
        r#"EVAL "return redis.call('INCR', ARGV[1])" 1 @declared @"#,
    ];
    let (sent, is_done) = (&Cell::new(0), &Cell::new(false));
    let clients = forms.into_iter().zip(ring.ports.iter().cycle()).map(|(form, port)| async move {
        // The lowest and the highest possible number of increments of each key.
        let (mut raw, mut counts) = (Raw::connect(port).await, [(0_u64, 0_u64); GROUPS]);
        while !is_done.get() {
            for (n, (least, most)) in counts.iter_mut().enumerate() {
                let replies = raw.run(&form.replace('@', &format!("{{{n}}}"))).await;
                if let Some(value) = replies.lines().find_map(|it| it.strip_prefix(':')) {
                    (*least, *most) = (*least + 1, *most + 1);
                    assert!(value.parse::<u64>().unwrap() >= *least, "{form}: {replies}");
                } else if replies.contains("UNKNOWN") {
                    *most += 1;
                } else {
                    assert!(replies.contains("UNAVAILABLE"), "{form}: {replies}");
                }
                sent.set(sent.get() + 1);
            }
        }
        counts
    });
    let moving = async {
        eventually(async || sent.get() > 3 * GROUPS).await;
        move_keys(&ring.ports[0]).await;
        is_done.set(true);
    };
    let (counts, ()) = tokio::join!(join_all(clients), moving);
    for port in &ring.ports {
        let mut redis = resp2(port.address()).await;
        for n in 0..GROUPS {
            let (least, most) =
                counts.iter().fold((0, 0), |sum, it| (sum.0 + it[n].0, sum.1 + it[n].1));
            let found: u64 = query(&mut redis, &format!("GET {{{n}}}")).await;
            assert!((least..=most).contains(&found), "key {n} is {found}, not {least} to {most}");
        }
        Raw::connect(port).await.prepare(UNRELATED_KEYS).await;
    }
    assert_eq!(left_behind(&ring).await, [""; 0]);
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_on_one_node_loses_no_write() {
    assert_no_increment_is_lost(Ring::start::<1>().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_on_three_nodes_loses_no_write() {
    assert_no_increment_is_lost(Ring::start::<3>().await).await;
}

/// Moves keys of several types, while clients have an open transaction, a watched key and a blocked pop.
async fn assert_keys_and_connections_move(ring: Ring) {
    let port = &ring.ports[0];
    let (mut raw, mut queued) = (Raw::connect(port).await, Raw::connect(port).await);
    let (mut watching, mut blocked) = (Raw::connect(port).await, Raw::connect(port).await);
    raw.prepare("SET n 1 EXAT 9000000000; HSET h f v; SADD s m; ZADD z 1 m; FEED.ADD f v").await;
    raw.prepare("XADD x 1 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >").await;
    raw.prepare(&format!("FILE.PUT photos cat v; RPUSH long{}", " v".repeat(6_000))).await;
    let reads = "EXPIRETIME n; HGETALL h; SMEMBERS s; ZSCORE z m; TYPE f; XPENDING x g; LLEN long; FILE.GET photos cat";
    let before = raw.run(reads).await;
    queued.assert_reply("MULTI\r\nINCR n\r\n", "+OK\r\n+QUEUED\r\n").await;
    watching.prepare("WATCH n").await;
    blocked.send("BLPOP jobs 0\r\n").await;
    eventually(async || raw.run("INFO clients").await.contains("blocked_clients:1\r\n")).await;

    move_keys(ring.ports.last().unwrap()).await;
    assert_eq!(raw.run(reads).await, before);
    assert_eq!(queued.run("INCR n; EXEC").await, "+QUEUED\r\n*2\r\n:2\r\n:3\r\n");
    assert_eq!(watching.run("MULTI; SET n 0; EXEC").await, "+OK\r\n+QUEUED\r\n*-1\r\n");
    blocked.expect("*-1\r\n").await;
    blocked.send("BLPOP jobs 0\r\n").await;
    raw.prepare("RPUSH jobs job").await;
    blocked.expect(array(&["jobs", "job"])).await;
    assert_eq!(raw.run("DBSIZE; SELECT 1; INCR n").await, ":7\r\n+OK\r\n:4\r\n");
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_connections_move_on_one_node() {
    assert_keys_and_connections_move(Ring::start::<1>().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_and_connections_move_on_three_nodes() {
    assert_keys_and_connections_move(Ring::start::<3>().await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_continues_after_a_restart_and_a_flush_keeps_the_settings() {
    let directory = tempfile::tempdir().unwrap();
    let node = node_in(directory.path()).await;
    let (mut listening, mut raw) = start_connected(entity_server(node.clone())).await;
    raw.prepare("SET k v; CONFIG SET notify-keyspace-events El").await;
    // Without its tasks, the port leaves the move unfinished.
    listening.tasks.clear();
    assert_eq!(raw.run("RING.DATABASE 1 MOVE").await, "*2\r\n:1\r\n:1\r\n");
    assert!(raw.run("RING.DATABASE 2").await.contains("still moving"));
    listening.stop().await;
    node.shutdown().await;
    drop(node);

    let mut reopened = None;
    // The directory is locked until the last task has dropped the store.
    eventually(async || {
        reopened = Kvs::cluster(node_config(directory.path())).await.ok();
        reopened.is_some()
    })
    .await;
    let node = reopened.unwrap();
    let (_listening, mut raw) = start_connected(entity_server(node.clone())).await;
    assert_eq!(raw.run("GET k").await, bulk("v"));
    eventually(async || raw.run("RING.DATABASE").await == MOVED).await;
    assert!(raw.run("CONFIG GET notify-keyspace-events").await.ends_with(&bulk("lE")));

    let settings = node.redis_settings().await.unwrap();
    raw.prepare("FLUSHALL; SELECT 13; FLUSHDB; SELECT 0").await;
    assert_eq!(raw.run("DBSIZE").await, ":0\r\n");
    assert_eq!(node.redis_settings().await.unwrap(), settings);
    node.shutdown().await;
}

#[tokio::test]
async fn without_a_move_the_keys_stay_and_typed_clients_keep_the_real_numbers() {
    let (listening, mut raw) = start_connected(server(None)).await;
    raw.prepare("SET k old; RING.DATABASE 1").await;
    assert_eq!(raw.run("SET k new GET").await, "$-1\r\n");
    for request in ["SELECT 2; SELECT 0; GET k", "SELECT 2; RESET; GET k"] {
        assert!(raw.run(request).await.ends_with(&bulk("new")), "{request}");
    }
    let typed = typed_client(&listening).await;
    for (number, expected) in [(0, "old"), (1, "new")] {
        let register = typed.database(Database::new(number).unwrap()).register::<kvs::Raw>("k");
        assert_eq!(register.get().await.unwrap().unwrap().0, expected.as_bytes());
    }
    raw.prepare("RING.DATABASE 0").await;
    assert_eq!(raw.run("GET k").await, bulk("old"));
}

#[tokio::test]
async fn a_move_that_would_harm_is_refused() {
    let (server, listening) = blocking::listening(server(None)).await;
    let mut raw = Raw::connect(&listening).await;
    raw.prepare("SELECT 2; SET k v; SELECT 0").await;
    server.users.set_for_test("app", "reset on >pw ~* +@all db=0,2");
    for (arguments, reason) in [
        ("16", "-ERR"),
        ("2 NOW", "syntax"),
        ("0 MOVE", "only move from database 0"),
        ("2 MOVE", "is not empty"),
        ("1 MOVE", "app may not use database 1"),
    ] {
        let replies = raw.run(&format!("RING.DATABASE {arguments}; RING.DATABASE")).await;
        assert!(replies.contains(reason) && replies.ends_with(":0\r\n:0\r\n"), "{replies}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_settings_apply_without_a_poll() {
    let mut ring = Ring::start::<1>().await;
    ring.ports[0].tasks.clear();
    let settings = RedisSettings { database: Database::new(1).unwrap(), ..Default::default() };
    let entities = ring.nodes[0].entities().all_databases();
    let register = entities.register::<kvs::Raw>(RedisSettings::NAME);
    register.set(&settings.encode().unwrap()).await.unwrap();
    ring.nodes[0].refresh_redis_ports().await;
    assert_eq!(Raw::connect(&ring.ports[0]).await.run("RING.DATABASE").await, MOVED);
    ring.stop().await;
}

#[tokio::test(start_paused = true)]
async fn unconfirmed_settings_serve_only_session_reads() {
    for (requests, replies) in [
        ("GET k\r\n", "-UNAVAILABLE"),
        ("READONLY\r\nSET k v\r\n", "+OK\r\n-UNAVAILABLE"),
        ("READONLY\r\nGET k\r\n", "+OK\r\n$-1\r\n"),
    ] {
        let server = server(None);
        server.settings.assume(RedisSettings::default());
        let (mut stream, _task) = connect(server);
        assert_reply(&mut stream, requests, replies).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_pipeline_waits_for_the_settings_only_once() {
    let server = server(None);
    server.settings.assume(RedisSettings::default());
    let (mut stream, _task) = connect(server);
    let started = tokio::time::Instant::now();
    stream.write_all(b"GET a\r\nGET b\r\nGET c\r\nQUIT\r\n").await.unwrap();
    let mut replies = String::new();
    stream.read_to_string(&mut replies).await.unwrap();
    assert_eq!(replies.matches("-UNAVAILABLE").count(), 3, "{replies}");
    assert_eq!(started.elapsed().as_secs(), 10);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_starts_cut_off_sends_sentinel_clients_away() {
    let mut server = server(None);
    server.discovery.sentinel = Some(Sentinel::new(None, &[]));
    server.discovery.outage.set(false, true);
    server.settings.assume(RedisSettings::default());
    let (mut stream, _task) = connect(server);
    assert_reply(&mut stream, "GET k\r\n", "-READONLY").await;
}
