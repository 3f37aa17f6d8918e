//! Membership and quorum changes in rings that hold data and keep serving.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::{Dba, Key};
use kvs_rng::identity::NodeId;
use kvs_rng::layout::Quorum;
use kvs_rng::node::Node;

use crate::entities::add;
use crate::support::{
    Machine, all_up, assert_reads, cluster, config, key, until, until_all, write_keys,
};

pub(crate) const RECORDS: usize = 60;
const COUNTERS: usize = 12;

fn counter(n: usize) -> String {
    format!("counter {n}")
}

pub(crate) async fn count_all(machines: &[Machine], expected: u64) {
    for n in 0..COUNTERS {
        assert_eq!(add(machines, &counter(n)).await, expected, "{}", counter(n));
    }
}

/// Waits until the rebalance has finished, and all nodes agree that these are the members.
pub(crate) async fn await_rebalance(machines: &[Machine]) {
    let running = machines.iter().filter_map(|machine| machine.node.as_ref());
    let expected: BTreeSet<NodeId> = running.map(Node::id).collect();
    until_all("all data has moved", machines, async |machine| {
        let status = machine.node().status().await.unwrap();
        let members: BTreeSet<NodeId> = status.members.iter().map(|member| member.id).collect();
        status.moving.is_none() && members == expected
    })
    .await;
}

/// Checks that each node stores exactly the buckets that the layout assigns to it.
pub(crate) async fn assert_placement(machines: &[Machine], value: &str) {
    for machine in machines.iter().filter(|machine| machine.node.is_some()) {
        let layout = machine.node().layout().unwrap();
        let id = machine.node().id();
        for n in 0..RECORDS {
            if layout.replicas(layout.bucket_of(key(n).as_bytes())).contains(&id) {
                until(&format!("{} is there", key(n)), async || {
                    machine.get_here(&key(n)).await.unwrap().as_deref() == Some(value.as_bytes())
                })
                .await;
            }
        }
        until("what has left is removed", async || {
            let held = machine.node().ring().coordinator().replica().buckets_held().await.unwrap();
            held.iter().all(|bucket| layout.replicas(*bucket).contains(&id))
        })
        .await;
    }
}

/// Writes to the keys in turn until `stop` is set, and returns the last acknowledged value of each.
fn writing(machine: &Machine, stop: &Arc<AtomicBool>) -> tokio::task::JoinHandle<Vec<u64>> {
    let (ring, stop) = (machine.node().ring().clone(), stop.clone());
    kvs_core::env::spawn(async move {
        let mut acknowledged = vec![0; 20];
        for value in 1_u64.. {
            if stop.load(Ordering::SeqCst) {
                break;
            }
            let n = value as usize % acknowledged.len();
            let key = Key::from(format!("busy {n}").as_str());
            match ring.put(&key, value.to_be_bytes().to_vec()).await {
                Ok(()) => acknowledged[n] = value,
                Err(error) => assert!(error.is_retryable(), "{error}"),
            }
            let found = ring.get(&key).await;
            if let Ok(Some(found)) = found {
                let found = u64::from_be_bytes(found.try_into().unwrap());
                assert!(found >= acknowledged[n], "busy {n}: {found} after {}", acknowledged[n]);
            } else {
                assert!(found.is_err() || acknowledged[n] == 0, "busy {n} is lost");
            }
        }
        acknowledged
    })
}

pub(crate) async fn join(machines: &mut Vec<Machine>, name: &str) {
    let seeds: Vec<_> = machines.iter().map(|machine| machine.config.listen).collect();
    machines.push(Machine::start(config(name, &seeds)).await);
}

/// Decommissions a node, and stops it once it has left.
async fn leave(machines: &mut Vec<Machine>, at: usize) {
    let gone = machines.remove(at);
    machines[0].node().leave(gone.node().id()).await.unwrap();
    await_rebalance(machines).await;
    until("the node says that it has left", async || {
        gone.node().ready().await.is_err_and(|why| why.to_string().contains("has left the cluster"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_become_five_and_four_under_load() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines, RECORDS, "old").await;
    count_all(&machines, 0).await;
    let stop = Arc::new(AtomicBool::new(false));
    let busy = writing(&machines[0], &stop);

    join(&mut machines, "node 3").await;
    join(&mut machines, "node 4").await;
    await_rebalance(&machines).await;
    assert_reads(&machines, RECORDS, Some("old")).await;
    count_all(&machines, 1).await;
    write_keys(&machines, RECORDS, "new").await;
    assert_placement(&machines, "new").await;

    leave(&mut machines, 1).await;
    assert_reads(&machines, RECORDS, Some("new")).await;
    count_all(&machines, 2).await;
    assert_placement(&machines, "new").await;

    stop.store(true, Ordering::SeqCst);
    for (n, acknowledged) in busy.await.unwrap().into_iter().enumerate() {
        for machine in &machines {
            let found = machine.get(&format!("busy {n}")).await.unwrap().unwrap();
            let found = u64::from_be_bytes(found.try_into().unwrap());
            assert!(found >= acknowledged, "busy {n}: {found} after {acknowledged}");
        }
    }
    all_up(&machines).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_node_becomes_three_with_three_copies() {
    let mut machines = cluster(1, (1, 1, 1)).await;
    write_keys(&machines, RECORDS, "old").await;
    count_all(&machines, 0).await;
    join(&mut machines, "node 1").await;
    join(&mut machines, "node 2").await;
    let too_few = machines[1].node().set_quorum(Quorum { n: 5, w: 4, r: 4 }).await.unwrap_err();
    assert!(too_few.to_string().contains("add nodes first"), "{too_few}");
    // Commands continue while their bucket gains replicas.
    for expected in 0..300 {
        assert_eq!(add(&machines, "busy").await, expected);
    }
    await_rebalance(&machines).await;
    machines[1].node().set_quorum(Quorum { n: 3, w: 2, r: 2 }).await.unwrap();
    for expected in 300..600 {
        assert_eq!(add(&machines, "busy").await, expected);
    }
    await_rebalance(&machines).await;
    assert_placement(&machines, "old").await;
    count_all(&machines, 1).await;
    // The node's configured quorum is out of date.
    machines[0].config.quorum = None;
    // The ring now tolerates the loss of any one node.
    for at in 0..3 {
        machines[at].kill().await;
        assert_reads(&machines, RECORDS, Some("old")).await;
        count_all(&machines, 2 + at as u64).await;
        machines[at].restart().await;
        all_up(&machines).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_die_while_data_moves_are_waited_for() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines, RECORDS, "old").await;
    count_all(&machines, 0).await;
    join(&mut machines, "node 3").await;
    // Kill the joining node and the leader.
    for at in [3, 0] {
        machines[at].kill().await;
        assert_reads(&machines, RECORDS, Some("old")).await;
        machines[at].restart().await;
    }
    await_rebalance(&machines).await;
    assert_reads(&machines, RECORDS, Some("old")).await;
    count_all(&machines, 1).await;
    assert_placement(&machines, "old").await;

    // A permanently lost node.
    let gone = machines.pop().unwrap();
    let id = gone.node().id();
    drop(gone);
    machines[1].node().leave(id).await.unwrap();
    await_rebalance(&machines).await;
    assert_reads(&machines, RECORDS, Some("old")).await;
    count_all(&machines, 2).await;
    assert_placement(&machines, "old").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_placement_change_can_be_repeated() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_keys(&machines, RECORDS, "old").await;
    join(&mut machines, "node 3").await;
    await_rebalance(&machines).await;
    let heavy = machines[3].node().id();
    // While it is down, the node receives nothing.
    machines[3].kill().await;
    let node = machines[0].node();
    node.place(heavy, Some(300), None).await.unwrap();
    node.cancel().await.unwrap();
    let again = node.place(heavy, Some(300), None).await.unwrap();
    assert!(again.progress().is_some());
    machines[3].restart().await;
    await_rebalance(&machines).await;
    assert_placement(&machines, "old").await;
}

/// With two replicas, losing one blocks both writes and a normal decommission.
#[tokio::test(flavor = "multi_thread")]
async fn a_permanently_lost_node_can_be_removed() {
    let mut machines = cluster(3, (2, 2, 1)).await;
    write_keys(&machines, RECORDS, "old").await;
    count_all(&machines, 0).await;
    let gone = machines[2].node().id();
    let refused = machines[0].node().remove(gone, false).await.unwrap_err();
    assert!(refused.to_string().contains("is still reachable"), "{refused}");

    machines[2].kill().await;
    machines[0].node().remove(gone, false).await.unwrap();
    machines.pop();
    write_keys(&machines, RECORDS, "new").await;
    count_all(&machines, 1).await;
    await_rebalance(&machines).await;
    assert_placement(&machines, "new").await;
    assert_reads(&machines, RECORDS, Some("new")).await;

    // The last node can serve by itself once the replication factor is 1.
    let (first, second) = (machines[0].node().id(), machines[1].node().id());
    machines[0].node().place(second, Some(300), Some("cellar".to_owned())).await.unwrap();
    let unchanged = machines[0].node().place(second, Some(300), None).await.unwrap_err();
    assert!(unchanged.to_string().contains("already has these settings"), "{unchanged}");
    machines[0].node().set_quorum(Quorum { n: 1, w: 1, r: 1 }).await.unwrap();
    await_rebalance(&machines).await;
    assert_placement(&machines, "new").await;
    let shares = machines[0].node().layout().unwrap().shares();
    assert_eq!(shares[&second].replicas, 3 * shares[&first].replicas);
    count_all(&machines, 2).await;
}

/// The buckets without the dead node switch to the new quorum, and the others can't. Both can be resolved.
#[tokio::test(flavor = "multi_thread")]
async fn a_crash_during_a_quorum_change_can_be_resolved() {
    let mut machines = cluster(3, (2, 2, 1)).await;
    write_keys(&machines, RECORDS, "old").await;
    count_all(&machines, 0).await;
    join(&mut machines, "node 3").await;
    await_rebalance(&machines).await;
    let gone = machines[3].node().id();
    machines[3].kill().await;

    let node = machines[0].node();
    let moving = async || node.status().await.unwrap().moving;
    let quorum = Quorum { n: 3, w: 2, r: 2 };
    for cancels in [true, false] {
        node.set_quorum(quorum).await.unwrap();
        until("some buckets are there", async || moving().await.unwrap().settled > 0).await;
        if cancels {
            node.cancel().await.unwrap();
            until("all is as it was", async || moving().await.is_none()).await;
            assert_eq!(node.layout().unwrap().quorum(), Quorum { n: 2, w: 2, r: 1 });
        }
    }
    node.remove(gone, false).await.unwrap();
    machines.pop();
    await_rebalance(&machines).await;
    assert_eq!(machines[0].node().layout().unwrap().quorum(), quorum);
    assert_placement(&machines, "old").await;
    count_all(&machines, 1).await;
}
