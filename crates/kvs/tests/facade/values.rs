//! Every data type either round-trips a value, or refuses it and stays unchanged.

use std::fmt::Debug;
use std::slice;

use futures_util::TryStreamExt;
use kvs::{DbaError, Initial, Json, Kvs, Outcome, Schema, Versioned};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "type")]
enum Event {
    Start,
    Goal { by: String },
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
struct Player {
    #[serde(default, skip_serializing_if = "Option::is_none")]
    nick: Option<String>,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Status {
    Open,
    #[serde(skip)]
    #[expect(dead_code, reason = "shifts the indexes of the later variants")]
    Cached,
    Won,
    Lost,
}

/// Writes `value` to every data type. Returns the errors, and checks that accepted values read back.
async fn put<T>(kvs: &Kvs, value: T) -> Vec<DbaError>
where
    T: Ord + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let (feed, sorted) = (kvs.feed::<T>("feed"), kvs.sorted::<T>("sorted"));
    let (board, register) = (kvs.leaderboard::<T>("board"), kvs.register::<T>("register"));
    let dba = |error| match error {
        kvs::Error::Dba(error) => error,
        error => panic!("{error}"),
    };
    let results = [
        kvs.put("record", &value).await.map_err(dba),
        feed.add(&value).await.map(drop),
        sorted.insert(&value).await.map(drop),
        board.set(&value, 1.0).await.map(drop).map_err(|error| match error {
            kvs::LeaderboardError::Dba(error) => error,
            error => panic!("{error}"),
        }),
        register.set(&value).await,
    ];
    let errors: Vec<_> = results.into_iter().filter_map(Result::err).collect();
    if errors.is_empty() {
        assert_eq!(kvs.get::<T>("record").await.unwrap().as_ref(), Some(&value));
        assert_eq!(feed.head().await.unwrap().map(|entry| entry.value).as_ref(), Some(&value));
        assert_eq!(
            sorted.flatten().try_collect::<Vec<_>>().await.unwrap(),
            slice::from_ref(&value)
        );
        assert_eq!(board.at(1).await.unwrap().map(|line| line.member).as_ref(), Some(&value));
        assert_eq!(register.get().await.unwrap(), Some(value));
    }
    errors
}

async fn refused<T>(value: T)
where
    T: Ord + Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    let kvs = Kvs::memory();
    let errors = put(&kvs, value.clone()).await;
    assert_eq!(errors.len(), 5, "{value:?}");
    for error in errors {
        assert!(matches!(error, DbaError::Encode { .. }) && error.to_string().contains("`Json`"));
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
    }
    assert_eq!(kvs.records().get(&"record".into()).await.unwrap(), None);
    for name in ["feed", "sorted", "board", "register"] {
        assert_eq!(kvs.type_of(name).await.unwrap(), None);
    }
    assert!(put(&kvs, Json(value)).await.is_empty());
}

#[tokio::test]
async fn values_that_do_not_round_trip_are_refused() {
    refused(Event::Start).await;
    refused(Event::Goal { by: "Saka".to_owned() }).await;
    refused(Player { nick: None, name: "Ann".to_owned() }).await;
    refused(vec![Status::Open, Status::Won]).await;
    for value in [Status::Open, Status::Open] {
        assert!(put(&Kvs::memory(), value).await.is_empty());
    }
    let named = Player { nick: Some("a".to_owned()), name: "Ann".to_owned() };
    assert!(put(&Kvs::memory(), named).await.is_empty());
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Points(u32);

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Tenths(u32);

impl Schema for Points {
    const VERSION: u32 = 1;
    type Previous = Initial;
    fn migrate(previous: Initial) -> Self {
        match previous {}
    }
}

impl Schema for Tenths {
    const VERSION: u32 = 2;
    type Previous = Points;
    fn migrate(previous: Points) -> Self {
        Self(previous.0 * 10)
    }
}

#[tokio::test]
async fn a_versioned_type_round_trips_however_it_is_put() {
    let kvs = Kvs::memory();
    kvs.put("old", &Points(30)).await.unwrap();
    kvs.put("plain", &Tenths(30)).await.unwrap();
    kvs.put("versioned", &Versioned(Tenths(30))).await.unwrap();
    for (key, expected) in [("old", 300), ("plain", 30), ("versioned", 30)] {
        let read = kvs.get::<Versioned<Tenths>>(key).await.unwrap();
        assert_eq!(read, Some(Versioned(Tenths(expected))), "{key}");
    }
    assert_eq!(kvs.get::<Tenths>("plain").await.unwrap(), Some(Tenths(30)));

    kvs.feed::<Tenths>("feed").add(&Tenths(30)).await.unwrap();
    let entry = kvs.feed::<Versioned<Tenths>>("feed").head().await.unwrap().unwrap();
    assert_eq!(entry.value.0, Tenths(30));
}
