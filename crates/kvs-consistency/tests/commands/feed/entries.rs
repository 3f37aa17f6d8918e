//! Times, keys, edits, conditional adds and restores.

use kvs_core::{DbaError, IdempotencyKey};
use kvs_feed::{AddOptions, Added, ENTRY_KEY_BYTES_MAX, Eid, Written};

use super::*;
use crate::commands::Setup;

#[tokio::test]
async fn a_key_names_one_entry() {
    for Setup { entities, .. } in Setup::all() {
        let (feed, goal) = (entities.feed::<u64>("f"), AddOptions::default().key("goal"));
        assert_eq!(feed.add_with(&1, goal.clone()).await.unwrap(), Added::New(Eid(1)));
        assert_eq!(feed.add_with(&2, goal.clone()).await.unwrap(), Added::Exists(Eid(1)));
        feed.add(&3).await.unwrap();
        assert_eq!(feed.put("goal", &4).await.unwrap(), Written { eid: Eid(1), revision: 2 });
        assert_eq!(feed.edit(Eid(1), &5).await.unwrap().unwrap().revision, 3);
        assert_eq!(feed.edit("card", &6).await.unwrap(), None);

        let key = Some("goal".to_owned());
        let expected = FeedItem { eid: Eid(1), time_ms: Some(1_000), key, revision: 3, value: 5 };
        assert_eq!(feed.item("goal").await.unwrap(), Some(expected));
        assert_eq!(feed.get(Eid(1)).await.unwrap().unwrap().value, 5);

        assert!(feed.remove(Eid(1)).await.unwrap());
        assert_eq!(feed.remove_item("goal").await.unwrap(), None);
        let again = [Some("goal"), None, Some("goal")].map(|key| (key.map(str::to_owned), 7));
        let outcomes = [Added::New(Eid(3)), Added::New(Eid(4)), Added::Exists(Eid(3))];
        assert_eq!(feed.add_all_keyed(&again).await.unwrap(), outcomes);

        for key in [String::new(), "k".repeat(ENTRY_KEY_BYTES_MAX + 1)] {
            assert!(matches!(feed.put(key, &1).await, Err(DbaError::Limit(_))));
        }
    }
}

#[tokio::test]
async fn a_conditional_add_needs_the_head() {
    let Fixture { feed, .. } = Fixture::new();
    assert_eq!(feed.add_all_if(Eid(0), &[1, 2]).await.unwrap(), Added::New(Eid(2)));
    feed.remove(Eid(2)).await.unwrap();
    assert_eq!(feed.add_all_if(Eid(1), &[3]).await.unwrap(), Added::Conflict { head: Eid(2) });
    let once = AddOptions::default().key("k").if_head(Eid(2));
    assert_eq!(feed.add_with(&3, once.clone()).await.unwrap(), Added::New(Eid(3)));
    assert_eq!(feed.add_with(&3, once).await.unwrap(), Added::Exists(Eid(3)));
    assert_eq!(eids(&feed).await, [1, 3]);
}

#[tokio::test]
async fn time_does_not_decrease_under_an_owner_with_a_slower_clock() {
    let f = Fixture::new();
    f.feed.add(&1).await.unwrap();
    let (env, slow_clock) = Env::manual(START_MS - 5_000, 8);
    let slow = Executor::local(f.store.clone(), env).feed::<u64>("f");
    slow.add(&2).await.unwrap();
    slow.put("k", &3).await.unwrap();
    slow_clock.advance(6 * SECOND);
    slow.add(&4).await.unwrap();
    let times: Vec<_> = items(&slow).await.iter().map(|item| item.time_ms.unwrap()).collect();
    assert_eq!(times, [START_MS, START_MS, START_MS, START_MS + 1_000]);
}

#[tokio::test]
async fn the_entries_of_an_older_release_have_no_time_and_can_be_edited() {
    let f = Fixture::new();
    f.old_feed().add_all(&[1, 2]).await.unwrap();
    f.feed.edit(Eid(1), &7).await.unwrap();
    f.feed.add(&3).await.unwrap();
    let found = items(&f.feed).await.into_iter().map(|it| (it.time_ms, it.revision, it.value));
    assert!(found.eq([(None, 2, 7), (None, 1, 2), (Some(START_MS), 1, 3)]));
    assert_eq!(f.feed.count(FeedRange::default().since_ms(1), 10).await.unwrap(), 1);
    assert_eq!(f.old_feed().get(Eid(1)).await.unwrap().unwrap().value, 7);
}

#[tokio::test]
async fn edits_are_transactional_and_idempotent() {
    let f = Fixture::new();
    for is_committed in [false, true] {
        let step = f.kvs.transaction(["f"], &CallOptions::default()).await.unwrap();
        for revision in 1..=2 {
            assert_eq!(step.feed::<u64>("f").put("k", &1).await.unwrap().revision, revision);
        }
        if is_committed {
            step.commit().await.unwrap();
        }
    }
    let once = CallOptions::default().idempotency_key(IdempotencyKey::new("fix-1").unwrap());
    for _ in 0..2 {
        assert_eq!(f.feed.clone().with(once.clone()).put("k", &2).await.unwrap().revision, 3);
    }
}

#[tokio::test]
async fn a_dump_and_a_copy_have_the_keys_and_the_shapes() {
    let f = Fixture::new();
    f.feed.put("k", &1).await.unwrap();
    f.feed.put("k", &2).await.unwrap();
    let mut loader = f.kvs.load("copy");
    for (clustering, value) in f.kvs.rows_of("f").try_concat().await.unwrap() {
        loader.add(clustering, value).await.unwrap();
    }
    loader.finish().await.unwrap();
    f.copy("f", "second").await;
    for name in ["copy", "second"] {
        let misread = f.kvs.feed::<String>(name).item("k").await;
        assert!(matches!(misread, Err(DbaError::TypeMismatch { .. })), "{misread:?}");
        let written = f.kvs.feed::<u64>(name).put("k", &3).await.unwrap();
        assert_eq!(written, Written { eid: Eid(1), revision: 3 });
    }
}

#[tokio::test]
async fn a_restore_keeps_the_metadata_and_hides_a_deleted_feed() {
    let f = Fixture::new();
    f.feed.add_all(&[0; 300]).await.unwrap();
    f.delete().await;
    let item = |eid, time_ms, key: Option<&str>| {
        let key = key.map(str::to_owned);
        FeedItem { eid: Eid(eid), time_ms, key, revision: 2, value: eid }
    };
    let exported = [item(3, None, None), item(9, Some(5), Some("k")), item(20, Some(5), None)];
    assert_eq!(f.feed.restore(&exported[..2]).await.unwrap(), Added::New(Eid(9)));
    assert_eq!(f.feed.restore(&exported).await.unwrap(), Added::Conflict { head: Eid(9) });
    assert_eq!(f.feed.restore(&exported[2..]).await.unwrap(), Added::New(Eid(20)));
    f.feed.raise_head(Eid(25)).await.unwrap();

    let invalid = [
        vec![item(30, Some(4), None)],
        vec![item(30, Some(5), Some("k"))],
        vec![item(31, Some(5), None), item(30, Some(5), None)],
        vec![item(u64::MAX, Some(5), None)],
    ];
    for batch in invalid {
        assert!(matches!(f.feed.restore(&batch).await, Err(DbaError::Encode { .. })), "{batch:?}");
    }
    assert_eq!(items(&f.feed).await, exported);
    assert_eq!(f.feed.len().await.unwrap(), 3);
    assert_eq!(f.feed.add(&0).await.unwrap(), Eid(26));
}
