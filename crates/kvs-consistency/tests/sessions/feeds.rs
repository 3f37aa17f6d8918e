//! Feeds across a ring upgrade and a failover.

use kvs_core::{CommandId, Key};
use kvs_feed::{Eid, FeedCommand, FeedEvent, FeedStart};
use kvs_rng::layout::Level;

use super::*;

async fn is_upgraded(cluster: &Cluster) -> bool {
    let rows = cluster.logs(cluster.replicas(FEED)[0]).entities().rows();
    FeedCommand::needs_level_2(&rows.get(&Key::new(FEED, "")).await.unwrap().unwrap())
}

#[tokio::test(start_paused = true)]
async fn a_feed_keeps_the_old_format_until_the_ring_is_upgraded() {
    let cluster = Cluster::at_level(3, 1, Level::BASE).await;
    for node in 0..3 {
        let kvs = cluster.entities(node);
        let feed = kvs.feed::<u64>(FEED);
        let eids = feed.add_all(&[1, 2, 3]).await.unwrap();
        feed.add(&4).await.unwrap();
        feed.remove(eids[2]).await.unwrap();
        feed.remove_after(eids[1]).await.unwrap();
        let step = kvs.transaction([FEED], &CallOptions::default()).await.unwrap();
        step.feed::<u64>(FEED).add(&5).await.unwrap();
        step.commit().await.unwrap();
        let error = feed.put("k", &6).await.unwrap_err();
        assert!(error.to_string().contains("kvs ring upgrade"), "{error}");
        assert!(!is_upgraded(&cluster).await);
    }
    cluster.upgrade();
    let feed = cluster.entities(0).feed::<u64>(FEED);
    assert_eq!(feed.add(&7).await.unwrap(), Eid(16));
    assert!(is_upgraded(&cluster).await);
    assert_eq!(feed.item(Eid(15)).await.unwrap().unwrap().time_ms, None);
    assert!(feed.item(Eid(16)).await.unwrap().unwrap().time_ms.is_some());

    let old = Cluster::at_level(3, 2, Level::BASE).await;
    let (clustering, header) =
        cluster.entities(0).rows_of(FEED).try_concat().await.unwrap().remove(0);
    let error = old.entities(0).load(FEED).add(clustering, header).await.unwrap_err();
    assert!(error.to_string().contains("kvs ring upgrade"), "{error}");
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
