//! Listing entity names through any node.

use std::collections::BTreeSet;

use kvs_core::entity::Place;

use super::*;

/// Lists all names that start with `prefix` through node `n`, asking each bucket's owner.
async fn listed(cluster: &Cluster, n: usize, prefix: &str) -> Vec<String> {
    let (mut cursor, mut found) = (Place::default(), Vec::new());
    let until = Instant::now() + PATIENCE;
    loop {
        let asked = cluster.logs(n).unwrap();
        let Some((part, via)) = asked.entities().cluster().part(cursor.part).await.unwrap() else {
            return found;
        };
        if part != cursor.part {
            cursor = Place::part(part);
        }
        assert_eq!(cluster.layout.bucket_of(&via), Bucket(part));
        let owner = match asked.owners().owner(&via) {
            Owner::Here => Some(asked),
            Owner::At(owner) => cluster.logs(cluster.index_of(owner)),
            Owner::Nobody { .. } => None,
        };
        let options = CallOptions::default();
        let page = match owner {
            Some(owner) => {
                owner.entities().catalog().names(prefix.as_bytes(), &cursor, 3, &options).await
            }
            None => Err(DbaError::Deadline { operation: "names" }),
        };
        match page {
            Ok(page) => {
                assert_eq!(page.part, part);
                found.extend(
                    page.names.iter().map(|it| String::from_utf8(it.name.clone()).unwrap()),
                );
                cursor = page.next.unwrap_or(Place::part(part + 1));
            }
            Err(error) => {
                assert!(error.is_retryable() && Instant::now() < until, "{error}");
                sleep(Duration::from_millis(50)).await;
            }
        }
    }
}

/// Creates an entity with a header and other rows.
async fn make(cluster: &Cluster, name: &str) {
    let header = header::encode("feed", &1_u64).unwrap();
    let batch = Batch::new().put(header::CLUSTERING, header).put([0x10], [1]).put([0x11], [1]);
    let until = Instant::now() + PATIENCE;
    loop {
        for n in cluster.replicas(name) {
            let Some(logs) = cluster.logs(n) else { continue };
            let (entities, options) = (logs.entities(), CallOptions::default());
            if write_batch(&*entities, name.as_bytes(), batch.clone(), &options).await.is_ok() {
                return;
            }
        }
        assert!(Instant::now() < until, "{name} can't be made");
        sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn every_node_lists_all_names_without_opening_empty_buckets() {
    let cluster = Cluster::new(5, "3,2,2").await;
    assert!(listed(&cluster, 0, "").await.is_empty());
    assert!((0..5).all(|n| cluster.logs(n).unwrap().buckets_open() == 0));

    let mut names: BTreeSet<String> = (0..7).map(|n| format!("a/{n}")).collect();
    for name in &names {
        make(&cluster, name).await;
    }
    make(&cluster, "b").await;
    for n in 0..5 {
        let found = listed(&cluster, n, "a/").await;
        assert_eq!((found.len(), BTreeSet::from_iter(found)), (7, names.clone()));
    }
    names.insert("b".to_owned());
    assert_eq!(BTreeSet::from_iter(listed(&cluster, 1, "").await), names);

    // The same holds with one node down, which owned some of the buckets.
    let owner = cluster.replicas("b")[0];
    cluster.kill(owner, true);
    names.insert("c".to_owned());
    make(&cluster, "c").await;
    for n in (0..5).filter(|n| *n != owner) {
        assert_eq!(BTreeSet::from_iter(listed(&cluster, n, "").await), names, "by node {n}");
    }
}
