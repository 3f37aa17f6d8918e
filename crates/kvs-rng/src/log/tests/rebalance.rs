//! Buckets that move to a node.

use super::lag::fill;
use super::*;
use crate::layout::tests::third_joins;

#[tokio::test(start_paused = true)]
async fn a_new_replica_gets_no_more_in_a_second_than_was_said() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (two, copying) = third_joins(BUCKETS);
    let enter = |layout: Layout| {
        *cluster.world.layout.lock().unwrap() = Some(Arc::new(layout));
        cluster.world.nodes.lock().unwrap().values().for_each(Logs::layout_changed);
    };
    let bucket = two.bucket_of(b"a");
    let owner = cluster.logs(cluster.place(two.replicas(bucket)[0])).unwrap();
    enter(two);
    for row in 0..20 {
        fill(&owner, "a", row).await;
    }

    // A page of 1 MiB takes longer than a node has to answer.
    owner.limit_transfers(1 << 18);
    let committed = |logs: &Logs| {
        let log = logs.driver.buckets.get(bucket);
        log.map_or(0, |log| log.lock().core.log().commit)
    };
    let (new, all, began) = (cluster.logs(2).unwrap(), committed(&owner), Instant::now());
    enter(copying);
    while committed(&new) < all {
        assert!(began.elapsed() < PATIENCE, "it has not arrived");
        sleep(Duration::from_millis(100)).await;
    }
    assert!(began.elapsed() > Duration::from_secs(70), "{:?}", began.elapsed());
}
