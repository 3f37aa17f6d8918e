//! Read repair, hinted handoff and anti-entropy.

use super::*;
use crate::replica::Write;

#[tokio::test(start_paused = true)]
async fn a_read_repairs_stale_replicas() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let key = Key::from("a");
    for stale in 0..3 {
        cluster.isolate(stale, Link::Cut);
        put(&cluster.rings[(stale + 1) % 3], "a", &stale.to_string()).await.unwrap();
        cluster.heal();
        // The stale replica is part of the quorum.
        assert_eq!(get(&cluster.rings[stale], "a").await, Some(stale.to_string()));
        let versions = cluster.settled(&key).await;
        assert_eq!(versions.siblings().len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn a_scan_repairs_stale_replicas() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.isolate(2, Link::Cut);
    cluster.rings[0].put(&Key::new("p", "a"), b"1".into()).await.unwrap();
    cluster.rings[1].put(&Key::new("p", "b"), b"2".into()).await.unwrap();
    cluster.heal();
    let page = cluster.rings[2].scan(b"p", &kvs_core::Scan::all()).await.unwrap();
    assert_eq!(page.len(), 2);
    cluster.settled(&Key::new("p", "a")).await;
    cluster.settled(&Key::new("p", "b")).await;
}

#[tokio::test(start_paused = true)]
async fn hints_replay_missed_writes() {
    let cluster = Cluster::new(3, "3,2,2").await;
    let minter = cluster.coordinator(0);
    cluster.isolate(2, Link::Cut);
    cluster.gossip_down(2);
    let key = |n: usize| format!("key {n}");
    for n in 0..250 {
        put(&cluster.rings[0], &key(n), "old").await.unwrap();
    }
    // One key is missed twice, and the replay sends its current state.
    put(&cluster.rings[0], &key(0), "new").await.unwrap();
    until("all hints are stored", async || {
        minter.hints().counts().await == BTreeMap::from([(cluster.ids[2], 250)])
    })
    .await;
    assert!(cluster.coordinator(2).replica().is_empty().await.unwrap());
    assert!(minter.replay_to(cluster.ids[2]).await.is_err());
    assert_eq!(minter.hints().counts().await[&cluster.ids[2]], 250);

    let _replaying = minter.replaying();
    cluster.heal();
    minter.seen_up(cluster.ids[2]);
    for n in 0..250 {
        cluster.settled(&Key::from(key(n))).await;
    }
    let versions = cluster.held(2, &Key::from("key 0")).await;
    assert_eq!(versions.siblings()[0].value.as_deref(), Some(&b"new"[..]));
    until("all hints are replayed", async || minter.hints().counts().await.is_empty()).await;
    for bucket in (0..16).map(crate::hash::Bucket) {
        let mine = minter.replica().digests(bucket).await.unwrap();
        assert_eq!(minter.digests_at(cluster.ids[2], bucket).await.unwrap(), mine);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_replica_gets_a_hint_and_one_in_time_does_not() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.link(0, 1, Link::Slow(Duration::from_secs(1)));
    cluster.link(0, 2, Link::Slow(Duration::from_secs(2)));
    put(&cluster.rings[0], "a", "1").await.unwrap();
    cluster.settled(&Key::from("a")).await;
    sleep(PATIENCE).await;
    assert!(cluster.coordinator(0).hints().counts().await.is_empty());

    cluster.link(0, 2, Link::Silent);
    put(&cluster.rings[0], "a", "2").await.unwrap();
    sleep(PATIENCE).await;
    let expected = BTreeMap::from([(cluster.ids[2], 1)]);
    assert_eq!(cluster.coordinator(0).hints().counts().await, expected);
}

#[tokio::test(start_paused = true)]
async fn buckets_can_be_paged_and_sent() {
    let cluster = Cluster::new(3, "3,2,2").await;
    cluster.isolate(2, Link::Cut);
    for n in 0..10_u8 {
        cluster.rings[0].put(&Key::new("p", [n]), vec![n; 9 << 20]).await.unwrap();
    }
    cluster.heal();
    let (reader, bucket) = (cluster.coordinator(1), cluster.layout.bucket_of(b"p"));
    let (mut items, mut more) = (Vec::new(), true);
    while more {
        let last = items.last().map(|item: &crate::replica::Item| item.key.clone());
        let page = reader.page_at(cluster.ids[0], bucket, last.as_ref(), 100, 1 << 20).await;
        let (page, is_more) = page.unwrap();
        items.extend(page);
        more = is_more;
    }
    assert_eq!(items.len(), 10);
    // Two of them don't fit into one message.
    let stores = cluster.calls(message::STORE);
    let since = cluster.layout.since(bucket);
    reader.send_since(cluster.ids[2], bucket, since, &items).await.unwrap();
    assert_eq!(cluster.calls(message::STORE), stores + 10);
    assert_eq!(cluster.held(2, &items[9].key).await, items[9].versions);
}

/// There are no reads and no hints.
#[tokio::test(start_paused = true)]
async fn anti_entropy_converges_replicas() {
    let cluster = Cluster::new(3, "3,2,2").await;
    for n in 0..1_000 {
        put(&cluster.rings[0], &format!("key {n}"), "same").await.unwrap();
    }
    for n in 0..1_000 {
        cluster.settled(&Key::from(format!("key {n}"))).await;
    }
    let changed = |n: usize| format!("key {}", n * 300);
    for n in 0..3 {
        // A new version of an old key, a deleted one and a new one, each at one replica only.
        let partition = [changed(n), format!("new {n}")];
        for (partition, write) in partition.iter().zip([Write::delete(""), Write::put("", "new")]) {
            let bucket = cluster.layout.bucket_of(partition.as_bytes());
            let replica = cluster.coordinator(n).replica();
            replica.mint(bucket, partition.as_bytes(), vec![write]).await.unwrap();
        }
    }
    let calls = [message::PAGE, message::READ, message::STORE].map(|it| cluster.calls(it));
    let comparing: Vec<_> = (0..3).map(|n| cluster.coordinator(n).comparing()).collect();
    for n in 0..3 {
        assert!(cluster.settled(&Key::from(changed(n))).await.is_deleted());
        cluster.settled(&Key::from(format!("new {n}"))).await;
    }
    drop(comparing);
    assert_eq!([message::PAGE, message::READ, message::STORE].map(|it| cluster.calls(it)), calls);
    // For each of the six keys, at most: two nodes query the one that has it, and it queries both of them.
    let asked = cluster.calls(message::ROWS_BUT);
    assert!(asked <= 24, "{asked} requests");
}

#[tokio::test(start_paused = true)]
async fn only_rows_that_differ_are_sent() {
    let cluster = Cluster::new(2, "2,2,1").await;
    let (mine, theirs) = (cluster.coordinator(0), cluster.coordinator(1));
    let bucket = crate::hash::Bucket(0);
    let write = |n: usize| Write::put(n.to_be_bytes(), format!("{n}"));
    let partition = (0..)
        .map(|n| format!("p{n}"))
        .find(|name| cluster.layout.bucket_of(name.as_bytes()) == bucket);
    let partition = partition.unwrap();
    // More rows than fit in one request.
    for chunk in (0..40_000).collect::<Vec<_>>().chunks(1_000) {
        let writes = chunk.iter().copied().map(write).collect();
        let items = mine.replica().mint(bucket, partition.as_bytes(), writes).await.unwrap();
        theirs.replica().store(bucket, items).await.unwrap();
    }
    let more: Vec<_> =
        (0..40_000_usize).step_by(10_000).map(|n| Write::put(n.to_be_bytes(), "x")).collect();
    theirs.replica().mint(bucket, partition.as_bytes(), more).await.unwrap();
    let pulled = mine.pull_bucket(bucket, &cluster.layout, cluster.ids[1]).await.unwrap();
    assert_eq!((pulled.rows, pulled.is_whole), (4, true));
    assert_eq!(
        mine.replica().digests(bucket).await.unwrap(),
        theirs.replica().digests(bucket).await.unwrap()
    );

    // More rows than fit in one response.
    let many = (0..300_usize).map(|n| Write::put(n.to_be_bytes(), "y")).collect();
    theirs.replica().mint(bucket, partition.as_bytes(), many).await.unwrap();
    let before = cluster.calls(message::ROWS_BUT);
    let pulled = mine.pull_bucket(bucket, &cluster.layout, cluster.ids[1]).await.unwrap();
    assert_eq!(pulled.rows, 300);
    let asked = cluster.calls(message::ROWS_BUT) - before;
    assert!(asked <= 4, "{asked} requests");

    // An empty replica gets all rows.
    let other = Cluster::new(2, "2,2,1").await;
    let (empty, full) = (other.coordinator(0), other.coordinator(1));
    let writes = (0..5_000).map(write).collect();
    full.replica().mint(bucket, partition.as_bytes(), writes).await.unwrap();
    let pulled = empty.pull_bucket(bucket, &other.layout, other.ids[1]).await.unwrap();
    assert_eq!(pulled.rows, 5_000);
    assert_eq!(
        empty.replica().sum(bucket).await.unwrap(),
        full.replica().sum(bucket).await.unwrap()
    );
}
