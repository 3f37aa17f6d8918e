//! Long operations that `kill -9` interrupts: decommissioning, repair and restore.

use std::process::{Child, Stdio};

use kvs::Kvs;
use serde_json::Value;

use crate::client::members;
use crate::cluster::Cluster;
use crate::history::shown;
use crate::load::Written;
use crate::membership::assert_nothing_lost;
use crate::{until_contains, until_some, until_true};

#[test]
#[ignore = "takes a minute: cargo xtask test --thorough"]
fn removal_and_decommissioning_survive_a_cancel_and_crashes() {
    // With fewer buckets, a rebalance might move none to the node that is down.
    assert_nothing_lost(Cluster::start(5, &["--buckets", "64"]), |cluster, load, _| {
        cluster[4].kill();
        drop(cluster.remove(4));
        // Retry, because the removal is refused while a remaining node has not confirmed that it has all data.
        until_contains("n4 was removed", || {
            String::from_utf8(cluster.output(&["ring", "remove", "n4"]).stdout).unwrap()
        });
        cluster.wait_for_rebalance();
        load.wait_for_progress(100);

        // Some buckets must move to a node that is down, so the rebalance can't finish until that node is back.
        cluster[2].kill();
        assert!(cluster.run(&["ring", "leave", "n1"]).contains("n1 is leaving"));
        assert!(cluster.run(&["ring", "cancel"]).contains("the rebalance is cancelled"));
        cluster[0].wait_for_ring("n1 is still leaving", |ring| {
            members(ring).len() == 4 && members(ring).iter().all(|it| it["leaving"].is_null())
        });
        load.wait_for_progress(100);

        assert!(cluster.run(&["ring", "leave", "n1"]).contains("n1 is leaving"));
        cluster[1].kill();
        cluster[1].start();
        cluster[2].start();
        let gone = cluster.remove(1);
        cluster.wait_for_rebalance();
        drop(gone);
    });
}

/// Returns the one node of four that is not a voter.
fn learner(cluster: &Cluster) -> usize {
    let is_learner = |member: &&Value| member["role"] == "learner";
    let ring = cluster[0].wait_for_ring("there is not exactly one learner", |ring| {
        members(ring).iter().filter(is_learner).count() == 1
    });
    let learner = members(&ring).iter().find(is_learner).unwrap();
    cluster.nodes().iter().position(|node| learner["name"] == node.name.as_str()).unwrap()
}

#[test]
fn an_interrupted_repair_resumes() {
    assert_nothing_lost(Cluster::start(4, &[]), |cluster, _, _| {
        let wiped = learner(cluster);
        // Buckets that these two nodes share have only one replica left, which is not enough for a repair.
        let away = if wiped == 1 { 2 } else { 1 };
        cluster[away].kill();
        cluster[wiped].kill();
        cluster[wiped].wipe();
        for _ in 0..2 {
            cluster[wiped].start();
            let node = &cluster[wiped];
            node.wait_for_ring("the wiped node isn't being repaired", |ring| {
                node.member(ring).is_some_and(|me| me["state"] == "recovering")
            });
            cluster[wiped].kill();
        }
        cluster[wiped].start();
        cluster.start_node(away);
    });
}

/// More entries than a restore writes in one batch.
const POSTS: u64 = 6_000;
const RECORDS: u64 = 300;

fn record(n: u64) -> (String, String) {
    (format!("record-{n:03}"), format!("{n:01000}"))
}

/// Starts a restore, and returns its process once it has closed the keys and is still running.
fn start_restore(cluster: &Cluster, words: &[&str]) -> Child {
    let load = || {
        let mut load = cluster.command_line(words);
        let mut loader = load.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        let is_closed = || cluster[0].redis("GET absent").contains("the data is incomplete");
        until_true("the keys stay open", || is_closed() || loader.try_wait().unwrap().is_some());
        loader.try_wait().unwrap().is_none().then_some(loader)
    };
    until_some("every restore finishes too quickly", load)
}

#[test]
fn an_interrupted_restore_can_be_repeated() {
    let mut cluster = Cluster::start(3, &["--buckets", "64"]);
    let file = cluster.file("all.zip");
    let posts: Vec<_> = (1..=POSTS).map(|n| n.to_string()).collect();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    runtime.block_on(async {
        let kvs = Kvs::memory();
        for (key, value) in (0..RECORDS).map(record) {
            kvs.records().put(&key.into(), value.into_bytes()).await.unwrap();
        }
        for some in posts.chunks(1_000) {
            kvs.feed::<String>("posts").add_all(some).await.unwrap();
        }
        kvs.save(&file, |_| {}).await.unwrap();
    });

    let words = ["dump", "load", &file, "--merge"];
    let mut loader = start_restore(&cluster, &words);
    cluster[1].kill();
    // The restore may fail over or give up; the next one must cope with either result.
    loader.wait().unwrap();
    cluster.start_node(1);
    cluster.run(&words);

    Written::of((0..RECORDS).map(record)).assert_readable_on(&cluster.resp_addrs());
    let mut newest_first: Vec<(u64, String)> = (1..).zip(posts).collect();
    newest_first.reverse();
    for addr in cluster.resp_addrs() {
        let shown = shown(&addr, "posts");
        assert!(shown == newest_first, "{addr} shows {} posts", shown.len());
    }
    cluster.assert_healthy();
}
