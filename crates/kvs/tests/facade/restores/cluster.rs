//! Restores into a cluster.

use kvs::DbaError;

use super::*;
use crate::nodes::start_node;

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_data_needs_a_choice() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    needs_a_choice_if_there_is_data(&kvs, &directory.path().join("zip")).await;
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_stay_closed_after_any_interrupted_restore_of_several() {
    let directory = tempfile::tempdir().unwrap();
    let (source, path) = (Kvs::memory(), directory.path().join("zip"));
    write(&source, "a/", 1).await;
    source.save(&path, |_| {}).await.unwrap();
    let (kvs, all) = (start_node(directory.path()).await, RestoreOptions::default);
    let layout = || kvs.node().unwrap().layout().unwrap();
    for options in [all(), all().merge(true), all().prefix("a/"), all().name("a/files")] {
        interrupt(&kvs, &path, &options).await;
        kvs_testkit::eventually(async || layout().saver().is_some_and(|it| it.is_interrupted()))
            .await;
        let error = kvs.files("a/files").size("file").await.unwrap_err();
        assert!(error.to_string().contains("the data is incomplete"), "{error}");
        kvs.load(&path, |_| {}).await.unwrap_err();
        kvs.restore(&path, &options.merge(true), |_| {}).await.unwrap();
        assert_version(&kvs, "a/", 1).await;
    }

    // One key is whole at once, so other clients aren't held up.
    let version = layout().version();
    kvs.restore(&path, &all().name("a/hash"), |_| {}).await.unwrap();
    assert_eq!(layout().version(), version);
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_retry_counts_once_after_a_restore() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    retries_count_once(&kvs, &directory.path().join("zip")).await;
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_delivers_the_closings_of_deleted_boards() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    closings_outlive_their_boards(&kvs, &directory.path().join("zip")).await;
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closing_that_is_announced_during_a_restore_stays_in_its_feed() {
    use kvs::board::{Cycle, Rules};

    let directory = tempfile::tempdir().unwrap();
    let (source, path) = (Kvs::memory(), directory.path().join("zip"));
    let rules = Rules::default().periods([Cycle::Season]).closings("prizes");
    source.board::<String, i64>("cup", &rules).await.unwrap().close_season().await.unwrap();
    // These put the board and its feed into different parts of the archive.
    for name in ["d", "e", "f"] {
        source.register::<String>(name).set(&"x".repeat(5 << 20)).await.unwrap();
    }
    let step = source.transaction(["cup"]).await.unwrap();
    step.existing_board::<String, i64>("cup").close_season().await.unwrap();
    step.commit().await.unwrap();
    source.save(&path, |_| {}).await.unwrap();
    let rows = Kvs::memory().load(&path, |_| {}).await.unwrap();

    let kvs = start_node(directory.path()).await;
    let board = kvs.existing_board::<String, i64>("cup");
    let (early, runtime) = (board.clone(), tokio::runtime::Handle::current());
    // The node does the same every two seconds.
    let announce = move |_| {
        drop(tokio::task::block_in_place(|| runtime.block_on(early.publish_closings())));
    };
    assert_eq!(kvs.load(&path, announce).await.unwrap(), rows);
    board.publish_closings().await.unwrap();
    assert_eq!(kvs.feed::<String>("prizes").len().await.unwrap(), 2);
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_repeat_a_split_transaction() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    a_split_transaction_is_not_repeated(&kvs, &directory.path().join("zip")).await;
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_leaves_out_names_that_were_deleted_long_ago() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(directory.path()).await, directory.path().join("zip"));
    let (past, _) = kvs_core::env::Env::manual(1_000, 7);
    let session = || {
        let id = kvs_core::CommandId::new(&past);
        kvs.register::<i64>("session").with(CallOptions::default().command(id))
    };
    session().increment(1).await.unwrap();
    assert_eq!(kvs.save(&path, |_| {}).await.unwrap(), 2, "the header and the history");
    session().delete().await.unwrap();
    assert_eq!(kvs.save(&path, |_| {}).await.unwrap(), 0);
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archive_without_replies_warns_and_lets_undone_writes_run_again() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(directory.path()).await, directory.path().join("zip"));
    std::fs::write(&path, include_bytes!("../archive.v1.zip")).unwrap();
    let order = CallOptions::default().idempotency_key(IdempotencyKey::new("order").unwrap());
    let (posts, options) = (|| kvs.feed::<String>("posts"), RestoreOptions::default().merge(true));
    for _ in 0..2 {
        let report = kvs.restore_with_report(&path, &options, |_| {}).await.unwrap();
        assert!(report.retry_warning.unwrap().contains("has no idempotency keys"));
        posts().with(order.clone()).add(&"third".to_owned()).await.unwrap();
        assert_eq!(posts().len().await.unwrap(), 3);
    }
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_restores_parts_and_replaces() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    restores_parts_and_replaces(&kvs, &directory.path().join("zip")).await;
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_restore_blocks_writes_until_it_is_repeated_or_aborted() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(directory.path()).await, directory.path().join("zip"));
    let (node, replace) = (kvs.node().unwrap(), RestoreOptions::default().replace(true));
    kvs.put("a", &1).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    kvs.put("a", &2).await.unwrap();

    node.begin_restore(7, "a test", false).await.unwrap();
    assert!(kvs.abort_restore().await.unwrap_err().to_string().contains("is running"));
    assert!(matches!(node.take_snapshot().await, Err(DbaError::Restoring { .. })));
    node.interrupt_restore(7).await.unwrap();
    for error in [kvs.put("a", &3).await.unwrap_err(), kvs.increment("b", 1).await.unwrap_err()] {
        assert!(error.is_retryable() && error.to_string().contains("kvs dump abort"), "{error}");
    }
    assert_eq!(kvs.get("a").await.unwrap(), Some(2));
    // A partial restore would resume writes on incomplete data.
    kvs.restore(&path, &replace.clone().name("a"), |_| {}).await.unwrap_err();
    kvs.restore(&path, &replace, |_| {}).await.unwrap();
    assert_eq!(kvs.get("a").await.unwrap(), Some(1));

    node.begin_restore(8, "a test", true).await.unwrap();
    node.interrupt_restore(8).await.unwrap();
    assert!(kvs.abort_restore().await.unwrap());
    kvs.put("a", &4).await.unwrap();
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_runs_only_writes_and_commands() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    // The restore 7 begins.
    kvs.answer_restore(&[1, 1, 0, 7, 0, 0, 1]).await.unwrap();
    let (finish, nested): (&[u8], &[u8]) = (&[1, 1, 2, 7], &[1, 1, 10, 0]);
    let write = b"\x01\x01\x08\x07\x01a\x01\x01a\x01\x01a\0";
    let batch = [&[1, 1, 10, 3, 4], finish, &[4], nested, &[13], write].concat();
    assert_eq!(kvs.answer_restore(&batch).await.unwrap(), [1, 1, 3, 0, 0, 1, 0]);
    kvs.put("b", &1).await.unwrap_err();

    kvs.answer_restore(finish).await.unwrap();
    let record = kvs.records().get(&kvs::Key::new("a", "a")).await.unwrap();
    assert_eq!(record.as_deref(), Some(b"a".as_slice()));
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_are_refused_until_a_restore_has_loaded_their_keys() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(directory.path()).await, directory.path().join("zip"));
    write(&kvs, "a/", 1).await;
    kvs.save(&path, |_| {}).await.unwrap();
    // The restore 7 begins, flushes, and is interrupted.
    for request in [&[1_u8, 1, 0, 7, 0, 0, 1][..], &[1, 1, 5, 7], &[1, 1, 3, 7]] {
        kvs.answer_restore(request).await.unwrap();
    }
    let eventual = kvs::CallOptions::default().consistency(kvs::Consistency::Eventual);
    let register = kvs.database(ONE).register::<u8>("a/hash");
    for error in [
        register.get().await.unwrap_err().to_string(),
        register.with(eventual).get().await.unwrap_err().to_string(),
        kvs.get::<u8>("a/record").await.unwrap_err().to_string(),
        kvs.names("").try_next().await.unwrap_err().to_string(),
        kvs.keys("").try_next().await.unwrap_err().to_string(),
    ] {
        assert!(error.contains("the data is incomplete"), "{error}");
    }
    assert_eq!(kvs.register::<u8>(kvs::internal::USERS).get().await.unwrap(), None);

    kvs.restore(&path, &RestoreOptions::default().replace(true), |_| {}).await.unwrap();
    assert_version(&kvs, "a/", 1).await;
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_must_include_the_keys_of_an_interrupted_one() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(directory.path()).await, directory.path().join("zip"));
    kvs.put("a/1", &1).await.unwrap();
    kvs.put("b/1", &1).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    // The restore 7 of the prefix `a/` begins, and is interrupted.
    for request in [&[1, 1, 0, 7, 0, 1, 2, b'a', b'/', 0, 1][..], &[1, 1, 3, 7]] {
        kvs.answer_restore(request).await.unwrap();
    }
    let replace = || RestoreOptions::default().replace(true);
    for options in [replace().prefix("b/"), replace().prefix("a/1"), replace().name("a/1")] {
        let error = kvs.restore(&path, &options, |_| {}).await.unwrap_err().to_string();
        assert!(error.contains("the prefix 'a/' in database 0"), "{error}");
        kvs.get::<i32>("a/1").await.unwrap_err();
    }
    kvs.restore(&path, &replace().prefix("a"), |_| {}).await.unwrap();
    assert_eq!(kvs.get("a/1").await.unwrap(), Some(1));
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_full_restore_follows_a_partial_one_of_unknown_keys() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (start_node(directory.path()).await, directory.path().join("zip"));
    kvs.put("a/1", &1).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    // An upgrade leaves this state if the restore didn't record its keys.
    let node = kvs.node().unwrap();
    node.begin_restore(7, "a test", true).await.unwrap();
    node.set_loading(7, Some(kvs::cluster::Loading::All)).await.unwrap();
    node.interrupt_restore(7).await.unwrap();

    let replace = || RestoreOptions::default().replace(true);
    let error = kvs.restore(&path, &replace().prefix("a/"), |_| {}).await.unwrap_err();
    assert!(error.to_string().contains("didn't record its keys"), "{error}");
    kvs.get::<i32>("b/1").await.unwrap_err();
    kvs.restore(&path, &replace(), |_| {}).await.unwrap();
    assert_eq!(kvs.get("a/1").await.unwrap(), Some(1));
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuilt_cluster_gets_the_users_of_an_archive_only_once() {
    use RestoredUsers::{Kept, Loaded, Replaced};

    let directory = tempfile::tempdir().unwrap();
    let (path, merge) = (directory.path().join("zip"), || RestoreOptions::default().merge(true));
    let [old, new, none] = [1, 2, 0].map(|count| kvs::Raw(vec![1, 0, count]));
    let lost = start_node(&directory.path().join("lost")).await;
    lost.register::<kvs::Raw>(kvs::internal::USERS).set(&old).await.unwrap();
    lost.save(&path, |_| {}).await.unwrap();
    lost.shutdown().await;

    let kvs = start_node(&directory.path().join("rebuilt")).await;
    let users = kvs.register::<kvs::Raw>(kvs::internal::USERS);
    let first = kvs.restore_with_report(&path, &merge(), |_| {}).await.unwrap();
    assert_eq!(first.users, Some(Loaded));
    for (current, options, expected) in [
        (&new, merge(), Kept),
        (&new, merge().replace(true), Kept),
        (&none, merge().replace(true), Kept),
        (&new, merge().replace_users(true), Replaced),
    ] {
        users.set(current).await.unwrap();
        let report = kvs.restore_with_report(&path, &options, |_| {}).await.unwrap();
        assert_eq!(report.users, Some(expected), "{options:?}");
        let after = if expected == Kept { current } else { &old };
        assert_eq!(users.get().await.unwrap().as_ref(), Some(after), "{options:?}");
    }
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_restore_that_is_asked_to_replace_the_users_changes_them() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    let [without, with] = ["without", "with"].map(|name| directory.path().join(name));
    let (users, replace) =
        (kvs.register::<u8>(kvs::internal::USERS), RestoreOptions::default().replace(true));
    let last = kvs.database(Database::new(15).unwrap());
    last.increment("a", 1).await.unwrap();
    kvs.save(&without, |_| {}).await.unwrap();
    users.set(&1).await.unwrap();
    kvs.save(&with, |_| {}).await.unwrap();
    assert!(verify(&with).await.unwrap().has_users);
    users.set(&2).await.unwrap();

    last.restore(&with, &replace.clone().prefix(""), |_| {}).await.unwrap();
    kvs.restore(&with, &replace, |_| {}).await.unwrap();
    let replace = replace.replace_users(true);
    kvs.restore(&without, &replace, |_| {}).await.unwrap();
    assert_eq!(users.get().await.unwrap(), Some(2));
    kvs.restore(&with, &replace, |_| {}).await.unwrap();
    assert_eq!(users.get().await.unwrap(), Some(1));
    kvs.shutdown().await;
}
