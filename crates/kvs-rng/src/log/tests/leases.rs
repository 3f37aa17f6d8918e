use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

const LEASE: Duration = Duration::from_secs(2);

fn soon() -> CallOptions {
    CallOptions::default().deadline(Duration::from_millis(100))
}

#[tokio::test(start_paused = true)]
async fn leased_reads_and_idle_owners_send_nothing() {
    let cluster = Cluster::with(3, "3,2,2", 1, LEASE).await;
    let owner = cluster.logs(cluster.replicas("a")[0]).unwrap();
    cluster.add(cluster.replicas("a")[0], "a").await;
    assert_eq!(read_at(&owner, "a", &soon()).await.unwrap(), 1);
    sleep(Duration::from_millis(500)).await;
    let calls = cluster.calls();
    for _ in 0..1_000 {
        assert_eq!(read_at(&owner, "a", &soon()).await.unwrap(), 1);
    }
    assert_eq!(cluster.calls(), calls);

    // The lease is renewed only while there are reads.
    for _ in 0..600 {
        sleep(Duration::from_millis(100)).await;
        read_at(&owner, "a", &soon()).await.unwrap();
    }
    assert!(cluster.calls() - calls < 300, "{} calls in a minute", cluster.calls() - calls);
    sleep(Duration::from_secs(30)).await;
    let calls = cluster.calls();
    sleep(Duration::from_secs(600)).await;
    assert_eq!(cluster.calls(), calls);
}

/// Partitions a node, and makes gossip report it as down.
fn cut_off(cluster: &Cluster, n: usize) {
    cluster.cut(n);
    cluster.world.down.lock().insert(cluster.ids[n]);
}

/// Reads from a partitioned owner until it stops serving, while the other replicas choose a new one. Returns the number
/// of served reads, and the duration of the failover.
async fn read_from_partitioned_owner(
    cluster: &Arc<Cluster>,
    name: &'static str,
) -> (u64, Duration) {
    let replicas = cluster.replicas(name);
    let owner = cluster.logs(replicas[0]).unwrap();
    let before = read_at(&owner, name, &soon()).await.unwrap();
    // The second read uses the lease that the first one requested.
    sleep(Duration::from_millis(20)).await;
    read_at(&owner, name, &soon()).await.unwrap();
    cut_off(cluster, replicas[0]);
    let began = Instant::now();
    let done = Arc::new(AtomicU64::new(before));
    let writer = {
        let (cluster, done) = (cluster.clone(), done.clone());
        let other = replicas[1];
        kvs_core::env::spawn(async move {
            let now = cluster.add(other, name).await + 1;
            done.store(now, Ordering::SeqCst);
            began.elapsed()
        })
    };
    let mut answered = 0;
    loop {
        let least = done.load(Ordering::SeqCst);
        match read_at(&owner, name, &soon()).await {
            Ok(seen) => {
                assert!(least <= seen, "{seen} at an owner that was deposed, {least} before");
                answered += 1;
            }
            Err(_) if writer.is_finished() => break,
            Err(_) => {}
        }
        sleep(Duration::from_millis(10)).await;
    }
    (answered, writer.await.unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_partitioned_owner_serves_reads_until_its_lease_expires() {
    let cluster = Cluster::with(3, "3,2,2", 1, LEASE).await;
    cluster.add(cluster.replicas("a")[0], "a").await;
    let (answered, took) = read_from_partitioned_owner(&cluster, "a").await;
    assert!(answered > 50, "{answered}");
    assert!(took > LEASE * 8 / 10 && took < LEASE * 4, "{took:?}");
}

#[tokio::test(start_paused = true)]
async fn a_partitioned_owner_without_a_lease_serves_no_reads() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(cluster.replicas("a")[0], "a").await;
    let (answered, took) = read_from_partitioned_owner(&cluster, "a").await;
    assert_eq!(answered, 0);
    assert!(took < LEASE * 2, "{took:?}");
}

/// A restarted node honours its earlier leases, whatever its new setting.
#[tokio::test(start_paused = true)]
async fn a_lease_survives_a_restart_of_its_grantor() {
    for again in [LEASE, Duration::ZERO] {
        let cluster = Cluster::with(3, "3,2,2", 1, LEASE).await;
        let replicas = cluster.replicas("a");
        let owner = cluster.logs(replicas[0]).unwrap();
        cluster.add(replicas[0], "a").await;
        // Only one other replica has granted the lease.
        cluster.kill(replicas[2], false);
        read_at(&owner, "a", &soon()).await.unwrap();
        sleep(Duration::from_millis(20)).await;
        *cluster.read_lease.lock() = again;
        cluster.restart(replicas[1], false).await;
        cluster.start(replicas[2], false).await;
        cut_off(&cluster, replicas[0]);
        let began = Instant::now();
        assert_eq!(cluster.add(replicas[2], "a").await, 1);
        assert!(began.elapsed() > LEASE * 8 / 10, "after {:?}", began.elapsed());
    }
}

/// The owner relies on each replica only for the duration that it granted, which may be zero.
#[tokio::test(start_paused = true)]
async fn nodes_may_have_different_lease_settings() {
    for (granted, expected) in [(Duration::ZERO, 0..1), (LEASE / 4, 10..60)] {
        let cluster = Cluster::with(3, "3,2,2", 1, granted).await;
        let owner = cluster.replicas("a")[0];
        *cluster.read_lease.lock() = LEASE;
        cluster.restart(owner, false).await;
        sleep(LEASE).await;
        cluster.add(owner, "a").await;
        let (answered, _) = read_from_partitioned_owner(&cluster, "a").await;
        assert!(expected.contains(&answered), "{answered} with {granted:?}");
    }
}
