//! Keys whose names resemble those that the store uses for itself.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::TryStreamExt;
use kvs::archive::{RestoreOptions, verify};
use kvs::board::{Cycle, Rules};
use kvs::env::Env;
use kvs::search::{Attribute, Fields, HashSchema, SearchError};
use kvs::{CallOptions, Database, End, Error, Indexes, Kvs, Raw};
use serde_json::{Value, json};

const DATABASES: [Database; 2] = [Database::ZERO, Database::new(15).unwrap()];
const NAMES: [&[u8]; 18] = [
    b"search/",
    b"search/a",
    b"search/a/closings",
    b"search/\xFF",
    "search/\u{FFFD}".as_bytes(),
    b"a",
    b"a/closings",
    b"\0ledger/\0\0\0\0",
    b"\0ledger/\0\0\0\x01",
    kvs::internal::CHUNKS_PREFIX,
    b"\xFFkvs/chunk/0123456789abcdef\0\0\0\0\0\0\0\0",
    kvs::internal::SCRIPTS_PARTITION,
    kvs::internal::USERS,
    kvs::internal::BACKUP_STATE,
    b"\xFF\xFFkvsdb",
    b"\xFF\xFFkvsdb\x10",
    b"names",
    b"databases",
];
/// The kind of a record, which may have the name of an entity.
const RECORD: &str = "record";
/// The kinds of indexes, whose keys are directories.
const INDEXES: [&str; 2] = ["index of documents", "index of hashes"];
const TYPES: [&str; 13] = [
    "register",
    "hash",
    "list",
    "set",
    "zset",
    "stream",
    "feed",
    "sorted",
    "leaderboard",
    "board",
    "table",
    "timeline",
    "directory",
];

/// The kind and the size of each key, by database, name, and whether it is a record.
type Model = BTreeMap<(Database, Vec<u8>, bool), (&'static str, u64)>;

fn index_name(key: &[u8]) -> Option<&str> {
    std::str::from_utf8(key).ok()?.strip_prefix("search/").filter(|name| !name.is_empty())
}

fn all_hashes() -> HashSchema {
    HashSchema::new([""]).with(Attribute::text("0"))
}

/// Creates a key with `size` items.
async fn create(kvs: &Kvs, key: &[u8], kind: &str, size: u64) -> Result<(), Error> {
    let (index, rules) = (index_name(key), Rules::default().periods([Cycle::Season]));
    for n in 0..size {
        let item = n.to_string();
        match kind {
            RECORD => kvs.put(kvs::Key::new(key, []), &size).await?,
            "register" => kvs.register(key).set(&size).await?,
            "hash" => _ = kvs.hash(key).put(item, &Raw(b"word".to_vec())).await?,
            "list" => _ = kvs.list::<String>(key).push(End::Back, item).await?,
            "set" => _ = kvs.set::<String>(key).add(item).await?,
            "zset" => _ = kvs.zset::<String>(key).add(item, 1.0).await?,
            "stream" => _ = kvs.stream::<String>(key).add([("n", item)]).await?,
            "feed" => _ = kvs.feed(key).add(&item).await?,
            "sorted" => _ = kvs.sorted::<u64>(key).insert(&n).await?,
            "leaderboard" => _ = kvs.leaderboard::<u64>(key).set(&n, 1.0).await?,
            "board" => _ = kvs.board::<u64, i64>(key, &rules).await?.set(&n, 1).await?,
            "table" => {
                let table = kvs.table::<u64, Value>(key, &Indexes::new()).await?;
                table.put(&n, &json!({ "n": n })).await?;
            }
            "timeline" => _ = kvs.timeline::<String>(key).follow([item]).await?,
            "directory" => _ = kvs.files(key).put_bytes(&item, b"x").await?,
            "index of documents" if n == 0 => {
                let index = kvs.index::<Value>(index.unwrap(), &Fields::new().text("t")).await?;
                index.put((0..size).map(|n| (n.to_string(), json!({ "t": "word" })))).await?;
            }
            "index of hashes" => _ = kvs.index_of_hashes(index.unwrap(), &all_hashes()).await?,
            _ => {}
        }
    }
    Ok(())
}

/// Returns the number of items of a key.
async fn size(kvs: &Kvs, key: &[u8], kind: &str) -> Result<u64, Error> {
    Ok(match kind {
        RECORD => kvs.get(kvs::Key::new(key, [])).await?.unwrap(),
        "register" => kvs.register(key).get().await?.unwrap(),
        "hash" => kvs.hash::<Raw>(key).len().await?,
        "list" => kvs.list::<String>(key).range(0, -1).await?.len() as u64,
        "set" => kvs.set::<String>(key).members().await?.len() as u64,
        "zset" => kvs.zset::<String>(key).scan(0, 10).await?.0.len() as u64,
        "stream" => kvs.stream::<String>(key).len().await?,
        "feed" => kvs.feed::<String>(key).len().await?,
        "sorted" => kvs.sorted::<u64>(key).len().await?,
        "leaderboard" => kvs.leaderboard::<u64>(key).top(10).await?.len() as u64,
        "board" => kvs.existing_board::<u64, i64>(key).len().await?,
        "table" => kvs.entities().existing_table::<u64, Value>(key).len().await?,
        "timeline" => kvs.timeline::<String>(key).following().await?.len() as u64,
        "directory" => {
            let (files, mut bytes) = (kvs.files(key), 0);
            for file in files.list("").await?.try_collect::<Vec<_>>().await? {
                bytes += files.read(&file.name).await?.try_concat().await?.len() as u64;
            }
            bytes
        }
        _ => {
            kvs.existing_index::<Value>(index_name(key).unwrap())
                .await?
                .search("*")
                .fresh()
                .await?
                .total
        }
    })
}

/// Writes random keys to an empty store. Of two kinds with the same name, the second must be refused.
async fn fill(kvs: &Kvs, env: &Env) -> Model {
    let below = |end: usize| env.random.next_u64() as usize % end;
    let mut model = Model::new();
    for _ in 0..40 {
        let database = DATABASES[below(3) / 2];
        let mut key = NAMES[if below(4) == 0 { 1 } else { below(NAMES.len()) }].to_vec();
        if below(5) == 0 {
            key.extend((0..=below(3)).map(|_| [0, 1, b'/', b'a', 0xFF][below(5)]));
        }
        let kind = match below(6) {
            0 if database.is_zero() => RECORD,
            1 | 2 if index_name(&key).is_some() => INDEXES[below(2)],
            _ => TYPES[below(TYPES.len())],
        };
        let (size, is_reserved) = (1 + below(3) as u64, Database::is_reserved(&key));
        let is_refused_name = kind == INDEXES[1] && key.starts_with(b"search/\0");
        let slot = (database, key.clone(), kind == RECORD);
        let existing = model.get(&slot).map(|(kind, _)| *kind);
        // A leaderboard's handle also writes to a declared board.
        let is_same = existing == Some(kind) || (kind, existing) == ("leaderboard", Some("board"));
        if (is_reserved && database.is_zero()) || is_refused_name || is_same {
            continue;
        }
        let created = create(&kvs.database(database), &key, kind, size).await;
        let key = key.escape_ascii();
        assert_eq!(
            created.is_ok(),
            existing.is_none(),
            "{kind} {key} on {existing:?}: {created:?}"
        );
        model.entry(slot).or_insert((kind, size));
    }
    model
}

/// Checks all listings and keys.
async fn check(kvs: &Kvs, model: &Model, when: &str) {
    for database in DATABASES {
        let kvs = kvs.database(database);
        let keys = || model.iter().filter(|((of, ..), _)| *of == database);
        let (mut entities, mut records, mut indexes) = (Vec::new(), Vec::new(), Vec::new());
        let is_indexed =
            |key: &[u8], kind: &str| kind == "hash" && std::str::from_utf8(key).is_ok();
        let hashes = keys().filter(|((_, key, _), (kind, _))| is_indexed(key, kind)).count();
        for ((_, key, _), (kind, items)) in keys() {
            let what = format!("{when}: {kind} {} in database {database}", key.escape_ascii());
            let expected = if *kind == INDEXES[1] { hashes as u64 } else { *items };
            assert_eq!(size(&kvs, key, kind).await.expect(&what), expected, "{what}");
            if *kind == RECORD {
                records.push(kvs::Key::new(key.clone(), []));
            } else if INDEXES.contains(kind) {
                indexes.push(index_name(key).unwrap());
                entities.push((key.clone(), "directory".to_owned()));
            } else {
                entities.push((key.clone(), (*kind).to_owned()));
            }
        }
        // With pages of one name, every key is at the edge of a page.
        let (mut listed, mut next) = (Vec::new(), Some(Default::default()));
        while let Some(place) = next {
            let page = kvs.entities().names_from(b"", place, 1).await.unwrap();
            listed.extend(page.names.into_iter().map(|found| (found.name, found.kind)));
            next = page.next;
        }
        listed.sort();
        assert_eq!(listed, entities, "{when}");
        assert_eq!(kvs.entities().count().await.unwrap().keys, entities.len() as u64, "{when}");
        assert_eq!(kvs.indexes().await.expect(when), indexes, "{when}");
        if database.is_zero() {
            assert_eq!(kvs.keys("").try_collect::<Vec<_>>().await.unwrap(), records, "{when}");
        }
    }
}

/// Fills two empty stores, and restores the first into the second: merging, and then replacing.
async fn restores_random_keys(seed: u64, from: &Kvs, to: &Kvs, path: &Path) -> Model {
    let env = Env::manual(0, seed).0;
    let (saved, mut merged) = (fill(from, &env).await, fill(to, &env).await);
    check(from, &saved, &format!("seed {seed}, as written")).await;
    from.save(path, |_| {}).await.unwrap();

    crate::restores::merge(to, path).await;
    to.compact().await.unwrap();
    merged.extend(saved.clone());
    check(to, &merged, &format!("seed {seed}, merged")).await;

    to.restore(path, &RestoreOptions::default().replace(true), |_| {}).await.unwrap();
    check(to, &saved, &format!("seed {seed}, replaced")).await;
    saved
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_any_name_and_type_are_restored() {
    let directory = tempfile::tempdir().unwrap();
    for seed in 0..12 {
        let path = directory.path().join("zip");
        restores_random_keys(seed, &Kvs::memory(), &Kvs::memory(), &path).await;
    }
}

#[cfg(feature = "cluster")]
#[tokio::test(flavor = "multi_thread")]
async fn a_node_saves_restores_and_flushes_keys_of_any_name_and_type() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("zip");
    let mut config =
        kvs::ClusterConfig::new(directory.path().join("node"), "127.0.0.1:0".parse().unwrap());
    // With two buckets, the change logs have some of the names in use.
    config.node.hashing = Some(kvs::cluster::Hashing::new(32, 2).unwrap());
    let node = Kvs::cluster(config).await.unwrap();
    for seed in 100..102 {
        let embedded = Kvs::memory();
        let (from, to) = if seed % 2 == 0 { (&node, &embedded) } else { (&embedded, &node) };
        let mut model = restores_random_keys(seed, from, to, &path).await;

        assert!(node.flush_buckets(&CallOptions::default()).await.unwrap());
        model.retain(|(.., is_record), _| *is_record);
        check(&node, &model, &format!("seed {seed}, flushed")).await;
        node.delete_prefix("").await.unwrap();
    }
    node.shutdown().await;
}

#[tokio::test]
async fn an_index_leaves_other_data_under_its_key_alone() {
    let (kvs, key) = (Kvs::memory(), b"search/a");
    for kind in TYPES {
        create(&kvs, key, kind, 2).await.unwrap();
        for index in INDEXES {
            let error = create(&kvs, key, index, 1).await.unwrap_err();
            assert!(
                matches!(error, Error::Search(SearchError::KeyTaken { .. })),
                "{kind}: {error}"
            );
        }
        let error = kvs.existing_index::<Value>("a").await.err().unwrap();
        assert!(matches!(error, Error::Search(SearchError::NoIndex)), "{kind}: {error}");
        assert!(!kvs.remove_index("a").await.unwrap(), "{kind}");
        assert_eq!(size(&kvs, key, kind).await.unwrap(), 2, "{kind}");
        let entity = kvs::EntityName { name: key.to_vec(), kind: kind.to_owned() };
        kvs.remove_with_contents(entity, &CallOptions::default()).await.unwrap();
    }

    create(&kvs, key, INDEXES[0], 1).await.unwrap();
    assert!(kvs.remove_index("a").await.unwrap());
    assert_eq!(kvs.type_of(key).await.unwrap(), None);
}

#[tokio::test]
async fn a_restored_key_displaces_an_index_with_its_chunks() {
    let directory = tempfile::tempdir().unwrap();
    let (kvs, path, key) = (Kvs::memory(), directory.path().join("zip"), b"search/a");
    create(&kvs, key, "register", 1).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    kvs.register::<u64>(*key).delete().await.unwrap();
    create(&kvs, key, INDEXES[0], 1).await.unwrap();

    crate::restores::merge(&kvs, &path).await;
    assert_eq!(size(&kvs, key, "register").await.unwrap(), 1);
    kvs.save(&path, |_| {}).await.unwrap();
    assert_eq!(verify(&path).await.unwrap().file_bytes, 0);
}

#[tokio::test]
async fn a_key_and_a_change_log_of_the_same_name_keep_their_own_rows() {
    let (kvs, key) = (Kvs::memory(), b"\0ledger/\0\0\0\0");
    let rows = async || kvs.entities().rows_of(*key).try_concat().await.unwrap();
    create(&kvs, b"search/a", INDEXES[1], 1).await.unwrap();
    let change_log = rows().await;
    assert!(!change_log.is_empty());

    kvs.files(*key).create("empty").await.unwrap();
    let directory = rows().await;
    assert!(directory.iter().all(|row| !change_log.contains(row)));
    kvs.entities().load_all(vec![(key.to_vec(), directory)]).await.unwrap();
    let entity = kvs::EntityName { name: key.to_vec(), kind: "directory".to_owned() };
    kvs.remove_with_contents(entity, &CallOptions::default()).await.unwrap();
    let left = rows().await;
    assert!(change_log.iter().all(|row| left.contains(row)));
}

#[tokio::test]
async fn names_that_stand_for_other_sources_are_refused() {
    let kvs = Kvs::memory();
    create(&kvs, b"\0table", "table", 1).await.unwrap();
    let of_table = kvs.index_of_table::<Value>("a", &Fields::new().text("t"), "\0table").await;
    let of_hashes = kvs.index_of_hashes("\u{0}15/a", &all_hashes()).await;
    for error in [of_table.err().unwrap(), of_hashes.err().unwrap()] {
        assert!(error.to_string().contains("NUL"), "{error}");
    }
    assert!(kvs.indexes().await.unwrap().is_empty());
}

#[tokio::test]
async fn a_directory_is_removed_with_an_idempotency_key() {
    let (kvs, mut options) = (Kvs::memory(), CallOptions::default());
    options.idempotency_key = Some(kvs_core::IdempotencyKey::new("once").unwrap());
    kvs.files("photos").put_bytes("cat", b"bytes").await.unwrap();
    let photos = kvs::EntityName { name: "photos".into(), kind: kvs::Files::TYPE.into() };
    kvs.remove_with_contents(photos, &options).await.unwrap();
    assert_eq!(kvs.type_of("photos").await.unwrap(), None);
}
