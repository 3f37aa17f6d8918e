//! The entries for replicas that a commit doesn't need.

use super::reads::idle_cluster;
use super::*;

/// Increments a counter, and returns how much simulated time that took.
async fn add(owner: &Logs, name: &str) -> Duration {
    let began = Instant::now();
    add_at(owner, name, &CallOptions::default()).await.unwrap();
    began.elapsed()
}

#[tokio::test(start_paused = true)]
async fn the_slower_replicas_get_fewer_requests_and_delay_no_write() {
    for (nodes, quorum, needed) in [(3, "3,2,2", 1), (5, "5,3,3", 2)] {
        let layout = ring_of(nodes, 128, quorum.parse().unwrap());
        let cluster = Cluster::on(layout, nodes, 1, Duration::ZERO).await;
        let (owner, mut names) = (cluster.logs(0).unwrap(), names(&cluster, 128));
        names.retain(|name| cluster.replicas(name)[0] == 0);
        for name in &names {
            add(&owner, name).await;
        }
        sleep(Duration::from_secs(60)).await;
        let (usual, calls) = (add(&owner, &names[0]).await, cluster.calls());
        for name in &names[1..=20] {
            assert_eq!(add(&owner, name).await, usual);
        }
        let calls = cluster.calls() - calls;
        assert!(calls < 30 * needed, "{calls} requests for 20 writes");
        cluster.assert_converges(&names[20], 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_or_dead_replica_delays_at_most_one_write_briefly() {
    let faults: [fn(&Cluster, usize); 2] = [Cluster::cut, |cluster, n| cluster.kill(n, false)];
    let faults = faults.into_iter().flat_map(|fault| [(fault, 1), (fault, 2)]);
    for ((fault, replica), earlier) in faults.flat_map(|fault| [(fault, 0), (fault, 1), (fault, 3)])
    {
        let (cluster, owner) = idle_cluster(3, "3,2,2").await;
        let usual = add(&owner, "a").await;
        for _ in 0..earlier {
            add(&owner, "a").await;
        }
        fault(&cluster, cluster.replicas("a")[replica]);
        // The write may wait for the deferral of the previous entry, and then for its own.
        assert!(add(&owner, "a").await <= 2 * (Duration::from_millis(5) + usual));
        for _ in 0..20 {
            assert_eq!(add(&owner, "a").await, usual);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_does_not_wait_behind_deferred_entries() {
    let (cluster, owner) = idle_cluster(3, "3,2,2").await;
    let (usual, bucket) = (add(&owner, "a").await, cluster.layout.bucket_of(b"a"));
    for replica in [1, 2] {
        sleep(Duration::from_secs(60)).await;
        add(&owner, "a").await;
        add(&owner, "a").await;
        // The other replica now counts as the fastest, even if its entries are deferred.
        let (slow, began) = (cluster.ids[cluster.replicas("a")[replica]], Instant::now());
        owner.driver.outbox.note_unanswered(bucket, slow, began - 3 * usual);
        read_at(&owner, "a", &CallOptions::default()).await.unwrap();
        assert_eq!(began.elapsed(), usual);
    }
}
