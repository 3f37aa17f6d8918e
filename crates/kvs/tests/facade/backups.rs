//! Backups of a cluster that is in use, and restores into it.

use std::path::Path;

use futures_util::TryStreamExt;
use kvs::file::source;
use kvs::{Backend, DbaError, Expiry, ExpiryCondition, Kvs, Options};
use tokio::runtime::Handle;
use tokio::task::block_in_place;

use crate::nodes::{cluster, node_config, start_node};

async fn single_node(directory: &Path, backend: Backend) -> Kvs {
    let mut config = node_config(&directory.join("node"));
    config.storage = Options::new().backend(backend);
    Kvs::cluster(config).await.unwrap()
}

/// Replaces a file, which removes the chunks of the old one.
async fn replace(kvs: &Kvs, name: &str, version: u8) {
    kvs.files("replays").put(name, source::bytes(&[version; 100])).await.unwrap();
    kvs.files("replays").cleanup().await.unwrap();
}

/// Returns the version of a file, and checks that it is complete.
async fn version(kvs: &Kvs, name: &str) -> u8 {
    let content: Vec<u8> =
        kvs.files("replays").read(name).await.unwrap().try_concat().await.unwrap();
    assert_eq!(content, [content[0]; 100]);
    content[0]
}

async fn restored(path: &Path) -> Kvs {
    let kvs = Kvs::memory();
    kvs.load(path, |_| {}).await.unwrap();
    kvs
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_succeed_during_a_backup_and_stay_out_of_it() {
    let backends =
        [(Backend::RocksDb, cfg!(feature = "rocksdb")), (Backend::Fjall, cfg!(feature = "fjall"))];
    for (backend, _) in backends.into_iter().filter(|(_, is_built)| *is_built) {
        let directory = tempfile::tempdir().unwrap();
        let (kvs, path) =
            (single_node(directory.path(), backend).await, directory.path().join("zip"));
        let write = async |version: u8| {
            kvs.put("record", &version).await.unwrap();
            kvs.feed::<u8>("feed").add(&version).await.unwrap();
            replace(&kvs, "final", version).await;
        };
        for (before, is_online) in [(1, false), (3, true)] {
            write(before).await;
            let later = |_| block_in_place(|| Handle::current().block_on(write(before + 1)));
            match is_online {
                true => kvs.save_online(&path, later).await.unwrap(),
                false => kvs.save(&path, later).await.unwrap(),
            };
            assert_eq!(kvs.node().unwrap().snapshots_held(), 0);
            let copy = restored(&path).await;
            assert_eq!(copy.get::<u8>("record").await.unwrap(), Some(before));
            assert_eq!(copy.feed::<u8>("feed").head().await.unwrap().unwrap().value, before);
            assert_eq!(version(&copy, "final").await, before);
        }
        kvs.shutdown().await;
    }
}

/// Goes from an embedded store to a cluster and back, while a deleted predecessor's rows are still stored.
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_keeps_the_ttl_and_revives_no_deleted_rows() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path) = (Kvs::memory(), directory.path().join("zip"));
    let (set, at_ms) = (kvs.sorted::<u16>("set"), 9_000_000_000_000);
    set.insert_all(&Vec::from_iter(0..500)).await.unwrap();
    kvs.entities().remove("set", &Default::default()).await.unwrap();
    set.insert(&7).await.unwrap();
    set.expire(Expiry::AtMs(at_ms), ExpiryCondition::Always).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();

    let node = start_node(directory.path()).await;
    node.load(&path, |_| {}).await.unwrap();
    node.save(&path, |_| {}).await.unwrap();
    for copy in [&node, &restored(&path).await] {
        let set = copy.sorted::<u16>("set");
        assert_eq!(set.flatten().try_collect::<Vec<_>>().await.unwrap(), [7]);
        assert_eq!(set.lifetime().await.unwrap().unwrap().end_ms, Some(at_ms));
    }
    node.shutdown().await;
}

#[cfg(feature = "leveldb")]
#[tokio::test(flavor = "multi_thread")]
async fn an_online_backup_without_snapshots_has_complete_files() {
    let directory = tempfile::tempdir().unwrap();
    let kvs = single_node(directory.path(), Backend::LevelDb).await;
    let (path, names) = (directory.path().join("zip"), ('a'..='t').map(String::from));
    let replace_all = async |version| {
        for name in names.clone() {
            replace(&kvs, &name, version).await;
        }
    };
    replace_all(1).await;
    // All files are replaced when the backup has written its first rows.
    let mut is_first = true;
    let saved = kvs.save_online(&path, |progress| {
        if progress.rows > 0 && std::mem::take(&mut is_first) {
            block_in_place(|| Handle::current().block_on(replace_all(2)));
        }
    });
    saved.await.unwrap();
    let copy = restored(&path).await;
    for name in names {
        assert_eq!(version(&copy, &name).await, 2, "{name}");
    }
    kvs.shutdown().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_refused_without_retries_while_they_are_blocked() {
    let directory = tempfile::tempdir().unwrap();
    let nodes = cluster(directory.path(), 3).await;
    nodes[0].feed::<u8>("feed").add(&1).await.unwrap();
    nodes[0].node().unwrap().stop_writes(7, "a backup").await.unwrap();
    for kvs in &nodes {
        let error = kvs.feed::<u8>("feed").add(&2).await.unwrap_err();
        assert!(matches!(error, DbaError::WritesBlocked { .. }), "{error}");
        assert!(error.is_retryable() && error.to_string().contains("a backup"), "{error}");
        assert_eq!(kvs.feed::<u8>("feed").len().await.unwrap(), 1);
    }
}

#[cfg(feature = "search")]
#[tokio::test(flavor = "multi_thread")]
async fn indexes_agree_with_the_data_after_a_restore_into_the_same_cluster() {
    use kvs::search::{Attribute, Fields, HashQuery, HashSchema};
    use kvs::{Indexes, Raw};
    use serde_json::{Value, json};

    let directory = tempfile::tempdir().unwrap();
    let kvs = start_node(directory.path()).await;
    let [first, second] = ["1.zip", "2.zip"].map(|name| directory.path().join(name));
    let clubs = kvs.table::<u8, Value>("clubs", &Indexes::new()).await.unwrap();
    let put = async |number: u8, team: &str| {
        let hash = kvs.hash::<Raw>(format!("player:{number}"));
        hash.put_all([("team", Raw(team.into()))]).await.unwrap();
        clubs.put(&number, &json!({ "team": team })).await.unwrap();
    };
    put(1, "red").await;
    kvs.save(&first, |_| {}).await.unwrap();
    let schema = HashSchema::new(["player:"]).with(Attribute::text("team"));
    let of_hashes = kvs.index_of_hashes("players", &schema).await.unwrap();
    let fields = Fields::new().text("team");
    let of_table = kvs.index_of_table::<Value>("clubs", &fields, "clubs").await.unwrap();
    kvs.save(&second, |_| {}).await.unwrap();
    let found = async |team: &str| {
        let hashes = of_hashes.search_hashes(HashQuery::new(team)).await.unwrap().total;
        (hashes, of_table.search(team).await.unwrap().total)
    };

    // One archive contains the indexes, and the other predates them.
    for archive in [&second, &first] {
        put(1, "blue").await;
        put(2, "blue").await;
        kvs_testkit::eventually(async || found("blue").await == (2, 2)).await;
        crate::restores::merge(&kvs, archive).await;
        // The restore replaces the whole table, but leaves the hash that the archive lacks.
        assert_eq!((found("red").await, found("blue").await), ((1, 1), (1, 0)));
    }
    kvs.shutdown().await;
}
