//! `kvs ring scrub`, and the scheduled scrub.

use redis::cmd;

use crate::client::members;
use crate::cluster::Cluster;
use crate::corruption::files::{Damage, by_kind};
use crate::load::Written;
use crate::node::Node;
use crate::support::{assert_contains, assert_fails};
use crate::until_true;

const RECORDS: u64 = 200;
const RECORDS_TABLE: &str = "rocksdb/Replica.sst";
const UNSCHEDULED: &[&str] = &["--scrub-interval", "0"];

/// Returns records whose values compress badly, so that they fill the largest table.
fn records() -> impl Iterator<Item = (String, String)> {
    let word = |n: u64| n.wrapping_mul(0x9E37_79B9_7F4A_7C15).to_string();
    (0..RECORDS).map(move |n| (format!("record-{n}"), (100 * n..100 * (n + 1)).map(word).collect()))
}

/// Writes the records through the node, and into its tables.
fn fill(node: &Node) {
    let mut client = node.client();
    records().for_each(|(key, value)| client.retry(cmd("RING.PUT").arg(key).arg(value)));
    node.run(&["compact"]);
}

fn fill_and_damage(node: &mut Node) {
    fill(node);
    node.terminate();
    Damage::Flipped.apply(&by_kind(&node.data)[RECORDS_TABLE]);
    node.start();
}

#[test]
fn a_scrub_waits_for_the_repair_and_fails_for_a_missing_member() {
    let mut cluster = Cluster::start(3, UNSCHEDULED);
    fill_and_damage(&mut cluster[1]);
    cluster.wait_for_all();
    let report = cluster[0].run(&["ring", "scrub"]);
    assert_contains(
        &report,
        &["n0: no damage", "n1: found damage, and repaired it", "n2: no damage"],
    );
    assert_contains(
        &cluster[1].get("/metrics"),
        &["\nkvs_disk_damaged 0", "\nkvs_disk_rebuilds_total 1"],
    );
    assert_contains(&cluster[1].redis("RING.SCRUB ACCEPT-LOSS"), &["-ERR", "other replicas"]);

    cluster[1].wait_for_http("/readyz", "HTTP/1.1 200 ");
    cluster[2].kill();
    Written::of(records()).assert_readable_on(&[cluster[1].addresses().resp]);
    assert_fails(&cluster[0].output(&["ring", "scrub"]), "n2 was not scrubbed");
}

#[test]
fn a_damaged_blob_file_is_found_and_repaired() {
    const BLOBS: &str = "rocksdb/.blob";
    let large = || records().take(20).map(|(key, value)| (key, value.repeat(20)));
    let mut cluster = Cluster::start(3, UNSCHEDULED);
    let mut client = cluster[1].client();
    // A node turns blob files on shortly after its start.
    until_true("no blob file is written", || {
        large().for_each(|(key, value)| client.retry(cmd("RING.PUT").arg(key).arg(value)));
        cluster[1].run(&["compact"]);
        by_kind(&cluster[1].data).contains_key(BLOBS)
    });
    cluster[1].terminate();
    Damage::Flipped.apply(&by_kind(&cluster[1].data)[BLOBS]);
    cluster[1].start();
    cluster.wait_for_all();
    assert_contains(&cluster[0].run(&["ring", "scrub"]), &["n1: found damage, and repaired it"]);
    cluster[1].wait_for_http("/readyz", "HTTP/1.1 200 ");
    cluster[2].kill();
    Written::of(large()).assert_readable_on(&[cluster[1].addresses().resp]);
}

/// The damage keeps the node from applying the layout without that member.
#[test]
fn a_repair_does_not_wait_for_a_removed_member() {
    let mut cluster = Cluster::start(3, UNSCHEDULED);
    cluster.nodes().iter().for_each(Node::wait_for_voters);
    cluster.join("n3");
    cluster.wait_for_rebalance();
    fill(&cluster[1]);
    cluster[0].wait_for_ring("some replica lags", |ring| ring["safe_to_stop"] == true);
    cluster.remove(3).kill();
    Damage::Truncated.apply(&by_kind(&cluster[1].data)[RECORDS_TABLE]);
    until_true("n3 stays", || {
        cluster.output(&["ring", "remove", "n3", "--accept-loss"]);
        cluster[0].client().ring().is_ok_and(|ring| members(&ring).len() == 3)
    });
    cluster.wait_for_rebalance();
    Written::of(records()).assert_readable_on(&cluster.resp_addrs());
}

#[test]
fn a_single_node_names_what_is_unreadable_and_deletes_it_on_request() {
    let mut node = Node::started(UNSCHEDULED);
    assert_contains(
        &node.run(&["ring", "scrub", "--accept-loss"]),
        &["no damage", "nothing was deleted"],
    );
    fill_and_damage(&mut node);

    let scrub = node.output(&["ring", "scrub"]);
    assert_fails(&scrub, "n is still damaged");
    assert_contains(
        &String::from_utf8_lossy(&scrub.stdout),
        &["unreadable: the records of bucket", "--accept-loss"],
    );
    assert_contains(&node.get("/readyz"), &["HTTP/1.1 503 ", "disk is damaged"]);
    assert_contains(&node.get("/metrics"), &["\nkvs_disk_damaged 1"]);
    assert_contains(
        &node.run(&["ring", "status"]),
        &["the disk of n is damaged", "restore a backup"],
    );
    // Only admins may see the names of keys.
    assert_contains(&node.get("/v1/ring/scrub"), &["the records of bucket"]);
    assert!(!node.get("/v1/ring").contains("the records of bucket"));
    let is_readable = |key: &str| node.redis(&format!("RING.GET {key}")).starts_with('$');
    let (kept, lost): (Vec<_>, Vec<_>) = records().partition(|(key, _)| is_readable(key));
    assert!((1..kept.len()).contains(&lost.len()), "{} are unreadable", lost.len());

    assert_contains(
        &node.run(&["ring", "scrub", "--accept-loss"]),
        &["unreadable: ", "n: deleted"],
    );
    node.wait_for_http("/readyz", "HTTP/1.1 200 ");
    Written::of(kept.into_iter()).assert_readable_on(&[node.addresses().resp]);
    lost.iter().for_each(|(key, _)| assert_eq!(node.client().get(key).unwrap(), None));
    assert_contains(&node.run(&["ring", "scrub", "--json"]), &[r#""result":"intact""#]);
}

#[test]
fn a_scheduled_scrub_finds_damage_that_no_client_reads() {
    let mut node = Node::started(&["--scrub-interval", "100ms"]);
    fill_and_damage(&mut node);
    node.wait_for_ring("no scrub finds the damage", |ring| {
        let disk = &ring["members"][0]["disk"];
        disk["damage"].is_string() && disk["last_scrub_age_seconds"].is_u64()
    });
}
