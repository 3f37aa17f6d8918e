//! A rolling restart and a join, with a gigabyte in one database under constant writes.
//!
//! | variable | meaning | default |
//! |---|---|---|
//! | `KVS_BIG_BUCKET_MB` | the size of database 1; the four nodes need about six times as much disk space | 1000 |
//! | `KVS_BIG_BUCKET_BINARY` | the `kvs` binary, preferably an optimized one | that of this build |

#![allow(clippy::print_stdout, reason = "the test reports its timings")]

use std::env;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use kvs::env::{Random, SeededRandom};
use kvs_testkit::StopOnDrop;
use redis::{cmd, pipe};

use crate::client::Failover;
use crate::cluster::Cluster;
use crate::node::Node;
use crate::{PERIOD, until_true};

const VALUE_BYTES: u64 = 32_000;
/// The number of writes in one pipeline.
const BATCH: u64 = 16;
/// The pause between the pipelines of the constant load, which limits it to about 10 MB/s.
const PAUSE: Duration = Duration::from_millis(50);
/// The writes that a node misses while it is down: 160 MB, more than all logs hold in memory.
const MISSED: u64 = 5_000;
/// The time limit for a step that takes longer with more data.
const STEP_TIMEOUT: Duration = Duration::from_secs(3_600);
/// The longest that database 0 may go without an acknowledged write.
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// Returns the incompressible value of the write with this number.
fn value(number: u64) -> Vec<u8> {
    let random = SeededRandom::new(number);
    (0..VALUE_BYTES / 8).flat_map(|_| random.next_u64().to_le_bytes()).collect()
}

/// Makes the writes with these numbers, which cycle through `keys` keys.
fn write(client: &mut Failover<'_>, numbers: Range<u64>, keys: u64) {
    let mut writes = pipe();
    for number in numbers {
        writes.cmd("SET").arg(key(number, keys)).arg(value(number));
    }
    client.retry(|connection| writes.exec(connection));
}

/// Returns the key of a write. Consecutive writes are far apart, so they land on both sides of a snapshot's cursor.
fn key(number: u64, keys: u64) -> String {
    (number % keys).to_string().chars().rev().collect()
}

fn metric(node: &Node, name: &str) -> f64 {
    let metrics = node.get("/metrics");
    let found = metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    found.map_or(0.0, |value| value.parse().unwrap())
}

fn megabytes(nodes: &[Node], name: &str) -> f64 {
    nodes.iter().map(|node| metric(node, name)).sum::<f64>() / 1e6
}

/// Waits until `is_done`, and prints how long that took.
fn step(what: &str, mut is_done: impl FnMut() -> bool) {
    let began = Instant::now();
    while !is_done() {
        assert!(began.elapsed() < STEP_TIMEOUT, "timed out: {what}");
        sleep(PERIOD * 4);
    }
    println!("{what}: {:.1?}", began.elapsed());
}

fn restart(cluster: &mut Cluster, n: usize, written: &AtomicU64) {
    // One node is killed, and the others stop cleanly.
    if n == 1 {
        cluster[n].kill();
    } else {
        cluster[n].terminate();
    }
    let target = written.load(SeqCst) + MISSED;
    step(&format!("n{n} is down"), || written.load(SeqCst) >= target);
    cluster[n].start();
    step(&format!("n{n} catches up"), || cluster[n].get("/readyz").starts_with("HTTP/1.1 200"));
    cluster.wait_for_all();
    let replayed = megabytes(cluster.nodes(), "kvs_entity_replayed_bytes_total");
    let snapshots = megabytes(cluster.nodes(), "kvs_entity_received_bytes_total");
    println!(
        "running nodes have replayed {replayed:.0} MB, and received {snapshots:.0} MB of snapshots"
    );
    assert!(replayed > 0.0 && snapshots < 10.0, "the whole bucket was transferred");
}

/// Adds a node, and makes sure that it gets the bucket by having every node hold every bucket.
fn join(cluster: &mut Cluster) {
    cluster.join("n3");
    let mut client = cluster[3].client();
    let mut has_settled = |quorum_size: u64| {
        let ring = client.ring().unwrap_or_default();
        let members = ring["members"].as_array().map_or(0, Vec::len);
        members == 4 && ring["moving"].is_null() && ring["quorum"]["n"] == quorum_size
    };
    step("n3 joins", || has_settled(3));
    let received = || megabytes(&cluster.nodes()[3..], "kvs_entity_received_bytes_total");
    if received() < 100.0 {
        let grow = || cluster.output(&["ring", "quorum", "4,3,2"]);
        until_true("the quorum stays", || grow().status.success());
        step("n3 gets the bucket", || has_settled(4));
    }
    println!("n3 has received {:.0} MB of snapshots", received());
    assert!(received() >= 100.0);
}

#[test]
#[ignore = "writes a gigabyte to each of four nodes"]
fn a_big_database_survives_a_rolling_restart_and_a_join() {
    let size: u64 = env::var("KVS_BIG_BUCKET_MB").map_or(1_000, |it| it.parse().unwrap());
    let keys = size * 1_000_000 / VALUE_BYTES;
    assert!(keys >= 2 * MISSED, "a snapshot of so small a bucket is cheaper than its log");
    let program = env::var_os("KVS_BIG_BUCKET_BINARY");
    let program = program.map_or_else(|| env!("CARGO_BIN_EXE_kvs").into(), PathBuf::from);
    let mut cluster = Cluster::start_program(&program, 3, &[]);
    let addresses = cluster.resp_addrs();
    let (written, is_stopped) = (AtomicU64::new(0), AtomicBool::new(false));

    let (small_writes, outage) = scope(|scope| {
        let stop = StopOnDrop(&is_stopped);
        scope.spawn(|| {
            let mut client = Failover::new(&addresses, 1, 0);
            while !is_stopped.load(SeqCst) {
                let first = written.load(SeqCst);
                write(&mut client, first..first + BATCH, keys);
                written.store(first + BATCH, SeqCst);
                if first >= keys {
                    sleep(PAUSE);
                }
            }
        });
        step(&format!("writing {size} MB"), || written.load(SeqCst) >= keys);
        let small = scope.spawn(|| {
            let (mut client, mut count, mut outage) =
                (Failover::new(&addresses, 0, 0), 0_u64, Duration::ZERO);
            while !is_stopped.load(SeqCst) {
                let began = Instant::now();
                client.retry(|connection| cmd("SET").arg(count).arg(count).exec(connection));
                (count, outage) = (count + 1, outage.max(began.elapsed()));
                sleep(PAUSE);
            }
            (count, outage)
        });
        for n in 0..3 {
            restart(&mut cluster, n, &written);
        }
        join(&mut cluster);
        drop(stop);
        small.join().unwrap()
    });
    println!("database 0: {small_writes} writes, the slowest in {outage:.1?}");
    assert!(outage < OUTAGE_MAX, "database 0 was not served");
    #[cfg(target_os = "linux")]
    for node in cluster.nodes() {
        println!("{} uses {} MiB of memory", node.name, node.memory_mib());
    }

    // The data is read without one of the original nodes.
    cluster[0].kill();
    let (began, addresses, written) = (Instant::now(), cluster.resp_addrs(), written.into_inner());
    let mut client = Failover::new(&addresses[1..], 1, 0);
    for number in written - keys..written {
        let found: Option<Vec<u8>> = client.retry(|it| cmd("GET").arg(key(number, keys)).query(it));
        assert!(found == Some(value(number)), "write {number} of {written} is lost");
    }
    let mut client = Failover::new(&addresses[1..], 0, 0);
    for number in 0..small_writes {
        let found: Option<u64> = client.retry(|it| cmd("GET").arg(number).query(it));
        assert_eq!(found, Some(number));
    }
    println!("verifying {written} writes: {:.1?}", began.elapsed());
}
