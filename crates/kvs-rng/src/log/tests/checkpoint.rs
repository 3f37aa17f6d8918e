use kvs_core::format::envelope::Envelope;

use super::*;

/// Returns a counter's value in the stored rows of node 0.
pub(super) async fn stored(cluster: &Cluster, name: &str) -> u64 {
    let key =
        disk::rows::key(cluster.layout.bucket_of(name.as_bytes()), 0, name.as_bytes(), &[0x10]);
    let row = cluster.stores[0].raw().get(key).await.unwrap();
    number(row.map(|row| Envelope::decode(&row).unwrap().payload.to_vec()))
}

#[tokio::test(start_paused = true)]
async fn an_idle_bucket_applies_its_commits() {
    let cluster = Cluster::new(3, "3,2,2").await;
    for before in 0..5 {
        assert_eq!(cluster.add(0, "a").await, before);
        assert_eq!(stored(&cluster, "a").await, 0);
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(stored(&cluster, "a").await, 5);
}

#[tokio::test(start_paused = true)]
async fn large_writes_are_applied_immediately() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let entities = cluster.logs(0).unwrap().entities();
    let batch = Batch::new().put([0x10], 1_u64.to_be_bytes()).put([0x11], vec![0; 20 << 10]);
    write_batch(&*entities, b"a", batch, &CallOptions::default()).await.unwrap();
    sleep(Duration::from_millis(1)).await;
    assert_eq!(stored(&cluster, "a").await, 1);
}

/// A process may outlive its node.
#[tokio::test(start_paused = true)]
async fn closing_the_logs_frees_their_memory() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.add(0, "a").await;
    let bucket =
        cluster.logs(0).unwrap().driver.buckets.get(cluster.layout.bucket_of(b"a")).unwrap();
    assert!(bucket.lock().wants_checkpoint());
    cluster.kill(0, false);
    sleep(Duration::from_secs(60)).await;
    assert_eq!(Arc::strong_count(&bucket), 1, "only this test has it");
}
