//! Entities store the shape of their type, in an embedded store and through every node of a cluster.

use std::fmt::{Debug, Display};
use std::sync::Arc;

use futures_util::TryStreamExt;
use kvs_consistency::{Condition, Executor, Expiry, ExpiryCondition};
use kvs_core::codec::ordered::OrderedBytes;
use kvs_core::codec::{Encoded, Initial, Raw};
use kvs_core::entity::LocalEntities;
use kvs_core::env::Env;
use kvs_core::{CallOptions, DbaError, RowKind, Schema, Store, Value, Versioned};
use kvs_sort::board::{Column, Rules};
use serde::{Deserialize, Serialize};

use crate::sessions::cluster::Cluster;

macro_rules! types {
    ($($item:item)*) => {$(#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)] $item)*};
}

types! {
    enum Event { Goal(u8), RedCard(u8) }
    enum Inserted { Corner(u8), Goal(u8), RedCard(u8) }
    enum Appended { Goal(u8), SentOff(u8), Corner(u8) }
    struct Score { home: u8, away: u8 }
    struct Timed { minute: u8, event: Event }
}

mod swapped {
    use super::*;

    types! {
        pub(super) struct Score { pub(super) away: u8, pub(super) home: u8 }
    }
}

impl Schema for Event {
    const VERSION: u32 = 1;
    type Previous = Initial;

    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for Timed {
    const VERSION: u32 = 2;
    type Previous = Event;

    fn migrate(event: Event) -> Self {
        Self { minute: 0, event }
    }
}

const SCORE: Score = Score { home: 3, away: 0 };

/// Runs `test` on an embedded store and through each node of a cluster. The test leaves the names `{k}` and `{k}2` behind.
async fn everywhere(test: impl AsyncFn(&Executor)) {
    let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    test(&Executor::local(Arc::new(store), Env::system())).await;
    let cluster = Cluster::new(3).await;
    for node in 0..3 {
        test(cluster.entities(node)).await;
        for name in ["{k}", "{k}2"] {
            remove(cluster.entities(node), name).await;
        }
    }
}

async fn remove(kvs: &Executor, name: &str) {
    kvs.remove(name, &CallOptions::default()).await.unwrap();
}

/// Returns the name of the type that the entity stores.
async fn stored(kvs: &Executor, name: &str) -> Option<String> {
    kvs.shapes(name, &CallOptions::default()).await.unwrap().map(|shapes| shapes.to_string())
}

#[track_caller]
fn refused(result: Result<impl Debug, impl Display + Debug>, expected: &str) {
    let message = result.unwrap_err().to_string();
    assert!(message.contains(expected), "{message}");
}

#[tokio::test(start_paused = true)]
async fn a_feed_refuses_only_types_that_would_misread_it() {
    everywhere(async |kvs| {
        let eid = kvs.feed("{k}").add(&Event::RedCard(4)).await.unwrap();
        let inserted = kvs.feed::<Inserted>("{k}");
        let moved = "feed \"{k}\" holds values of type Event, not Inserted: variant `Goal` moved";
        refused(inserted.get(eid).await, moved);
        refused(inserted.all(None).try_collect::<Vec<_>>().await, moved);
        refused(inserted.add(&Inserted::Corner(1)).await, "`Versioned`");
        assert_eq!(inserted.len().await.unwrap(), 1);

        let appended = kvs.feed::<Appended>("{k}");
        assert_eq!(appended.get(eid).await.unwrap().unwrap().value, Appended::SentOff(4));
        appended.add(&Appended::Corner(1)).await.unwrap();
        // Neither an older program nor raw bytes undo the longer shape.
        kvs.feed("{k}").add(&Event::Goal(9)).await.unwrap();
        kvs.feed("{k}").add(&Raw(Event::Goal(9).to_bytes().unwrap())).await.unwrap();
        assert_eq!(stored(kvs, "{k}").await.as_deref(), Some("Appended"));

        let timed = Versioned(Timed { minute: 90, event: Event::Goal(7) });
        kvs.feed("{k}").add(&timed).await.unwrap();
        let strings = kvs.feed::<String>("{k}").head().await;
        refused(strings, "feed \"{k}\" holds values of type Timed (version 2), not strings");

        // An empty or recreated feed takes the type of its next entry.
        inserted.clear().await.unwrap();
        inserted.add(&Inserted::Corner(1)).await.unwrap();
        remove(kvs, "{k}").await;
        kvs.feed("{k}").add(&SCORE).await.unwrap();
        assert!(matches!(inserted.head().await, Err(DbaError::TypeMismatch { .. })));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn members_have_one_type() {
    everywhere(async |kvs| {
        let not_strings = "holds members of type u64, not strings";
        kvs.leaderboard::<u64>("{k}").set(&7, 1.0).await.unwrap();
        refused(kvs.leaderboard::<String>("{k}").set(&"ann".into(), 2.0).await, not_strings);
        refused(kvs.leaderboard::<i64>("{k}").top(1).await, "u64 would be read as i64");
        assert_eq!(kvs.leaderboard::<u64>("{k}").top(9).await.unwrap().len(), 1);
        let other_kind = kvs.sorted::<String>("{k}").first().await;
        assert!(matches!(other_kind, Err(DbaError::WrongType { .. })));
        remove(kvs, "{k}").await;

        kvs.sorted::<u64>("{k}").insert(&7).await.unwrap();
        refused(kvs.sorted::<String>("{k}").flatten().try_collect::<Vec<_>>().await, not_strings);

        let rules = Rules::new([Column::int("goals")]);
        let board = kvs.board::<u64, i64>("{k}2", &rules).await.unwrap();
        assert_eq!(stored(kvs, "{k}2").await.as_deref(), Some("u64"));
        board.set(&7_u64, 3).await.unwrap();
        refused(kvs.existing_board::<String, i64>("{k}2").set("ann", 1).await, not_strings);
        refused(kvs.leaderboard::<String>("{k}2").top(1).await, not_strings);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_register_has_the_type_of_its_value() {
    everywhere(async |kvs| {
        let (register, swapped) = (kvs.register("{k}"), kvs.register::<swapped::Score>("{k}"));
        register.set(&SCORE).await.unwrap();
        refused(swapped.get().await, "field `home` moved from position 1 to 2");
        refused(swapped.take().await, "which this program's Score would misread");
        assert!(!kvs.register("{k}").set_if(&7_u8, Condition::IfAbsent).await.unwrap());
        assert_eq!(register.get().await.unwrap(), Some(SCORE));

        kvs.register("{k}").set(&101_u32).await.unwrap();
        let many: Result<Vec<_>, _> = kvs.registers::<i64>().get(["{k}"]).try_collect().await;
        refused(many, "u32 would be read as i64");
        kvs.register("{k}").overwrite(&SCORE, Condition::Always, Expiry::Never).await.unwrap();
        assert_eq!(stored(kvs, "{k}").await.as_deref(), Some("Score"));
        kvs.register("{k}").set(&Raw(b"text".to_vec())).await.unwrap();
        assert_eq!(stored(kvs, "{k}").await, None);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn a_hash_may_mix_types_but_not_change_one() {
    everywhere(async |kvs| {
        kvs.hash("{k}").put("score", &SCORE).await.unwrap();
        let swapped = kvs.hash("{k}");
        refused(swapped.put("next", &swapped::Score { away: 0, home: 1 }).await, "moved");
        refused(swapped.get("score").await, "moved");

        let numbers = kvs.hash::<i64>("{k}");
        assert_eq!(numbers.get("crowd").await.unwrap(), None);
        kvs.hash("{k}").put("note", &Raw(b"text".to_vec())).await.unwrap();
        assert_eq!(stored(kvs, "{k}").await.as_deref(), Some("Score"));
        assert_eq!(numbers.increment("crowd", 5).await.unwrap(), 5);
        assert_eq!(kvs.hash("{k}").get("score").await.unwrap(), Some(SCORE));
        assert_eq!(stored(kvs, "{k}").await, None);

        kvs.hash("{k}2").put("score", &SCORE).await.unwrap();
        kvs.hash("{k}2").put("crowd", &Encoded::new(&5_u8).unwrap()).await.unwrap();
        assert_eq!(kvs.hash("{k}2").get("crowd").await.unwrap(), Some(5_u8));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn shapes_follow_an_entity_through_transactions_and_dumps() {
    everywhere(async |kvs| {
        let options = CallOptions::default();
        kvs.sorted::<u8>("{k}2").insert(&1).await.unwrap();
        let step = kvs.transaction(["{k}", "{k}2"], &options).await.unwrap();
        step.sorted::<u64>("{k}").insert(&7).await.unwrap();
        refused(step.sorted::<u8>("{k}").insert(&7).await, "not u8");
        assert!(step.rename("{k}", "{k}2").await.unwrap());
        step.commit().await.unwrap();
        let expiry = Expiry::After(std::time::Duration::from_secs(3_600));
        assert!(kvs.expire("{k}2", expiry, ExpiryCondition::Always, &options).await.unwrap());
        kvs.sorted("{k}2").insert(&OrderedBytes::new(&8_u64).unwrap()).await.unwrap();
        assert_eq!(stored(kvs, "{k}").await, None);

        let mut loader = kvs.load("{k}");
        for (key, value) in kvs.rows_of("{k}2").try_concat().await.unwrap() {
            loader.add(key, value).await.unwrap();
        }
        loader.finish().await.unwrap();
        assert_eq!(stored(kvs, "{k}").await.as_deref(), Some("u64"));
        assert!(kvs.lifetime("{k}", &options).await.unwrap().unwrap().left.is_some());
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn data_without_a_shape_gets_none() {
    let cluster = Cluster::new(3).await;
    let plain = Arc::new(Store::memory().rows(RowKind::Entity));
    kvs_feed::Feed::new(plain.clone(), "old").add(&Encoded::new(&SCORE).unwrap()).await.unwrap();
    cluster.restore("old", plain).await;
    let kvs = cluster.entities(0);
    for name in ["old", "new"] {
        kvs.feed(name).add(&Event::Goal(1)).await.unwrap();
    }
    assert_eq!(stored(kvs, "old").await, None);
    assert_eq!(stored(kvs, "new").await.as_deref(), Some("Event"));
}

#[tokio::test]
async fn the_stored_header_is_stable() {
    let store = LocalEntities::new(Arc::new(Store::memory().rows(RowKind::Entity)));
    let kvs = Executor::local(Arc::new(store), Env::system());
    kvs.register("r").set(&7_u8).await.unwrap();
    let header = b"\x01\x05typed\x00\x08\x01\x01\x02u8\x01\x02\x08\x01\x08register\x01\x01\x07";
    assert_eq!(kvs.rows_of("r").try_concat().await.unwrap(), [(Vec::new(), header.to_vec())]);
}
