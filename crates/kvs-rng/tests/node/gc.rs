//! Garbage collection of deleted and expired records.

use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use kvs_core::testing::SkewedClock;
use kvs_core::{CallOptions, Dba, Key, Order, RowKind};
use kvs_rng::node::{CollectionPace, NodeConfig};

use crate::support::{Machine, all_up, assert_reads, cluster_with, config, key, until};

const KEYS: usize = 200;

/// Makes the leader check for garbage continuously.
fn eager(config: &mut NodeConfig) {
    config.collections = CollectionPace { every: Duration::ZERO, rows: 1 };
}

async fn eager_cluster(nodes: usize) -> Vec<Machine> {
    cluster_with(nodes, (3, 2, 2), |_, config| eager(config)).await
}

async fn write_all(machines: &[Machine], value: Option<&str>) {
    let write = async |n: usize| {
        let (machine, key) = (&machines[n % machines.len()], key(n));
        match value {
            Some(value) => machine.put(&key, value).await,
            None => machine.delete(&key).await,
        }
    };
    join_all((0..KEYS).map(write)).await;
}

/// Returns the number of records in this node's store, including tombstones.
async fn rows(machine: &Machine) -> usize {
    let kind = RowKind::Replica as u8;
    let range = (Bound::Included(vec![kind]), Bound::Excluded(vec![kind + 1]));
    let rows = machine.store.raw().scan(range, Order::Ascending, usize::MAX, usize::MAX).await;
    rows.unwrap().len()
}

async fn have(machines: &[Machine], expected: usize) {
    for machine in machines {
        until(&format!("{expected} records are left"), async || rows(machine).await == expected)
            .await;
    }
}

/// Waits until a GC has run to completion.
async fn has_collected(machines: &[Machine]) {
    until("the collection has ended", async || {
        let mut layouts = machines.iter().map(|machine| machine.node().layout().unwrap());
        layouts.all(|layout| layout.has_collected() && layout.collection().is_none())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn deleted_records_leave_all_replicas_and_stay_deleted() {
    let mut machines = eager_cluster(3).await;
    machines[0].put("stays", "here").await;
    write_all(&machines, Some("old")).await;
    write_all(&machines, None).await;
    have(&machines, 1).await;
    assert_reads(&machines, KEYS, None).await;
    has_collected(&machines).await;
    // No garbage is left, so the layout stops changing.
    let version = machines[0].node().layout().unwrap().version();
    write_all(&machines, Some("new")).await;
    for machine in &machines {
        assert_eq!(machine.get(&key(7)).await.unwrap(), Some(b"new".to_vec()));
        assert_eq!(machine.node().layout().unwrap().version(), version);
    }
    write_all(&machines, None).await;
    have(&machines, 1).await;

    // A killed node resumes with its stored layout and rows.
    machines[1].crash().await;
    all_up(&machines).await;
    assert_reads(&machines, KEYS, None).await;
    assert_eq!(machines[1].get("stays").await.unwrap(), Some(b"here".to_vec()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_returning_node_resurrects_nothing() {
    let mut machines = eager_cluster(4).await;
    write_all(&machines, Some("old")).await;
    // The node still has the old values.
    machines[3].kill().await;
    write_all(&machines[..3], None).await;
    let layout = machines[0].node().layout().unwrap();
    let away = |n: usize| {
        let replicas = layout.replicas(layout.bucket_of(key(n).as_bytes()));
        replicas.iter().all(|id| machines[..3].iter().any(|machine| machine.node().id() == *id))
    };
    // Only the buckets that it doesn't replicate are collected.
    let waiting = (0..KEYS).filter(|n| !away(*n)).count();
    assert!((1..KEYS).contains(&waiting));
    until("the others are removed", async || {
        let mut left = 0;
        for machine in &machines[..3] {
            left += rows(machine).await;
        }
        left == waiting * 2
    })
    .await;
    machines[3].restart().await;
    all_up(&machines).await;
    have(&machines, 0).await;
    assert_reads(&machines, KEYS, None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_joins_while_records_are_deleted() {
    let mut machines = eager_cluster(3).await;
    write_all(&machines, Some("old")).await;
    let seeds: Vec<_> = machines.iter().map(|machine| machine.config.listen).collect();
    let mut fourth = config("node 3", &seeds);
    eager(&mut fourth);
    let (fourth, ()) = tokio::join!(Machine::start(fourth), write_all(&machines, None));
    machines.push(fourth);
    assert_reads(&machines, KEYS, None).await;
    have(&machines, 0).await;
    assert_reads(&machines, KEYS, None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_records_leave_all_replicas() {
    let clock = Arc::<SkewedClock>::default();
    let machines = cluster_with(3, (3, 2, 2), |_, config| {
        eager(config);
        config.env.clock = clock.clone();
    })
    .await;
    // Writes are blocked briefly after a node has joined.
    for machine in &machines {
        machine.put("stays", "here").await;
    }
    let minute = CallOptions::default().lasting(Duration::from_secs(60));
    for n in 0..KEYS {
        let key = Key::from(key(n));
        machines[n % 3].node().ring().put_with(&key, b"fleeting".into(), &minute).await.unwrap();
    }
    have(&machines, KEYS + 1).await;
    clock.skew(200_000);
    have(&machines, 1).await;
    assert_reads(&machines, KEYS, None).await;
}
