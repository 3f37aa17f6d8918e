//! A replica that has missed more than the logs hold in memory catches up from the entries on disk.

use kvs_core::Order;

use super::lag::fill;
use super::trim::stored_entries;
use super::*;
use crate::log::bucket::Spare;

/// The size of the bucket, in rows of 1 MiB.
const ROWS: u8 = 10;

/// The last replica of `a` is down, and has missed `missed` MiB. The logs hold 1 MiB in memory.
async fn left_behind(retention: u64, missed: u8) -> (Arc<Cluster>, Vec<usize>) {
    let cluster = Cluster::retaining(1 << 20, retention).await;
    let replicas = cluster.replicas("a");
    let owner = cluster.logs(replicas[0]).unwrap();
    for row in 0..ROWS {
        fill(&owner, "a", row).await;
    }
    cluster.add(replicas[0], "a").await;
    cluster.assert_converges("a", 1).await;
    cluster.kill(replicas[2], true);
    for row in 0..missed {
        fill(&owner, "a", row % ROWS).await;
        sleep(Duration::from_secs(2)).await;
    }
    cluster.add(replicas[0], "a").await;
    sleep(Duration::from_secs(30)).await;
    (cluster, replicas)
}

/// Restarts the last replica, and returns how many snapshot bytes it needed. Afterwards no node stores an entry.
async fn catch_up(cluster: &Cluster, replicas: &[usize]) -> u64 {
    cluster.start(replicas[2], false).await;
    cluster.heal();
    let count = cluster.add(replicas[1], "a").await + 1;
    cluster.assert_converges("a", count).await;
    sleep(Duration::from_secs(60)).await;
    for n in 0..3 {
        assert_eq!(stored_entries(cluster, n).await, 0, "node {n}");
        assert_eq!(cluster.logs(n).unwrap().retained_bytes(), 0, "node {n}");
    }
    cluster.logs(replicas[2]).unwrap().counters().received_bytes
}

#[tokio::test(start_paused = true)]
async fn the_owner_replays_what_a_replica_has_missed() {
    let (cluster, replicas) = left_behind(u64::MAX, 5).await;
    let owner = cluster.logs(replicas[0]).unwrap();
    assert!(owner.held_bytes() < 2 << 20 && owner.retained_bytes() >= 4 << 20);
    assert_eq!(catch_up(&cluster, &replicas).await, 0);
    assert!(owner.counters().replayed_bytes >= 3 << 20);
}

#[tokio::test(start_paused = true)]
async fn a_restarted_successor_replays_it_too() {
    let (cluster, replicas) = left_behind(u64::MAX, 5).await;
    for n in [replicas[0], replicas[1]] {
        cluster.restart(n, true).await;
    }
    let successor = cluster.logs(replicas[1]).unwrap();
    add_at(&successor, "a", &CallOptions::default()).await.unwrap();
    assert_eq!(catch_up(&cluster, &replicas).await, 0);
    assert!(successor.counters().replayed_bytes > 0);
}

#[tokio::test(start_paused = true)]
async fn the_budget_and_the_size_of_the_bucket_bound_the_retained_log() {
    for (retention, missed, bound) in [(3 << 20, 6, 3 << 20), (u64::MAX, 16, 12 << 20)] {
        let (cluster, replicas) = left_behind(retention, missed).await;
        for n in [replicas[0], replicas[1]] {
            assert!(cluster.logs(n).unwrap().retained_bytes() <= bound, "node {n}");
        }
        assert!(catch_up(&cluster, &replicas).await >= u64::from(ROWS) << 20);

        // The rows that the snapshot has replaced are deleted in the background.
        let (late, id) = (cluster.logs(replicas[2]).unwrap(), cluster.layout.bucket_of(b"a"));
        let log = late.driver.buckets.get(id).unwrap();
        let (spare, generation) = {
            let state = log.lock();
            (state.spare, state.head.spare_generation())
        };
        let old = disk::rows::bucket_range(id, generation, None);
        assert!(late.driver.rows.scan(old, Order::Ascending, 1, 1).await.unwrap().is_empty());
        assert_eq!(spare, Spare::Staged(0));
    }
}

#[tokio::test(start_paused = true)]
async fn replicas_converge_over_faulty_links_while_nodes_restart() {
    let cluster = Cluster::retaining(512, u64::MAX).await;
    *cluster.world.faults.lock() = 10;
    let mut count = 0;
    for victim in (0..3).cycle().take(6) {
        cluster.kill(victim, true);
        for _ in 0..20 {
            assert_eq!(cluster.add((victim + 1) % 3, "a").await, count);
            count += 1;
        }
        cluster.start(victim, false).await;
    }
    *cluster.world.faults.lock() = 0;
    cluster.add(0, "a").await;
    cluster.assert_converges("a", count + 1).await;
}
