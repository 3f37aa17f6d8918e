//! Moving a bucket's log to a new replica.

use super::lag::fill;
use super::*;
use crate::layout::tests::third_joins;

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_new_replica_respects_the_rate_limit() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (two, copying) = third_joins(BUCKETS);
    let bucket = two.bucket_of(b"a");
    let owner = cluster.logs(cluster.index_of(two.replicas(bucket)[0])).unwrap();
    cluster.enter(two);
    for row in 0..20 {
        fill(&owner, "a", row).await;
    }

    // At this rate, a page of 1 MiB takes longer than the reply timeout.
    owner.limit_transfers(1 << 18);
    let (new, all, began) = (cluster.logs(2).unwrap(), committed(&owner, bucket), Instant::now());
    cluster.enter(copying);
    until("the transfer finishes", async || committed(&new, bucket) >= all).await;
    assert!(began.elapsed() > Duration::from_secs(70), "{:?}", began.elapsed());
}
