//! `kvs import --follow` and `--verify`, with real Redis servers.

mod harness;
mod workload;

use std::process::Command;
use std::sync::atomic::Ordering;
use std::thread;

use kvs_testkit::StopOnDrop;

use crate::cluster::Cluster;
use crate::node::Node;
use crate::support::{assert_contains, assert_fails, kvs_command, write};
use crate::{until_contains, until_true};
use harness::{Importer, Redis, connect, free_address, query};
use workload::{NEWER, Workload};

fn import(node: &Node, url: &str, flags: &[&str]) -> Command {
    let mut command =
        kvs_command(&["import", url, "--connect", &node.addresses().resp.to_string()]);
    command.args(flags);
    command
}

/// Starts an import that compares both sides when it is stopped.
fn follow(node: &Node, url: &str, flags: &[&str]) -> Importer {
    Importer::start(import(node, url, &[&["--follow", "--verify"][..], flags].concat()))
}

fn wait_for_key(node: &Node, key: &str) {
    until_contains(":1\r\n", || node.redis(&format!("EXISTS {key}")));
}

/// Imports into three nodes under constant writes, while the importer, its link and each node fail in turn.
fn survives_failures(variable: &str, database: &str, extra: &str) {
    let Some(redis) = Redis::start_version(variable, &[]) else { return };
    let (mut ring, workload, url) = (Cluster::start(3, &[]), Workload::default(), redis.url());
    let words = ["import", "--follow", "--verify", &url, "--db", database];
    let advance = |node: &Node| {
        let (goal, connection) =
            (workload.rounds.load(Ordering::SeqCst) + 2, &mut connect(node.addresses().resp));
        until_true("the import doesn't advance", || {
            let rounds =
                query::<Option<u64>>(connection, &format!("SELECT {database}; GET rounds"));
            rounds.is_ok_and(|rounds| rounds >= Some(goal))
        });
    };
    let source = redis.address;
    let importer = thread::scope(|scope| {
        let _stop = StopOnDrop(&workload.is_stopped);
        scope.spawn(|| workload.run(source, extra));
        until_true("the source gets no writes", || workload.rounds.load(Ordering::SeqCst) > 2);
        let killed = Importer::start(ring.command_line(&words));
        killed.wait_for("following: lag");
        advance(&ring[0]);
        drop(killed);

        let importer = Importer::start(ring.command_line(&words));
        advance(&ring[0]);
        redis.run("CLIENT KILL TYPE replica");
        for n in [0, 1, 2] {
            ring[n].kill();
            advance(&ring[(n + 1) % 3]);
            ring.start_node(n);
            ring.wait_for_all();
        }
        assert_contains(&redis.info(), &["sync_full:1\r"]);
        ring.run(&["import", "--verify", &url, "--db", database]);
        importer
    });
    assert_contains(&importer.finish(), &["resumed at offset", "caught up", " equal, 0 different"]);
    let connection = &mut connect(ring[0].addresses().resp);
    let scripts: u64 = query(connection, &format!("SELECT {database}; GET scripts")).unwrap();
    assert_eq!(scripts, workload.rounds.load(Ordering::SeqCst));
    assert!((1..=3_600).contains(&query::<i64>(connection, "TTL hash").unwrap()));
}

#[test]
fn each_write_reaches_an_atomic_database_once() {
    survives_failures("TEST_REDIS_SERVER", "1", "LPUSH from #; RPOPLPUSH from to");
}

#[test]
fn each_write_reaches_database_0_once() {
    survives_failures("TEST_REDIS_SERVER", "0", "MSETNX x# 1 y# 2");
}

#[test]
#[ignore = "needs Redis 6"]
fn redis_6_is_followed() {
    survives_failures("TEST_REDIS_6", "1", "GETEX text@ EX 3600");
}

#[test]
#[ignore = "needs Redis 8"]
fn redis_8_is_followed() {
    survives_failures("TEST_REDIS_8", "1", NEWER);
}

#[test]
#[ignore = "needs Valkey"]
fn valkey_is_followed() {
    survives_failures("TEST_VALKEY", "0", NEWER);
}

#[test]
fn only_one_importer_writes_and_only_the_source_expires_keys() {
    let Some(redis) = Redis::start(&["--repl-diskless-sync", "no"]) else { return };
    let (node, url) = (Node::started(&[]), redis.url());
    let first = follow(&node, &url, &[]);
    first.wait_for("loaded 0 keys");
    assert_contains(&follow(&node, &url, &[]).exit(false), &["another import is running"]);

    // The successor waits five seconds for the lease, so the key's first TTL has passed when it arrives.
    first.signal("-STOP");
    redis.run("MULTI; SET count 41 PX 2000; INCR count; PERSIST count; EXEC");
    let second = follow(&node, &url, &[]);
    wait_for_key(&node, "count");
    first.signal("-CONT");
    assert_contains(&first.exit(false), &["another import has taken over"]);
    assert_contains(&node.redis("GET count\r\nDBSIZE\r\nKEYS *"), &["42\r\n:1\r\n*1\r\n"]);
    second.finish();
    assert_contains(
        &follow(&node, &url, &[]).exit(false),
        &["\"count\"", "--replace", "nothing was changed"],
    );
}

#[test]
fn a_new_snapshot_replaces_the_keys_unless_most_are_missing() {
    let Some(mut redis) = Redis::start(&[]) else { return };
    let node = Node::started(&[]);
    node.redis("SET old 1\r\nFEED.ADD goals Saka");
    redis.run("SET saved 1 EX 3600; SAVE; SET unsaved 1");
    let importer = follow(&node, &redis.url(), &["--replace"]);
    importer.wait_for("loaded 2 keys");
    redis.restart();
    importer.wait_for("loaded 1 key");
    assert_contains(&node.redis("EXISTS old unsaved\r\nEXISTS saved goals"), &[":0\r\n:2\r\n"]);

    redis.run("SET second 1; SET third 1");
    wait_for_key(&node, "third");
    redis.restart();
    assert_contains(&importer.exit(false), &["has kept its 3 keys", "--finish"]);
    node.run(&["import", "--finish"]);
    let ttl: i64 = query(&mut connect(node.addresses().resp), "TTL saved").unwrap();
    assert!((1..=3_600).contains(&ttl), "{ttl}");
    assert_fails(&node.output(&["import", "--finish"]), "no unfinished import");
}

#[test]
fn a_restarted_source_replaces_no_keys_unless_asked() {
    let Some(mut redis) = Redis::start(&[]) else { return };
    let node = Node::started(&[]);
    redis.run("SET saved 1; SAVE; SET unsaved 1");
    let importer = follow(&node, &redis.url(), &[]);
    importer.wait_for("loaded 2 keys");
    redis.restart();
    assert_contains(&importer.exit(false), &["has kept its 2 keys", "add --replace"]);
    assert_contains(&node.redis("EXISTS saved unsaved"), &[":2\r\n"]);
    follow(&node, &redis.url(), &["--replace"]).wait_for("loaded 1 key");
}

#[test]
fn a_stop_without_the_source_leaves_the_import_unfinished() {
    let Some(redis) = Redis::start(&[]) else { return };
    let node = Node::started(&[]);
    let importer = Importer::start(import(&node, &redis.url(), &["--follow"]));
    importer.wait_for("loaded 0 keys");
    drop(redis);
    importer.wait_for("reconnecting");
    importer.signal("-TERM");
    assert_contains(&importer.exit(false), &["last writes may be missing", "--finish"]);
    node.run(&["import", "--finish"]);
}

#[test]
fn database_0_may_get_its_first_keys_after_a_snapshot_with_a_large_key() {
    let Some(redis) = Redis::start(&[]) else { return };
    let node = Node::started(&[]);
    let element = "x".repeat(600_000);
    redis.run(&format!("SELECT 1; INCR count; RPUSH large {element} {element} {element}"));
    let importer = follow(&node, &redis.url(), &[]);
    importer.wait_for("loaded 2 keys");
    redis.run("PUBLISH news goal; SELECT 1; INCR count; SELECT 0; MSET a 1 b 2 c 3 d 4 e 5 f 6");
    let output = importer.finish();
    assert!(output.contains("8 keys equal") && !output.contains("new snapshot"), "{output}");
}

#[test]
fn database_0_does_not_move_during_an_import() {
    let Some(redis) = Redis::start(&[]) else { return };
    let node = Node::started(&[]);
    redis.run("SET a 1");
    let importer = Importer::start(import(&node, &redis.url(), &["--follow"]));
    importer.wait_for("loaded 1 key");
    let connection = &mut connect(node.addresses().resp);
    for request in ["RING.DATABASE 1 MOVE", "RING.DATABASE 1"] {
        let refusal = query::<Vec<u8>>(connection, request).unwrap_err().to_string();
        assert_contains(&refusal, &["an import is unfinished; nothing was changed"]);
    }
    importer.signal("-TERM");
    importer.wait_for("caught up");
    query::<redis::Value>(connection, "RING.DATABASE 1 MOVE").unwrap();
}

#[test]
fn keys_expire_once_the_import_has_caught_up() {
    let Some(redis) = Redis::start(&[]) else { return };
    let (node, url) = (Node::started(&[]), redis.url());
    let keys = String::from_iter((0..2_000).map(|n| format!("SET {n} v EX 3600; ")));
    redis.run(&format!("{keys}SET last v EX 3600"));
    let killed = Importer::start(import(&node, &url, &["--follow"]));
    killed.wait_for("loaded 2,001 keys");
    drop(killed);
    let compared = import(&node, &url, &["--verify"]).output().unwrap();
    let text = [compared.stdout, compared.stderr].concat();
    assert_contains(&String::from_utf8_lossy(&text), &["never expires in kvs", "001 different"]);

    let importer = Importer::start(import(&node, &url, &["--follow"]));
    importer.wait_for("resumed at offset");
    importer.signal("-TERM");
    importer.wait_for("caught up");
    let connection = &mut connect(node.addresses().resp);
    for key in (0..2_000).step_by(100) {
        let ttl: i64 = query(connection, &format!("TTL {key}")).unwrap();
        assert!((1..=3_600).contains(&ttl), "{key}: {ttl}");
    }
}

#[test]
fn a_replica_without_its_primary_has_not_caught_up() {
    let (Some(primary), Some(replica)) = (Redis::start(&[]), Redis::start(&[])) else { return };
    replica.run(&format!("REPLICAOF {} {}", primary.address.ip(), primary.address.port()));
    until_contains("master_link_status:up", || replica.info());
    let node = Node::started(&[]);
    let importer = Importer::start(import(&node, &replica.url(), &["--follow"]));
    importer.wait_for("loaded 0 keys");
    drop(primary);
    until_contains("master_link_status:down", || replica.info());
    importer.signal("-TERM");
    let output = importer.exit(false);
    assert_contains(&output, &["may lag", "has lost its primary", "last writes may be missing"]);
    assert!(!output.contains("caught up"), "{output}");
}

#[test]
fn a_failover_of_the_source_never_picks_the_importer() {
    let (Some(primary), Some(replica)) = (Redis::start(&[]), Redis::start(&[])) else { return };
    let node = Node::started(&[]);
    let importer = Importer::start(import(&node, &primary.url(), &["--follow"]));
    importer.wait_for("loaded 0 keys");
    let source = &mut connect(primary.address);
    assert_eq!(query::<u32>(source, "SET a 1; WAIT 1 0").unwrap(), 1);
    replica.run(&format!("REPLICAOF {} {}", primary.address.ip(), primary.address.port()));
    assert_eq!(query::<u32>(source, "SET a 2; WAIT 2 0").unwrap(), 2);
    primary.run("FAILOVER");
    until_contains("role:slave", || primary.info());
    assert_contains(&primary.info(), &[&format!("master_port:{}\r", replica.address.port())]);
}

#[test]
#[ignore = "needs Valkey"]
fn a_snapshot_of_valkey_may_have_ttls_on_hash_fields() {
    let Some(valkey) = Redis::start_version("TEST_VALKEY", &[]) else { return };
    valkey.run("HSET session token abc; HEXPIRE session 3600 FIELDS 1 token");
    let node = Node::started(&[]);
    let importer =
        Importer::start(import(&node, &valkey.url(), &["--follow", "--skip-unsupported"]));
    importer.wait_for("loaded 1 key");
    assert_contains(&valkey.info(), &["sync_full:1\r"]);
}

#[test]
fn a_replica_is_followed_through_its_promotion() {
    let (Some(primary), Some(replica)) = (Redis::start(&[]), Redis::start(&[])) else { return };
    replica.run(&format!("REPLICAOF {} {}", primary.address.ip(), primary.address.port()));
    until_contains("master_link_status:up", || replica.info());
    primary.run("SELECT 3; INCR count; WAIT 1 0");
    let node = Node::started(&[]);
    let importer = follow(&node, &format!("{}/3", replica.url()), &["--db", "0"]);
    importer.wait_for("loaded 1 key");
    // Only the snapshot says which database this write is in.
    primary.run("SELECT 3; INCR count; WAIT 1 0");
    replica.run("REPLICAOF NO ONE; SET elsewhere 1; SELECT 3; INCR count");
    assert_contains(&importer.finish(), &["resumed at offset", "1 key equal"]);
}

#[test]
fn commands_across_databases_and_buckets_are_applied_or_named() {
    let Some(redis) = Redis::start(&[]) else { return };
    let (ring, url) = (Cluster::start(3, &[]), redis.url());
    let node = &ring[0];
    redis.run("SET swapped 1");
    let importer = follow(node, &url, &[]);
    importer.wait_for("loaded 1 key");
    redis.run("SET second 1; SWAPDB 0 4");
    importer.wait_for("loaded 2 keys");
    redis.run("MULTI; FLUSHALL; MSET a 1 b 2; EXEC; MOVE a 2; COPY b c DB 2; FLUSHDB; SET from 1");
    wait_for_key(node, "from");
    assert_contains(&node.run(&["import", "--verify", &url]), &["3 keys equal"]);

    redis.run("RENAME from target; INCR later");
    wait_for_key(node, "later");
    let library = "#!lua name=library\nredis.register_function('f', function() end)";
    redis::cmd("FUNCTION").arg("LOAD").arg(library).exec(&mut connect(redis.address)).unwrap();
    assert_contains(&importer.exit(false), &["cannot apply FUNCTION"]);
    let importer = follow(node, &url, &["--skip-unsupported"]);
    importer.wait_for("skipped FUNCTION");
    assert_contains(&node.redis("SELECT 2\r\nINCR a"), &["follows a Redis server"]);
    assert_contains(&importer.finish(), &["1 skipped", "4 keys equal"]);
    node.redis("RENAME target from\r\nSELECT 2\r\nINCR a\r\nEXPIRE c 3600");
    let differences = [
        "only in kvs: \"from\"",
        "missing in kvs: \"target\"",
        "different value: \"a\"",
        "different TTL: \"c\"",
    ];
    let output =
        Importer::start(import(node, &url, &["--verify", "--skip-unsupported"])).exit(false);
    assert_contains(&output, &differences);
    assert_contains(&output, &["1 key equal, 4 different"]);
}

#[test]
#[ignore = "writes 400,000 rows"]
fn writes_beyond_a_transaction_are_applied() {
    let Some(redis) = Redis::start(&[]) else { return };
    let node = Node::started(&[]);
    let importer = follow(&node, &redis.url(), &["--db", "1"]);
    importer.wait_for("loaded 0 keys");
    let members = Vec::from_iter((0..100_000).map(|n| n.to_string())).join(" ");
    redis.run(&format!("INCR count; SADD new {members}; RENAME new large; INCR count"));
    assert_contains(&importer.finish(), &["2 keys equal"]);
}

#[test]
fn a_source_may_need_a_login_and_tls_but_must_not_be_a_cluster() {
    let Some(redis) = Redis::start(&[]) else { return };
    let (node, plain, secure) = (Node::started(&[]), redis.address, free_address(redis.address));
    let issued = rcgen::generate_simple_self_signed([plain.ip().to_string()]).unwrap();
    let certificate = write(node.directory(), "source.pem", issued.cert.pem());
    let key = write(node.directory(), "source.key", issued.signing_key.serialize_pem());
    redis.run(&format!(
        "SET club Arsenal; ACL SETUSER mover on >secret +info +replconf +psync; ACL SETUSER viewer on >secret +info;
         CONFIG SET tls-cert-file {certificate} tls-key-file {key} tls-ca-cert-file {certificate} tls-port {};
         CONFIG SET requirepass secret",
        secure.port()
    ));
    let bus = free_address(plain).port().to_string();
    let cluster = Redis::start(&["--cluster-enabled", "yes", "--cluster-port", &bus]).unwrap();
    for (url, problem) in [
        (redis.url(), "needs a password"),
        (format!("redis://:not-secret@{plain}"), "rejected the user or the password"),
        (format!("redis://viewer:secret@{plain}"), "has refused REPLCONF"),
        (format!("rediss://{secure}"), "needs --source-ca"),
        (cluster.url(), "Redis Cluster"),
    ] {
        let output = follow(&node, &url, &[]).exit(false);
        assert!(output.contains(problem) && !output.contains("secret"), "{output}");
    }
    let password = write(node.directory(), "source-password", "secret");
    let flags = [
        ["--source-password-file", &password],
        ["--source-ca", &certificate],
        ["--source-cert", &certificate],
        ["--source-key", &key],
    ];
    let importer = follow(&node, &format!("rediss://mover@{secure}"), flags.as_flattened());
    importer.wait_for("loaded 1 key");
    importer.finish();
}
