//! Rings that hold data, and get other nodes or another quorum, while they serve.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kvs_core::{Dba, Key};
use kvs_rng::identity::NodeId;
use kvs_rng::layout::Quorum;
use kvs_rng::node::Node;

use crate::entities::add;
use crate::support::{Machine, all_up, cluster, config, until};

const RECORDS: usize = 60;
const COUNTERS: usize = 12;

fn key(n: usize) -> String {
    format!("key {n}")
}

fn counter(n: usize) -> String {
    format!("counter {n}")
}

async fn write_all(machines: &[Machine], value: &str) {
    for n in 0..RECORDS {
        machines[n % machines.len()].put(&key(n), value).await;
    }
}

async fn all_read(machines: &[Machine], value: &str) {
    for machine in machines.iter().filter(|machine| machine.node.is_some()) {
        for n in 0..RECORDS {
            until(&format!("{} is read", key(n)), async || match machine.get(&key(n)).await {
                Ok(found) => {
                    assert_eq!(found.as_deref(), Some(value.as_bytes()), "{}", key(n));
                    true
                }
                Err(error) => {
                    assert!(error.is_retryable(), "{error}");
                    false
                }
            })
            .await;
        }
    }
}

async fn count_all(machines: &[Machine], expected: u64) {
    for n in 0..COUNTERS {
        assert_eq!(add(machines, &counter(n)).await, expected, "{}", counter(n));
    }
}

/// Waits until nothing moves any more, and these are the members, as all of them know.
async fn has_moved(machines: &[Machine]) {
    until("all data has moved", async || {
        let nodes: Vec<&Node> =
            machines.iter().filter_map(|machine| machine.node.as_ref()).collect();
        for node in &nodes {
            let status = node.status().await.unwrap();
            let members: Vec<NodeId> = status.members.iter().map(|member| member.id).collect();
            let is_complete = nodes.iter().all(|node| members.contains(&node.id()));
            if status.moving.is_some() || members.len() != nodes.len() || !is_complete {
                return false;
            }
        }
        true
    })
    .await;
}

/// What is on the nodes is what the layout says, and nothing else.
async fn is_where_it_belongs(machines: &[Machine], value: &str) {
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

/// Writes to one key after the other, as long as it is not told to stop; gives what was acknowledged last of each.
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

async fn join(machines: &mut Vec<Machine>, name: &str) {
    let seeds: Vec<_> = machines.iter().map(|machine| machine.config.listen).collect();
    machines.push(Machine::start(config(name, &seeds)).await);
}

/// Takes a node out of the ring, and ends it once it has left.
async fn leave(machines: &mut Vec<Machine>, at: usize) {
    let gone = machines.remove(at);
    machines[0].node().leave(gone.node().id()).await.unwrap();
    has_moved(machines).await;
    until("the node says that it has left", async || {
        gone.node().ready().await.is_err_and(|why| why.to_string().contains("has left the cluster"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_become_five_and_four_under_load() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_all(&machines, "old").await;
    count_all(&machines, 0).await;
    let stop = Arc::new(AtomicBool::new(false));
    let busy = writing(&machines[0], &stop);

    join(&mut machines, "node 3").await;
    join(&mut machines, "node 4").await;
    has_moved(&machines).await;
    all_read(&machines, "old").await;
    count_all(&machines, 1).await;
    write_all(&machines, "new").await;
    is_where_it_belongs(&machines, "new").await;

    leave(&mut machines, 1).await;
    all_read(&machines, "new").await;
    count_all(&machines, 2).await;
    is_where_it_belongs(&machines, "new").await;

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
    write_all(&machines, "old").await;
    count_all(&machines, 0).await;
    join(&mut machines, "node 1").await;
    join(&mut machines, "node 2").await;
    let too_few = machines[1].node().set_quorum(Quorum { n: 5, w: 4, r: 4 }).await.unwrap_err();
    assert!(too_few.to_string().contains("add nodes first"), "{too_few}");
    // Commands go on while their owner gets others beside it.
    for expected in 0..300 {
        assert_eq!(add(&machines, "busy").await, expected);
    }
    has_moved(&machines).await;
    machines[1].node().set_quorum(Quorum { n: 3, w: 2, r: 2 }).await.unwrap();
    for expected in 300..600 {
        assert_eq!(add(&machines, "busy").await, expected);
    }
    has_moved(&machines).await;
    is_where_it_belongs(&machines, "old").await;
    count_all(&machines, 1).await;
    // Its settings are those of a ring that is gone.
    machines[0].config.quorum = None;
    // So it does without any of them.
    for at in 0..3 {
        machines[at].kill().await;
        all_read(&machines, "old").await;
        count_all(&machines, 2 + at as u64).await;
        machines[at].restart().await;
        all_up(&machines).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_die_while_data_moves_are_waited_for() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_all(&machines, "old").await;
    count_all(&machines, 0).await;
    join(&mut machines, "node 3").await;
    // The one that comes, and the one that leads.
    for at in [3, 0] {
        machines[at].kill().await;
        all_read(&machines, "old").await;
        machines[at].restart().await;
    }
    has_moved(&machines).await;
    all_read(&machines, "old").await;
    count_all(&machines, 1).await;
    is_where_it_belongs(&machines, "old").await;

    // One that is gone for good.
    let gone = machines.pop().unwrap();
    let id = gone.node().id();
    drop(gone);
    machines[1].node().leave(id).await.unwrap();
    has_moved(&machines).await;
    all_read(&machines, "old").await;
    count_all(&machines, 2).await;
    is_where_it_belongs(&machines, "old").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_place_that_was_cancelled_can_be_given_again() {
    let mut machines = cluster(3, (3, 2, 2)).await;
    write_all(&machines, "old").await;
    join(&mut machines, "node 3").await;
    has_moved(&machines).await;
    let heavy = machines[3].node().id();
    // So it gets nothing for now.
    machines[3].kill().await;
    let node = machines[0].node();
    node.place(heavy, Some(300), None).await.unwrap();
    node.cancel().await.unwrap();
    let again = node.place(heavy, Some(300), None).await.unwrap();
    assert!(again.progress().is_some());
    machines[3].restart().await;
    has_moved(&machines).await;
    is_where_it_belongs(&machines, "old").await;
}

/// With two copies nobody can write while one of them is gone, nor take over what it held in the ordinary way.
#[tokio::test(flavor = "multi_thread")]
async fn who_is_gone_for_good_is_removed() {
    let mut machines = cluster(3, (2, 2, 1)).await;
    write_all(&machines, "old").await;
    count_all(&machines, 0).await;
    let gone = machines[2].node().id();
    let refused = machines[0].node().remove(gone, false).await.unwrap_err();
    assert!(refused.to_string().contains("is still reachable"), "{refused}");

    machines[2].kill().await;
    machines[0].node().remove(gone, false).await.unwrap();
    machines.pop();
    write_all(&machines, "new").await;
    count_all(&machines, 1).await;
    has_moved(&machines).await;
    is_where_it_belongs(&machines, "new").await;
    all_read(&machines, "new").await;

    // One that is left may do without the other, once nobody expects two copies.
    let (first, second) = (machines[0].node().id(), machines[1].node().id());
    machines[0].node().place(second, Some(300), Some("cellar".to_owned())).await.unwrap();
    let unchanged = machines[0].node().place(second, Some(300), None).await.unwrap_err();
    assert!(unchanged.to_string().contains("already so"), "{unchanged}");
    machines[0].node().set_quorum(Quorum { n: 1, w: 1, r: 1 }).await.unwrap();
    has_moved(&machines).await;
    is_where_it_belongs(&machines, "new").await;
    let shares = machines[0].node().layout().unwrap().shares();
    assert_eq!(shares[&second].replicas, 3 * shares[&first].replicas);
    count_all(&machines, 2).await;
}

/// Buckets that the dead node has no part in get the new quorum, and the others can't. Neither has to stay so.
#[tokio::test(flavor = "multi_thread")]
async fn who_dies_while_the_quorum_changes_keeps_nobody_waiting() {
    let mut machines = cluster(3, (2, 2, 1)).await;
    write_all(&machines, "old").await;
    count_all(&machines, 0).await;
    join(&mut machines, "node 3").await;
    has_moved(&machines).await;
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
    has_moved(&machines).await;
    assert_eq!(machines[0].node().layout().unwrap().quorum(), quorum);
    is_where_it_belongs(&machines, "old").await;
    count_all(&machines, 1).await;
}
