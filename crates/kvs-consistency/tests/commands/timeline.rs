//! Timelines, compared with a sorted list of all entries.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{FutureExt, TryStreamExt};
use kvs_consistency::{Command, Timeline, TimelineEntry, UNREAD_MAX};
use kvs_core::DbaError;
use kvs_core::codec::Bytes;
use kvs_core::env::ManualClock;
use kvs_feed::timeline::{FEED_NAME_BYTES_MAX, FOLLOWS_MAX, TimelineCursor};
use kvs_feed::{Eid, FeedCommand, FeedItem, FeedRange, ItemPage};

use super::*;

const MS: Duration = Duration::from_millis(1);

/// An owner that counts the values in its replies.
struct Counting {
    owner: Owner,
    values: AtomicUsize,
}

#[async_trait]
impl Entities for Counting {
    async fn execute(
        &self,
        name: &Arc<[u8]>,
        command: Vec<u8>,
        options: &CallOptions,
    ) -> Result<Answer> {
        let decoded = Command::from_bytes(&command)?;
        let answer = self.owner.execute(name, command, options).await?;
        if let Command::Feed(FeedCommand::Read { with_values: true, .. }) = decoded
            && let Ok(page) = answer.read::<ItemPage<Bytes>>()
        {
            self.values.fetch_add(page.items.len(), Ordering::Relaxed);
        }
        Ok(answer)
    }
}

fn setup() -> (Executor, Arc<ManualClock>, Arc<Counting>) {
    let (env, clock) = Env::manual(1_000, 7);
    let owner = Owner { store: entity_store(&env), env };
    let counting = Arc::new(Counting { owner, values: AtomicUsize::new(0) });
    (Executor::remote(counting.clone()), clock, counting)
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|n| format!("feed/{n}")).collect()
}

/// Returns the positions of all entries of `feeds`, newest first.
async fn sorted(kvs: &Executor, feeds: &[String]) -> Vec<TimelineCursor> {
    let mut all = Vec::new();
    for feed in feeds {
        let items = kvs.feed::<u64>(&**feed).items(FeedRange::default());
        let cursors = items.map_ok(|it| TimelineCursor::new(it.stamp().time_ms, &**feed, it.eid));
        all.extend(cursors.try_collect::<Vec<_>>().await.unwrap());
    }
    all.sort_unstable_by(|one, other| other.cmp(one));
    all
}

/// Follows the cursors to the last page, and calls `between` after each page.
async fn walk(
    timeline: &Timeline<u64>,
    count: usize,
    mut between: impl AsyncFnMut(),
) -> Vec<TimelineCursor> {
    let (mut found, mut cursor) = (Vec::new(), None);
    loop {
        let page = timeline.page(cursor.as_ref(), count).await.unwrap();
        assert!(page.entries.len() == count || page.next.is_none());
        found.extend(page.entries.iter().map(TimelineEntry::cursor));
        cursor = page.next;
        if cursor.is_none() {
            return found;
        }
        between().await;
    }
}

#[tokio::test]
async fn pages_have_each_entry_once_in_order() {
    let (kvs, clock, _) = setup();
    let (feeds, random) = (names(12), Env::manual(0, 11).0.random);
    let feed = || kvs.feed::<u64>(&*feeds[(random.next_u64() % 16).min(11) as usize]);
    // Some entries have no time, many share one, and the last feed is the busiest.
    let untimed = FeedItem { eid: Eid(1), time_ms: None, key: None, revision: 1, value: 0_u64 };
    for name in &feeds[..3] {
        let _added =
            kvs.feed::<u64>(&**name).restore(std::slice::from_ref(&untimed)).await.unwrap();
    }
    for n in 0..90 {
        let feed = feed();
        let eid = feed.add(&n).await.unwrap();
        match random.next_u64() % 5 {
            0 => assert!(feed.remove(eid).await.unwrap()),
            1 => clock.advance(MS),
            _ => {}
        }
    }
    let home = kvs.timeline::<u64>("home");
    home.follow(feeds.iter().map(String::as_str).chain(["missing"])).await.unwrap();
    let expected = sorted(&kvs, &feeds).await;
    assert_eq!(expected.last().unwrap().time_ms(), 0);
    for count in [1, 5, 13, 1_000] {
        assert_eq!(walk(&home, count, async || {}).await, expected, "pages of {count}");
    }
    for (unread, cursor) in expected.iter().enumerate().rev().step_by(7) {
        assert!(home.mark(cursor).await.unwrap());
        assert_eq!(home.unread().await.unwrap(), unread as u64);
    }

    clock.advance(MS);
    let write = async || {
        feed().add(&0).await.unwrap();
        feed().edit(Eid(2), &0).await.unwrap();
    };
    assert_eq!(walk(&home, 4, write).await, expected);
}

#[tokio::test]
async fn a_page_reads_few_values() {
    let (kvs, clock, counting) = setup();
    let feeds = names(200);
    for feed in &feeds {
        kvs.feed::<u64>(&**feed).add_all(&[0; 20]).await.unwrap();
    }
    for feed in &feeds {
        clock.advance(MS);
        kvs.feed::<u64>(&**feed).add(&1).await.unwrap();
    }
    let (merge, mut cursor) = (kvs.merge::<u64>(feeds), None);
    for newest in ["feed/199", "feed/179"] {
        let page = merge.page(cursor.as_ref(), 20).await.unwrap();
        assert_eq!((page.entries.len(), &*page.entries[0].feed), (20, newest.as_bytes()));
        assert!(counting.values.swap(0, Ordering::Relaxed) <= 60);
        cursor = page.next;
    }
    assert_eq!(merge.unread(None).await.unwrap(), UNREAD_MAX);
    assert_eq!(merge.unread(cursor.as_ref()).await.unwrap(), 39);
}

#[tokio::test]
async fn a_page_ends_at_16_mib_without_skipping() {
    let kvs = Setup::new(false).entities;
    for (feed, bytes) in [("a", 1), ("b", 9 << 20), ("c", 9 << 20)] {
        kvs.feed::<Bytes>(feed).add(&Bytes(vec![0; bytes])).await.unwrap();
    }
    let merge = kvs.merge::<Bytes>(["c", "a", "b", "a"]);
    let first = merge.page(None, 9).await.unwrap();
    let second = merge.page(first.next.as_ref(), 9).await.unwrap();
    assert_eq!((first.entries.len(), second.entries.len(), second.next), (1, 2, None));
}

#[tokio::test]
async fn unfollows_edits_and_removals_show_at_once() {
    for Setup { entities: kvs, .. } in Setup::all() {
        let home = kvs.timeline::<u64>("home");
        let values = async || {
            let entries = home.page(None, 9).await.unwrap().entries;
            entries.into_iter().map(|entry| entry.item.value).collect::<Vec<_>>()
        };
        assert_eq!(
            (home.unfollow(["a"]).await.unwrap(), home.mark_all().await.unwrap()),
            (0, false)
        );
        assert_eq!(kvs.type_of("home").await.unwrap(), None);
        kvs.feed::<u64>("a").add_all(&[1, 2]).await.unwrap();
        kvs.feed::<u64>("b").add(&3).await.unwrap();
        assert_eq!(home.follow(["b", "a", "b", "home"]).await.unwrap(), 3);
        assert_eq!(values().await, [3, 2, 1]);
        let merged = kvs.merge::<u64>(["a", "home"]).page(None, 9).await;
        assert!(matches!(merged, Err(DbaError::WrongType { .. })));

        let entries = home.page(None, 9).await.unwrap().entries;
        assert!(home.mark_all().await.unwrap());
        assert!(!home.mark(&entries[1].cursor()).await.unwrap());
        kvs.feed::<u64>("a").edit(Eid(1), &7).await.unwrap();
        kvs.feed::<u64>("a").remove(Eid(2)).await.unwrap();
        assert_eq!(home.unfollow(["b", "c"]).await.unwrap(), 1);
        assert_eq!(values().await, [7]);

        assert_eq!(home.unfollow(["a", "home"]).await.unwrap(), 2);
        assert_eq!(home.marker().await.unwrap(), Some(entries[0].cursor()));
    }
}

#[tokio::test]
async fn a_follow_beyond_the_limits_changes_nothing() {
    let kvs = Setup::new(false).entities;
    let home = kvs.timeline::<u64>("home");
    let longest = "x".repeat(FEED_NAME_BYTES_MAX);
    for invalid in [String::new(), format!("{longest}x")] {
        assert!(matches!(home.follow(["a", invalid.as_str()]).await, Err(DbaError::Limit(_))));
        assert_eq!(home.unfollow([invalid]).await.unwrap(), 0);
    }
    home.follow(names(FOLLOWS_MAX - 1)).await.unwrap();
    assert!(matches!(home.follow(["a", "b"]).await, Err(DbaError::Limit(_))));
    assert_eq!(home.follow(["feed/0", longest.as_str()]).await.unwrap(), 1);
    assert_eq!(home.following().await.unwrap().len(), FOLLOWS_MAX);

    kvs.feed::<u64>(longest).add(&7).await.unwrap();
    assert_eq!(home.page(None, 20).await.unwrap().entries[0].item.value, 7);
    let merged = kvs.merge::<u64>(names(FOLLOWS_MAX + 1)).page(None, 20).await;
    assert!(matches!(merged, Err(DbaError::Limit(_))));
}

#[tokio::test]
async fn a_watcher_sees_committed_follow_sets_and_no_marks() {
    let kvs = Setup::new(false).entities;
    let home = kvs.timeline::<u64>("home");
    let mut sets = home.watch_following();
    assert_eq!(sets.try_next().await.unwrap(), Some(Vec::new()));

    let cursor = TimelineCursor::new(5, "a", Eid(1));
    home.mark(&cursor).await.unwrap();
    for (feed, is_committed) in [("a", false), ("b", true)] {
        assert!(sets.try_next().now_or_never().is_none());
        let step = kvs.transaction(["home"], &CallOptions::default()).await.unwrap();
        step.timeline::<u64>("home").follow([feed]).await.unwrap();
        step.timeline::<u64>("home").mark(&TimelineCursor::new(9, feed, Eid(1))).await.unwrap();
        if is_committed {
            step.commit().await.unwrap();
        }
    }
    assert_eq!(sets.try_next().await.unwrap(), Some(vec![b"b".to_vec()]));
    assert_eq!(home.marker().await.unwrap(), Some(TimelineCursor::new(9, "b", Eid(1))));
}
