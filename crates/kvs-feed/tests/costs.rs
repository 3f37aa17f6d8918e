//! Checks how many rows feed operations read and write.

use std::sync::Arc;
use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::entity::operation::{Context, Operation};
use kvs_core::env::Env;
use kvs_core::testing::Probe;
use kvs_core::{CallOptions, RowKind, Store, stream};
use kvs_feed::{Eid, Feed, FeedCommand, FeedRange, ItemPage};

/// More than fit into one page.
const ENTRIES: u64 = 20_000;
/// The maximum read-ahead, in rows.
const AHEAD_MAX: u64 = 1_024;

async fn feed() -> (Arc<Probe>, Feed<u64>) {
    let rows = Arc::new(Store::memory().rows(RowKind::Entity));
    let feed = Feed::new(rows.clone(), "f");
    for n in 1..=ENTRIES {
        feed.add(&n).await.unwrap();
    }
    let observed = Probe::yielding(rows);
    (observed.clone(), Feed::new(observed, "f"))
}

#[tokio::test]
async fn an_add_is_a_read_and_a_batch() {
    let (observed, feed) = feed().await;
    feed.add(&0).await.unwrap();
    assert_eq!(observed.take(), [1, 0, 0, 1, 2]);
    feed.add_all(&[0; 100]).await.unwrap();
    assert_eq!(observed.take(), [1, 0, 0, 1, 101]);
    feed.add_all(&[]).await.unwrap();
    assert_eq!(observed.take(), [0; 5]);
}

#[tokio::test]
async fn reading_holds_a_page_however_long_the_feed() {
    let (observed, feed) = feed().await;
    let mut all = feed.all(None);
    assert_eq!(observed.take(), [0; 5], "nothing is read before it is asked for");
    let first = stream::next(&mut all).await.unwrap().unwrap();
    assert_eq!(first.value, ENTRIES);
    let [_, scans, mut read, ..] = observed.take();
    assert_eq!((scans, read), (1, 16));
    let mut taken = 1;
    while let Some(entry) = stream::next(&mut all).await {
        taken += 1;
        assert_eq!(entry.unwrap().value, ENTRIES + 1 - taken);
        let [_, _, more, ..] = observed.take();
        read += more;
        assert!(read - taken <= AHEAD_MAX, "{read} rows read for {taken} entries");
    }
    assert_eq!(taken, ENTRIES);
}

#[tokio::test]
async fn reading_does_not_step_over_removed_entries() {
    let (observed, feed) = feed().await;
    // The oldest entry stays.
    for eid in 2..ENTRIES {
        assert!(feed.remove(Eid(eid)).await.unwrap());
    }
    observed.take();
    assert_eq!(feed.next(Eid(ENTRIES)).await.unwrap().unwrap().eid, Eid(1));
    let [_, scans, read, ..] = observed.take();
    assert_eq!((scans, read), (1, 1));
}

#[tokio::test]
async fn a_trim_reads_only_what_it_removes() {
    let (observed, feed) = feed().await;
    assert_eq!(feed.remove_after(Eid(11)).await.unwrap(), 10);
    assert_eq!(observed.take(), [1, 0, 0, 1, 1], "without gaps, the ids tell the number");
    feed.remove(Eid(15)).await.unwrap();
    observed.take();
    assert_eq!(feed.remove_after(Eid(21)).await.unwrap(), 9);
    let [_, _, read, ..] = observed.take();
    assert_eq!(read, 9);
}

#[tokio::test]
async fn a_time_is_found_by_a_search_and_an_add_still_writes_two_rows() {
    let observed = Probe::yielding(Arc::new(Store::memory().rows(RowKind::Entity)));
    let ((env, clock), options) = (Env::manual(0, 7), CallOptions::default());
    let feed = Feed::<u64>::new(observed.clone(), "f").with_env(env.clone());
    for _ in 0..ENTRIES / 100 {
        clock.advance(Duration::from_millis(1));
        feed.add_all(&[0; 100]).await.unwrap();
    }
    observed.take();
    feed.add(&0).await.unwrap();
    assert_eq!(observed.take(), [1, 0, 0, 1, 2]);

    let range = FeedRange::default().since_ms(50).until_ms(51);
    let read = FeedCommand::Read { range, limit: 1_000, with_values: true };
    let page = read.apply(Context::new(observed.clone(), b"f", &options, &env)).await.unwrap();
    let eids = page.take::<ItemPage<Bytes>>().unwrap().items.into_iter().map(|item| item.eid.0);
    assert!(eids.eq((4_901..=5_000).rev()));
    let [gets, scans, read, ..] = observed.take();
    assert!(gets < 64, "{gets} point reads");
    assert_eq!((scans, read), (1, 100));
}
