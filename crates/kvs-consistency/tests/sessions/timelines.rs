//! Timelines on a cluster.

use super::*;

#[tokio::test(start_paused = true)]
async fn a_page_costs_a_few_batched_reads_and_its_cursor_survives_a_failover() {
    let cluster = Cluster::new(3).await;
    let (kvs, feeds) = (cluster.entities(0), (0..200).map(|n| format!("match/{n:03}")));
    let home = kvs.timeline::<u32>("home");
    home.follow(feeds.clone()).await.unwrap();
    for (feed, n) in feeds.clone().zip(0..) {
        kvs.feed::<u32>(feed).add(&n).await.unwrap();
    }

    let before = cluster.calls();
    let keys = feeds.map(|feed| format!("key/{feed}"));
    kvs.registers::<u32>().get(keys).try_collect::<Vec<_>>().await.unwrap();
    let after_mget = cluster.calls();
    let first = home.page(None, 20).await.unwrap();
    let (mget, page) = (after_mget - before, cluster.calls() - after_mget);
    assert!(page <= 3 * mget, "{page} calls for a page, {mget} for as many registers");

    cluster.kill(0);
    let options = CallOptions::default().deadline(Duration::from_secs(60));
    let home = cluster.entities(1).timeline::<u32>("home").with(options);
    let rest = home.page(first.next.as_ref(), 200).await.unwrap();
    let mut values: Vec<_> =
        first.entries.iter().chain(&rest.entries).map(|it| it.item.value).collect();
    values.sort_unstable();
    assert_eq!((values, rest.next), ((0..200).collect(), None));
}
