//! A commit wakes waiting readers on other nodes. The clock is simulated.

use std::sync::atomic::{AtomicUsize, Ordering};

use kvs_core::env::{Background, spawn};
use kvs_feed::Eid;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::*;

/// Long enough for subscriptions to be acknowledged and for idle logs to fall silent.
const SETTLE: Duration = Duration::from_secs(60);
/// A few round trips, and less than the shortest polling interval.
const PROMPT: Duration = Duration::from_millis(15);

/// Starts a task on `node` that returns the feed's first value after `eid`.
fn watch(cluster: &Cluster, node: usize, eid: u64) -> JoinHandle<u64> {
    let mut entries = cluster.entities(node).feed::<u64>(FEED).watch(Some(Eid(eid)));
    spawn(async move { entries.try_next().await.unwrap().unwrap().value })
}

/// Adds an entry through `node`, and retries during a failover.
async fn add(cluster: &Cluster, node: usize, value: u64) {
    let options = CallOptions::default().command(kvs_core::CommandId::new(&cluster.env));
    let feed = cluster.entities(node).feed::<u64>(FEED).with(options);
    timeout(SETTLE, async { while feed.add(&value).await.is_err() {} }).await.unwrap();
}

/// Returns the feed's first owner, another replica, and a node that is not a replica.
fn roles(cluster: &Cluster) -> (usize, usize, usize) {
    let replicas = cluster.replicas(FEED);
    (replicas[0], replicas[1], (0..5).find(|node| !replicas.contains(node)).unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_commit_wakes_a_watcher_on_every_node() {
    for nodes in [1, 5] {
        let cluster = Cluster::new(nodes).await;
        for value in 1..=3 {
            let watchers: Vec<_> =
                (0..nodes.into()).map(|node| watch(&cluster, node, value - 1)).collect();
            sleep(SETTLE).await;
            add(&cluster, 0, value).await;
            for watcher in watchers {
                assert_eq!(timeout(PROMPT, watcher).await.unwrap().unwrap(), value);
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn idle_watchers_cost_only_heartbeats_and_block_no_command() {
    let cluster = Cluster::new(5).await;
    let feed = |n: usize| cluster.entities(0).feed::<u64>(format!("feed/{}", n % 1_000));
    let woken = Arc::new(AtomicUsize::new(0));
    let watchers = (0..5_000).map(|n| {
        let (mut entries, woken) = (feed(n).watch(None), woken.clone());
        Background::run(async move {
            entries.try_next().await.unwrap();
            woken.fetch_add(1, Ordering::Relaxed);
        })
    });
    let watchers: Vec<_> = watchers.collect();
    sleep(SETTLE).await;
    let before = cluster.calls();
    sleep(Duration::from_secs(10)).await;
    let calls = cluster.calls() - before;
    assert!(calls <= 4 * 11, "{calls} calls, more than one per peer and second");

    for n in 0..20 {
        timeout(PROMPT, feed(n).add(&1)).await.unwrap().unwrap();
    }
    sleep(PROMPT).await;
    assert_eq!(woken.load(Ordering::Relaxed), 20 * 5);

    drop(watchers);
    sleep(SETTLE).await;
    let before = cluster.calls();
    feed(20).len().await.unwrap();
    sleep(SETTLE).await;
    assert!(cluster.calls() - before < 10, "the subscriptions end with their last reader");
}

#[tokio::test(start_paused = true)]
async fn woken_watchers_do_not_queue_in_front_of_other_commands() {
    let cluster = Cluster::new(5).await;
    let (owner, _, outsider) = roles(&cluster);
    let watchers: Vec<_> = (0..2_000).map(|_| watch(&cluster, outsider, 0)).collect();
    sleep(SETTLE).await;
    add(&cluster, owner, 1).await;
    sleep(PROMPT).await;
    timeout(PROMPT, add(&cluster, outsider, 2)).await.unwrap();
    assert!(!watchers.iter().all(JoinHandle::is_finished), "the add overtakes queued reads");
    for watcher in watchers {
        assert_eq!(watcher.await.unwrap(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_owner_wakes_the_watchers_of_a_dead_one() {
    let cluster = Cluster::new(5).await;
    let (owner, replica, outsider) = roles(&cluster);
    add(&cluster, owner, 1).await;
    let watchers = [replica, outsider].map(|node| watch(&cluster, node, 1));
    sleep(SETTLE).await;
    cluster.kill(owner);
    add(&cluster, replica, 2).await;
    for watcher in watchers {
        assert_eq!(timeout(SETTLE, watcher).await.unwrap().unwrap(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_notification_is_made_up_for() {
    // The short outage falls between two heartbeats, so only the publisher notices it.
    for outage in [PROMPT, SETTLE] {
        let cluster = Cluster::new(5).await;
        let (owner, _, outsider) = roles(&cluster);
        add(&cluster, owner, 1).await;
        let watcher = watch(&cluster, outsider, 1);
        sleep(SETTLE + Duration::from_millis(500)).await;
        cluster.cut(outsider);
        add(&cluster, owner, 2).await;
        sleep(outage).await;
        assert!(!watcher.is_finished());
        cluster.heal();
        assert_eq!(timeout(SETTLE, watcher).await.unwrap().unwrap(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_is_woken_by_any_of_its_names_and_by_no_other() {
    let cluster = Cluster::new(5).await;
    let mut waiter = cluster.entities(0).waiter(["a", "b", ""]);
    while timeout(SETTLE, waiter.changed()).await.is_ok() {}
    for (name, is_woken) in [("a", true), ("other", false), ("b", true)] {
        cluster.entities(1).register::<i64>(name).increment(1).await.unwrap();
        assert_eq!(timeout(PROMPT, waiter.changed()).await.is_ok(), is_woken, "{name}");
    }
}
