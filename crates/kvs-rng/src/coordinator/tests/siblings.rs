//! Concurrent writes.

use super::*;

/// Makes two puts with empty tokens through two nodes.
async fn concurrent(cluster: &Cluster, key: &str) {
    let (key, options) = (Key::from(key), options());
    let nothing = cluster.rings[0].get_siblings(&key, &options).await.unwrap().token;
    for n in 0..3 {
        cluster.isolate(n, Link::Slow(Duration::from_millis(10)));
    }
    let put = |n: usize, value: &str| {
        cluster.rings[n].put_with_token(&key, value.into(), &nothing, &options)
    };
    let (one, other) = tokio::join!(put(0, "one"), put(1, "other"));
    one.unwrap();
    other.unwrap();
    cluster.settled(&key).await;
    cluster.heal();
}

#[tokio::test(start_paused = true)]
async fn concurrent_puts_are_siblings_until_they_are_settled() {
    let cluster = Cluster::new(3, "3,2,2").await;
    concurrent(&cluster, "a").await;
    let key = Key::from("a");
    assert_eq!(cluster.held(2, &key).await.siblings().len(), 2);
    // Every node resolves to the later write.
    for ring in &cluster.rings {
        assert_eq!(get(ring, "a").await.as_deref(), Some("other"));
    }
    let read = cluster.rings[2].get_siblings(&key, &options()).await.unwrap();
    assert_eq!(read.values.len(), 2);
    let both = b"one, other".to_vec();
    cluster.rings[2].put_with_token(&key, both, &read.token, &options()).await.unwrap();
    assert_eq!(cluster.settled(&key).await.siblings().len(), 1);
    assert_eq!(get(&cluster.rings[0], "a").await.as_deref(), Some("one, other"));

    // The token is outdated, and covers none of the current siblings.
    cluster.rings[1].put_with_token(&key, b"late".into(), &read.token, &options()).await.unwrap();
    assert_eq!(cluster.settled(&key).await.siblings().len(), 2);
    cluster.rings[0].delete_with_token(&key, &read.token, &options()).await.unwrap();
    let read = cluster.rings[0].get_siblings(&key, &options()).await.unwrap();
    assert_eq!(read.values.len(), 2);
    cluster.rings[0].delete_with_token(&key, &read.token, &options()).await.unwrap();
    assert!(cluster.settled(&key).await.is_deleted());
}

#[tokio::test(start_paused = true)]
async fn a_put_without_a_token_supersedes_local_siblings() {
    let cluster = Cluster::new(3, "3,2,2").await;
    concurrent(&cluster, "a").await;
    put(&cluster.rings[2], "a", "new").await.unwrap();
    assert_eq!(cluster.settled(&Key::from("a")).await.siblings().len(), 1);
}

/// The coordinating replica missed the version that the client read, so it catches up first.
#[tokio::test(start_paused = true)]
async fn a_token_supersedes_versions_that_the_replica_missed() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let key = Key::from("a");
    cluster.isolate(2, Link::Cut);
    put(&cluster.rings[0], "a", "old").await.unwrap();
    let read = cluster.rings[0].get_siblings(&key, &options()).await.unwrap();
    cluster.heal();
    cluster.rings[2].put_with_token(&key, b"new".into(), &read.token, &options()).await.unwrap();
    let versions = cluster.settled(&key).await;
    assert_eq!(versions.siblings().len(), 1);
    assert_eq!(versions.siblings()[0].value.as_deref(), Some(&b"new"[..]));
}

#[tokio::test(start_paused = true)]
async fn a_token_of_another_key_is_refused() {
    let cluster = Cluster::new(3, "3,2,2").await;
    put(&cluster.rings[0], "a", "1").await.unwrap();
    let read = cluster.rings[0].get_siblings(&Key::from("a"), &options()).await.unwrap();
    let (b, value) = (Key::from("b"), b"1".to_vec());
    let put = cluster.rings[0].put_with_token(&b, value, &read.token, &options()).await;
    assert_eq!(put.unwrap_err().outcome(), kvs_core::Outcome::NotApplied);
    assert_eq!(get(&cluster.rings[0], "b").await, None);
}

#[tokio::test(start_paused = true)]
async fn expired_values_are_absent() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (key, all) = (Key::new("p", "row"), kvs_core::Scan::all());
    cluster.rings[0].put(&key, b"0".to_vec()).await.unwrap();
    let soon = options().lasting(Duration::from_millis(10));
    cluster.rings[0].put_with(&key, b"1".to_vec(), &soon).await.unwrap();
    assert_eq!(cluster.rings[1].get(&key).await.unwrap().as_deref(), Some(&b"1"[..]));
    assert_eq!(cluster.rings[1].scan(b"p", &all).await.unwrap().len(), 1);
    cluster.clock.advance(Duration::from_millis(10));
    assert_eq!(cluster.rings[1].get(&key).await.unwrap(), None);
    assert!(cluster.rings[1].scan(b"p", &all).await.unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_prepared_write_loses_against_later_ones() {
    let (key, options) = (Key::from("a"), options());
    for (late, newer) in [(Some("late"), Some("new")), (None, Some("new")), (Some("late"), None)] {
        for (has_token, misses_newer) in [(false, false), (false, true), (true, false)] {
            let cluster = Cluster::new(3, "3,2,2").await;
            put(&cluster.rings[0], "a", "old").await.unwrap();
            let token = cluster.rings[2].get_siblings(&key, &options).await.unwrap().token;
            let prepared = cluster.rings[2].prepare_write(&key, &options).await.unwrap();
            cluster.clock.advance(Duration::from_secs(1));
            if misses_newer {
                cluster.isolate(2, Link::Cut);
            }
            let next = cluster.rings[0].prepare_write(&key, &options).await.unwrap();
            next.write(newer.map(Into::into), None, &options).await.unwrap();
            cluster.heal();

            let token = has_token.then_some(&token);
            prepared.write(late.map(Into::into), token, &options).await.unwrap();
            for ring in &cluster.rings {
                assert_eq!(get(ring, "a").await.as_deref(), newer, "{has_token}, {misses_newer}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn concurrent_prepared_writes_leave_no_siblings() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let (key, options) = (Key::from("a"), options());
    let mut prepared = Vec::new();
    for value in 0..4 {
        prepared.push((value, cluster.rings[0].prepare_write(&key, &options).await.unwrap()));
    }
    prepared.swap(0, 2);
    for (value, write) in prepared {
        write.write(Some(vec![value]), None, &options).await.unwrap();
        assert_eq!(cluster.settled(&key).await.siblings().len(), 1);
    }
    assert_eq!(cluster.rings[1].get(&key).await.unwrap(), Some(vec![3]));
}
