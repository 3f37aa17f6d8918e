//! Clients that send many requests before they read the first reply.

use futures_util::future::join_all;
use kvs::cluster::Quorum;
use tokio::sync::Semaphore;

use super::nodes::{GROUPS, start_nodes, wait_for_owners};
use super::shutdown::GatedStore;
use super::*;
use crate::connection::pipeline::COMMANDS_MAX;

const GET: &str = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";

fn set(key: &str, value: &str) -> String {
    format!("*3\r\n$3\r\nSET\r\n${}\r\n{key}\r\n${}\r\n{value}\r\n", key.len(), value.len())
}

#[tokio::test]
async fn large_requests_are_read_while_a_large_reply_waits() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let value = "v".repeat(8 << 20);
    raw.assert_reply(set("k", &value), "+OK\r\n").await;
    raw.send([GET, &set("a", &value), &set("b", &value), GET].concat()).await;
    let reply = format!("${}\r\n{value}\r\n", value.len());
    raw.expect([&reply, "+OK\r\n+OK\r\n", &reply].concat()).await;
}

#[tokio::test]
async fn many_requests_are_read_while_many_replies_wait() {
    let (_listening, mut raw) = start_connected(server(None)).await;
    let value = "v".repeat(100);
    raw.assert_reply(set("k", &value), "+OK\r\n").await;
    raw.send(GET.repeat(200_000)).await;
    let replies = format!("$100\r\n{value}\r\n").repeat(1_000);
    for _ in 0..200 {
        raw.expect(&replies).await;
    }
    raw.assert_reply("PING\r\n", "+PONG\r\n").await;
}

#[tokio::test]
async fn commands_run_concurrently_unless_they_share_a_key() {
    let (started, allowed) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let store = GatedStore { started: started.clone(), allowed: allowed.clone() };
    let (_listening, mut raw) = start_connected(server_on(store)).await;
    raw.send("GET a\r\nMGET b a\r\nGET c\r\nGET b\r\nPING\r\nGET d\r\n").await;
    started.acquire_many(2).await.unwrap().forget();
    raw.assert_no_more_reads(&started).await;
    allowed.add_permits(2);
    raw.expect("$1\r\na\r\n").await;
    started.acquire_many(2).await.unwrap().forget();
    raw.assert_no_more_reads(&started).await;
    allowed.add_permits(2);
    raw.expect("*2\r\n$1\r\nb\r\n$1\r\na\r\n$1\r\nc\r\n").await;
    started.acquire().await.unwrap().forget();
    raw.assert_no_more_reads(&started).await;
    allowed.add_permits(2);
    raw.expect("$1\r\nb\r\n+PONG\r\n$1\r\nd\r\n").await;
}

#[tokio::test]
async fn the_commands_in_flight_are_limited() {
    let (started, allowed) = (Arc::new(Semaphore::new(0)), Arc::new(Semaphore::new(0)));
    let store = GatedStore { started: started.clone(), allowed: allowed.clone() };
    let (_listening, mut raw) = start_connected(server_on(store)).await;
    let count = COMMANDS_MAX + 10;
    let requests = (10..10 + count).map(|n| format!("GET {n}\r\n"));
    raw.send(requests.collect::<String>()).await;
    let limit = u32::try_from(COMMANDS_MAX).unwrap();
    started.acquire_many(limit).await.unwrap().forget();
    raw.assert_no_more_reads(&started).await;
    allowed.add_permits(count);
    let replies = (10..10 + count).map(|n| format!("$2\r\n{n}\r\n"));
    raw.expect(replies.collect::<String>()).await;
}

impl Raw {
    /// Asserts that no further read has reached the store.
    async fn assert_no_more_reads(&mut self, started: &Semaphore) {
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        assert_eq!(started.available_permits(), 0);
    }
}

/// Builds a request on one of three keys with the prefix `run`.
fn request(run: &str, (kind, key, other): (u8, u8, u8)) -> String {
    let (key, other) = (format!("{run}/{}", key % 3), format!("{run}/{}", other % 3));
    let request = match kind % 24 {
        0..4 => format!("INCR {key}"),
        4..6 => format!("SET {key} {kind}"),
        6 => format!("SET {key} {kind} NX GET"),
        7 => format!("SET {key} text"),
        8..10 => format!("GET {key}"),
        10 => format!("DEL {key} {other} {key}"),
        11 => format!("DEL {key}"),
        12 => format!("EXISTS {key} {other}"),
        13..15 => format!("MGET {key} {other} {key}"),
        15..17 => format!("FEED.ADD {key} {kind}"),
        17 => format!("FEED.ALL {key}"),
        18 => "NOPE".to_owned(),
        19 => format!("GET {key} {other}"),
        20 => format!("MULTI\r\nSET {key} {kind}\r\nEXEC"),
        21 => {
            let requests = ["READONLY", "READWRITE", "HELLO 2", "HELLO 3", "SELECT 1", "SELECT 0"];
            requests[usize::from(kind / 24) % requests.len()].to_owned()
        }
        22 => "RESET".to_owned(),
        _ => format!("LEADERBOARD.ADD {key} ann 1"),
    };
    request + "\r\n"
}

#[test]
fn a_pipeline_is_answered_like_its_commands_one_by_one() {
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let kvs = runtime.block_on(node_in(directory.path()));
    let server = entity_server(kvs.clone());
    let listening = runtime.block_on(start(server));
    let mut raw = runtime.block_on(Raw::connect(&listening));
    let mut runs = 0;
    bolero::check!().with_type::<Vec<(u8, u8, u8)>>().with_iterations(30).for_each(|seeds| {
        runs += 1;
        let requests = |run: &str| seeds.iter().map(|seed| request(run, *seed)).collect::<Vec<_>>();
        let (pipelined, sequential) = (format!("a{runs}"), format!("b{runs}"));
        let found = runtime.block_on(raw.replies_to(&requests(&pipelined).concat()));
        runtime.block_on(raw.replies_to("RESET\r\n"));
        let mut expected = String::new();
        for request in requests(&sequential) {
            expected += &runtime.block_on(raw.replies_to(&request));
        }
        runtime.block_on(raw.replies_to("RESET\r\n"));
        assert_eq!(found.replace(&pipelined, &sequential), expected, "{:?}", requests(&pipelined));
    });
    runtime.block_on(kvs.shutdown());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pipeline_on_one_key_takes_few_round_trips() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 3] = start_nodes(directory.path(), Quorum { n: 3, w: 2, r: 2 }).await;
    let mut clients =
        join_all(nodes.iter().map(|it| start_connected(entity_server(it.clone())))).await;
    let rounds = || nodes.iter().map(|it| it.node().unwrap().logs().counters().rounds).sum::<u64>();
    for (database, count, bytes) in [(0, 100, 3), (1, 100, 3), (1, 20, 5_000)] {
        let each = |line: &dyn Fn(usize) -> String| String::from_iter((1..=count).map(line));
        let pushes = each(&|n| format!("LPUSH queue {n:0bytes$}\r\n"));
        let pipeline = pushes + &"RPOP queue\r\n".repeat(count);
        let lengths = each(&|n| format!(":{n}\r\n"));
        let expected = lengths + &each(&|n| format!("${bytes}\r\n{n:0bytes$}\r\n"));
        for (_listening, raw) in &mut clients {
            raw.assert_reply(format!("SELECT {database}\r\n"), "+OK\r\n").await;
            // The first pipelines find the owner, and whether it runs pipelines.
            eventually(async || {
                let before = rounds();
                assert_eq!(raw.replies_to(&pipeline).await, expected);
                rounds() - before <= 10
            })
            .await;
        }
    }
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pipeline_keeps_its_order_on_the_keys_of_an_application() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 2] = start_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let (_listening, mut raw) = start_connected(entity_server(nodes[0].clone())).await;
    wait_for_owners(&mut raw).await;
    for round in 0..3 {
        let requests = (0..GROUPS).map(|n| format!("INCR {{{n}}}\r\nINCR {{{n}}}\r\n"));
        let replies = format!(":{}\r\n:{}\r\n", 2 * round + 1, 2 * round + 2).repeat(GROUPS);
        raw.assert_reply(requests.collect::<String>(), replies).await;
    }
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}

/// Together they exceed the size of one response between nodes.
#[tokio::test(flavor = "multi_thread")]
async fn forwarded_commands_lose_none_of_their_large_replies() {
    let directory = tempfile::tempdir().unwrap();
    let nodes: [Kvs; 2] = start_nodes(directory.path(), Quorum { n: 1, w: 1, r: 1 }).await;
    let mut clients =
        join_all(nodes.iter().map(|it| start_connected(entity_server(it.clone())))).await;
    let (keys, value) = (Vec::from_iter((0..18).map(|n| format!("{{0}}{n}"))), "v".repeat(1 << 20));
    let each = |name| String::from_iter(keys.iter().map(|key| format!("{name} {key}\r\n")));
    for (_listening, raw) in &mut clients {
        wait_for_owners(raw).await;
        // The node learns that the owner runs pipelines, and expects small replies.
        raw.replies_to(&each("GET")).await;
        for key in &keys {
            raw.assert_reply(set(key, &value), "+OK\r\n").await;
        }
        for name in ["GET", "GETDEL"] {
            // After large replies, a connection would have only one command in flight.
            raw.replies_to(&"PING\r\n".repeat(20)).await;
            let replies = raw.replies_to(&each(name)).await;
            assert_eq!(replies.lines().filter(|line| *line == value).count(), keys.len(), "{name}");
        }
    }
    join_all(nodes.iter().map(Kvs::shutdown)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_script_runs_once_whatever_its_error_says() {
    let ring = super::nodes::Ring::start::<3>().await;
    let mut raw = Raw::connect(&ring.ports[0]).await;
    raw.prepare("SELECT 1").await;
    let fenced = format!("UNAVAILABLE {}", kvs::internal::FENCED);
    for text in ["ERR the script ran for more than one lap", &fenced] {
        let script = "redis.call('INCR', KEYS[1]) return redis.error_reply(ARGV[1])";
        // The first pipelines find out that the owner runs them.
        for _ in 0..5 {
            raw.prepare("SET runs 0").await;
            let replies =
                raw.replies_to(&array(&["EVAL", script, "1", "runs", text]).repeat(4)).await;
            assert_eq!(replies, format!("-{text}\r\n").repeat(4));
            assert_eq!(raw.run("GET runs").await, bulk("4"));
        }
    }
    ring.stop().await;
}
