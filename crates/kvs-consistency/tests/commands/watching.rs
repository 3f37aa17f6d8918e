//! Watching a feed for new entries.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use kvs_core::DbaError;
use kvs_feed::{Eid, Entry};
use tokio::time::timeout;

use super::*;

/// Longer than the longest polling interval.
const LONG: Duration = Duration::from_secs(5);

fn values(entries: Vec<Entry<u64>>) -> Vec<u64> {
    assert!(entries.iter().all(|entry| entry.eid.0 == entry.value));
    entries.into_iter().map(|entry| entry.value).collect()
}

#[tokio::test(start_paused = true)]
async fn each_entry_comes_once_and_in_order() {
    for setup in Setup::all() {
        let feed = setup.entities.feed::<u64>("f");
        let other = setup.entities.feed::<u64>("other");
        let old: Vec<u64> = (1..=600).collect();
        feed.add_all(&old).await.unwrap();
        feed.remove(Eid(2)).await.unwrap();
        let (all, new) = (feed.watch(None), feed.watch(Some(Eid(600))));
        let adding = async {
            for n in 601..=900 {
                assert_eq!(feed.add(&n).await.unwrap(), Eid(n));
                other.add(&n).await.unwrap();
                if n % 10 == 0 {
                    tokio::task::yield_now().await;
                }
            }
        };
        let (mut all, mut new) = (all.fuse(), new.fuse());
        let (old, news, ()) = tokio::join!(
            all.by_ref().take(899).try_collect::<Vec<_>>(),
            new.by_ref().take(300).try_collect::<Vec<_>>(),
            adding
        );
        let but_the_removed: Vec<u64> = (1..=900).filter(|n| *n != 2).collect();
        assert_eq!(values(old.unwrap()), but_the_removed);
        assert_eq!(values(news.unwrap()), (601..=900).collect::<Vec<_>>());

        assert!(timeout(LONG, all.next()).await.is_err(), "no entry was added");
        feed.clear().await.unwrap();
        assert!(timeout(LONG, all.next()).await.is_err(), "a removal yields no entry");
        // The ids restart at 1.
        setup.entities.remove("f", &CallOptions::default()).await.unwrap();
        feed.add(&1).await.unwrap();
        assert_eq!(timeout(LONG, all.next()).await.unwrap().unwrap().unwrap().eid, Eid(1));

        setup.entities.register::<u64>("r").set(&7).await.unwrap();
        let mut wrong = setup.entities.feed::<u64>("r").watch(None);
        let error = wrong.next().await.unwrap().unwrap_err();
        assert!(matches!(error, DbaError::WrongType { .. }), "{error}");
        assert!(wrong.next().await.is_none());
    }
}
