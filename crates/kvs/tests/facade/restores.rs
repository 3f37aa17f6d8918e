//! Verifying archives, and partial and replacing restores.

use std::path::Path;

use futures_util::TryStreamExt;
use kvs::archive::{ArchiveError, RestoreOptions, RestoredUsers, verify};
use kvs::{CallOptions, Database, Error, IdempotencyKey, Indexes, Kvs};
use serde_json::{Value, json};

const ONE: Database = Database::new(1).unwrap();

/// Loads an archive on top of the existing data, and returns the number of rows.
pub(crate) async fn merge(kvs: &Kvs, path: &Path) -> u64 {
    kvs.restore(path, &RestoreOptions::default().merge(true), |_| {}).await.unwrap()
}

/// Writes `version` to keys of several types under `prefix`.
async fn write(kvs: &Kvs, prefix: &str, version: u8) {
    kvs.put(format!("{prefix}record"), &version).await.unwrap();
    kvs.hash::<u8>(format!("{prefix}hash")).put("version", &version).await.unwrap();
    kvs.database(ONE).register::<u8>(format!("{prefix}hash")).set(&version).await.unwrap();
    let files = kvs.files(format!("{prefix}files"));
    files.put_bytes("file", &[version; 100]).await.unwrap();
    files.cleanup().await.unwrap();
    let indexes = Indexes::new().on(["version"]);
    let table = kvs.table::<u8, Value>(format!("{prefix}table"), &indexes).await.unwrap();
    table.put(&1, &json!({ "version": version, "word": format!("word{version}") })).await.unwrap();
}

/// Checks that the keys of database 0 under `prefix` have `version`.
async fn assert_version(kvs: &Kvs, prefix: &str, version: u8) {
    assert_eq!(kvs.get(format!("{prefix}record")).await.unwrap(), Some(version), "{prefix}");
    let field = kvs.hash::<u8>(format!("{prefix}hash")).get("version").await.unwrap();
    assert_eq!(field, Some(version), "{prefix}");
    let file = kvs.files(format!("{prefix}files")).read("file").await.unwrap();
    assert_eq!(file.try_concat().await.unwrap(), [version; 100], "{prefix}");
    let table = kvs.table::<u8, Value>(format!("{prefix}table"), &Indexes::new()).await.unwrap();
    let found = table.find(["version"]).equal(version).limit(10).await.unwrap();
    assert_eq!(found.len(), 1, "{prefix}");
}

/// Counts the entities and records of database 0 under `prefix`.
async fn count(kvs: &Kvs, prefix: &str) -> usize {
    let names: Vec<_> = kvs.names(prefix).try_collect().await.unwrap();
    names.len() + kvs.keys(prefix).try_collect::<Vec<_>>().await.unwrap().len()
}

async fn restores_parts_and_replaces(kvs: &Kvs, path: &Path) {
    let restore =
        async |kvs: &Kvs, options: RestoreOptions| kvs.restore(path, &options, |_| {}).await;
    let options = RestoreOptions::default;
    let in_one = async |name: &str| kvs.database(ONE).register::<u8>(name).get().await.unwrap();
    write(kvs, "a/", 1).await;
    write(kvs, "b/", 1).await;
    kvs.save(path, |_| {}).await.unwrap();
    let summary = verify(path).await.unwrap();
    assert_eq!((summary.records, summary.file_bytes, summary.has_users), (2, 200, false));
    assert_eq!(summary.entities[&Database::ZERO].values().sum::<u64>(), 6);
    assert_eq!(summary.entities[&ONE]["register"], 2);
    for prefix in ["a/", "a/new/", "b/", "c/"] {
        write(kvs, prefix, 2).await;
    }
    #[cfg(feature = "search")]
    let index = {
        let fields = kvs::search::Fields::new().text("word");
        kvs.index_of_table::<Value>("words", &fields, "a/table").await.unwrap()
    };

    for missing in [options().name("a/"), options().prefix("c/").replace(true)] {
        let error = restore(kvs, missing).await.unwrap_err();
        assert!(matches!(error, Error::Archive(ArchiveError::NotFound { .. })), "{error}");
    }
    assert_eq!(restore(&kvs.database(ONE), options().name("b/hash")).await.unwrap(), 1);
    assert_eq!((in_one("a/hash").await, in_one("b/hash").await), (Some(2), Some(1)));

    restore(kvs, options().prefix("a/")).await.unwrap();
    assert_version(kvs, "a/", 1).await;
    assert_eq!(count(kvs, "a/new/").await, 4);
    #[cfg(feature = "search")]
    assert_eq!(index.search("word1").await.unwrap().total, 1);

    restore(kvs, options().prefix("a/").replace(true)).await.unwrap();
    assert_version(kvs, "a/", 1).await;
    assert_version(kvs, "b/", 2).await;
    assert_eq!((count(kvs, "a/new/").await, in_one("a/new/hash").await), (0, Some(2)));

    restore(kvs, options().replace(true)).await.unwrap();
    assert_version(kvs, "b/", 1).await;
    assert_eq!((count(kvs, "").await, in_one("c/hash").await), (8, None));
    kvs.save(path, |_| {}).await.unwrap();
    let again = verify(path).await.unwrap();
    assert_eq!((again.entities, again.file_bytes), (summary.entities, 200));
}

#[tokio::test]
async fn an_embedded_store_restores_parts_and_replaces() {
    let directory = tempfile::tempdir().unwrap();
    restores_parts_and_replaces(&Kvs::memory(), &directory.path().join("zip")).await;
}

async fn needs_a_choice_if_there_is_data(kvs: &Kvs, path: &Path) {
    let source = Kvs::memory();
    source.increment("coins", 100).await.unwrap();
    source.save(path, |_| {}).await.unwrap();
    let assert_refused = async || {
        let error = kvs.load(path, |_| {}).await.unwrap_err();
        assert!(matches!(error, Error::Archive(ArchiveError::NotEmpty { .. })), "{error}");
        assert_eq!(kvs.type_of("coins").await.unwrap(), None);
    };
    kvs.put("record", &1).await.unwrap();
    assert_refused().await;
    kvs.delete("record").await.unwrap();
    let sword = kvs.database(ONE).register::<u8>("sword");
    sword.set(&1).await.unwrap();
    assert_refused().await;
    sword.delete().await.unwrap();

    // Neither users nor deleted keys count as data.
    kvs.register::<u8>(kvs::internal::USERS).set(&1).await.unwrap();
    kvs.load(path, |_| {}).await.unwrap();
    assert_eq!(kvs.increment("coins", -70).await.unwrap(), 30);
}

#[tokio::test]
async fn an_embedded_store_with_data_needs_a_choice() {
    let directory = tempfile::tempdir().unwrap();
    needs_a_choice_if_there_is_data(&Kvs::memory(), &directory.path().join("zip")).await;
}

/// Drops a restore when it begins to load its rows.
async fn interrupt(kvs: &Kvs, path: &Path, options: &RestoreOptions) {
    let (report, mut reports) = tokio::sync::mpsc::unbounded_channel();
    tokio::select! {
        biased;
        _ = reports.recv() => {}
        done = kvs.restore(path, options, move |_| _ = report.send(())) => panic!("{done:?}"),
    }
}

#[cfg(any(feature = "fjall", feature = "rocksdb"))]
#[tokio::test]
async fn an_embedded_store_does_not_open_after_an_interrupted_restore() {
    let directory = tempfile::tempdir().unwrap();
    let [path, data] = ["zip", "data"].map(|name| directory.path().join(name));
    let source = Kvs::memory();
    source.put("a", &1).await.unwrap();
    source.save(&path, |_| {}).await.unwrap();
    // A background task may keep the directory locked for a moment.
    let open = async |allow_incomplete| {
        let options = kvs::Options::new().allow_incomplete(allow_incomplete);
        let mut opened = None;
        kvs_testkit::eventually(async || {
            let result = options.open(&data).await.map_err(|error| error.to_string());
            let is_settled = result.as_ref().err().is_none_or(|it| it.contains("kvs dump abort"));
            opened = Some(result);
            is_settled
        })
        .await;
        opened.unwrap()
    };
    for is_repeated in [true, false] {
        let kvs = open(false).await.unwrap();
        interrupt(&kvs, &path, &RestoreOptions::default().merge(true)).await;
        let error = kvs.save(&path, |_| {}).await.unwrap_err();
        assert!(error.to_string().contains("has incomplete data"), "{error}");
        drop(kvs);
        assert!(open(false).await.is_err());

        let kvs = open(true).await.unwrap();
        if is_repeated {
            merge(&kvs, &path).await;
        }
        assert_eq!(kvs.abort_restore().await.unwrap(), !is_repeated);
    }
    assert_eq!(open(false).await.unwrap().get("a").await.unwrap(), Some(1));
}

#[tokio::test]
async fn an_embedded_restore_closes_its_keys_to_other_tasks() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (Kvs::memory(), directory.path().join("zip"));
    write(&kvs, "a/", 1).await;
    write(&kvs, "b/", 1).await;
    kvs.save(&path, |_| {}).await.unwrap();
    let (hash, records) = (kvs.hash::<u8>("a/hash"), kvs.records());
    let replace = |prefix: &str| RestoreOptions::default().prefix(prefix).replace(true);
    for is_repeated in [true, false] {
        interrupt(&kvs, &path, &replace("a/")).await;
        kvs.restore(&path, &replace("b/"), |_| {}).await.unwrap();
        for error in [
            hash.get("version").await.unwrap_err().to_string(),
            kvs.increment("a/new", 1).await.unwrap_err().to_string(),
            kvs.transaction(["a/hash", "b/hash"]).await.err().unwrap().to_string(),
            kvs.put("a/record", &2_u8).await.unwrap_err().to_string(),
            records.get(&"a/record".into()).await.unwrap_err().to_string(),
            kvs.delete_prefix("a").await.unwrap_err().to_string(),
            kvs.names("").try_next().await.unwrap_err().to_string(),
            kvs.keys("a/r").try_next().await.unwrap_err().to_string(),
        ] {
            assert!(error.contains("the data is incomplete"), "{error}");
        }
        write(&kvs, "b/", 2).await;
        assert_eq!(count(&kvs, "b/").await, 4);

        if is_repeated {
            kvs.restore(&path, &replace("a/"), |_| {}).await.unwrap();
            assert_version(&kvs, "a/", 1).await;
        }
        assert_eq!(kvs.abort_restore().await.unwrap(), !is_repeated);
        hash.get("version").await.unwrap();
    }
}

/// Retries writes from before and after a backup, with idempotency keys and with command ids.
async fn retries_count_once(kvs: &Kvs, path: &Path) {
    let credit = async |name: &str, coins: i64, order: &CallOptions| {
        kvs.register::<i64>(name).with(order.clone()).increment(coins).await.unwrap()
    };
    let balance = async |name: &str| kvs.register::<i64>(name).get().await.unwrap();
    let (all, plain) = (RestoreOptions::default, CallOptions::default());
    let orders = |text: &str| {
        let key = IdempotencyKey::new(text).unwrap();
        [plain.clone().idempotency_key(key), plain.clone().command(kvs.command_id())]
    };
    let (saved, undone) = (orders("saved"), orders("undone"));
    for order in &saved {
        credit("{w}allet", 100, order).await;
        credit("{w}closed", 100, order).await;
    }
    kvs.register::<i64>("{w}closed").delete().await.unwrap();
    kvs.save(path, |_| {}).await.unwrap();
    credit("{w}closed", 1, &plain).await;

    for (options, closed) in [
        (all().name("{w}allet"), Some(1)),
        (all().merge(true), Some(1)),
        (all().prefix("{w}").replace(true), None),
        (all().replace(true), None),
    ] {
        for order in &undone {
            credit("{w}allet", 7, order).await;
            credit("{w}new", 7, order).await;
        }
        kvs.register::<i64>("{w}new").delete().await.unwrap();
        let report = kvs.restore_with_report(path, &options, |_| {}).await.unwrap();
        assert_eq!((report.retry_warning, balance("{w}allet").await), (None, Some(200)));
        for (saved, undone) in saved.iter().zip(&undone) {
            credit("{w}allet", 100, saved).await;
            credit("{w}closed", 100, saved).await;
            credit("{w}allet", 7, undone).await;
            credit("{w}new", 7, undone).await;
        }
        assert_eq!(balance("{w}allet").await, Some(214), "{options:?}");
        assert_eq!(balance("{w}closed").await, closed, "{options:?}");
        // Only a replacing restore undoes the writes to a name that the archive lacks.
        assert_eq!(balance("{w}new").await, closed.is_none().then_some(14), "{options:?}");
    }
}

#[tokio::test]
async fn a_retry_counts_once_after_an_embedded_restore() {
    let directory = tempfile::tempdir().unwrap();
    retries_count_once(&Kvs::memory(), &directory.path().join("zip")).await;
}

/// Retries a transaction after restores of only one of its two keys. `{p}coins` is the one that stores the reply.
async fn a_split_transaction_is_not_repeated(kvs: &Kvs, path: &Path) {
    let (names, key) = (["{p}coins", "{p}items"], IdempotencyKey::new("hat").unwrap());
    let buy = async || {
        let bought = kvs.transact_once(names, &key, &7_i64, |tx| async move {
            tx.register::<i64>("{p}coins").increment(-7).await?;
            Ok::<_, Error>(tx.register::<i64>("{p}items").increment(1).await?)
        });
        bought.await
    };
    let get = async |name: &str| kvs.register::<i64>(name).get().await.unwrap().unwrap();
    let state = async || (get("{p}coins").await, get("{p}items").await);
    kvs.increment("{p}coins", 100).await.unwrap();
    kvs.increment("{p}items", 1).await.unwrap();
    kvs.save(path, |_| {}).await.unwrap();

    for replace in [false, true] {
        let restore = async |name: &str| {
            let options = RestoreOptions::default().name(name).replace(replace);
            kvs.restore(path, &options, |_| {}).await.unwrap();
        };
        assert_eq!((buy().await.unwrap(), state().await), (2, (93, 2)));
        restore("{p}coins").await;
        let error = buy().await.unwrap_err();
        assert!(!error.is_retryable() && error.to_string().contains("applied in part"), "{error}");
        assert_eq!(state().await, (100, 2));

        // Now all of it is undone.
        restore("{p}items").await;
        assert_eq!((buy().await.unwrap(), state().await), (2, (93, 2)));

        restore("{p}items").await;
        assert_eq!((buy().await.unwrap(), state().await), (2, (93, 1)));
        restore("{p}coins").await;
    }
}

#[tokio::test]
async fn an_embedded_store_does_not_repeat_a_split_transaction() {
    let directory = tempfile::tempdir().unwrap();
    a_split_transaction_is_not_repeated(&Kvs::memory(), &directory.path().join("zip")).await;
}

#[tokio::test]
async fn users_are_kept_unless_there_are_none_or_the_options_replace_them() {
    use RestoredUsers::{Kept, Loaded, Replaced};

    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (Kvs::memory(), directory.path().join("zip"));
    let users = kvs.register::<kvs::Raw>(kvs::internal::USERS);
    let merge = || RestoreOptions::default().merge(true);
    // The version, whether `default` is disabled, and the number of users.
    let [old, new, none] = [1, 2, 0].map(|count| kvs::Raw(vec![1, 0, count]));
    kvs.increment("a", 1).await.unwrap();
    users.set(&old).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    for (current, options, expected) in [
        (Some(&new), merge(), Kept),
        (Some(&new), merge().replace_users(true), Replaced),
        (Some(&new), merge().replace(true), Kept),
        (Some(&new), merge().replace(true).replace_users(true), Replaced),
        (Some(&new), merge().replace(true).replace_users(false), Kept),
        (Some(&new), merge().name("a").replace(true), Kept),
        (Some(&new), merge().name("a").replace_users(true), Replaced),
        (Some(&none), merge(), Kept),
        (Some(&none), merge().replace_users(true), Loaded),
        (None, merge().replace(true), Loaded),
        (None, merge(), Loaded),
        (None, merge().replace_users(false), Kept),
        (None, merge().name("a"), Kept),
    ] {
        users.delete().await.unwrap();
        assert!(users.compare_and_set(None, current).await.unwrap());
        let report = kvs.restore_with_report(&path, &options, |_| {}).await.unwrap();
        assert_eq!(report.users, Some(expected), "{options:?}");
        let after = if expected == Kept { current } else { Some(&old) };
        assert_eq!(users.get().await.unwrap().as_ref(), after, "{options:?}");
    }

    // An archive whose users had all been removed must not open the cluster to everyone.
    users.set(&none).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    users.set(&new).await.unwrap();
    let options = merge().replace(true).replace_users(true);
    let report = kvs.restore_with_report(&path, &options, |_| {}).await.unwrap();
    assert_eq!((report.users, users.get().await.unwrap()), (None, Some(new)));
}

/// Saves boards that were deleted, or have expired, before their closings could reach the feed. Each restore delivers them once.
async fn closings_outlive_their_boards(kvs: &Kvs, path: &Path) {
    use kvs::board::{ClosingWithWinners, Cycle, Rules};
    use kvs::{Expiry, ExpiryCondition, Json};

    let rules = Rules::default().periods([Cycle::Season]).closings("prizes").winners(1);
    let (plain, soon) =
        (CallOptions::default(), Expiry::After(std::time::Duration::from_millis(1)));
    // A key of another type holds the closings up.
    kvs.register::<u8>("prizes").set(&0).await.unwrap();
    for (name, members) in [("deleted", 2_500), ("expired", 2), ("reused", 3), ("reused", 4)] {
        let board = kvs.board::<u32, i64>(name, &rules).await.unwrap();
        for member in 1..=members {
            board.set(&member, member.into()).await.unwrap();
        }
        let step = kvs.transaction([name]).await.unwrap();
        let board = step.existing_board::<u32, i64>(name);
        board.close_season().await.unwrap();
        match name {
            "expired" => board.expire(soon, ExpiryCondition::Always).await.unwrap(),
            _ => step.remove(name, &plain).await.unwrap(),
        };
        step.commit().await.unwrap();
    }
    while kvs.type_of("expired").await.unwrap().is_some() {
        tokio::task::yield_now().await;
    }
    kvs.hash::<u8>("reused").put("field", &1).await.unwrap();
    kvs.save(path, |_| {}).await.unwrap();

    let delivered = async || {
        kvs.entities().remove("prizes", &plain).await.unwrap();
        for name in ["deleted", "expired", "reused"] {
            kvs.existing_board::<u32, i64>(name).publish_closings().await.unwrap();
        }
        let feed = kvs.feed::<Json<ClosingWithWinners>>("prizes");
        let describe = |ClosingWithWinners { closing, winners, .. }| {
            format!("{} {}", closing.board, winners[0].member)
        };
        let mut all: Vec<_> =
            feed.all(None).map_ok(|it| describe(it.value.0)).try_collect().await.unwrap();
        all.sort();
        all
    };
    let expected = ["deleted 2500", "expired 2", "reused 3", "reused 4"];
    // The first restore meets the original closings, and the second one their copies.
    merge(kvs, path).await;
    for replace in [false, true, false] {
        kvs.restore(path, &RestoreOptions::default().merge(true).replace(replace), |_| {})
            .await
            .unwrap();
        assert_eq!(delivered().await, expected, "replace: {replace}");
        assert_eq!(kvs.type_of("deleted").await.unwrap(), None);
        assert_eq!(kvs.hash::<u8>("reused").get("field").await.unwrap(), Some(1));
    }
    kvs.restore(path, &RestoreOptions::default().name("reused"), |_| {}).await.unwrap();
    assert_eq!(delivered().await, expected[2..]);
    kvs.files("deleted").put_bytes("file", b"text").await.unwrap();
    merge(kvs, path).await;
    assert_eq!(kvs.type_of("deleted").await.unwrap().as_deref(), Some("directory"));
}

#[tokio::test]
async fn a_restore_delivers_the_closings_of_deleted_boards() {
    let directory = tempfile::tempdir().unwrap();
    closings_outlive_their_boards(&Kvs::memory(), &directory.path().join("zip")).await;
}

#[cfg(feature = "cluster")]
mod cluster {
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
            kvs_testkit::eventually(async || {
                layout().saver().is_some_and(|it| it.is_interrupted())
            })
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
        std::fs::write(&path, include_bytes!("archive.v1.zip")).unwrap();
        let order = CallOptions::default().idempotency_key(IdempotencyKey::new("order").unwrap());
        let (posts, options) =
            (|| kvs.feed::<String>("posts"), RestoreOptions::default().merge(true));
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
        for error in [kvs.put("a", &3).await.unwrap_err(), kvs.increment("b", 1).await.unwrap_err()]
        {
            assert!(
                error.is_retryable() && error.to_string().contains("kvs dump abort"),
                "{error}"
            );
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
        let (path, merge) =
            (directory.path().join("zip"), || RestoreOptions::default().merge(true));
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
}
