//! Disks that hang while their nodes keep running. `disk_stall.c` injects the fault.

use std::fs;

use redis::cmd;
use serde_json::Value;

use crate::client::members;
use crate::cluster::{Cluster, start_together};
use crate::load::Written;
use crate::node::Node;
use crate::raw::Raw;
use crate::support::{assert_contains, basic_auth};
use crate::{until_contains, until_some, until_true};

/// Enough for every bucket to have some.
const KEYS: u64 = 64;
const ALL_CALLS: &[&str] = &["read", "write", "sync"];
const STALLED: &str = "this node's disk has stalled";

/// Gives a stopped node a disk that can hang, and this many worker threads.
fn prepare(node: &mut Node, workers: u32) {
    let directory = node.directory().canonicalize().unwrap();
    node.preload("disk_stall", include_str!("disk_stall.c"));
    node.variables.extend([
        ("HUNG_DISK", directory.join(&node.name).display().to_string()),
        ("TOKIO_WORKER_THREADS", workers.to_string()),
    ]);
}

fn hang(node: &Node, calls: &[&str]) {
    calls.iter().for_each(|call| fs::write(node.data.with_extension(call), "").unwrap());
}

fn resume(node: &Node, calls: &[&str]) {
    calls.iter().for_each(|call| fs::remove_file(node.data.with_extension(call)).unwrap());
}

fn three_nodes() -> Cluster {
    let mut cluster = Cluster::stopped(3);
    for node in cluster.nodes_mut() {
        node.has_default_durability = true;
        prepare(node, 2);
    }
    cluster[0].start();
    let join = ["--join".to_owned(), cluster[0].addresses().rpc.to_string()];
    let others = &mut cluster.nodes_mut()[1..];
    others.iter_mut().for_each(|node| node.flags.extend(join.clone()));
    start_together(others);
    cluster.wait_for_rebalance();
    wait_until_healthy(&cluster);
    cluster
}

#[track_caller]
fn wait_until_healthy(cluster: &Cluster) {
    for node in cluster.nodes() {
        node.wait_for_http("/readyz", "HTTP/1.1 200 ");
    }
    cluster[0].wait_for_ring("it is not safe to stop", |ring| ring["safe_to_stop"] == true);
}

/// Sets all keys and records to `value`.
fn write_all(node: &Node, value: &str) {
    let mut client = node.client();
    for key in 0..KEYS {
        client.retry::<()>(cmd("SET").arg(key).arg(value));
        client.retry::<()>(cmd("RING.PUT").arg(key).arg(value));
    }
}

/// Sends a write without awaiting its reply, because the first write after an idle second waits for a sync.
fn cause_sync(node: &Node) -> Raw {
    Raw::send(node.addresses().resp, "RING.PUT during 1")
}

#[track_caller]
fn assert_records(node: &Node, value: &str) {
    let records = Written::of((0..KEYS).map(|key| (key.to_string(), value.to_owned())));
    records.assert_readable_on(&[node.addresses().resp]);
}

#[track_caller]
fn assert_all(nodes: &[Node], value: &str) {
    for node in nodes {
        let mut client = node.client();
        (0..KEYS).for_each(|key| assert_eq!(client.retry::<String>(cmd("GET").arg(key)), value));
        assert_records(node, value);
    }
}

/// Hangs these `calls` on one node of three, and runs `check` during the stall.
fn survive(calls: &[&str], check: impl FnOnce(&Node, &Node)) {
    let cluster = three_nodes();
    let (hung, healthy) = cluster.nodes().split_last().unwrap();
    write_all(&healthy[0], "before");

    hang(hung, calls);
    write_all(&healthy[0], "first");
    hung.wait_for_log("the disk has stalled");
    for path in ["/readyz", "/servez"] {
        assert_contains(&hung.wait_for_http(path, STALLED), &["HTTP/1.1 503 "]);
    }
    assert_all(healthy, "first");
    write_all(&healthy[1], "second");
    assert_all(healthy, "second");
    let metrics = hung.wait_for_http("/metrics", "\nkvs_disk_stalled 1");
    assert_contains(&metrics, &["\nkvs_ready 0", "\nkvs_ring_safe_to_stop 0"]);
    assert_eq!(healthy[0].client().ring().unwrap()["safe_to_stop"], false);
    check(hung, &healthy[0]);

    resume(hung, calls);
    wait_until_healthy(&cluster);
    assert_all(cluster.nodes(), "second");
    hung.wait_for_http("/metrics", "\nkvs_disk_stalled 0");
}

#[test]
fn a_node_whose_syncs_hang_steps_down_and_returns() {
    survive(&["sync"], |hung, healthy| {
        assert_contains(&hung.get("/healthz"), &["HTTP/1.1 200 "]);
        hung.wait_for_http("/metrics", "\nkvs_disk_stepped_down 1");
        for node in [hung, healthy] {
            let status = || node.run(&["ring", "status"]);
            until_contains("the disk of n2 has stalled", status);
            let status = until_contains("other replicas serve its buckets", status);
            assert_contains(&status, &["stalled: a ", " has been running for"]);
            node.wait_for_http("/v1/ring", r#""stepped_down":true"#);
        }
    });
}

#[test]
fn two_nodes_serve_everything_while_the_third_disk_hangs() {
    survive(ALL_CALLS, |_, healthy| {
        healthy.wait_for_http("/servez", "HTTP/1.1 200 ");
    });
}

#[test]
fn the_layout_gets_another_leader_while_the_first_ones_syncs_hang() {
    let cluster = three_nodes();
    cluster.nodes().iter().for_each(Node::wait_for_voters);
    let leader_in = |ring: &Value| {
        let leader = members(ring).iter().find(|it| it["role"] == "leader")?.clone();
        cluster.nodes().iter().position(|it| leader["name"] == it.name)
    };
    let first = until_some("no node leads", || leader_in(&cluster[0].client().ring().ok()?));
    let healthy = &cluster[(first + 1) % 3];
    hang(&cluster[first], &["sync"]);
    let _writer = cause_sync(&cluster[first]);
    healthy.wait_for_ring("the leader stays", |it| leader_in(it).is_some_and(|it| it != first));
    resume(&cluster[first], &["sync"]);
    wait_until_healthy(&cluster);
}

#[test]
fn no_node_steps_down_if_all_syncs_hang() {
    let cluster = three_nodes();
    write_all(&cluster[0], "before");
    cluster.nodes().iter().for_each(|node| hang(node, &["sync"]));
    let _writers = Vec::from_iter(cluster.nodes().iter().map(cause_sync));
    // By this age, each node has probed its peers.
    let is_old = |member: &Value| {
        member["disk"]["stall"].is_string()
            && member["disk"]["last_sync_age_seconds"].as_u64() >= Some(8)
    };
    cluster[0].wait_for_ring("not all disks stall", |ring| members(ring).iter().all(is_old));
    for node in cluster.nodes() {
        assert_records(node, "before");
        assert_contains(&node.get("/readyz"), &[STALLED]);
        assert_contains(&node.get("/servez"), &["HTTP/1.1 200 "]);
        assert!(!node.log().contains("leaves its buckets"));
    }
    cluster.nodes().iter().for_each(|node| resume(node, &["sync"]));
    wait_until_healthy(&cluster);
    assert_all(cluster.nodes(), "before");
}

#[test]
fn a_single_node_reports_hung_syncs_and_keeps_serving() {
    let mut node = Node::temporary(&[]);
    prepare(&mut node, 2);
    node.start();
    write_all(&node, "before");
    hang(&node, &["sync"]);
    let _writer = cause_sync(&node);
    node.wait_for_http("/readyz", "a sync has been running for");
    assert_records(&node, "before");
    for path in ["/healthz", "/servez", "/v1/nodes"] {
        assert_contains(&node.get(path), &["HTTP/1.1 200 "]);
    }
    assert_contains(&node.run(&["ring", "status"]), &["degraded", "stalled: a sync"]);
    assert_contains(&node.get("/metrics"), &["\nkvs_disk_stalled 1", "\nkvs_disk_stepped_down 0"]);
    resume(&node, &["sync"]);
    node.wait_for_http("/readyz", "HTTP/1.1 200 ");
    assert_all(&[node], "before");
}

#[test]
fn a_node_reports_a_write_that_blocks_its_only_worker() {
    let mut node = Node::temporary(&[]);
    node.add_file("--password-file", "password", "secret");
    prepare(&mut node, 1);
    node.start();
    // After an idle second, a write begins with a sync on another thread, and leaves the worker free.
    until_true("no write blocks the worker", || {
        let mut writer = Raw::send(node.addresses().resp, "AUTH secret\r\nSET key before");
        assert_eq!([writer.line(), writer.line()], ["+OK\r\n"; 2]);
        let stalls = || node.log().matches("the disk has stalled: ").count();
        let earlier = stalls();
        hang(&node, &["write"]);
        writer.write("SET key during");
        // The worker could accept an earlier probe just before it blocks.
        until_true("the stall is not logged", || stalls() > earlier);
        node.wait_for_http("/readyz", STALLED);
        let is_blocked = node.get("/healthz").contains(STALLED);
        if !is_blocked {
            resume(&node, &["write"]);
            node.wait_for_http("/readyz", "HTTP/1.1 200 ");
            until_true("the stall does not end", || {
                node.log().matches("the disk responds again").count() >= stalls()
            });
        }
        is_blocked
    });
    for path in ["/healthz", "/readyz", "/servez"] {
        assert_contains(&node.get(path), &["HTTP/1.1 503 ", STALLED, "has been running for"]);
    }
    assert_contains(&node.get("/metrics"), &["HTTP/1.1 401 "]);
    let metrics = node.request("GET /metrics", &basic_auth("default:secret"), "");
    assert_contains(&metrics, &["\nkvs_disk_stalled 1"]);

    resume(&node, &["write"]);
    node.wait_for_http("/readyz", "HTTP/1.1 200 ");
    assert_eq!(node.terminate(), Some(0));
}
