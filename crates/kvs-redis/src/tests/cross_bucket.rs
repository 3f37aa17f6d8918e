//! Transactions, scripts and multi-key commands on untagged keys, in database 0 of three nodes.

use futures_util::future::join_all;
use kvs::CallOptions;
use kvs::cluster::Hashing;

use super::comparison::{Choices, Servers, as_in_redis};
use super::large_keys::assert_replies;
use super::nodes::Ring;
use super::scripts::{eval, with_inline_scripts};
use super::*;

/// Starts three nodes, and connects to each. `keys` must be in different buckets.
async fn ring_with(keys: &str) -> (Ring, [Raw; 3]) {
    let ring = Ring::start::<3>().await;
    let hashing = ring.nodes[0].node().unwrap().layout().unwrap().hashing();
    let mut buckets = std::collections::BTreeSet::new();
    for key in keys.split(' ') {
        assert!(buckets.insert(hashing.bucket(key.as_bytes())), "{key} shares its bucket");
    }
    let clients = join_all(ring.ports.iter().map(Raw::connect)).await;
    (ring, clients.try_into().ok().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn random_commands_match_redis() {
    let (ring, _) = ring_with("a b c").await;
    let Some(mut servers) = Servers::connect(&ring.ports[0]).await else { return };
    lists_and_sets::compare_with_redis(&mut servers, 150).await;
    servers.send("HELLO 2\r\nFLUSHALL\r\n").await;
    zset::compare_with_redis(&mut servers, 150).await;
    servers.send("FLUSHALL\r\n").await;

    let choices = Choices::new();
    let byte = || choices.below(256) as u8;
    let mut compare = async |requests: String| {
        let (found, expected) = servers.send(&format!("{requests}\r\n")).await;
        assert_eq!(as_in_redis(found), expected, "seed {}: {requests}", choices.seed);
    };
    for _ in 0..100 {
        let seeds = [(); 3].map(|()| (byte(), byte(), byte(), byte() as i8));
        compare(differential::block(byte(), &seeds).1).await;
        compare(differential::multi_key_request(byte() % 3, byte() % 3, "5", byte() as i8)).await;
        let bitmap = || bitmaps::request([(); 6].map(|()| byte()));
        compare(format!("MULTI\r\nHSET h f v\r\n{}\r\n{}\r\nEXEC", bitmap(), bitmap())).await;
    }
    for request in [
        "MSET a ohmytext b mynewtext\r\nLCS a b IDX\r\nBITOP XOR c a b\r\nBITCOUNT c",
        "DEL a b c\r\nPFADD a 1 2\r\nPFADD b 2 3\r\nPFCOUNT a b\r\nPFMERGE c a b\r\nPFCOUNT c",
        "DEL a\r\nGEOADD a 1 1 x 2 2 y\r\nGEOSEARCHSTORE b a FROMMEMBER x BYRADIUS 9 km\r\nZCARD b",
        "MULTI\r\nMOVE a 1\r\nSELECT 1\r\nCOPY a b DB 2\r\nSELECT 0\r\nEXISTS a\r\nEXEC",
    ] {
        compare(request.to_owned()).await;
    }
    ring.stop().await;
}

#[test]
fn scripts_that_discover_each_others_keys_are_atomic() {
    const ROUNDS: usize = 10;
    with_inline_scripts(async {
        let (ring, mut clients) = ring_with("a b").await;
        let script = "return redis.call('INCR', ARGV[1]) - redis.call('INCR', ARGV[2])";
        // A script with one key is pipelined behind the commands on that key.
        let requests = [
            "INCRBY a 0\r\n".to_owned() + &array(&["EVAL", script, "1", "a", "a", "b"]),
            array(&["EVAL", script, "0", "b", "a"]),
            array(&["EVAL", script, "2", "a", "b", "b", "a"]),
        ];
        let running = clients.iter_mut().zip(&requests).map(async |(raw, request)| {
            let replies = raw.replies_to(&request.repeat(ROUNDS)).await;
            let step = if request.starts_with("INCRBY") { 2 } else { 1 };
            let results = Vec::from_iter(replies.lines().skip(step - 1).step_by(step));
            assert_eq!(results, [":0"; ROUNDS], "{replies}");
        });
        join_all(running).await;
        assert_eq!(clients[0].run("MGET a b").await, array(&["30", "30"]));
        ring.stop().await;
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_wakes_the_blocked_clients_of_every_bucket() {
    let (ring, [mut mover, mut worker, mut writer]) = ring_with("a b c").await;
    let mut reader = Raw::connect(&ring.ports[0]).await;
    mover.send("BLMOVE a b LEFT RIGHT 0\r\n").await;
    worker.send("BLPOP b 0\r\n").await;
    reader.send("BZPOPMIN c 0\r\n").await;
    for (port, blocked) in ring.ports.iter().zip([2, 1]) {
        let (mut raw, expected) = (Raw::connect(port).await, format!("blocked_clients:{blocked}"));
        eventually(async || raw.run("INFO clients").await.contains(&expected)).await;
    }
    // The waiting move holds no lock.
    writer.prepare("MULTI; LLEN b; RPUSH a job; ZADD c 1 ann; EXEC").await;
    mover.expect(bulk("job")).await;
    worker.expect(array(&["b", "job"])).await;
    reader.expect(array(&["c", "ann", "1"])).await;
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bare_commands_lock_no_other_bucket() {
    let (ring, [mut writer, mut reader, _]) = ring_with("a b").await;
    // A transaction would hold both keys, or neither.
    let held = ring.nodes[2].transaction(["b"]).await.unwrap();
    writer.send("MSET a 1 b 1\r\n").await;
    eventually(async || reader.run("GET a").await == bulk("1")).await;
    drop(held);
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_on_too_many_buckets_is_refused_with_the_way_out() {
    let many = |_, config: &mut ClusterConfig| {
        config.node.hashing = Some(Hashing::new(32, 512).unwrap());
    };
    let ring = Ring::start_configured::<3>(many).await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    let numbers = Vec::from_iter((0..450).map(|n| n.to_string()));
    let (keys, pairs) = (numbers.join(" "), numbers.join(" v ") + " v");
    let script = "redis.call('DEL', 'list') for n = 0, 449 do redis.pcall('DEL', n) end";
    raw.prepare(&format!("MSET {pairs}; RPUSH list {keys}")).await;
    for request in [
        format!("MULTI\r\nDEL {keys}\r\nEXEC\r\n"),
        format!("SUNIONSTORE list {keys}\r\n"),
        "SORT list ALPHA BY * STORE list\r\n".to_owned(),
        eval(script, &[]),
    ] {
        let reply = raw.replies_to(&request).await;
        let error = reply.lines().last().unwrap();
        let (_, way_out) = error.split_once("; nothing was changed").expect(error);
        assert!(
            error.starts_with("-ERR") && way_out.ends_with("database 1"),
            "{request:.20}: {reply}"
        );
        assert!(!error.contains("large key"), "{request:.20}: {reply}");
        assert_eq!(raw.run(&format!("EXISTS list {keys}")).await, ":451\r\n", "{request:.20}");
    }
    ring.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_values_are_built_and_swapped_in() {
    let (ring, [mut raw, ..]) = ring_with("a b c").await;
    // A transaction across buckets may write 4 MiB.
    for n in 0..18 {
        ring.nodes[0].set::<Vec<u8>>("a").add_all([vec![n; 256 << 10]]).await.unwrap();
    }
    let cases = [
        ("SADD b x;MULTI;DEL b;SUNIONSTORE c a;EXEC", "alone"),
        ("MULTI;DEL b;RENAME a c;EXEC", "alone"),
        ("SUNIONSTORE c a b;SADD a y;SADD b y;SADD c y", ":19 :1 :1 :1"),
        ("EXPIRE a 9999;RENAME a b;EXISTS a;SCARD b;PERSIST b", ":1 +OK :0 :19 :1"),
        ("COPY b a;MOVE b 1;EXISTS b;SCARD a;SELECT 1;SCARD b", ":1 :1 :0 :19 +OK :19"),
        ("SELECT 0;DEL a;SETRANGE a 9000000 x;BITOP NOT c a", ":9000001 :9000001"),
        ("RENAME c b;EXISTS c;BITCOUNT b", "+OK :0 :72000004"),
        ("MOVE b 2;EXISTS b;SELECT 2;STRLEN b", ":1 :0 +OK :9000001"),
    ];
    assert_replies(&mut raw, &cases).await;
    // No fence is left.
    let options = CallOptions::default();
    let step = ring.nodes[0].entities().transaction(["a", "b", "c"], &options).await.unwrap();
    for key in ["a", "b", "c"] {
        step.register::<u8>(key)
            .overwrite(&1, kvs::Condition::Always, kvs::Expiry::Never)
            .await
            .unwrap();
    }
    step.commit().await.unwrap();
    ring.stop().await;
}
