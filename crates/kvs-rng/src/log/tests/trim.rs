//! Logs stay small.

use kvs_core::Order;

use super::lag::fill;
use super::*;

/// Returns the number of entries that node `n` has on disk.
pub(super) async fn stored_entries(cluster: &Cluster, n: usize) -> usize {
    let rows = cluster.stores[n].raw();
    rows.scan(format::all_entries(), Order::Ascending, usize::MAX, usize::MAX).await.unwrap().len()
}

async fn assert_all_trimmed(cluster: &Cluster) {
    sleep(Duration::from_secs(30)).await;
    for n in 0..3 {
        assert_eq!(stored_entries(cluster, n).await, 0, "node {n}");
        assert_eq!(cluster.logs(n).unwrap().held_bytes(), 0, "node {n}");
    }
}

#[tokio::test(start_paused = true)]
async fn quiet_logs_are_trimmed_on_every_replica() {
    let cluster = Cluster::new(3, "3,2,2").await;
    for name in names(&cluster, 5) {
        cluster.add(0, &name).await;
    }
    assert_all_trimmed(&cluster).await;

    // The slow replica acknowledges a large entry after the other one has learned that it is committed.
    let replicas = cluster.replicas("a");
    cluster.world.slow.lock().insert(cluster.ids[replicas[2]]);
    fill(&cluster.logs(replicas[0]).unwrap(), "a", 0).await;
    assert_all_trimmed(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn entries_from_before_a_restart_are_trimmed() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "a").await;
    for n in 0..3 {
        cluster.restart(n, true).await;
    }
    assert!(stored_entries(&cluster, cluster.replicas("a")[0]).await > 0);
    let _catching_up = cluster.logs(0).unwrap().catch_up();
    assert_all_trimmed(&cluster).await;
}

#[tokio::test(start_paused = true)]
async fn a_briefly_absent_replica_catches_up_from_the_log() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    cluster.add(0, "a").await;
    cluster.kill(replicas[2], true);
    let owner = cluster.logs(replicas[0]).unwrap();
    for row in 0..3 {
        fill(&owner, "a", row).await;
    }
    cluster.add(replicas[0], "a").await;
    sleep(Duration::from_secs(3600)).await;
    cluster.start(replicas[2], false).await;
    cluster.assert_converges("a", 2).await;
    assert_eq!(cluster.logs(replicas[2]).unwrap().counters().received_bytes, 0);
    assert_all_trimmed(&cluster).await;
}

/// No single log reaches its own limit, which is half the budget.
#[tokio::test(start_paused = true)]
async fn all_logs_share_one_budget_while_a_replica_is_down() {
    const BUDGET: usize = 8 << 20;
    let cluster = Cluster::holding(BUDGET / 2).await;
    let mut large = names(&cluster, 5);
    let small = large.pop().unwrap();
    cluster.kill(2, true);
    let nodes = [0, 1].map(|n| cluster.logs(n).unwrap());
    add_at(&nodes[0], &small, &CallOptions::default()).await.unwrap();
    for _ in 0..3 {
        for (owner, name) in nodes.iter().cycle().zip(&large) {
            fill(owner, name, 0).await;
            // A pass over all logs runs just after the write that triggers it.
            assert!(nodes.iter().all(|node| node.held_bytes() <= BUDGET + (2 << 20)));
        }
    }
    let log = nodes[0].driver.buckets.get(cluster.layout.bucket_of(small.as_bytes())).unwrap();
    assert_eq!(log.lock().core.log().floor.seq, 0, "the smallest log is kept");
}
