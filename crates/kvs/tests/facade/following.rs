//! Full-text indexes that follow tables.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

use futures_util::TryStreamExt;
use kvs::search::{Fields, Index, SearchError};
use kvs::{Error, Expiry, ExpiryCondition, Indexes, Kvs, Table};
use proptest::prelude::*;
use serde_json::{Value, json};

#[derive(Clone, Debug)]
enum Step {
    Put(u8, u8),
    Delete(u8),
    Clear,
    Search,
    /// A search that is cancelled after this many polls.
    CancelledSearch(u16),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => (0..6_u8, 0..4_u8).prop_map(|(key, n)| Step::Put(key, n)),
        2 => (0..6_u8).prop_map(Step::Delete),
        1 => Just(Step::Clear),
        2 => Just(Step::Search),
        4 => (0..2_000_u16).prop_map(Step::CancelledSearch),
    ]
}

/// Polls `future` up to `polls` times, and then drops it. Returns whether it finished.
pub(crate) async fn cancel_after(polls: u32, future: impl IntoFuture) -> bool {
    let mut future = pin!(future.into_future());
    for _ in 0..polls {
        if poll_fn(|context| Poll::Ready(future.as_mut().poll(context))).await.is_ready() {
            return true;
        }
        tokio::task::yield_now().await;
    }
    false
}

async fn found(index: &Index<Value>) -> BTreeMap<String, Value> {
    let found = index.search("n:[0 TO *]").limit(100).await.unwrap();
    assert_eq!(found.total, found.hits.len() as u64);
    found.hits.into_iter().map(|hit| (hit.key, hit.record)).collect()
}

async fn table(kvs: &Kvs) -> Table<u8, Value> {
    kvs.table("players", &Indexes::new()).await.unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    #[test]
    fn a_search_finds_what_the_table_has(steps in prop::collection::vec(step(), 1..25)) {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        runtime.block_on(async {
            let kvs = Kvs::memory();
            let table = table(&kvs).await;
            table.put(&9, &json!({ "n": 9 })).await.unwrap();
            let mut model = BTreeMap::from([("9".to_owned(), json!({ "n": 9 }))]);
            let fields = Fields::new().integer("n");
            let index = kvs.index_of_table::<Value>("players", &fields, "players").await.unwrap();
            for step in steps.into_iter().chain([Step::Search]) {
                match step {
                    Step::Put(key, n) => {
                        table.put(&key, &json!({ "n": n })).await.unwrap();
                        model.insert(key.to_string(), json!({ "n": n }));
                    }
                    Step::Delete(key) => {
                        table.delete(&key).await.unwrap();
                        model.remove(&key.to_string());
                    }
                    Step::Clear => {
                        table.clear().await.unwrap();
                        model.clear();
                    }
                    Step::Search => assert_eq!(found(&index).await, model),
                    Step::CancelledSearch(polls) => {
                        cancel_after(polls.into(), index.search("*")).await;
                    }
                }
            }
        });
    }
}

#[tokio::test]
async fn an_index_of_a_table_reports_misuse() {
    let kvs = Kvs::memory();
    let fields = Fields::new().text("name").integer("n");
    let refused = kvs.index_of_table::<Value>("i", &fields, "players").await.err().unwrap();
    assert!(refused.to_string().contains("there is no table \"players\""), "{refused}");
    assert_eq!(kvs.indexes().await.unwrap(), Vec::<String>::new());

    let players = table(&kvs).await;
    let index = kvs.index_of_table::<Value>("i", &fields, "players").await.unwrap();
    assert_eq!(index.table().await.unwrap().as_deref(), Some("players"));
    kvs.index_of_table::<Value>("i", &fields, "players").await.unwrap();
    let other = kvs.index_of_table::<Value>("i", &fields, "others").await.err().unwrap();
    assert!(matches!(other, Error::Search(SearchError::OtherFields { .. })), "{other}");
    let direct_write = index.put([("1", &json!({ "n": 1 }))]).await.unwrap_err();
    assert!(matches!(direct_write, SearchError::Follows { .. }), "{direct_write}");
    let replaced = index.replacement(&fields).await.err().unwrap();
    assert!(matches!(replaced, SearchError::Follows { .. }), "{replaced}");

    // An invalid record doesn't affect others, and removes its previous version from the index.
    players.put_all(&[(1, json!({ "n": 1 })), (2, json!({ "n": 2 }))]).await.unwrap();
    assert_eq!(index.len().await.unwrap(), 2);
    players.put(&1, &json!({ "n": "one" })).await.unwrap();
    players.put(&3, &json!({ "n": 3 })).await.unwrap();
    assert_eq!(found(&index).await.into_keys().collect::<Vec<_>>(), ["2", "3"]);

    kvs.entities().remove("players", &Default::default()).await.unwrap();
    let gone = index.search("*").await.unwrap_err();
    assert!(gone.to_string().contains("drop the index"), "{gone}");
    assert!(kvs.remove_index("i").await.unwrap());

    // A recreated table is indexed from scratch.
    let players = table(&kvs).await;
    players.put(&5, &json!({ "n": 5 })).await.unwrap();
    for _ in 0..2 {
        let index = kvs.index_of_table::<Value>("i", &fields, "players").await.unwrap();
        assert_eq!(found(&index).await.into_keys().collect::<Vec<_>>(), ["5"]);
        assert!(kvs.remove_index("i").await.unwrap());
    }
}

#[tokio::test]
async fn an_index_shows_nothing_of_an_expired_table() {
    let kvs = Kvs::memory();
    let players = table(&kvs).await;
    let records: Vec<_> = (0..200).map(|n| (n, json!({ "n": n }))).collect();
    players.put_all(&records).await.unwrap();
    let fields = Fields::new().integer("n");
    let index = kvs.index_of_table::<Value>("i", &fields, "players").await.unwrap();
    assert_eq!(index.len().await.unwrap(), 200);

    assert!(players.expire(Expiry::AtMs(1), ExpiryCondition::Always).await.unwrap());
    let gone = index.search("*").await.unwrap_err();
    assert!(gone.to_string().contains("has expired"), "{gone}");
    table(&kvs).await.put(&250, &json!({ "n": 250 })).await.unwrap();
    assert_eq!(found(&index).await.into_keys().collect::<Vec<_>>(), ["250"]);

    // The index can still be dropped after another type has taken the name.
    kvs.entities().remove("players", &Default::default()).await.unwrap();
    kvs.register::<u8>("players").set(&7).await.unwrap();
    assert!(kvs.remove_index("i").await.unwrap());
}

/// Returns the number of rows of a table, including its header.
async fn rows(kvs: &Kvs, name: &str) -> usize {
    let pages: Vec<_> = kvs.entities().rows_of(name).try_collect().await.unwrap();
    pages.iter().map(Vec::len).sum()
}

#[tokio::test]
async fn an_index_follows_a_table_by_name() {
    let kvs = Kvs::memory();
    let players = table(&kvs).await;
    players.put_all(&[(1, json!({ "n": 1 })), (2, json!({ "n": 2 }))]).await.unwrap();
    let fields = Fields::new().integer("n");
    let index = kvs.index_of_table::<Value>("i", &fields, "players").await.unwrap();
    players.put(&3, &json!({ "n": 3 })).await.unwrap();

    // No index would ever clear the dirty keys of a copy.
    let step = kvs.transaction(["players", "copy"]).await.unwrap();
    assert!(step.copy("players", "copy").await.unwrap());
    step.commit().await.unwrap();
    let copy: Table<u8, Value> = kvs.table("copy", &Indexes::new()).await.unwrap();
    copy.put(&4, &json!({ "n": 4 })).await.unwrap();
    copy.delete(&1).await.unwrap();
    assert_eq!(rows(&kvs, "copy").await, 1 + 3);

    players.put(&5, &json!({ "n": 5 })).await.unwrap();
    assert_eq!(found(&index).await.into_keys().collect::<Vec<_>>(), ["1", "2", "3", "5"]);
    let step = kvs.transaction(["players", "copy"]).await.unwrap();
    assert!(step.rename("copy", "players").await.unwrap());
    step.commit().await.unwrap();
    assert_eq!(found(&index).await.into_keys().collect::<Vec<_>>(), ["2", "3", "4"]);
    players.put(&6, &json!({ "n": 6 })).await.unwrap();
    assert_eq!(found(&index).await.into_keys().collect::<Vec<_>>(), ["2", "3", "4", "6"]);

    players.put(&7, &json!({ "n": 7 })).await.unwrap();
    assert!(kvs.remove_index("i").await.unwrap());
    assert_eq!(rows(&kvs, "players").await, 1 + 5);
}

#[cfg(feature = "cluster")]
#[tokio::test]
async fn the_files_of_an_index_have_no_keyspace_events() {
    let kvs = Kvs::memory();
    let subscription = kvs.key_events().subscribe(&[kvs::internal::key_events::Topic::Commands]);
    kvs.index::<String>("matches", &Fields::new().text("home")).await.unwrap();
    assert!(kvs.remove_index("matches").await.unwrap());
    kvs.increment("goals", 1).await.unwrap();
    let events = subscription.next().await.events;
    assert!(events.iter().all(|(name, _)| name.0 == b"goals"), "{events:?}");
}
