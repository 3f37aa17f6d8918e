//! The stream of changes.

use futures_util::StreamExt;
use kvs_core::BoxStream;
use kvs_feed::{Eid, FeedChange, FeedEvent, FeedPosition, FeedStart, Retention};
use tokio::time::timeout;

use super::*;
use crate::commands::Setup;

fn describe(change: &FeedChange<u64>) -> String {
    match &change.event {
        FeedEvent::Added(item) => format!("add {}={}", item.eid, item.value),
        FeedEvent::Edited(item) => format!("edit {}={}", item.eid, item.value),
        FeedEvent::Removed { eid, .. } => format!("remove {eid}"),
        FeedEvent::Trimmed { through } => format!("trim {through}"),
        FeedEvent::Reset(reason) => format!("reset {reason:?}"),
    }
}

/// Describes the changes that arrive until the stream is idle. Needs a paused runtime.
async fn drain(changes: &mut BoxStream<'static, FeedChange<u64>>) -> Vec<String> {
    let mut seen = Vec::new();
    while let Ok(change) = timeout(60 * SECOND, changes.next()).await {
        seen.push(describe(&change.unwrap().unwrap()));
    }
    seen
}

async fn read(feed: &Feed<u64>, start: FeedStart) -> Vec<String> {
    feed.read_changes(start, 100).await.unwrap().changes.iter().map(describe).collect()
}

async fn now(feed: &Feed<u64>) -> FeedStart {
    FeedStart::After(feed.info().await.unwrap().position)
}

#[tokio::test(start_paused = true)]
async fn a_stream_reports_each_change_in_commit_order() {
    for Setup { entities, .. } in Setup::all() {
        let feed = entities.feed::<u64>("f");
        let mut changes = feed.changes(FeedStart::Now).await.unwrap();
        feed.put("a", &1).await.unwrap();
        feed.put("a", &2).await.unwrap();
        feed.add(&3).await.unwrap();
        feed.put("a", &4).await.unwrap();
        assert_eq!(drain(&mut changes).await, ["add 1=1", "edit 1=2", "add 2=3", "edit 1=4"]);

        feed.remove_item("a").await.unwrap();
        feed.set_retention(Retention::default().max_entries(1)).await.unwrap();
        feed.add(&5).await.unwrap();
        assert_eq!(drain(&mut changes).await, ["remove 1", "add 3=5", "trim 2"]);
        feed.add_all(&[6, 7]).await.unwrap();
        assert_eq!(drain(&mut changes).await, ["reset Trimmed", "add 5=7"]);

        entities.remove("f", &CallOptions::default()).await.unwrap();
        feed.add_all(&[8; 6]).await.unwrap();
        assert_eq!(drain(&mut changes).await[..2], ["reset Deleted", "add 1=8"]);
    }
}

#[tokio::test]
async fn a_stream_starts_now_at_the_beginning_or_with_the_newest_entries() {
    let Fixture { feed, .. } = Fixture::new();
    feed.add_all(&[1, 2, 3, 4]).await.unwrap();
    feed.remove(Eid(3)).await.unwrap();
    feed.edit(Eid(1), &9).await.unwrap();
    assert_eq!(read(&feed, FeedStart::Now).await, [""; 0]);
    assert_eq!(read(&feed, FeedStart::Beginning).await, ["add 1=9", "add 2=2", "add 4=4"]);
    assert_eq!(read(&feed, FeedStart::Newest(2)).await, ["add 2=2", "add 4=4"]);
    let page = feed.read_changes(FeedStart::Newest(1), 0).await.unwrap();
    assert!(page.changes.is_empty() && page.more);
    assert_eq!(read(&feed, FeedStart::After(page.position)).await, ["add 4=4"]);
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_ages_out_is_reported_without_a_commit() {
    let f = Fixture::new();
    f.feed.set_retention(Retention::default().max_age(SECOND)).await.unwrap();
    f.feed.add(&1).await.unwrap();
    let mut changes = f.feed.changes(FeedStart::Now).await.unwrap();
    f.clock.advance(SECOND);
    let change = timeout(2 * SECOND, changes.try_next()).await.unwrap();
    assert_eq!(describe(&change.unwrap().unwrap()), "trim 1");
}

#[tokio::test]
async fn a_position_survives_the_upgrade_but_not_a_replacement_or_a_day_of_lag() {
    let f = Fixture::new();
    f.old_feed().add(&1).await.unwrap();
    let start = now(&f.feed).await;
    f.feed.add(&2).await.unwrap();
    f.feed.edit(Eid(1), &3).await.unwrap();
    assert_eq!(read(&f.feed, start).await, ["add 2=2", "edit 1=3"]);

    f.clock.advance(DAY);
    f.collect_garbage().await;
    assert_eq!(read(&f.feed, start).await, ["reset Trimmed", "add 1=3", "add 2=2"]);

    let start = now(&f.feed).await;
    f.copy("f", "backup").await;
    f.copy("backup", "f").await;
    assert_eq!(read(&f.feed, start).await, ["reset Deleted", "add 1=3", "add 2=2"]);
}

#[test]
fn a_malformed_position_is_refused() {
    for text in [
        "",
        "1-2-3",
        "1-2-3-0-5",
        "1-2-3-",
        "1-2-3-4",
        "+1-2-3-0",
        "1-2-3-é",
        "1-10000000000000000-0-0",
    ] {
        assert!(text.parse::<FeedPosition>().is_err(), "{text}");
    }
}
