//! Tables, with local and remote executors.

use futures_util::TryStreamExt;
use kvs_consistency::{Executor, Table};
use kvs_core::{CallOptions, DbaError, Result};
use kvs_sort::table::{Indexes, TableError};
use serde_json::{Value, json};

use crate::commands::Setup;

fn player(name: &str, team: &str, rating: impl Into<Value>) -> Value {
    json!({ "name": name, "team": team, "rating": rating.into() })
}

/// Returns the result of each call.
async fn play(entities: &Executor) -> Result<Vec<String>, TableError> {
    let mut shown = Vec::new();
    let mut show = |result: &dyn std::fmt::Debug| shown.push(format!("{result:?}"));
    let players: Table<u32, Value> = entities.existing_table("players");
    show(&players.len().await.map_err(|error| error.to_string()));
    let indexes = Indexes::new().on(["team", "rating"]).unique(["name"]);
    let players = entities.table::<u32, Value>("players", &indexes).await?;
    show(&players.put(&7, &player("Saka", "Arsenal", 87)).await?);
    show(&players.put(&7, &player("Saka", "Arsenal", 88)).await?);
    let others = [(41, player("Rice", "Arsenal", 88.5)), (20, player("Palmer", "Chelsea", 86))];
    show(&players.put_all(&others).await?);
    show(&players.get(&7).await?);
    show(&players.find(["team", "rating"]).equal("Arsenal").descending().await?);
    show(&players.find(["team", "rating"]).equal("Arsenal").range(..88.25).limit(5).await?);
    show(&players.put(&9, &player("Odegaard", "Arsenal", json!(88.1_f64))).await?);
    show(&players.find(["team", "rating"]).equal("Arsenal").equal(88.1_f32).await?.len());
    show(&players.delete(&9).await?);
    show(&players.all().range(8..).limit(1).await?);
    show(&players.find(["name"]).limit(0).await?);
    show(&players.put(&8, &player("Saka", "Chelsea", 1)).await.map_err(|error| error.to_string()));
    show(
        &players
            .put(&8, &player("Ann", "Chelsea", json!([1])))
            .await
            .map_err(|error| error.to_string()),
    );
    show(&players.find(["rating"]).await.map_err(|error| error.to_string()));
    show(&players.delete(&41).await?);
    show(&players.delete(&41).await?);
    entities.table::<u32, Value>("players", &Indexes::new().on(["rating"])).await?;
    show(&players.find(["rating"]).equal(86.0).await?);
    show(&players.drop_index(["rating"]).await?);
    show(&players.info().await?);
    show(&players.verify().await?);
    show(&entities.type_of("players").await?);
    Ok(shown)
}

#[tokio::test]
async fn local_and_remote_tables_return_the_same_results() {
    let [local, others @ ..] = Setup::all();
    let answers = play(&local.entities).await.unwrap();
    assert!(answers[0].contains("there is no table"));
    assert_eq!(answers[1..4], ["true", "false", "2"]);
    assert_eq!(answers[7..10], ["true", "1", "true"]);
    assert!(answers.iter().any(|answer| answer.contains("another record has the same name")));
    for setup in others {
        assert_eq!(play(&setup.entities).await.unwrap(), answers);
        assert_eq!(setup.rows().await, local.rows().await);
    }
    let options = CallOptions::default();
    assert!(local.entities.remove("players", &options).await.unwrap());
    assert_eq!(local.rows().await, []);
}

#[tokio::test]
async fn many_records_are_loaded_indexed_and_read() {
    for setup in Setup::all() {
        let table = setup.entities.table::<u32, Value>("t", &Indexes::new()).await.unwrap();
        let records: Vec<_> = (0..3_000).map(|n| (n, json!({ "n": n % 7 }))).collect();
        for some in records.chunks(250) {
            assert_eq!(table.put_all(some).await.unwrap(), 250);
        }
        let error = table.put_all(&records[..251]).await.unwrap_err();
        assert!(matches!(error, TableError::Dba(DbaError::Limit(_))), "{error}");

        let table =
            setup.entities.table::<u32, Value>("t", &Indexes::new().on(["n"])).await.unwrap();
        let found = table.find(["n"]).equal(3).stream();
        let found: Vec<u32> = found.map_ok(|row| row.key).try_collect().await.unwrap();
        assert_eq!(found, (0..3_000).filter(|n| n % 7 == 3).collect::<Vec<_>>());
        assert_eq!(table.all().await.unwrap().len(), 3_000);
        assert_eq!(table.all().descending().limit(1_500).await.unwrap()[1_499].key, 1_500);
        assert_eq!(table.verify().await.unwrap().terms, 3_000);
    }
}

#[tokio::test]
async fn a_table_takes_part_in_transactions() {
    for setup in Setup::all().into_iter().take(1) {
        let indexes = Indexes::new().on(["team"]);
        setup.entities.table::<u32, Value>("players", &indexes).await.unwrap();
        let options = CallOptions::default();
        let step = setup.entities.transaction(["players", "news"], &options).await.unwrap();
        let players: Table<u32, Value> = step.existing_table("players");
        players.put(&7, &player("Saka", "Arsenal", 87)).await.unwrap();
        assert_eq!(players.find(["team"]).equal("Arsenal").await.unwrap().len(), 1);
        step.feed::<String>("news").add(&"Saka has come".to_owned()).await.unwrap();
        step.commit().await.unwrap();
        let players: Table<u32, Value> = setup.entities.existing_table("players");
        assert_eq!(players.verify().await.unwrap().terms, 1);
    }
}
