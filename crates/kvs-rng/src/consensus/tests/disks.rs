//! Disks that fail or lose unsynced writes.

use std::sync::atomic::Ordering;

use super::*;
use crate::tests::disk::{Disk, Writes};

fn disk() -> Disk {
    let disk = Disk::default();
    disk.gauge.syncs_inline.store(true, Ordering::SeqCst);
    disk
}

#[tokio::test(start_paused = true)]
async fn every_write_is_synced() {
    let mut cluster = Cluster::new(1);
    cluster.config.snapshot_entries = 3;
    let disk = disk();
    cluster.stores.insert(1, disk.store());
    cluster.start(1).await;
    cluster.node(1).found(first_layout(1, 1)).await.unwrap();
    for w in 1..=9 {
        cluster.node(1).propose(&quorum(9, w, 9), LONG).await.unwrap();
    }
    cluster.stop(1).await;
    force_voters(&cluster.stores[&1], id(1), address(1)).await.unwrap();
    assert!(disk.gauge.writes.load(Ordering::SeqCst) >= 20);
    assert_eq!(disk.gauge.unsynced.load(Ordering::SeqCst), 0);
}

#[tokio::test(start_paused = true)]
async fn a_broken_disk_stops_its_node_alone() {
    let mut cluster = Cluster::new(1);
    let disk = disk();
    cluster.stores.insert(2, disk.store());
    cluster.form(3).await;

    disk.writes(Writes::Lose);
    cluster.node(3).propose(&quorum(3, 2, 2), LONG).await.unwrap();
    until("the node to stop", async || cluster.status(2).stopped.is_some()).await;
    let said = cluster.node(2).propose(&quorum(3, 3, 2), LONG).await.unwrap_err();
    assert!(matches!(&said, ProposeError::Stopped(_)), "{said:?}");
    assert!(said.to_string().contains("the disk is silent"), "{said}");
    let after = cluster.node(1).propose(&quorum(3, 3, 2), LONG).await.unwrap();
    assert!(cluster.layout(2).version() < after.version());

    cluster.stop(2).await;
    disk.writes(Writes::Work);
    cluster.stores.insert(2, disk.store());
    cluster.start(2).await;
    until("it to catch up", async || cluster.layout(2) == after).await;
}

#[tokio::test(start_paused = true)]
async fn consensus_survives_temporary_write_failures() {
    let mut cluster = Cluster::new(1);
    let disks = [(); 3].map(|()| disk());
    for (n, disk) in (1..).zip(&disks) {
        cluster.stores.insert(n, disk.store());
    }
    cluster.form(3).await;

    let all = |writes| disks.iter().for_each(|disk| disk.writes(writes));
    let first = cluster.new_leader(1..=3).await;
    all(Writes::Lose);
    cluster.stop(first).await;
    let others = || (1..=3).filter(move |n| *n != first);
    until("both to wait", async || others().all(|n| cluster.node(n).waits_for_disk().is_some()))
        .await;
    // Much longer than an election takes.
    sleep(Duration::from_secs(30)).await;
    all(Writes::Work);
    let second = cluster.new_leader(others()).await;
    cluster.node(second).propose(&quorum(3, 2, 2), LONG).await.unwrap();
    assert!(others().all(|n| cluster.node(n).waits_for_disk().is_none()));

    // Shutdown doesn't wait for the disk.
    all(Writes::Lose);
    cluster.stop(second).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_restarts_while_its_disk_refuses_writes() {
    let mut cluster = Cluster::new(1);
    let disk = disk();
    cluster.stores.insert(1, disk.store());
    cluster.form(1).await;
    cluster.stop(1).await;

    disk.writes(Writes::Refuse);
    let start = tokio::time::timeout(LONG, cluster.start(1));
    start.await.expect("the start waited for the disk");
    assert_eq!(cluster.status(1).voters, ids([1]));
    until("it to wait", async || cluster.node(1).waits_for_disk().is_some()).await;

    disk.writes(Writes::Work);
    cluster.node(1).propose(&quorum(3, 2, 2), LONG).await.unwrap();
}
