use super::*;

/// A node with a stale directory or lost writes keeps running, so only its errors tell the others.
#[tokio::test(start_paused = true)]
async fn a_node_with_a_stale_directory_loses_its_buckets() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let first = cluster.replicas("a")[0];
    assert_eq!(cluster.add(first, "a").await, 0);
    let logs = cluster.logs(first).unwrap();
    assert!(logs.owners().owner(b"a") == Owner::Here && logs.take_part());

    cluster.world.unsound.lock().insert(cluster.ids[first]);
    assert!(!logs.take_part());
    let began = Instant::now();
    for n in 1..=30 {
        assert_eq!(cluster.add(usize::try_from(n % 3).unwrap(), "a").await, n);
        sleep(Duration::from_millis(100)).await;
    }
    assert!(began.elapsed() < Duration::from_secs(10), "{:?}", began.elapsed());

    // After a restart, the node participates again and catches up.
    cluster.world.unsound.lock().clear();
    cluster.restart(first, true).await;
    assert_eq!(cluster.add(first, "a").await, 31);
    cluster.assert_converges("a", 32).await;
}
