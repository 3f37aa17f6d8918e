//! Garbage collection on a cluster.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Expiry, ExpiryCondition};
use kvs_core::{CallOptions, Scan};
use tokio::time::sleep;

use crate::sessions::cluster::Cluster;

#[tokio::test(start_paused = true)]
async fn the_rows_of_an_expired_hash_are_garbage_collected() {
    let cluster = Cluster::new(3).await;
    let hash = cluster.entities(0).hash::<u64>("h");
    for some in 0..2 {
        hash.put_all((0..4_000).map(|n| (format!("{some}/{n}"), n))).await.unwrap();
    }
    assert!(hash.expire(Expiry::AtMs(1), ExpiryCondition::Always).await.unwrap());
    let owner = cluster.logs(cluster.replicas("h")[0]).entities();
    let left = async || owner.rows().scan(b"h", &Scan::all().limit(10_000)).await.unwrap().len();
    assert!(left().await > 7_000, "the command deletes only a few rows");
    sleep(Duration::from_secs(600)).await;
    assert_eq!(left().await, 0);
}

const HOUR: Expiry = Expiry::After(Duration::from_secs(3_600));

/// Counts the rows of `name` at a node, without its header and its command results.
async fn data_rows(cluster: &Cluster, node: usize, name: &str) -> usize {
    let (rows, scan) = (cluster.logs(node).entities().rows(), Scan::all().limit(10_000));
    let page = rows.scan(name.as_bytes(), &scan).await.unwrap();
    page.rows().filter(|row| row.clustering.first() > Some(&0)).count()
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_collects_a_deleted_entity_and_spares_its_successor() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas("k");
    let (kvs, options) = (cluster.entities(replicas[1]), CallOptions::default());
    let set = kvs.sorted::<u64>("k");
    set.insert_all(&(0..3_000).collect::<Vec<_>>()).await.unwrap();
    assert!(kvs.remove("k", &options).await.unwrap());
    assert!(set.insert(&2_999).await.unwrap());
    assert!(data_rows(&cluster, replicas[0], "k").await > 2_800);

    cluster.cut(replicas[0]);
    while set.len().await.is_err() {}
    sleep(Duration::from_secs(600)).await;
    for node in &replicas[1..] {
        assert_eq!(data_rows(&cluster, *node, "k").await, 1);
    }
    assert_eq!(set.flatten().try_collect::<Vec<_>>().await.unwrap(), [2_999]);
    assert!(set.expire(HOUR, ExpiryCondition::Always).await.unwrap());
    assert!(set.lifetime().await.unwrap().unwrap().left.is_some());
}
