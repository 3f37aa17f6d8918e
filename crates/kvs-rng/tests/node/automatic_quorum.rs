//! Rings whose nodes are configured with no quorum, and new rings that still lack their write quorum.

use kvs_core::{Dba, Key, Store};
use kvs_rng::layout::{Quorum, QuorumSetting};
use kvs_rng::node::{Node, NodeError, Unready};

use crate::rebalance::{RECORDS, assert_placement, await_rebalance, count_all, join};
use crate::support::{Machine, assert_reads, cluster, config, started, until, write_keys};

fn quorum(machine: &Machine) -> String {
    machine.node().layout().unwrap().quorum().to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copies_follow_the_members() {
    let mut machines = vec![Machine::start(config("node 0", &[])).await];
    write_keys(&machines, RECORDS, "old").await;
    count_all(&machines, 0).await;
    for (name, expected, count) in [("node 1", "2,2,1", 1), ("node 2", "3,2,2", 2)] {
        join(&mut machines, name).await;
        count_all(&machines, count).await;
        await_rebalance(&machines).await;
        assert_eq!(quorum(&machines[0]), expected);
        assert_placement(&machines, "old").await;
    }
    for (expected, count) in [("2,2,1", 3), ("1,1,1", 4)] {
        let leaving = machines.remove(0);
        machines[0].node().leave(leaving.node().id()).await.unwrap();
        await_rebalance(&machines).await;
        drop(leaving);
        assert_eq!(quorum(&machines[0]), expected);
        assert_reads(&machines, RECORDS, Some("old")).await;
        count_all(&machines, count).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configured_quorum_is_never_overridden() {
    let mut first = Machine::start(config("first", &[])).await;
    let mut joining = config("joining", &[first.config.listen]);
    joining.quorum = Some(Quorum::default());
    let error = Node::start(&Store::memory(), joining.clone()).await.err().unwrap();
    assert!(error.to_string().contains("`kvs ring quorum 1,1,1`"), "{error}");

    first.config.quorum = joining.quorum;
    first.crash().await;
    let setting = || first.node().layout().unwrap().quorum_setting();
    until("the quorum is fixed", async || setting() != QuorumSetting::Automatic).await;
    assert_eq!(quorum(&Machine::start(joining).await), "1,1,1");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_copy_is_given_up_only_on_request() {
    let mut machines = cluster(2, (1, 1, 1)).await;
    let lost = machines[1].node().id();
    machines[1].kill().await;
    machines[1].store = Store::memory();
    let error = started(&machines[1].store, &machines[1].config).await.err().unwrap();
    assert!(matches!(error, NodeError::Join(_)), "{error}");
    assert!(error.to_string().contains("`kvs ring remove node 1 --accept-loss`"), "{error}");

    machines[0].node().remove(lost, true).await.unwrap();
    machines[1].restart().await;
    await_rebalance(&machines).await;
    write_keys(&machines, RECORDS, "new").await;
    assert_reads(&machines, RECORDS, Some("new")).await;
}

/// One replica is a read quorum of `2,2,1`, and a majority of the replicas that there are.
#[tokio::test(flavor = "multi_thread")]
async fn a_new_ring_serves_nothing_before_it_has_a_write_quorum() {
    let mut machines = cluster(1, (2, 2, 1)).await;
    machines[0].crash().await;
    let node = machines[0].node();
    assert!(matches!(node.can_serve().await, Err(Unready::Forming)));
    let read = node.ring().get(&Key::from("greeting")).await.map(drop);
    for error in [read, node.take_snapshot().await.map(drop)].map(Result::unwrap_err) {
        assert!(error.is_retryable() && error.to_string().contains("--join"), "{error}");
    }
    join(&mut machines, "node 1").await;
    assert_reads(&machines, 1, None).await;
    count_all(&machines, 0).await;
}
