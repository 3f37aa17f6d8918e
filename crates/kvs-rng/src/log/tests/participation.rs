use super::*;

/// A node whose folder was put back from a copy, or that is found to have lost writes, goes on running: nothing
/// but its refusals tell the others.
#[tokio::test(start_paused = true)]
async fn who_takes_no_part_leaves_its_buckets_to_others() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let first = cluster.replicas("a")[0];
    assert_eq!(cluster.add(first, "a").await, 0);
    let logs = cluster.logs(first).unwrap();
    assert!(logs.owners().owner(b"a") == Owner::Here && logs.take_part());

    cluster.world.unsound.lock().unwrap().insert(cluster.ids[first]);
    assert!(!logs.take_part());
    let began = Instant::now();
    for n in 1..=30 {
        assert_eq!(cluster.add(usize::try_from(n % 3).unwrap(), "a").await, n);
        sleep(Duration::from_millis(100)).await;
    }
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());

    // Started again it is what it was, and catches up.
    cluster.world.unsound.lock().unwrap().clear();
    cluster.kill(first, true);
    cluster.start(first, false).await;
    assert_eq!(cluster.add(first, "a").await, 31);
    cluster.settled("a", 32).await;
}
