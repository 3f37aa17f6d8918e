//! Garbage collection on a cluster.

use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_consistency::{Condition, Expiry, ExpiryCondition};
use kvs_core::{CallOptions, DbaError, Scan};
use kvs_rng::layout::Level;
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

#[tokio::test(start_paused = true)]
async fn below_level_2_nothing_is_written_that_older_nodes_would_misread() {
    let cluster = Cluster::at_level(3, 1, Level::BASE).await;
    let (options, always) = (CallOptions::default(), ExpiryCondition::Always);
    let names_the_command = |error: DbaError| {
        assert!(error.to_string().contains("kvs ring upgrade"), "{error}");
    };
    for node in 0..3 {
        let kvs = cluster.entities(node);
        let feed = kvs.feed::<u64>("k");
        feed.add_all(&[7; 300]).await.unwrap();
        names_the_command(feed.expire(HOUR, always).await.unwrap_err());
        names_the_command(kvs.expire("k", HOUR, always, &options).await.unwrap_err());
        assert_eq!(kvs.lifetime("k", &options).await.unwrap().unwrap().left, None);
        let register = kvs.register::<u64>("k");
        let refused = register.overwrite(&7, Condition::Always, Expiry::Never).await;
        assert!(matches!(refused, Err(DbaError::WrongType { .. })), "{refused:?}");

        let step = kvs.transaction(["k"], &options).await.unwrap();
        assert!(step.remove("k", &options).await.unwrap());
        step.commit().await.unwrap();
        assert_eq!(data_rows(&cluster, cluster.replicas("k")[0], "k").await, 0);

        kvs.hash::<u64>("k").put("f", &7).await.unwrap();
        assert!(kvs.expire("k", HOUR, always, &options).await.unwrap());
        assert!(kvs.lifetime("k", &options).await.unwrap().unwrap().left.is_some());
        names_the_command(register.overwrite(&7, Condition::Always, HOUR).await.unwrap_err());
        assert!(kvs.remove("k", &options).await.unwrap());
    }
}
