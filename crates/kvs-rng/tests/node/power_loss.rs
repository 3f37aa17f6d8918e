//! Recovery after a power loss.

use kvs_core::engine::WriteSet;
use kvs_core::{RowKind, Store};
use kvs_rng::replica::Condition;

use crate::entities::add;
use crate::support::{
    BUCKETS, Machine, all_up, cluster, copy, key, kill_all, until, until_all, write_keys,
};

const OTHER_BOOT: &str = "second boot";

/// Returns the key of the idle sync marker.
fn synced_mark() -> Vec<u8> {
    [&[RowKind::Meta as u8], b"node/synced".as_slice()].concat()
}

/// Returns a copy of the store without its sync marker, as it would be after one more write.
async fn unsynced(store: &Store) -> Store {
    let copy = copy(store).await;
    let mut writes = WriteSet::default();
    writes.stored(&synced_mark(), None);
    copy.raw().write(writes).await.unwrap();
    copy
}

/// Waits until all nodes have synced their writes.
async fn all_synced(machines: &[Machine]) {
    until_all("the nodes have synced", machines, async |machine| {
        machine.store.raw().get(synced_mark()).await.unwrap().is_some()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_nodes_serve_immediately_after_a_power_loss() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    machines[0].put("greeting", "hello").await;
    assert_eq!(add(&machines, "counter").await, 0);
    all_synced(&machines).await;
    kill_all(&mut machines).await;
    for machine in &mut machines {
        machine.config.boot_id = Some(OTHER_BOOT.to_owned());
    }
    for machine in &mut machines[..2] {
        machine.restart().await;
        assert_eq!(machine.condition().await, Condition::Clean);
    }
    until_all("both are ready", &machines[..2], async |it| it.node().ready().await.is_ok()).await;
    assert_eq!(machines[1].get("greeting").await.unwrap(), Some(b"hello".to_vec()));
    assert_eq!(add(&machines, "counter").await, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_repairs_the_writes_that_it_lost() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines, 20, "old").await;
    let before = unsynced(&machines[2].store).await;
    write_keys(&machines, 40, "new").await;
    kill_all(&mut machines).await;
    machines[2].store = before;
    machines[2].config.boot_id = Some(OTHER_BOOT.to_owned());
    machines[2].restart().await;

    // By itself, the node serves no reads, since its data may be incomplete.
    let status = machines[2].node().status().await.unwrap();
    assert_eq!(status.condition, Condition::Recovering);
    assert_eq!(status.buckets_to_recover, usize::from(BUCKETS));
    assert!(machines[2].get_here(&key(1)).await.is_err());

    // One peer is not enough either.
    machines[0].restart().await;
    until("one other is seen", async || {
        let status = machines[2].node().status().await.unwrap();
        status.members.iter().filter(|member| member.state.is_some()).count() == 2
    })
    .await;
    assert_eq!(machines[2].condition().await, Condition::Recovering);
    assert_eq!(machines[2].node().status().await.unwrap().buckets_to_recover, usize::from(BUCKETS));

    machines[1].restart().await;
    machines[2].is(Condition::Clean).await;
    assert_eq!(machines[2].node().status().await.unwrap().buckets_to_recover, 0);
    machines[2].assert_stores(0..40, "new").await;
    // The repair is remembered across a restart.
    machines[2].crash().await;
    assert_eq!(machines[2].condition().await, Condition::Clean);
}

#[tokio::test(flavor = "multi_thread")]
async fn if_all_lost_power_the_union_is_served() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines[0..=0], 10, "old").await;
    let mut kept = Vec::new();
    for machine in &machines {
        kept.push(unsynced(&machine.store).await);
    }
    // The last writes survive on only one node.
    write_keys(&machines[1..=1], 10, "new").await;
    machines[1].put("last", "kept").await;
    for (at, machine) in machines.iter_mut().enumerate() {
        machine.kill().await;
        if at != 1 {
            machine.store = kept[at].clone();
        }
        machine.config.boot_id = Some(OTHER_BOOT.to_owned());
    }
    for machine in &mut machines {
        machine.restart().await;
    }
    for machine in &machines {
        machine.is(Condition::Clean).await;
    }
    for machine in &machines {
        machine.assert_stores(0..10, "new").await;
        assert_eq!(machine.get_here("last").await.unwrap(), Some(b"kept".to_vec()));
    }
    // The ring accepts new writes.
    all_up(&machines).await;
    machines[0].put("next", "one").await;
    assert_eq!(machines[2].get("next").await.unwrap(), Some(b"one".to_vec()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_killed_process_and_a_clean_stop_need_no_recovery() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    machines[0].put("greeting", "hello").await;
    for machine in &mut machines {
        machine.crash().await;
        // A reboot after a clean stop needs no recovery either.
        assert_eq!(machine.condition().await, Condition::Clean);
        machine.stop().await;
        machine.config.boot_id = Some(OTHER_BOOT.to_owned());
        machine.restart().await;
        assert_eq!(machine.condition().await, Condition::Clean);
    }
    all_up(&machines).await;
    assert_eq!(machines[1].get("greeting").await.unwrap(), Some(b"hello".to_vec()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_node_serves_immediately() {
    let mut machines = cluster(1, (1, 1, 1)).await;
    machines[0].put("greeting", "hello").await;
    machines[0].kill().await;
    machines[0].config.boot_id = Some(OTHER_BOOT.to_owned());
    machines[0].restart().await;
    machines[0].is(Condition::Clean).await;
    assert_eq!(machines[0].get("greeting").await.unwrap(), Some(b"hello".to_vec()));
}
