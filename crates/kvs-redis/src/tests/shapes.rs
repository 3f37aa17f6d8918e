//! The Redis port reads and writes the values of Rust types as JSON.

use kvs::client::{Address, RemoteEntities, Servers};
use kvs::entities::Executor;
use kvs::{DbaError, Eid};
use serde::{Deserialize, Serialize};

use super::entities::assert_errors;
use super::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Event {
    Kickoff,
    Goal { minute: u8 },
}

#[tokio::test]
async fn typed_entities_are_json() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = node_in(directory.path()).await;
    let listening = start(entity_server(kvs.clone())).await;
    let redis = &mut resp3(listening.address()).await;

    let feed = kvs.feed::<Event>("match");
    feed.add(&Event::Kickoff).await.unwrap();
    // The second request is a retry.
    for _ in 0..2 {
        let add = r#"FEED.ADD match {"Goal":{"minute":12}} ID goal"#;
        assert_eq!(query::<u64>(redis, add).await, 2);
    }
    assert_eq!(feed.get(Eid(2)).await.unwrap().unwrap().value, Event::Goal { minute: 12 });
    let all: Vec<(u64, String)> = query(redis, "FEED.ALL match").await;
    assert_eq!(all, [(2, r#"{"Goal":{"minute":12}}"#.to_owned()), (1, "Kickoff".to_owned())]);
    assert_errors(redis, &["FEED.ADD match Corner"], "one of the variants Kickoff, Goal").await;

    let ids = kvs.leaderboard::<u64>("ids");
    ids.set(&7, 1.0).await.unwrap();
    assert_eq!(query::<String>(redis, "LEADERBOARD.ADD ids 10 2").await, "2");
    assert_eq!(ids.rank(&10).await.unwrap(), Some(1));
    let top: Vec<(u64, String, String)> = query(redis, "LEADERBOARD.TOP ids 1").await;
    assert_eq!(top, [(1, "10".to_owned(), "2".to_owned())]);
    assert_errors(redis, &["LEADERBOARD.SET ids ann 3"], "holds members of type u64").await;
    assert_eq!(ids.top(9).await.unwrap().len(), 2);

    kvs.sorted::<(u8, bool)>("pairs").insert(&(10, true)).await.unwrap();
    assert_eq!(query::<u64>(redis, "SORTED.INSERT pairs [9,false]").await, 1);
    let pairs: Vec<String> = query(redis, "SORTED.FLATTEN pairs").await;
    assert_eq!(pairs, ["[9,false]", "[10,true]"]);

    kvs.increment("visitors", 41).await.unwrap();
    kvs.hash("last").put("event", &Event::Kickoff).await.unwrap();
    assert_eq!(query::<String>(redis, "GET visitors").await, "41");
    assert_eq!(query::<Vec<String>>(redis, "MGET visitors").await, ["41"]);
    assert_eq!(query::<Vec<String>>(redis, "HVALS last").await, ["Kickoff"]);
    assert_eq!(query::<String>(redis, "GETEX visitors PERSIST").await, "41");
    assert_eq!(query::<u64>(redis, "HSTRLEN last event").await, 7);
}

#[tokio::test]
async fn a_client_is_checked_like_an_embedded_handle() {
    let listening = start(server(None)).await;
    let address: Address = listening.address().to_string().parse().unwrap();
    let servers = Arc::new(Servers::new(vec![address], None, Env::system()));
    let client = Executor::remote(Arc::new(RemoteEntities::new(servers)));
    let redis = &mut resp3(listening.address()).await;

    query::<Option<String>>(redis, "LEADERBOARD.SET cup ann 3").await;
    let refused = client.leaderboard::<u64>("cup").rank(&7).await;
    assert!(matches!(refused, Err(DbaError::TypeMismatch { .. })), "{refused:?}");
    assert_eq!(client.leaderboard::<String>("cup").top(1).await.unwrap()[0].member, "ann");
}
