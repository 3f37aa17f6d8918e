use super::*;
use crate::layout::{Change, Saver};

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

/// The other replicas ignore its take-overs until writes resume.
#[tokio::test(start_paused = true)]
async fn a_node_that_missed_a_write_block_redirects_reads() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [first, second, _] = cluster.replicas("a")[..] else { panic!("three replicas") };
    cluster.add(first, "a").await;
    cluster.restart(first, true).await;
    let saver = Saver { id: 7, name: "a backup".to_owned(), absent: [cluster.ids[first]].into() };
    cluster.enter(cluster.layout.apply(&Change::Stop(saver)).unwrap());

    let [absent, next] = [first, second].map(|n| cluster.logs(n).unwrap());
    assert_eq!(absent.owners().owner(b"a"), Owner::At(cluster.ids[second]));
    let error = read_at(&absent, "a", &CallOptions::default()).await.unwrap_err();
    assert!(matches!(error, DbaError::NotOwner { .. }), "{error}");
    assert_eq!(next.owners().owner(b"a"), Owner::Here);
    assert_eq!(read_at(&next, "a", &CallOptions::default()).await.unwrap(), 1);
}
