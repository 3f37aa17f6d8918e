//! Rolling restarts: when a node is ready, and when the next one may be stopped.

use kvs_core::Key;
use kvs_rng::node::{StopBlocker, Unready};

use crate::entities::add;
use crate::support::{Machine, PATIENCE, cluster, cluster_with, until};

async fn safe_to_stop(machine: &Machine) {
    until("it is safe to stop a node", async || machine.node().stop_blockers().await.is_empty())
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_signal_covers_absent_members_hints_and_logs() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    safe_to_stop(&machines[0]).await;
    machines[2].kill().await;
    let absent = StopBlocker::Unreachable { member: "node 2".to_owned() };
    machines[0].put("greeting", "hello").await;
    assert_eq!(add(&machines, "counter").await, 0);
    // Node 1 holds no hint itself.
    until("all three reasons are reported", async || {
        let blockers = machines[1].node().stop_blockers().await;
        blockers.contains(&absent)
            && blockers.iter().any(|it| matches!(it, StopBlocker::Hints { .. }))
            && blockers.iter().any(|it| matches!(it, StopBlocker::Logs { .. }))
    })
    .await;

    machines[2].restart().await;
    safe_to_stop(&machines[1]).await;
    assert_eq!(machines[2].get_here("greeting").await.unwrap(), Some(b"hello".to_vec()));
    assert_eq!(machines[2].node().logs().buckets_catching_up(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_returning_node_is_ready_only_after_catching_up() {
    let mut machines =
        cluster_with(3, (3, 2, 2), |_, config| config.log_limits.held_bytes = 0).await;
    machines[2].kill().await;
    for _ in 0..3 {
        add(&machines, "counter").await;
    }
    // Afterwards the bucket has no owner, and one node stays down.
    machines[0].kill().await;
    machines[1].crash().await;
    machines[2].restart().await;
    let node = machines[2].node();
    until("the node is ready", async || node.ready().await.is_ok()).await;
    let (rows, key) = (node.entities().rows(), Key::new("counter", [0x10]));
    assert!(node.logs().buckets_open() > 0, "it has not looked at the log");
    until("the rows follow the log", async || {
        rows.get(&key).await.unwrap() == Some(3_u64.to_be_bytes().to_vec())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_blocks_writes_is_not_ready() {
    let machines = cluster(1, (1, 1, 1)).await;
    let node = machines[0].node();
    assert!(node.logs().hold_if_empty(PATIENCE).await.unwrap());
    assert!(matches!(node.ready().await, Err(Unready::Changing)));
    node.logs().release();
    node.ready().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_signal_says_when_waiting_does_not_help() {
    let machines = cluster(2, (3, 2, 2)).await;
    let blockers = machines[0].node().stop_blockers().await;
    assert!(blockers.starts_with(&[StopBlocker::NoRedundancy]), "{blockers:?}");
}
