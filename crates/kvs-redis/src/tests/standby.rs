//! A standby serves reads, also those that are sent as writes, and refuses writes.

use kvs::board::{Column, Rules};
use kvs::internal::{MovePhase, RedisSettings};
use kvs::{Database, DbaError, Key};
use kvs_core::testing::SkewedClock;
use kvs_frontend::cluster::is_standby;
use kvs_frontend::error::is_from_standby;

use super::nodes::Ring;
use super::*;

const REFUSED: &str = "-READONLY this cluster is a read-only standby";
const DECLARE: &str =
    "BOARD.DECLARE cup COLUMNS points:i64:high; TABLE.CREATE teams INDEX name TYPE name text";

/// Makes a ring a standby with the data that it has, or promotes it.
async fn set_standby(nodes: &[Kvs], is_on: bool) {
    let node = nodes[0].node().unwrap();
    let state = node.layout().unwrap().shipping().clone();
    let mut next = state.clone();
    next.standby_writer = is_on.then_some(1);
    node.set_shipping(state, next).await.unwrap();
    eventually(async || nodes.iter().all(|kvs| is_standby(kvs) == is_on)).await;
}

#[track_caller]
fn assert_refused<T>(result: Result<T, impl Into<kvs::Error>>) {
    let error = result.err().unwrap().into();
    assert!(is_from_standby(&error), "{error:?}");
}

#[tokio::test]
async fn every_node_serves_reads_and_refuses_writes() {
    let ring = Ring::start::<3>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare(&format!("{DECLARE}; SET k 1; RPUSH l 2 1; PFADD {{h}}a x; GEOADD g 1 1 a")).await;
    let reads = format!(
        "{DECLARE}; GET k; WATCH k; MULTI; GET k; EXEC; SORT l; PFCOUNT {{h}}a {{h}}b; SUNION {{s}}a {{s}}b; BITFIELD k GET u8 0; \
         GEORADIUS g 1 1 1 km; DBSIZE; EVAL \"return redis.call('GET', 'k')\" 0"
    );
    raw.prepare(&reads).await;
    let expected = raw.run(&reads).await;
    set_standby(&ring.nodes, true).await;

    for (n, (port, node)) in ring.ports.iter().zip(&ring.nodes).enumerate() {
        let mut raw = Raw::connect(port).await;
        assert_eq!(raw.run(&reads).await, expected);
        let loaded =
            raw.run(&format!("SCRIPT LOAD \"return redis.call('GET', KEYS[1]) + {n}\"")).await;
        let digest = loaded.lines().last().unwrap();
        assert_eq!(raw.run(&format!("EVALSHA {digest} 1 k")).await, format!(":{}\r\n", n + 1));
        for write in [
            "SET k 2",
            "DEL missing",
            "BLPOP missing 0",
            "MSET a 1 b 2",
            "FLUSHDB",
            "FLUSHALL",
            "SCRIPT FLUSH",
            "RING.PUT r 1",
            "FILE.PUT d f x",
            "SORT l STORE {l}2",
            "BITFIELD k SET u8 0 7",
            "BOARD.DECLARE new COLUMNS points:i64:high",
            "TABLE.CREATE teams INDEX city",
            "ACL SETUSER ann on >secret",
            "CONFIG SET notify-keyspace-events KEA",
            "EVAL \"return redis.call('INCR', 'k')\" 1 k",
            "MULTI; INCR k; EXEC",
            "MULTI; TABLE.CREATE new; EXEC",
        ] {
            let reply = raw.run(write).await;
            assert!(reply.contains(REFUSED), "{write}: {reply}");
        }
        for kvs in [&typed_client(port).await, node] {
            let rules = Rules::new([Column::int("points")]);
            kvs.board::<String, i64>("cup", &rules).await.unwrap();
            let read = kvs.transact(["l"], |tx| async move { tx.list::<String>("l").len().await });
            assert_eq!(read.await.unwrap(), 2);
            assert_refused(kvs.board::<String, i64>("new", &rules).await);
            assert_refused(kvs.increment("n", 1).await);
            assert_refused(
                kvs.transact(["n"], |tx| async move { tx.register::<i64>("n").increment(1).await })
                    .await,
            );
            let put = kvs::Dba::put(&*kvs.records(), &Key::from(&b"r"[..]), vec![1]).await;
            assert!(matches!(put, Err(DbaError::Standby)), "{put:?}");
        }
    }
    set_standby(&ring.nodes, false).await;
    assert_eq!(raw.run("INCR k").await, ":2\r\n");
    ring.stop().await;
}

#[tokio::test]
async fn an_overdue_period_stays_readable_until_the_promotion() {
    const DAY_MS: u64 = 86_400_000;
    let clock = Arc::<SkewedClock>::default();
    let ring = Ring::start_configured::<1>(|_, config| config.node.env.clock = clock.clone()).await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare(
        "BOARD.DECLARE cup COLUMNS points:i64:high PERIODS day; BOARD.SUBMIT cup SET ann 1",
    )
    .await;
    set_standby(&ring.nodes, true).await;
    let reads = "BOARD.LEN cup; MULTI; BOARD.LEN cup; EXEC";
    let (expected, tomorrow_ms) = (raw.run(reads).await, ring.nodes[0].now_ms() + DAY_MS);
    clock.skew(DAY_MS.cast_signed());
    eventually(async || ring.nodes[0].node().unwrap().env().clock.agreed_ms() >= tomorrow_ms).await;

    assert_eq!(raw.run(reads).await, expected);
    let client = typed_client(&ring.ports[0]).await;
    let read = client
        .transact(["cup"], |tx| async move { tx.existing_board::<String, i64>("cup").len().await });
    assert!(expected.starts_with(&format!(":{}", read.await.unwrap())));
    set_standby(&ring.nodes, false).await;
    eventually(async || raw.run("BOARD.LEN cup").await == ":0\r\n").await;
    ring.stop().await;
}

#[tokio::test]
async fn a_move_of_database_0_continues_after_the_promotion() {
    let directory = tempfile::tempdir().unwrap();
    let (nodes, database) = ([node_in(directory.path()).await], Database::new(1).unwrap());
    nodes[0].increment("left", 1).await.unwrap();
    nodes[0].database(database).increment("moved", 1).await.unwrap();
    let settings = RedisSettings { database, phase: MovePhase::Moving, notifications: 0 };
    nodes[0]
        .entities()
        .register::<kvs::Raw>(RedisSettings::NAME)
        .set(&settings.encode().unwrap())
        .await
        .unwrap();
    set_standby(&nodes, true).await;

    let (_port, mut raw) = start_connected(entity_server(nodes[0].clone())).await;
    let replies = raw.run("EXISTS moved; EXISTS left").await;
    assert!(
        replies.starts_with(":1\r\n-UNAVAILABLE not applied: the keys of database 0 are moving"),
        "{replies}"
    );
    for write in ["SET left 2", "FLUSHDB"] {
        assert!(raw.run(write).await.starts_with(REFUSED), "{write}");
    }
    set_standby(&nodes, false).await;
    eventually(async || raw.run("DBSIZE").await == ":2\r\n").await;
    nodes[0].shutdown().await;
}

#[cfg(feature = "search")]
#[tokio::test]
async fn searches_logins_waiters_and_flushes_follow_the_primary() {
    use std::ops::ControlFlow;

    use kvs::archive::shipping::{
        Change, ChangeFilter, PromoteOptions, Selector, Shipper, Standby, StandbyConfig,
    };
    use kvs::env::Background;
    use kvs_transfer::location::Location;

    let [backup, data] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let location = Location::Path(backup.path().to_owned());
    let repository = location.repository(&Default::default(), Default::default(), None).unwrap();
    let (ring, kvs) = (Ring::start::<1>().await, node_in(data.path()).await);
    let mut primary = Raw::connect(&ring.ports[0]).await;
    primary.prepare(
        "FT.CREATE hashes PREFIX 1 h: SCHEMA name TEXT; TABLE.CREATE teams; SEARCH.CREATE table TEXT name TABLE teams"
    ).await;
    let shipper = Shipper::new(&ring.nodes[0], Some(repository.clone()));
    let config =
        StandbyConfig { repository: repository.clone(), cluster: None, delay: Duration::ZERO };
    let standby = Standby::start(&kvs, Some(config)).await.unwrap();
    let (shipping, following) = (shipper.clone(), standby.clone());
    let _shipping = Background::run(async move { shipping.run().await });
    eventually(async || shipper.has_chain()).await;
    let base = shipper.save_base(&backup.path().join("base.zip")).await.unwrap();
    shipper.publish_base(base, "base.zip").await.unwrap();
    let _following = Background::run(async move { following.run().await });

    let server = entity_server(kvs.clone());
    let _users = server.users.follow(&kvs).await;
    let (port, mut raw) = start_connected(server).await;
    // The status can have the base's time just before the keys open.
    eventually(async || raw.run("EXISTS news").await == ":0\r\n").await;
    let mut waiter = Raw::connect(&port).await;
    waiter.send("XREAD BLOCK 0 STREAMS news 0\r\n").await;
    let searches = "FT.SEARCH hashes arsenal NOCONTENT; SEARCH.QUERY table arsenal FRESH";
    raw.prepare(searches).await;
    // The primary is never searched.
    primary.prepare(
        "HSET h:1 name Arsenal; TABLE.PUT teams 1 '{\"name\":\"Arsenal\"}'; ACL SETUSER ann on >secret ~* +@all -@admin; \
         SELECT 2; SET k 1; FLUSHDB; SELECT 0; XADD news 1 goal Saka"
    ).await;
    assert_eq!(waiter.words().await, ["news", "1-0", "goal", "Saka"]);
    eventually(async || {
        let found = raw.run(searches).await;
        assert!(!found.contains(REFUSED), "{found}");
        found.contains("h:1") && found.contains("Arsenal")
    })
    .await;
    eventually(async || raw.run("ACL USERS").await.contains("ann")).await;
    waiter.prepare("AUTH ann secret").await;
    for write in
        ["SEARCH.CREATE new TEXT name", "FT.CREATE new SCHEMA name TEXT", "SEARCH.DROP table"]
    {
        let reply = raw.run(write).await;
        assert!(reply.starts_with(REFUSED), "{write}: {reply}");
    }

    let filter = ChangeFilter {
        selector: Selector::default(),
        times: 0..=u64::MAX,
        database: None,
        prefix: None,
        is_exact: false,
    };
    let mut flushes = Vec::new();
    let mut add = |change: Change| {
        flushes.push(change.database);
        ControlFlow::Continue(())
    };
    repository.changes(&filter, &mut add).await.unwrap();
    assert_eq!(flushes, [Database::new(2)]);

    let options = PromoteOptions { is_rehearsal: true, ..PromoteOptions::default() };
    eventually(async || standby.promote(options).await.unwrap().is_some()).await;
    raw.prepare("HSET h:2 name Arsenal").await;
    eventually(async || raw.run(searches).await.contains("h:2")).await;
    ring.stop().await;
    kvs.shutdown().await;
}
