//! The cache of headers and other rows.

use std::sync::atomic::{AtomicU64, Ordering};

use kvs_core::entity::RowKey;
use kvs_core::entity::header::CLUSTERING;

use super::*;

/// Sets the header of "a" to a number, or deletes it.
async fn set(entities: &dyn EntityStore, number: Option<u64>) {
    let batch = match number {
        Some(number) => Batch::new().put(CLUSTERING, number.to_be_bytes()),
        None => Batch::new().delete(CLUSTERING),
    };
    write_batch(entities, b"a", batch, &CallOptions::default()).await.unwrap();
}

async fn get(entities: &dyn EntityStore) -> Option<u64> {
    if let Some(header) = entities.try_header(b"a", &CallOptions::default()) {
        return header.map(|header| number(Some(header)));
    }
    loop {
        // The header is unavailable while unapplied entries are being trimmed.
        match entities.snapshots().header(b"a", &CallOptions::default()).await.unwrap() {
            Some(header) => return header.map(|header| number(Some(header))),
            None => tokio::task::yield_now().await,
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_header_reflects_the_last_command() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let entities = cluster.logs(0).unwrap().entities();
    set(&*entities, Some(1)).await;
    for expected in [Some(1), Some(2), None, Some(3)] {
        set(&*entities, expected).await;
        assert_eq!((get(&*entities).await, get(&*entities).await), (expected, expected));
        // Let the checkpoint run.
        sleep(Duration::from_secs(2)).await;
        assert_eq!((get(&*entities).await, get(&*entities).await), (expected, expected));
    }
    cluster.restart(0, false).await;
    let entities = cluster.logs(0).unwrap().entities();
    set(&*entities, Some(4)).await;
    assert_eq!(get(&*entities).await, Some(4));
}

#[tokio::test(start_paused = true)]
async fn an_oversized_header_evicts_the_cached_one() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (entities, options) = (cluster.logs(0).unwrap().entities(), CallOptions::default());
    for length in [1, 2, 5_000, 3, 20_000, 4] {
        let batch = Batch::new().put(CLUSTERING, vec![0; length]);
        write_batch(&*entities, b"a", batch, &options).await.unwrap();
        let found = entities.rows().get(&Key::new("a", CLUSTERING)).await.unwrap();
        assert_eq!(found.unwrap().len(), length);
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_single_voter_serves_headers_locally() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let owner = cluster.logs(cluster.replicas("a")[0]).unwrap().entities();
    set(&*owner, Some(1)).await;
    assert_eq!(owner.snapshots().header(b"a", &CallOptions::default()).await.unwrap(), None);
    // The checkpoint applies the header and caches it.
    sleep(Duration::from_secs(2)).await;
    assert_eq!(owner.try_header(b"a", &CallOptions::default()), None);
}

/// A read sees at least the last acknowledged write.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_header_is_never_stale() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let entities = cluster.logs(0).unwrap().entities();
    set(&*entities, Some(0)).await;
    let acknowledged = Arc::new(AtomicU64::new(0));
    let (store, last) = (entities.clone(), acknowledged.clone());
    let writer = kvs_core::env::spawn(async move {
        for n in 1..=5_000 {
            set(&*store, Some(n)).await;
            last.store(n, Ordering::SeqCst);
        }
    });
    while !writer.is_finished() {
        let before = acknowledged.load(Ordering::SeqCst);
        let read = get(&*entities).await.unwrap();
        assert!(read >= before, "{read} after {before}");
    }
    writer.await.unwrap();
    assert_eq!(get(&*entities).await, Some(5_000));
}

/// Returns the counter "a" if node `n` owns it and has cached it.
fn cached(cluster: &Cluster, n: usize) -> Option<u64> {
    let driver = cluster.logs(n).unwrap().driver;
    let (_, epoch) = driver.owned(b"a")?;
    driver.buckets.cache.get_row(RowKey::new(epoch.counter, b"a", &[0x10])).map(number)
}

#[tokio::test(start_paused = true)]
async fn a_cached_row_follows_writes_and_flushes() {
    for (nodes, quorum) in [(1, "1,1,1"), (3, "3,2,2")] {
        let cluster = Cluster::new(nodes, quorum).await;
        let owner = cluster.replicas("a")[0];
        for before in [0, 1, 2, 0, 1] {
            assert_eq!(cluster.add(owner, "a").await, before);
            until("the write is cached", async || cached(&cluster, owner) == Some(before + 1))
                .await;
            if before == 2 {
                let entities = cluster.logs(owner).unwrap().entities();
                entities.cluster().flush(b"a", &CallOptions::default()).await.unwrap();
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_owner_that_returns_ignores_the_rows_that_it_had_cached() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let [first, second, _] = cluster.replicas("a")[..] else { panic!() };
    cluster.add(first, "a").await;
    until("the write is cached", async || cached(&cluster, first) == Some(1)).await;

    cluster.cut(first);
    cluster.world.down.lock().insert(cluster.ids[first]);
    assert_eq!(cluster.add(second, "a").await, 1);
    cluster.heal();
    assert_eq!(cluster.add(second, "a").await, 2);
    cluster.assert_converges("a", 3).await;

    cluster.kill(second, true);
    assert_eq!(cluster.add(first, "a").await, 3);
    until("the write is cached", async || cached(&cluster, first) == Some(4)).await;
}

#[tokio::test(start_paused = true)]
async fn an_expired_header_is_found_at_an_earlier_time() {
    let cluster = Cluster::new(1, "1,1,1").await;
    let (key, now_ms) = (Key::new("a", CLUSTERING), cluster.env.clock.now_ms());
    let (header, logs) = (header::ending(&[1], now_ms + 5_000), cluster.logs(0).unwrap());
    let batch = Batch::new().put(CLUSTERING, header.clone());
    write_batch(&*logs.entities(), b"a", batch, &CallOptions::default()).await.unwrap();
    sleep(Duration::from_secs(6)).await;
    logs.driver.buckets.cache.forget_all();
    assert_eq!(logs.entities().rows().get(&key).await.unwrap(), None);
    assert_eq!(
        logs.entities().transactions().rows_at(now_ms).get(&key).await.unwrap(),
        Some(header)
    );
}
