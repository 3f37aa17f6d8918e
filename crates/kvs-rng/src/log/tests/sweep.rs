//! Background work under a load that is spread over many buckets.

use futures_util::future::join_all;

use super::trim::stored_entries;
use super::*;

/// Creates three nodes that share `buckets` buckets, and returns a name in each.
async fn cluster_of(buckets: u32) -> (Arc<Cluster>, Vec<String>) {
    let layout = ring_of(3, buckets, "3,2,2".parse().unwrap());
    let cluster = Cluster::on(layout, 3, 1, Duration::ZERO).await;
    let names = names(&cluster, buckets as usize);
    (cluster, names)
}

/// Increments all counters on node 0, and gives the slower replica time to reply.
async fn add_to_all(cluster: &Cluster, names: &[String], before: u64) {
    let (logs, options) = (cluster.logs(0).unwrap(), CallOptions::default());
    for found in join_all(names.iter().map(|name| add_at(&logs, name, &options))).await {
        assert_eq!(found.unwrap(), before);
    }
    sleep(Duration::from_millis(10)).await;
}

#[tokio::test(start_paused = true)]
async fn a_command_causes_no_background_work_while_its_bucket_is_in_use() {
    let (cluster, names) = cluster_of(64).await;
    let heads = async || {
        let rows: Vec<_> = cluster.stores.iter().map(Store::raw).collect();
        let heads = join_all(rows.iter().map(format::heads)).await;
        heads.into_iter().map(Result::unwrap).collect::<Vec<_>>()
    };
    let writes = || [0, 1, 2].map(|n| cluster.logs(n).unwrap().counters().writes);
    add_to_all(&cluster, &names, 0).await;
    let first_heads = heads().await;
    for (before, pause_ms) in (1..).zip([10, 450, 100, 450, 450, 300, 450, 450]) {
        let work = (cluster.calls(), writes());
        sleep(Duration::from_millis(pause_ms)).await;
        assert_eq!((cluster.calls(), writes()), work, "during a pause of {pause_ms} ms");
        add_to_all(&cluster, &names, before).await;
    }
    assert_eq!(heads().await, first_heads);
}

#[tokio::test(start_paused = true)]
async fn quiet_logs_announce_their_commits_together_and_then_have_no_timers() {
    let (cluster, names) = cluster_of(64).await;
    add_to_all(&cluster, &names, 0).await;
    let calls = cluster.calls();
    sleep(Duration::from_millis(700)).await;
    for name in &names {
        assert_eq!([cluster.held(1, name).await, cluster.held(2, name).await], [1, 1]);
    }
    sleep(Duration::from_secs(10)).await;
    assert!(cluster.calls() - calls <= 16, "{} calls", cluster.calls() - calls);
    for n in 0..3 {
        let logs = cluster.logs(n).unwrap().driver.buckets.all();
        assert!(logs.iter().all(|log| log.lock().timer.is_none()), "node {n}");
    }
}

#[tokio::test(start_paused = true)]
async fn churn_over_all_buckets_stays_within_the_budget_and_survives_a_restart() {
    const BUDGET: usize = 1 << 20;
    const ENTRY_BYTES_MIN: usize = 256;
    const ROUNDS: u64 = 6;
    let (cluster, names) = cluster_of(1_024).await;
    cluster.world.limits.lock().held_bytes = BUDGET / 2;
    for n in 0..3 {
        cluster.restart(n, true).await;
    }
    for before in 0..ROUNDS {
        add_to_all(&cluster, &names, before).await;
        for n in 0..3 {
            let held = cluster.logs(n).unwrap().held_bytes();
            assert!(held <= BUDGET, "node {n} holds {held} bytes");
        }
    }
    for n in 0..3 {
        cluster.restart(n, true).await;
        let entries = stored_entries(&cluster, n).await;
        assert!(entries <= BUDGET / ENTRY_BYTES_MIN, "node {n} has to load {entries} entries");
    }
    add_to_all(&cluster, &names, ROUNDS).await;
}
