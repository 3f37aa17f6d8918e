//! A replica catches up after missing entries.

use super::lag::fill;
use super::*;

/// The number of large rows in the bucket. Each fills one page.
const ROWS: u8 = 8;
/// Slightly more than the size of one snapshot.
const BUCKET_BYTES: u64 = ((ROWS as u64) << 20) + 1_000;

/// The last replica of `a` is down, and needs a snapshot.
async fn left_behind() -> (Arc<Cluster>, Vec<usize>, Logs) {
    let cluster = Cluster::holding(1 << 20).await;
    let replicas = cluster.replicas("a");
    let owner = cluster.logs(replicas[0]).unwrap();
    cluster.kill(replicas[2], true);
    for row in 0..ROWS {
        fill(&owner, "a", row).await;
    }
    sleep(Duration::from_secs(30)).await;
    (cluster, replicas, owner)
}

async fn caught_up(logs: &Logs) {
    until("no log is behind", async || logs.buckets_catching_up() == 0).await;
}

/// The only majority includes a replica whose snapshot takes 5 s. The survivor either is the owner or has to take over.
#[tokio::test(start_paused = true)]
async fn a_slow_snapshot_is_sent_once_while_the_majority_depends_on_it() {
    for (survivor, stopped) in [(0, 1), (1, 0)] {
        let (cluster, replicas, _) = left_behind().await;
        cluster.kill(replicas[stopped], true);
        cluster.world.slow.lock().insert(cluster.ids[replicas[2]]);
        *cluster.world.extra_delay.lock() = Duration::from_millis(500);
        cluster.start(replicas[2], false).await;
        let [owner, late] = [survivor, 2].map(|n| cluster.logs(replicas[n]).unwrap());
        owner.seen_up(cluster.ids[replicas[2]]);
        let options = CallOptions::default().command(CommandId::new(&cluster.env));
        let until = Instant::now() + PATIENCE;
        while add_at(&owner, "a", &options).await.is_err() {
            assert!(Instant::now() < until, "the bucket stays locked");
            assert!(late.counters().received_bytes <= BUCKET_BYTES, "the snapshot started again");
            sleep(Duration::from_millis(20)).await;
        }
        assert!(late.counters().received_bytes <= BUCKET_BYTES);
        assert_eq!(owner.counters().take_overs, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_replica_does_not_depose_the_sender_of_its_snapshot() {
    let (cluster, replicas, owner) = left_behind().await;
    cluster.start(replicas[2], false).await;
    let late = cluster.logs(replicas[2]).unwrap();
    owner.seen_up(cluster.ids[replicas[2]]);
    while late.counters().received_bytes == 0 {
        sleep(Duration::from_millis(1)).await;
    }
    // Its probe of the owner would be lost, as if it were queued behind pages.
    cluster.cut(replicas[2]);
    let refused = add_at(&late, "a", &CallOptions::default()).await.unwrap_err();
    assert!(matches!(refused, DbaError::NotOwner { .. }), "{refused}");
    assert_eq!(late.counters().take_overs, 0);
}

#[tokio::test(start_paused = true)]
async fn an_owner_steps_down_when_its_transfer_has_stopped() {
    let (cluster, replicas, owner) = left_behind().await;
    cluster.kill(replicas[1], true);
    cluster.start(replicas[2], false).await;
    owner.seen_up(cluster.ids[replicas[2]]);
    while cluster.logs(replicas[2]).unwrap().counters().received_bytes < 3 << 20 {
        sleep(Duration::from_millis(1)).await;
    }
    cluster.kill(replicas[2], true);
    let error = add_at(&owner, "a", &CallOptions::default().deadline(PATIENCE)).await.unwrap_err();
    assert!(error.to_string().contains("the owner of the bucket changed"), "{error}");
}

/// The owner is permanently down and no command arrives, so only the returning node can trigger a take-over.
#[tokio::test(start_paused = true)]
async fn a_returning_node_catches_up_on_an_idle_bucket_without_an_owner() {
    let (cluster, replicas, _) = left_behind().await;
    cluster.kill(replicas[0], true);
    cluster.start(replicas[2], false).await;
    let late = cluster.logs(replicas[2]).unwrap();
    assert_eq!(late.buckets_catching_up(), BUCKETS as usize);
    let _catching_up = late.catch_up();
    caught_up(&late).await;
    assert!((u64::from(ROWS) << 20..=BUCKET_BYTES).contains(&late.counters().received_bytes));
    assert_eq!(late.buckets_open(), 1, "unused buckets stay closed");
}

#[tokio::test(start_paused = true)]
async fn nodes_that_start_together_all_catch_up() {
    for lease in [Duration::ZERO, Duration::from_secs(5)] {
        let cluster = Cluster::with(3, "3,2,2", 1, lease).await;
        let used = names(&cluster, 5);
        cluster.kill(2, true);
        for name in &used {
            cluster.add(0, name).await;
        }
        cluster.kill(0, true);
        cluster.kill(1, true);
        cluster.start(2, false).await;
        assert_eq!(cluster.logs(2).unwrap().buckets_catching_up(), 0, "it has no majority");
        cluster.start(0, false).await;
        cluster.start(1, false).await;
        let nodes = [0, 1, 2].map(|n| cluster.logs(n).unwrap());
        let _catching_up = nodes.each_ref().map(Logs::catch_up);
        for node in &nodes {
            caught_up(node).await;
        }
        for name in &used {
            cluster.assert_converges(name, 1).await;
        }
        assert!(nodes.iter().all(|node| node.buckets_out_of_sync() == 0));
    }
}

#[tokio::test(start_paused = true)]
async fn an_owner_reports_a_replica_that_is_cut_off() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let replicas = cluster.replicas("a");
    let owner = cluster.logs(replicas[0]).unwrap();
    let _catching_up = owner.catch_up();
    caught_up(&owner).await;
    cluster.cut(replicas[2]);
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    sleep(Duration::from_secs(5)).await;
    assert_eq!((owner.buckets_out_of_sync(), owner.buckets_catching_up()), (1, 0));
    cluster.heal();
    cluster.assert_converges("a", 1).await;
    sleep(Duration::from_secs(1)).await;
    assert_eq!(owner.buckets_out_of_sync(), 0);
}
