//! Streaming incoming buckets.

use std::sync::atomic::Ordering;

use super::*;
use crate::hash::Bucket;
use crate::layout::Stage;
use crate::layout::tests::third_joins;
use crate::replica::Write;
use crate::tests::disk::{Disk, Writes};

#[tokio::test(start_paused = true)]
async fn a_joint_bucket_waits_for_none_that_is_copied() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (_, copying) = third_joins(cluster.layout.hashing().buckets());
    let steps = vec![(Bucket(0), Stage::Joint)];
    let layout = copying.apply(&Change::MoveOn { of: copying.version(), steps }).unwrap();
    cluster.set_layout(0..3, &layout);
    for n in 0..200 {
        let partition = format!("key {n}");
        let bucket = layout.bucket_of(partition.as_bytes());
        let write = vec![Write::put("", "value")];
        let [one, other] = [0, 1].map(|n| cluster.coordinator(n).replica());
        let items = one.mint(bucket, partition.as_bytes(), write).await.unwrap();
        other.store(bucket, items).await.unwrap();
    }
    let joiner = cluster.coordinator(2);
    // Make copying take forever.
    joiner.limit_transfers(1);
    let _receiving = joiner.receiving();
    until("a bucket is received", async || !joiner.received(&layout).is_empty()).await;
    assert_eq!(joiner.received(&layout), [Bucket(0)]);
}

#[tokio::test]
async fn a_copied_bucket_is_loaded_at_once() {
    let disk = Disk::default();
    *disk.gauge.behind_load.lock().unwrap() = Some(Writes::Work);
    let stores = vec![Store::memory(), Store::memory(), disk.store()];
    let cluster = Cluster::on(stores, "3,2,2", GATHER_TIMEOUT).await;
    let (_, layout) = third_joins(cluster.layout.hashing().buckets());
    cluster.set_layout(0..3, &layout);
    let bucket = layout.bucket_of(b"p");
    let [one, other, joiner] = [0, 1, 2].map(|n| cluster.coordinator(n));
    let writes = (0..200_u8).map(|n| Write::put([n], vec![n; 10_000])).collect();
    let items = one.replica().mint(bucket, b"p", writes).await.unwrap();
    other.replica().store(bucket, items).await.unwrap();
    joiner.replica().set_joining([bucket].into());
    let _receiving = joiner.receiving();
    until("the bucket is received", async || joiner.received(&layout).contains(&bucket)).await;
    assert_eq!(disk.gauge.loads.load(Ordering::SeqCst), 1);
    let digests = one.replica().digests(bucket).await.unwrap();
    assert_eq!(joiner.replica().digests(bucket).await.unwrap(), digests);
}
