//! Retention, and the disk space of what it trims.

use kvs_consistency::{Expiry, ExpiryCondition};
use kvs_core::DbaError;
use kvs_feed::{Eid, Retention};

use super::*;

#[tokio::test]
async fn the_maximum_counts_entries_and_not_ids() {
    let Fixture { feed, .. } = Fixture::new();
    feed.add_all(&[0; 5]).await.unwrap();
    assert_eq!(feed.set_retention(Retention::default().max_entries(4)).await.unwrap(), 1);
    feed.remove(Eid(3)).await.unwrap();
    for expected in [[2, 4, 5, 6], [4, 5, 6, 7], [5, 6, 7, 8]] {
        feed.add(&0).await.unwrap();
        assert_eq!(eids(&feed).await, expected);
        assert_eq!(feed.len().await.unwrap(), 4);
    }
    feed.set_retention(Retention::default()).await.unwrap();
    assert_eq!(eids(&feed).await, [5, 6, 7, 8]);
    let zero = feed.set_retention(Retention::default().max_entries(0)).await;
    assert!(matches!(zero, Err(DbaError::Limit(_))));
}

#[tokio::test]
async fn an_idle_feed_ages_and_leaves_only_its_header() {
    let f = Fixture::new();
    f.old_feed().add(&0).await.unwrap();
    f.feed.set_retention(Retention::default().max_age(10 * SECOND)).await.unwrap();
    f.clock.advance(5 * SECOND);
    for (key, value) in [("a", 1), ("b", 2), ("a", 3), ("c", 4)] {
        f.feed.put(key, &value).await.unwrap();
    }
    f.feed.remove_item("b").await.unwrap();
    assert_eq!(eids(&f.feed).await, [1, 2, 4], "an entry without a time ages from the upgrade");
    f.clock.advance(5 * SECOND);
    assert_eq!(eids(&f.feed).await, [2, 4]);
    f.clock.advance(5 * SECOND);
    assert_eq!((f.feed.len().await.unwrap(), f.feed.item("a").await.unwrap()), (0, None));
    f.collect_garbage().await;
    assert_eq!(f.rows().await, 1);
    assert_eq!(f.feed.add(&0).await.unwrap(), Eid(5));
}

/// Adds to a feed that is capped at 100, with some keys and removals, and without a garbage collector.
async fn churn(adds: u64) {
    let f = Fixture::new();
    f.feed.set_retention(Retention::default().max_entries(100)).await.unwrap();
    for n in 1..=adds {
        match n % 50 {
            0 => drop(f.feed.put(n.to_string(), &n).await.unwrap()),
            _ => drop(f.feed.add(&n).await.unwrap()),
        }
        if n % (adds / 5) == 0 {
            assert!(f.feed.remove(Eid(n - 10)).await.unwrap());
            let rows = f.rows().await;
            assert!(rows < 400, "{rows} rows after {n} adds");
        }
    }
    assert_eq!(f.feed.len().await.unwrap(), 99);
}

#[tokio::test]
async fn adds_delete_the_rows_that_they_trim() {
    churn(5_000).await;
}

#[tokio::test]
#[ignore = "ten million adds"]
async fn a_capped_feed_stays_small_for_ten_million_adds() {
    churn(10_000_000).await;
}

#[tokio::test]
async fn the_log_is_bounded_by_size_and_age() {
    let f = Fixture::new();
    for n in 0..11_000 {
        f.feed.put("score", &n).await.unwrap();
    }
    // Each edit has a record and a replaced revision.
    assert!(f.rows().await <= 3 + 2 * 10_256);
    f.clock.advance(DAY);
    f.collect_garbage().await;
    assert_eq!(f.rows().await, 3, "the header, the entry and its key");
}

#[tokio::test]
async fn the_keys_of_an_expired_feed_are_gone_with_it() {
    let f = Fixture::new();
    for n in 0..200 {
        f.feed.put((n % 100).to_string(), &n).await.unwrap();
    }
    f.feed.expire(Expiry::After(SECOND), ExpiryCondition::Always).await.unwrap();
    f.collect_garbage().await;
    assert_eq!(f.feed.put("7", &0).await.unwrap().revision, 3);
    f.clock.advance(SECOND);
    assert_eq!(f.feed.put("7", &0).await.unwrap().revision, 1);
    assert_eq!(f.feed.item("0").await.unwrap(), None);
    f.collect_garbage().await;
    assert_eq!(f.rows().await, 3, "the header, the entry and its key");
}
