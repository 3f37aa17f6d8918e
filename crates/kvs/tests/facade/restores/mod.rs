//! Verifying archives, and partial and replacing restores.

#[cfg(feature = "cluster")]
mod cluster;

use std::panic::{AssertUnwindSafe, resume_unwind};
use std::path::Path;

use futures_util::{FutureExt, TryStreamExt};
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
#[cfg(any(feature = "cluster", feature = "fjall", feature = "rocksdb"))]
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
        // A restore in memory may never yield, so only unwinding is sure to drop it.
        let options = replace("a/");
        let restore = kvs.restore(&path, &options, |_| resume_unwind(Box::new(())));
        assert!(AssertUnwindSafe(restore).catch_unwind().await.is_err());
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

#[tokio::test]
async fn an_embedded_restore_that_waits_for_a_transaction_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (Kvs::memory(), directory.path().join("zip"));
    kvs.save(&path, |_| {}).await.unwrap();
    let step = kvs.transaction(["coins"]).await.unwrap();
    step.register::<i64>("coins").set(&7).await.unwrap();
    let is_closed = async || kvs.get::<u8>("record").await.is_err();

    tokio::select! {
        done = kvs.load(&path, |_| {}) => panic!("{done:?}"),
        () = kvs_testkit::until("the keys close", is_closed) => {}
    }
    assert!(!is_closed().await, "the restore was cancelled before it began");

    let commit = async {
        kvs_testkit::until("the keys close again", is_closed).await;
        step.commit().await.unwrap();
    };
    let error = tokio::join!(kvs.load(&path, |_| {}), commit).0.unwrap_err();
    assert!(matches!(error, Error::Archive(ArchiveError::NotEmpty { .. })), "{error}");
    assert_eq!(kvs.increment("coins", 0).await.unwrap(), 7);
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
