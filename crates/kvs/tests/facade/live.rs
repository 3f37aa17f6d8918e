//! Hubs, and the streams of the best entries of leaderboards.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{FutureExt, TryStreamExt};
use kvs::live::{Decoder, Encoder, Hub, Source, Start, Subscription, Update};
use kvs::{DbaError, FeedChange, FeedEvent, Kvs, Raw};

async fn add(kvs: &Kvs, feed: &str, text: &str) {
    kvs.feed(feed).add(&text.to_owned()).await.unwrap();
}

/// Returns the value of the next event, which must be an add, or `following`.
async fn next(subscription: &mut Subscription<Decoder<String>>) -> String {
    match subscription.next().await.unwrap() {
        Update::Following => "following".to_owned(),
        Update::Event(shared) => match &shared.event {
            FeedEvent::Added(item) => item.value.clone(),
            other => panic!("{other:?}"),
        },
    }
}

/// Counts the changes that it encodes, and claims that each takes `bytes`.
struct Counting {
    count: Arc<AtomicUsize>,
    bytes: usize,
}

impl Encoder for Counting {
    type Event = ();

    async fn encode(
        &self,
        _: &[u8],
        changes: Vec<FeedChange<Raw>>,
    ) -> Result<Vec<((), usize)>, DbaError> {
        self.count.fetch_add(changes.len(), Ordering::Relaxed);
        Ok(vec![((), self.bytes); changes.len()])
    }
}

#[tokio::test(start_paused = true)]
async fn readers_share_one_subscription_and_one_encoding() {
    let (kvs, count) = (Kvs::memory(), Arc::new(AtomicUsize::new(0)));
    let hub = Hub::new(kvs.entities().clone(), Counting { count: count.clone(), bytes: 10 });
    let mut readers = Vec::new();
    for _ in 0..100 {
        readers.push(hub.subscribe(Source::feeds(["f"]), Start::Now).await.unwrap());
    }
    kvs.feed("f").add_all(&vec![0_u8; 600]).await.unwrap();
    for reader in &mut readers {
        for _ in 0..600 {
            reader.next().await.unwrap();
        }
        assert!(reader.next().now_or_never().is_none());
    }
    assert_eq!((count.load(Ordering::Relaxed), hub.feed_count()), (600, 1));
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(hub.event_bytes(), 0);
    drop(readers);
    assert_eq!(hub.feed_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn readers_that_stall_hold_bounded_memory() {
    let kvs = Kvs::memory();
    kvs.feed("f").add_all(&[0_u8; 50]).await.unwrap();
    let hub = Hub::new(kvs.entities().clone(), Counting { count: Arc::default(), bytes: 1 << 20 });
    let mut stalled = Vec::new();
    for _ in 0..20 {
        let mut reader = hub.subscribe(Source::feeds(["f"]), Start::Newest(50)).await.unwrap();
        let _ = tokio::time::timeout(Duration::from_secs(1), reader.next()).await;
        stalled.push(reader);
    }
    assert!(hub.is_low_on_memory() && hub.event_bytes() < 256 << 20, "{}", hub.event_bytes());

    let mut live = hub.subscribe(Source::feeds(["f"]), Start::Now).await.unwrap();
    kvs.feed("f").add(&0_u8).await.unwrap();
    live.next().await.unwrap();
    let mut last = stalled.pop().unwrap();
    drop(stalled);
    last.next().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_reader_behind_the_buffer_catches_up_from_the_store() {
    let kvs = Kvs::memory();
    let mut reader = kvs.hub().subscribe(Source::feeds(["f"]), Start::Now).await.unwrap();
    let values: Vec<_> = (0..700).map(|n| n.to_string()).collect();
    kvs.feed("f").add_all(&values).await.unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    for value in values {
        assert_eq!(next(&mut reader).await, value);
    }
    add(&kvs, "f", "live").await;
    assert_eq!(next(&mut reader).await, "live");
}

#[tokio::test]
async fn a_timeline_of_a_thousand_feeds_resumes_after_its_follow_set_changed() {
    let kvs = Kvs::memory();
    let (hub, home) = (kvs.hub::<String>(), kvs.timeline::<String>("home"));
    home.follow((0..1_000).map(|n| format!("user/{n}"))).await.unwrap();
    kvs.increment("user/5", 1).await.unwrap();
    for feed in ["user/1", "user/2", "user/3"] {
        add(&kvs, feed, feed).await;
    }
    let mut reader = hub.subscribe(Source::timeline("home"), Start::Newest(2)).await.unwrap();
    let mut newest = [next(&mut reader).await, next(&mut reader).await];
    newest.sort();
    assert_eq!(newest, ["user/2", "user/3"]);
    let id = reader.id().to_string();
    assert!(id.len() < 15_000, "{}", id.len());

    home.unfollow(["user/1"]).await.unwrap();
    home.follow(["team"]).await.unwrap();
    for (feed, text) in [("user/1", "unfollowed"), ("team", "before"), ("user/999", "missed")] {
        add(&kvs, feed, text).await;
    }
    let start = Start::After(id.parse().unwrap());
    let mut reader = hub.subscribe(Source::timeline("home"), start).await.unwrap();
    assert_eq!([next(&mut reader).await, next(&mut reader).await], ["following", "missed"]);
    add(&kvs, "team", "after").await;
    assert_eq!(next(&mut reader).await, "after");
}

#[tokio::test]
async fn an_entry_of_another_type_ends_a_subscription() {
    let kvs = Kvs::memory();
    let mut reader = kvs.hub::<String>().subscribe(Source::feeds(["f"]), Start::Now).await.unwrap();
    kvs.feed::<Raw>("f").add(&Raw(kvs::Value::to_bytes(&255_u8).unwrap())).await.unwrap();
    assert!(matches!(reader.next().await, Err(DbaError::Decode { .. })));
}

#[tokio::test]
async fn a_top_is_sent_only_when_it_changes() {
    let kvs = Kvs::memory();
    let set = kvs.zset::<String>("laps");
    let mut tops = set.watch_top(1);
    assert_eq!(tops.try_next().await.unwrap(), Some(vec![]));
    set.add("ann", 3.0).await.unwrap();
    assert_eq!(tops.try_next().await.unwrap(), Some(vec![("ann".to_owned(), 3.0)]));
    set.add("bob", 2.0).await.unwrap();
    assert!(tops.try_next().now_or_never().is_none());
    set.add("bob", 4.0).await.unwrap();
    assert_eq!(tops.try_next().await.unwrap(), Some(vec![("bob".to_owned(), 4.0)]));
}
