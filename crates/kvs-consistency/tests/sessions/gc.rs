//! Garbage collection on a cluster.

use std::time::Duration;

use kvs_consistency::{Expiry, ExpiryCondition};
use kvs_core::Scan;
use tokio::time::sleep;

use crate::cluster::Cluster;

#[tokio::test(start_paused = true)]
async fn the_rows_of_an_expired_hash_are_garbage_collected() {
    let cluster = Cluster::new(3).await;
    let hash = cluster.entities(0).hash::<u64>("h");
    for some in 0..2 {
        hash.put_all((0..4_000).map(|n| (format!("{some}/{n}"), n))).await.unwrap();
    }
    // One command deletes at most 5,000 rows.
    assert!(hash.expire(Expiry::AtMs(1), ExpiryCondition::Always).await.unwrap());
    let owner = cluster.logs(cluster.replicas("h")[0]).entities();
    let left = async || owner.rows().scan(b"h", &Scan::all().limit(10_000)).await.unwrap().len();
    assert_eq!(left().await, 3_000);
    sleep(Duration::from_secs(600)).await;
    assert_eq!(left().await, 0);
}
