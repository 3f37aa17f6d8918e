//! Disks that lose synced writes or rows, and logs that break an invariant.

use kvs_core::internal::disk::Spans;

use super::disk_loss::assert_no_commit;
use super::*;

/// Restarts a node that has lost everything about the bucket of `name`, including its promises.
async fn lose_bucket(cluster: &Cluster, n: usize, name: &str) {
    cluster.kill(n, true);
    let (store, bucket) = (&cluster.stores[n], cluster.layout.bucket_of(name.as_bytes()));
    store.disk().erase(&Spans::from_iter(Logs::stored_ranges(bucket))).await.unwrap();
    Logs::lose_promises(store).await.unwrap();
    cluster.start(n, true).await;
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_has_lost_a_head_does_not_vouch_for_an_empty_log() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [good, sick, behind] = cluster.replicas("a").try_into().unwrap();
    cluster.kill(behind, true);
    cluster.add(good, "a").await;
    cluster.kill(good, true);
    lose_bucket(&cluster, sick, "a").await;
    cluster.start(behind, false).await;
    assert_no_commit(&cluster, &[sick, behind]).await;
    cluster.start(good, false).await;
    assert_eq!(cluster.add(behind, "a").await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_replica_that_has_lost_a_promise_still_rejects_the_deposed_owner() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [deposed, owner, sick] = cluster.replicas("a").try_into().unwrap();
    for _ in 0..3 {
        cluster.restart(deposed, true).await;
        cluster.add(deposed, "a").await;
    }
    cluster.assert_converges("a", 3).await;
    cluster.cut(deposed);
    cluster.world.down.lock().insert(cluster.ids[deposed]);
    assert_eq!(cluster.add(owner, "a").await, 3);
    lose_bucket(&cluster, sick, "a").await;
    *cluster.world.cut.lock() = BTreeSet::from([cluster.ids[owner]]);
    cluster.world.down.lock().clear();
    let stale = read_at(&cluster.logs(deposed).unwrap(), "a", &CallOptions::default()).await;
    assert!(stale.is_err(), "{stale:?}");
    cluster.heal();
    assert_eq!(cluster.add(sick, "a").await, 4);
}

#[tokio::test(start_paused = true)]
async fn a_replica_with_lost_rows_votes_but_does_not_own_until_it_is_reset() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [sick, good, down] = cluster.replicas("a").try_into().unwrap();
    cluster.add(sick, "a").await;
    cluster.assert_converges("a", 1).await;
    let (logs, bucket) = (cluster.logs(sick).unwrap(), cluster.layout.bucket_of(b"a"));
    let [rows, ..] = Logs::stored_ranges(bucket);
    cluster.stores[sick].disk().mark_lost(&Spans::from_iter([rows])).await.unwrap();
    cluster.kill(down, true);
    assert_eq!(logs.owner(b"a"), Owner::At(cluster.ids[good]));
    assert_eq!(cluster.add(good, "a").await, 1);

    cluster.start(down, false).await;
    logs.reset(&BTreeSet::from([bucket])).await.unwrap();
    assert_eq!((logs.buckets_in_doubt(), logs.is_damaged(bucket)), (1, false));
    let _catching_up = logs.catch_up();
    until("the doubt ends", async || logs.buckets_in_doubt() == 0).await;
    cluster.assert_converges("a", 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_broken_invariant_takes_the_bucket_out_of_service_on_that_node() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [broken, good, _] = cluster.replicas("a").try_into().unwrap();
    cluster.add(broken, "a").await;
    let logs = cluster.logs(broken).unwrap();
    let log = logs.driver.bucket_of(b"a").await.unwrap();
    log.lock().last += 1;
    let step = std::panic::AssertUnwindSafe(|| logs.driver.step(&log, core::Event::Tick));
    assert_eq!(std::panic::catch_unwind(step).is_err(), cfg!(debug_assertions));

    let refused = read_at(&logs, "a", &CallOptions::default()).await.unwrap_err();
    assert!(refused.to_string().contains("every entry is stored"), "{refused}");
    assert_eq!(cluster.add(good, "a").await, 1);
    logs.reset(&BTreeSet::from([log.id])).await.unwrap();
    assert_eq!(cluster.add(broken, "a").await, 2);
    cluster.assert_converges("a", 3).await;
}
