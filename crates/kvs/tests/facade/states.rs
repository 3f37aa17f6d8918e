//! Transactions and restores in databases that aren't open.

use kvs::archive::RestoreOptions;
use kvs::cluster::DatabaseState;
use kvs::{CallOptions, Database, Kvs};

use crate::nodes::start_node;

const ONE: Database = Database::new(1).unwrap();

async fn set_database_0(kvs: &Kvs, state: DatabaseState) {
    let node = kvs.node().unwrap();
    let seen = node.layout().unwrap();
    node.set_states(&seen, seen.states().with(Database::ZERO, state)).await.unwrap();
}

#[tokio::test]
async fn a_transaction_does_not_commit_after_its_database_has_moved() {
    let temp = tempfile::tempdir().unwrap();
    let kvs = start_node(temp.path()).await;
    kvs.increment("wallet", 100).await.unwrap();
    let step = kvs.entities().transaction(["wallet"], &CallOptions::default()).await.unwrap();
    step.register::<i64>("wallet").increment(5).await.unwrap();

    set_database_0(&kvs, DatabaseState::Moved { to: ONE }).await;
    let error = step.commit().await.unwrap_err().to_string();
    assert!(error.contains("has moved to database 1"), "{error}");

    set_database_0(&kvs, DatabaseState::Open).await;
    assert_eq!(kvs.register::<i64>("wallet").get().await.unwrap(), Some(100));
    kvs.shutdown().await;
}

#[tokio::test]
async fn a_key_of_an_import_can_be_copied_to_another_database_but_not_moved() {
    let temp = tempfile::tempdir().unwrap();
    let kvs = start_node(temp.path()).await;
    let (target, options) = (ONE.qualify(b"wallet"), CallOptions::default());
    kvs.increment("wallet", 100).await.unwrap();
    // The node takes the target's bucket over, so that the transaction runs locally.
    kvs.database(ONE).increment("other", 1).await.unwrap();
    set_database_0(&kvs, DatabaseState::Following).await;

    let (entities, names) = (kvs.entities().all_databases(), [b"wallet".to_vec(), target.clone()]);
    let step = entities.transaction(names, &options).await.unwrap();
    assert!(step.copy("wallet", target.clone()).await.unwrap());
    let error = step.rename("wallet", target).await.unwrap_err().to_string();
    assert!(error.contains("finish the import first"), "{error}");
    drop(step);
    kvs.shutdown().await;
}

#[tokio::test]
async fn keys_from_before_a_move_are_not_restored_into_the_closed_database() {
    let temp = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(temp.path()).await, temp.path().join("backup.zip"));
    kvs.increment("wallet", 100).await.unwrap();
    kvs.database(ONE).increment("wallet", 7).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    set_database_0(&kvs, DatabaseState::Moved { to: ONE }).await;

    let (all, one) = (RestoreOptions::default(), RestoreOptions::default().name("wallet"));
    for options in [&all, &one, &one.clone().replace(true)] {
        let error = kvs.restore(&path, options, |_| {}).await.unwrap_err().to_string();
        assert!(error.contains("has moved to database 1"), "{error}");
    }
    kvs.database(ONE).restore(&path, &one, |_| {}).await.unwrap();
    kvs.restore(&path, &all.replace(true), |_| {}).await.unwrap();
    assert_eq!(kvs.register::<i64>("wallet").get().await.unwrap(), Some(100));
    kvs.shutdown().await;
}
