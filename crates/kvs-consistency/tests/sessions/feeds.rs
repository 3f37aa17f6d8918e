//! Feeds of the oldest format, and across a failover.

use std::sync::Arc;

use kvs_core::{CommandId, RowKind, Store};
use kvs_feed::{Eid, FeedEvent, FeedStart};

use super::*;

#[tokio::test(start_paused = true)]
async fn a_feed_of_the_oldest_format_continues_with_times() {
    let cluster = Cluster::new(3).await;
    let plain = Arc::new(Store::memory().rows(RowKind::Entity));
    kvs_feed::Feed::<u64>::new(plain.clone(), FEED).add(&6).await.unwrap();
    cluster.restore(FEED, plain).await;
    let feed = cluster.entities(0).feed::<u64>(FEED);
    assert_eq!(feed.add(&7).await.unwrap(), Eid(2));
    assert_eq!(feed.item(Eid(1)).await.unwrap().unwrap().time_ms, None);
    assert!(feed.item(Eid(2)).await.unwrap().unwrap().time_ms.is_some());
}

#[tokio::test(start_paused = true)]
async fn a_stream_continues_and_resumes_on_another_node_after_a_failover() {
    let cluster = Cluster::new(3).await;
    let replicas = cluster.replicas(FEED);
    let feed = |replica: usize| cluster.entities(replicas[replica]).feed::<u64>(FEED);
    let mut changes = feed(1).changes(FeedStart::Now).await.unwrap();
    feed(0).put("score", &1).await.unwrap();
    let first = changes.try_next().await.unwrap().unwrap();
    feed(0).put("score", &2).await.unwrap();

    cluster.kill(replicas[0]);
    let once = feed(2).with(CallOptions::default().command(CommandId::new(&cluster.env)));
    while once.put("score", &3).await.is_err() {}
    let resumed = feed(2).changes(FeedStart::After(first.position)).await.unwrap();
    for changes in [changes, resumed] {
        let values = changes.take(2).map_ok(|change| match change.event {
            FeedEvent::Edited(item) => item.value,
            event => panic!("{event:?}"),
        });
        assert_eq!(values.try_collect::<Vec<_>>().await.unwrap(), [2, 3]);
    }
}
