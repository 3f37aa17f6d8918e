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

/// Makes a bucket joint that moves from its last replica to node 3. A pull from a quorum doesn't reach that replica.
/// Returns the layout, a partition in the bucket, and the outgoing replica.
fn replace_last_replica(cluster: &Cluster) -> (Layout, String, usize) {
    let three = ring_of(3, 64, "3,2,2".parse().unwrap());
    let copying = three.apply_in_stages(&Change::Join(member(3))).unwrap();
    let found = (0..1_000).find_map(|n| {
        let partition = format!("key {n}");
        let bucket = three.bucket_of(partition.as_bytes());
        let last = three.replicas(bucket)[2];
        (!copying.table().replicas(bucket).contains(&last)).then_some((partition, bucket, last))
    });
    let (partition, bucket, outgoing) = found.unwrap();
    let steps = vec![(bucket, Stage::Joint)];
    let layout = copying.apply(&Change::MoveOn { of: copying.version(), steps }).unwrap();
    cluster.set_layout(0..4, &layout);
    (layout, partition, cluster.ids.iter().position(|id| *id == outgoing).unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_only_the_outgoing_replica_has_in_full_survives() {
    let cluster = Cluster::new(4, "3,2,2").await;
    let (layout, partition, outgoing) = replace_last_replica(&cluster);
    let bucket = layout.bucket_of(partition.as_bytes());
    let [old, staying, joiner] = [outgoing, (outgoing + 1) % 3, 3].map(|n| cluster.coordinator(n));
    let batch = vec![Write::put("a", "1"), Write::put("b", "1")];
    let mut items = old.replica().mint(bucket, partition.as_bytes(), batch).await.unwrap();
    // Read repair has copied one row.
    items.truncate(1);
    staying.replica().store(bucket, items).await.unwrap();

    cluster.link(3, outgoing, Link::Cut);
    let _receiving = joiner.receiving();
    let pull = (cluster.ids[3], cluster.ids[outgoing], message::DIGESTS);
    until("a pull fails", async || cluster.world.calls.lock().contains(&pull)).await;
    cluster.heal();
    until("the bucket is received", async || joiner.received(&layout).contains(&bucket)).await;
    let digests = old.replica().digests(bucket).await.unwrap();
    assert_eq!(joiner.replica().digests(bucket).await.unwrap(), digests);
}

#[tokio::test(start_paused = true)]
async fn a_failing_outgoing_replica_does_not_block_a_rebalance() {
    let cluster = Cluster::new(4, "3,2,2").await;
    let (layout, partition, outgoing) = replace_last_replica(&cluster);
    let (bucket, joiner) = (layout.bucket_of(partition.as_bytes()), cluster.coordinator(3));
    cluster.link(3, outgoing, Link::Cut);
    let _receiving = joiner.receiving();
    until("the bucket is received", async || joiner.received(&layout).contains(&bucket)).await;
}
