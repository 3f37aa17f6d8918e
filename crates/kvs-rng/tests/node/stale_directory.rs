//! Data directories that were restored from a copy.

use std::net::TcpListener;
use std::sync::Arc;

use kvs_core::testing::SkewedClock;
use kvs_core::{Dba, Key, RowKind};
use kvs_rng::node::{Node, NodeError};
use kvs_rng::replica::{Condition, ReplicaError};

use crate::entities::add;
use crate::support::{
    Machine, all_up, assert_reads, assert_reads_at_once, cluster, copy, until, write_keys,
};

const KEYS: usize = 20;

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_from_an_earlier_run_is_refused() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines[2..=2], KEYS, "old").await;
    machines[2].stop().await;
    let before = copy(&machines[2].store).await;
    machines[2].restart().await;
    all_up(&machines).await;
    write_keys(&machines[2..=2], KEYS, "new").await;
    machines[2].stop().await;
    machines[2].store = before;
    machines[2].restart().await;

    machines[2].is(Condition::OldFolder).await;
    let refused = machines[2].get_here("key 1").await;
    assert!(matches!(refused, Err(ReplicaError::OldFolder { .. })), "{refused:?}");
    all_up(&machines).await;
    // The other replicas have all data, and the stale node still coordinates requests.
    assert_reads_at_once(&machines, KEYS, "new").await;
    write_keys(&machines[2..=2], KEYS, "newer").await;
    assert_reads_at_once(&machines, KEYS, "newer").await;
    // The node stays excluded.
    machines[2].stop().await;
    machines[2].restart().await;
    assert_eq!(machines[2].condition().await, Condition::OldFolder);
}

/// A stale copy stays stale however often it is restarted.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_whose_first_starts_fail_is_refused() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    machines[2].stop().await;
    let before = copy(&machines[2].store).await;
    machines[2].restart().await;
    all_up(&machines).await;
    machines[2].stop().await;
    machines[2].store = before;
    let mut taken = None;
    until("the port is free", async || {
        taken = TcpListener::bind(machines[2].config.listen).ok();
        taken.is_some()
    })
    .await;
    for _ in 0..3 {
        let failed = Node::start(&machines[2].store, machines[2].config.clone()).await;
        assert!(matches!(failed, Err(NodeError::Transport(_))));
    }
    drop(taken);
    machines[2].restart().await;
    machines[2].is(Condition::OldFolder).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_from_the_same_run_is_repaired() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines[2..=2], KEYS, "old").await;
    let before = copy(&machines[2].store).await;
    write_keys(&machines[2..=2], KEYS, "new").await;
    machines[2].kill().await;
    machines[2].store = before;
    machines[2].restart().await;
    machines[2].is(Condition::Clean).await;
    until("it has everything", async || {
        machines[2].get_here("key 19").await.ok().flatten().as_deref() == Some(b"new")
    })
    .await;
    machines[2].assert_stores(0..KEYS, "new").await;
    assert_reads_at_once(&machines[0..=0], KEYS, "new").await;
    counts_for_entities(&mut machines).await;
}

/// Restarts a machine after a reboot, with a store that syncs every write. Returns whether its node has found writes missing.
async fn reboot(machine: &mut Machine, boot_id: &str) -> bool {
    machine.store = machine.store.synced();
    machine.config.boot_id = Some(boot_id.to_owned());
    machine.restart().await;
    machine.node().ring().coordinator().replica().has_found_loss()
}

/// Adds to a counter until the last machine has told its peers of a new checkpoint. Returns the counter's value.
async fn add_past_checkpoints(machines: &[Machine]) -> u64 {
    let key = [&[RowKind::Meta as u8], b"node/checkpoint".as_slice()].concat();
    let (mut checkpoints, mut sum) = (Vec::new(), 0);
    until("checkpoints are made", async || {
        sum = add(machines, "goals").await + 1;
        checkpoints.push(machines[2].store.raw().get(key.clone()).await.unwrap());
        checkpoints.dedup();
        checkpoints.len() > 3
    })
    .await;
    sum
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_node_that_syncs_every_write_is_not_taken_for_a_power_failure() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    machines[2].stop().await;
    reboot(&mut machines[2], "second boot").await;
    all_up(&machines).await;
    add_past_checkpoints(&machines).await;
    machines[2].kill().await;
    assert!(!reboot(&mut machines[2], "third boot").await, "a power failure loses nothing");
    all_up(&machines).await;

    let before = copy(&machines[2].store).await;
    write_keys(&machines[0..=0], KEYS, "new").await;
    let sum = add_past_checkpoints(&machines).await;
    machines[2].kill().await;
    machines[2].store = before;
    reboot(&mut machines[2], "fourth boot").await;
    let replica = machines[2].node().ring().coordinator().replica().clone();
    until("the loss is found", async || replica.has_found_loss()).await;
    machines[2].is(Condition::Clean).await;
    machines[2].assert_stores(0..KEYS, "new").await;
    assert_eq!(add(&machines, "goals").await, sum);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_clock_that_was_ahead_does_not_make_a_directory_look_old() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    let clock = Arc::<SkewedClock>::default();
    machines[2].config.env.clock = clock.clone();
    for ahead_ms in [50_000, 0] {
        machines[2].kill().await;
        clock.skew(ahead_ms);
        machines[2].restart().await;
        all_up(&machines).await;
        assert!(!machines[2].node().ring().coordinator().replica().has_found_loss());
    }
}

/// Checks that the last machine forms a majority with one other.
async fn counts_for_entities(machines: &mut [Machine]) {
    all_up(machines).await;
    assert_eq!(add(machines, "counter").await, 0);
    machines[0].kill().await;
    assert_eq!(add(machines, "counter").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undetected_loss_is_found_by_the_first_repair() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines[2..=2], KEYS, "old").await;
    let before = copy(&machines[2].store).await;
    write_keys(&machines[2..=2], KEYS, "new").await;
    for machine in &mut machines {
        machine.kill().await;
    }
    machines[2].store = before;
    for machine in &mut machines {
        machine.restart().await;
    }
    all_up(&machines).await;
    // No peer remembers the node's last write. A read with R = 2 repairs the key.
    until("all was repaired", async || {
        let _ = machines[2].node().ring().get(&Key::from("key 0")).await;
        machines[2].get_here("key 19").await.ok().flatten().as_deref() == Some(b"new")
    })
    .await;
    machines[2].is(Condition::Clean).await;
    machines[2].assert_stores(0..KEYS, "new").await;
    // The entity logs learn of the data loss on the next restart.
    machines[2].crash().await;
    machines[2].is(Condition::Clean).await;
    counts_for_entities(&mut machines).await;
}

/// The peers have forgotten the copied node's last write, but not its incarnation.
async fn assert_detected_by_restarted_peers(starts_missed: usize) {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines[2..=2], KEYS, "old").await;
    machines[2].stop().await;
    let before = copy(&machines[2].store).await;
    for _ in 0..starts_missed {
        machines[2].restart().await;
        all_up(&machines).await;
        write_keys(&machines[2..=2], KEYS, "new").await;
        machines[2].stop().await;
    }
    machines[2].store = before;
    for machine in &mut machines[..2] {
        machine.stop().await;
    }
    for machine in &mut machines {
        machine.restart().await;
    }
    machines[2].is(Condition::OldFolder).await;
    let refused = machines[2].get_here("key 1").await;
    assert!(matches!(refused, Err(ReplicaError::OldFolder { .. })), "{refused:?}");
    write_keys(&machines[0..=0], KEYS, "newer").await;
    assert_reads_at_once(&machines[1..=1], KEYS, "newer").await;
    // Retrying doesn't help.
    for _ in 0..2 * starts_missed {
        machines[2].crash().await;
        assert_eq!(machines[2].condition().await, Condition::OldFolder);
    }
    // The first node started before the second, and may still be waiting to reconnect.
    assert_reads(&machines[0..=0], KEYS, Some("newer")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_peers_detect_a_copy_that_missed_one_start() {
    assert_detected_by_restarted_peers(1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restarted_peers_reject_a_copy_that_missed_several_starts() {
    assert_detected_by_restarted_peers(3).await;
}
