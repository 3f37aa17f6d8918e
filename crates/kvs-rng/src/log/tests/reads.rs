//! Which replicas confirm a read.

use futures_util::FutureExt;

use super::*;

/// Creates a ring on which all nodes replicate the counter `a`. Returns it with the counter's owner, once it is idle.
pub(super) async fn idle_cluster(nodes: u8, quorum: &str) -> (Arc<Cluster>, Logs) {
    let cluster = Cluster::new(nodes, quorum).await;
    let owner = cluster.logs(cluster.replicas("a")[0]).unwrap();
    add_at(&owner, "a", &CallOptions::default()).await.unwrap();
    sleep(Duration::from_secs(60)).await;
    (cluster, owner)
}

/// Reads the counter, and returns how many requests and how much simulated time that took.
async fn read(cluster: &Cluster, owner: &Logs) -> (u64, Duration) {
    let (calls, began) = (cluster.calls(), Instant::now());
    assert_eq!(read_at(owner, "a", &CallOptions::default()).await.unwrap(), 1);
    (cluster.calls() - calls, began.elapsed())
}

#[tokio::test(start_paused = true)]
async fn a_read_asks_only_a_majority() {
    for (nodes, quorum, others) in [(3, "3,2,2", 1), (5, "5,3,3", 2)] {
        let (cluster, owner) = idle_cluster(nodes, quorum).await;
        let calls = cluster.calls();
        for _ in 0..20 {
            assert_eq!(read(&cluster, &owner).await.0, others);
        }
        sleep(Duration::from_secs(60)).await;
        assert_eq!(cluster.calls() - calls, 20 * others, "no replica is asked afterwards");
    }
}

#[tokio::test(start_paused = true)]
async fn a_query_without_the_lock_needs_a_majority_but_no_lock() {
    let (cluster, owner) = idle_cluster(3, "3,2,2").await;
    let (name, options) = (Arc::from(*b"a"), CallOptions::default());
    let begin = |logs: &Logs| {
        let store: Arc<dyn EntityStore> = logs.entities();
        let turn = store.snapshots().begin_query(&name, &options)?;
        Some(store.submit(turn, Batch::new(), Vec::new()))
    };
    let replicas = cluster.replicas("a");
    assert!(begin(&cluster.logs(replicas[1]).unwrap()).is_none());
    let _locked = owner.entities().begin(name.clone(), &options).await.unwrap();
    begin(&owner).unwrap().await.unwrap();
    cluster.cut(replicas[0]);
    assert!(begin(&owner).unwrap().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_command_stops_waiting_for_a_lock_once_the_bucket_is_lost() {
    let (cluster, owner) = idle_cluster(3, "3,2,2").await;
    let options = CallOptions::default().deadline(Duration::from_secs(3_600));
    let store: Arc<dyn EntityStore> = owner.entities();
    let _locked = store.begin(Arc::from(*b"a"), &options).await.unwrap();
    let fail_over = async {
        cluster.cut(cluster.replicas("a")[0]);
        // Without a majority for this query, the owner steps down.
        let turn = store.snapshots().begin_query(&Arc::from(*b"a"), &options).unwrap();
        store.submit(turn, Batch::new(), Vec::new()).await.unwrap_err();
    };
    let transactions = store.transactions();
    let transaction = transactions.begin_all([Arc::from(*b"a")].into(), &options);
    let (added, begun, ()) = tokio::join!(add_at(&owner, "a", &options), transaction, fail_over);
    for waited in [added.map(drop), begun.map(drop)] {
        assert!(
            matches!(waited, Err(DbaError::Ring { outcome: Outcome::NotApplied, .. })),
            "{waited:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_slow_or_dead_replica_delays_one_read_briefly() {
    let faults: [fn(&Cluster, usize); 3] = [
        Cluster::cut,
        |cluster, n| assert!(cluster.world.slow.lock().insert(cluster.ids[n])),
        |cluster, n| cluster.kill(n, false),
    ];
    for (fault, replica) in faults.into_iter().flat_map(|fault| [(fault, 1), (fault, 2)]) {
        let (cluster, owner) = idle_cluster(3, "3,2,2").await;
        fault(&cluster, cluster.replicas("a")[replica]);
        let mut reads = Vec::new();
        for _ in 0..20 {
            reads.push(read(&cluster, &owner).await);
        }
        assert!(reads.iter().all(|(_, time)| *time < Duration::from_millis(10)), "{reads:?}");
        let asked_both = reads.iter().filter(|(calls, _)| *calls > 1);
        assert_eq!(asked_both.count(), 1, "{reads:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn distant_replicas_do_not_count_as_late() {
    let (cluster, owner) = idle_cluster(3, "3,2,2").await;
    cluster.world.slow.lock().extend(&cluster.ids);
    // The first reads measure the round trips.
    for _ in 0..4 {
        read(&cluster, &owner).await;
    }
    for _ in 0..20 {
        assert_eq!(read(&cluster, &owner).await.0, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_read_does_not_depose_the_owner_of_a_frozen_replica() {
    for replica in [1, 2] {
        let (cluster, owner) = idle_cluster(3, "3,2,2").await;
        let log = owner.driver.buckets.get(cluster.layout.bucket_of(b"a")).unwrap();
        let epoch = log.now().serving().unwrap();
        cluster.cut(cluster.replicas("a")[replica]);
        assert!(read_at(&owner, "a", &CallOptions::default()).now_or_never().is_none());
        assert!(!log.lock().waiting.is_empty());
        sleep(Duration::from_secs(10)).await;
        assert!(log.lock().waiting.is_empty());
        assert_eq!(log.now().serving(), Some(epoch));
    }
}
