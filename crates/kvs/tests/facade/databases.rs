//! Numbered databases, and their backups.

use futures_util::TryStreamExt;
use kvs::board::{Cycle, Rules};
use kvs::file::source;
use kvs::{Database, Kvs, Raw};

const NUMBERS: [u8; 3] = [0, 1, 15];

fn database(kvs: &Kvs, number: u8) -> Kvs {
    kvs.database(Database::new(number).unwrap())
}

#[cfg(feature = "search")]
fn schema() -> kvs::search::HashSchema {
    kvs::search::HashSchema::new([""]).with(kvs::search::Attribute::text("name"))
}

/// Returns a store that has different data under the same names in several databases.
async fn filled() -> Kvs {
    let store = Kvs::memory();
    store.put("record", &7_u8).await.unwrap();
    for number in NUMBERS {
        let kvs = database(&store, number);
        let transaction = kvs.transaction(["feed", "other"]).await.unwrap();
        transaction.feed::<u8>("feed").add(&number).await.unwrap();
        transaction.commit().await.unwrap();
        kvs.files("files").put("file", source::bytes(&[number])).await.unwrap();
        #[cfg(feature = "search")]
        kvs.index_of_hashes("index", &schema()).await.unwrap();
        kvs.hash(format!("player/{number}")).put("name", &Raw(b"Saka".to_vec())).await.unwrap();
    }
    store
}

async fn assert_filled(store: &Kvs) {
    assert_eq!(store.get::<u8>("record").await.unwrap(), Some(7));
    assert!(database(store, 2).names("").try_next().await.unwrap().is_none());
    for number in NUMBERS {
        let (kvs, player) = (database(store, number), format!("player/{number}"));
        assert_eq!(kvs.feed::<u8>("feed").head().await.unwrap().unwrap().value, number);
        let file = kvs.files("files").read("file").await.unwrap();
        assert_eq!(file.try_concat().await.unwrap(), [number]);
        let names: Vec<_> = kvs.names("p").map_ok(|found| found.name).try_collect().await.unwrap();
        assert_eq!(names, [player.as_bytes()]);
        #[cfg(feature = "search")]
        {
            let index = kvs.index_of_hashes("index", &schema()).await.unwrap();
            let found = index.search_hashes(kvs::search::HashQuery::new("saka")).await.unwrap();
            assert_eq!(found.hits.into_iter().map(|hit| hit.key).collect::<Vec<_>>(), [player]);
        }
    }
}

#[tokio::test]
async fn records_are_refused_outside_database_0() {
    let store = Kvs::memory();
    store.put("record", &7_u8).await.unwrap();
    let kvs = database(&store, 1);
    for error in [
        kvs.get::<u8>("record").await.unwrap_err(),
        kvs.put("record", &8_u8).await.unwrap_err(),
        kvs.put_all([("record", &8_u8), ("other", &9)]).await.unwrap_err(),
        kvs.delete("record").await.unwrap_err(),
        kvs.delete_prefix("").await.unwrap_err(),
        kvs.keys("").try_next().await.unwrap_err().into(),
        kvs.records().delete(&"record".into()).await.unwrap_err().into(),
    ] {
        assert!(error.to_string().contains("in databases 1 to 15"), "{error}");
    }
    assert_eq!(database(&kvs, 0).get::<u8>("record").await.unwrap(), Some(7));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_keeps_all_databases() {
    let directory = tempfile::tempdir().unwrap();
    let (store, path) = (filled().await, directory.path().join("zip"));
    assert_filled(&store).await;
    database(&store, 1).save(&path, |_| {}).await.unwrap();
    #[cfg(feature = "cluster")]
    {
        let node = crate::nodes::start_node(directory.path()).await;
        database(&node, 2).load(&path, |_| {}).await.unwrap();
        assert_filled(&node).await;
        database(&node, 2).save(&path, |_| {}).await.unwrap();
        node.shutdown().await;
    }
    let copy = Kvs::memory();
    copy.load(&path, |_| {}).await.unwrap();
    assert_filled(&copy).await;
}

#[tokio::test]
async fn stored_scripts_are_not_listed_as_records() {
    let kvs = Kvs::memory();
    kvs.put(kvs::Key::new(kvs::internal::SCRIPTS_PARTITION, "digest"), &1_u8).await.unwrap();
    assert!(kvs.keys("").try_next().await.unwrap().is_none());
}

#[tokio::test]
async fn closings_and_type_errors_name_a_key_without_its_prefix() {
    let kvs = database(&Kvs::memory(), 1);
    let rules = Rules::default().periods([Cycle::Season]);
    let board = kvs.board::<String, i64>("b", &rules).await.unwrap();
    board.close_season().await.unwrap();
    board.publish_closings().await.unwrap();
    assert_eq!(board.closings().head().await.unwrap().unwrap().value.0.board, "b");

    kvs.feed::<u32>("f").add(&1).await.unwrap();
    let error = kvs.feed::<String>("f").add(&String::new()).await.unwrap_err();
    assert!(error.to_string().contains("feed \"f\""), "{error}");
}
