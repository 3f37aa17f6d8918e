//! Saving and loading whole stores.

use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs::archive::{ArchiveError, Progress, verify};
use kvs::{Eid, Error, Kvs};

use crate::restores::merge;

async fn filled() -> Kvs {
    let kvs = Kvs::memory();
    for n in 0..1_000_u64 {
        kvs.put(format!("record/{n}"), &n).await.unwrap();
        kvs.feed::<u64>("feed").add(&n).await.unwrap();
        kvs.leaderboard::<u64>("board").set(&n, n as f64).await.unwrap();
    }
    kvs.files("files").put_bytes("f", &vec![9; 5_000_000]).await.unwrap();
    kvs
}

/// Returns the contents of a store, for comparison.
async fn contents(kvs: &Kvs) -> (Vec<(u64, u64)>, Vec<(u64, u64)>, Vec<u8>, usize) {
    let entries = kvs.feed::<u64>("feed").all(None);
    let entries = entries.map_ok(|entry| (entry.eid.0, entry.value)).try_collect().await.unwrap();
    let lines = kvs.leaderboard::<u64>("board").standings();
    let lines = lines.map_ok(|line| (line.rank, line.member)).try_collect().await.unwrap();
    let file: Vec<Vec<u8>> =
        kvs.files("files").read("f").await.unwrap().try_collect().await.unwrap();
    let keys: Vec<_> = kvs.keys("record/").try_collect().await.unwrap();
    (entries, lines, file.concat(), keys.len())
}

fn ignore(_: Progress) {}

#[tokio::test]
async fn a_store_round_trips_through_an_archive() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("store.zip");
    let kvs = filled().await;
    let mut seen = 0;
    let saved = kvs.save(&path, |progress| seen = progress.rows).await.unwrap();
    assert_eq!(seen, saved);

    let copy = Kvs::memory();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let sink = seen.clone();
    let progress = move |progress| sink.lock().unwrap().push(progress);
    assert_eq!(copy.load(&path, progress).await.unwrap(), saved);
    assert_eq!(contents(&copy).await, contents(&kvs).await);
    let last = seen.lock().unwrap().last().copied();
    assert_eq!(last, Some(Progress { rows: saved, total: Some(saved) }));

    let files: Vec<_> = std::fs::read_dir(temp.path()).unwrap().collect();
    assert_eq!(files.len(), 1, "no temporary file is left: {files:?}");
}

/// Archives of every version must stay readable, and the current version must be written byte for byte.
#[tokio::test]
async fn the_archive_format_is_stable() {
    let temp = tempfile::tempdir().unwrap();
    let newest = include_bytes!("archive.v2.zip");
    for bytes in [include_bytes!("archive.v1.zip").as_slice(), newest] {
        let path = temp.path().join("old.zip");
        std::fs::write(&path, bytes).unwrap();
        let kvs = Kvs::memory();
        kvs.load(&path, ignore).await.unwrap();
        assert_eq!(kvs.get::<String>("greeting").await.unwrap().as_deref(), Some("hello"));
        let posts = kvs.feed::<String>("posts").all(None);
        let posts: Vec<_> = posts.map_ok(|entry| entry.value).try_collect().await.unwrap();
        assert_eq!(posts, ["second", "first"]);
        let rank = kvs.leaderboard::<String>("cup").rank(&"ann".to_owned()).await.unwrap();
        assert_eq!(rank, Some(1));

        let again = temp.path().join("again.zip");
        kvs.save(&again, ignore).await.unwrap();
        // The zip directory at the end also holds the time of the backup.
        let entries = newest.windows(4).position(|it| it == b"PK\x01\x02").unwrap() + 4;
        assert_eq!(std::fs::read(&again).unwrap()[..entries], newest[..entries]);
        assert_eq!(verify(&path).await.unwrap().taken_ms, None);
        let taken_ms = verify(&again).await.unwrap().taken_ms.unwrap();
        let comment = format!("manifest.jsontaken_ms={taken_ms}");
        assert!(String::from_utf8_lossy(&std::fs::read(again).unwrap()).contains(&comment));
    }
}

/// Even on a single thread, where a writer that waited for the backup would deadlock.
#[test]
fn writes_continue_while_a_store_is_saved() {
    let (done, result) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let temp = tempfile::tempdir().unwrap();
            let path = temp.path().join("store.zip");
            let kvs = filled().await;
            let mut written = 0_u64;
            let writing = async {
                loop {
                    written += 1;
                    kvs.put(format!("record/{written}"), &u64::MAX).await.unwrap();
                    tokio::task::yield_now().await;
                }
            };
            tokio::select! {
                saved = kvs.save(&path, ignore) => saved.unwrap(),
                () = writing => unreachable!("the writer never finishes"),
            };
            let copy = Kvs::memory();
            copy.load(&path, ignore).await.unwrap();
            assert_eq!(copy.feed::<u64>("feed").len().await.unwrap(), 1_000);
            assert_eq!(kvs.get::<u64>("record/1").await.unwrap(), Some(u64::MAX));
            done.send(written).unwrap();
        });
    });
    assert!(result.recv_timeout(std::time::Duration::from_secs(60)).unwrap() > 0);
}

#[tokio::test]
async fn an_empty_store_is_saved_and_loaded() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("empty.zip");
    assert_eq!(Kvs::memory().save(&path, ignore).await.unwrap(), 0);
    assert_eq!(Kvs::memory().load(&path, ignore).await.unwrap(), 0);
}

#[tokio::test]
async fn loaded_data_takes_priority_and_the_rest_stays() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("store.zip");
    let kvs = Kvs::memory();
    kvs.put("both", &"archived".to_owned()).await.unwrap();
    kvs.feed::<String>("both").add(&"archived".to_owned()).await.unwrap();
    kvs.save(&path, ignore).await.unwrap();

    let kvs = Kvs::memory();
    kvs.put("both", &"stored".to_owned()).await.unwrap();
    kvs.put("stored", &"stays".to_owned()).await.unwrap();
    let both = kvs.feed::<String>("both");
    for _ in 0..1_500 {
        both.add(&"stored".to_owned()).await.unwrap();
    }
    merge(&kvs, &path).await;

    assert_eq!(kvs.get("both").await.unwrap(), Some("archived".to_owned()));
    assert_eq!(kvs.get("stored").await.unwrap(), Some("stays".to_owned()));
    let entries: Vec<_> = both.all(None).try_collect().await.unwrap();
    assert_eq!(entries.len(), 1, "an entity is replaced, not mixed");
    assert_eq!((entries[0].eid, entries[0].value.as_str()), (Eid(1), "archived"));
    assert_eq!(both.add(&"next".to_owned()).await.unwrap(), Eid(2));
}

/// Replacing a directory deletes the chunks of files that were added after the backup.
#[tokio::test]
async fn replacing_a_directory_deletes_its_chunks() {
    let temp = tempfile::tempdir().unwrap();
    let [path, now] = ["store.zip", "now.zip"].map(|name| temp.path().join(name));
    let kvs = Kvs::memory();
    let files = kvs.files("files");
    files.put_bytes("grows", &vec![1; 2_000_000]).await.unwrap();
    files.put_bytes("is replaced", b"before").await.unwrap();
    kvs.files("others").put_bytes("stays", b"as it is").await.unwrap();
    let saved = kvs.save(&path, ignore).await.unwrap();

    files.append_bytes("grows", &vec![2; 2_000_000]).await.unwrap();
    files.put_bytes("is replaced", b"after").await.unwrap();
    files.put_bytes("deleted", b"a chunk is left").await.unwrap();
    files.delete("deleted").await.unwrap();
    for n in 0..1_500 {
        files.put_bytes(&format!("new/{n}"), b"new").await.unwrap();
    }
    assert_eq!(merge(&kvs, &path).await, saved);
    assert_eq!(kvs.save(&now, ignore).await.unwrap(), saved, "orphaned chunks remain");
    let content: Vec<Vec<u8>> = files.read("grows").await.unwrap().try_collect().await.unwrap();
    assert!(content.concat() == vec![1; 2_000_000]);
    assert_eq!(files.size("is replaced").await.unwrap(), 6);
    assert_eq!(kvs.files("others").size("stays").await.unwrap(), 8);
}

/// Checks that loading `path` is refused, and leaves the store unchanged.
async fn assert_refused(path: &Path, why: &str) {
    let kvs = Kvs::memory();
    kvs.put("here", &1).await.unwrap();
    let options = kvs::archive::RestoreOptions::default().merge(true);
    let error = kvs.restore(path, &options, ignore).await.expect_err(why);
    assert!(matches!(error, Error::Archive(_)), "{why}: {error}");
    let keys: Vec<_> = kvs.keys("").try_collect().await.unwrap();
    assert_eq!(keys.len(), 1, "{why}");
    assert_eq!(kvs.type_of("feed").await.unwrap(), None, "{why}");
}

#[tokio::test]
async fn a_truncated_or_altered_archive_is_refused() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("store.zip");
    let kvs = Kvs::memory();
    for n in 0..20_u8 {
        kvs.feed::<u8>("feed").add(&n).await.unwrap();
    }
    kvs.save(&path, ignore).await.unwrap();
    let whole = std::fs::read(&path).unwrap();

    for at in 0..whole.len() {
        let mut altered = whole.clone();
        altered[at] ^= 0x01;
        std::fs::write(&path, &altered).unwrap();
        assert_refused(&path, &format!("byte {at} altered")).await;
    }
    for length in 0..whole.len() {
        std::fs::write(&path, &whole[..length]).unwrap();
        assert_refused(&path, &format!("cut off after {length}")).await;
    }
    std::fs::write(&path, [whole.as_slice(), b"x"].concat()).unwrap();
    assert_refused(&path, "a byte too many").await;
    std::fs::write(&path, &whole).unwrap();
    Kvs::memory().load(&path, ignore).await.unwrap();
}

#[tokio::test]
async fn other_files_are_refused() {
    let temp = tempfile::tempdir().unwrap();
    assert_refused(&temp.path().join("missing.zip"), "no such file").await;
    assert_refused(temp.path(), "a folder").await;
    let path = temp.path().join("text.zip");
    std::fs::write(&path, "not a zip file").unwrap();
    assert_refused(&path, "text").await;
}

#[tokio::test]
async fn a_file_that_cannot_be_written_leaves_nothing() {
    let temp = tempfile::tempdir().unwrap();
    let path = temp.path().join("no/such/folder/store.zip");
    let error = Kvs::memory().save(&path, ignore).await.unwrap_err();
    assert!(matches!(error, Error::Archive(ArchiveError::Io { .. })), "{error}");
    assert!(error.to_string().contains("store.zip"), "{error}");
}

/// Restores an embedded store's archive into a cluster, and the cluster's archive back.
#[tokio::test]
async fn a_cluster_round_trips_through_an_archive() {
    let temp = tempfile::tempdir().unwrap();
    let (first, second) = (temp.path().join("first.zip"), temp.path().join("second.zip"));
    let kvs = filled().await;
    kvs.hash::<u64>("hash").put("goals", &7).await.unwrap();
    kvs.put_for("soon", &1_u64, Duration::from_secs(3_600)).await.unwrap();
    kvs.increment("visitors", 7).await.unwrap();
    // More than fits in one batch.
    let long = vec![[7_u8; 1_000].to_vec(); 9_000];
    for entries in long.chunks(3_000) {
        kvs.feed::<Vec<u8>>("long").add_all(entries).await.unwrap();
    }
    kvs.save(&first, ignore).await.unwrap();

    let node = crate::nodes::start_node(temp.path()).await;
    // An entity with the same name is replaced, whatever its type. Other data stays.
    node.sorted::<u64>("feed").insert(&3).await.unwrap();
    node.feed::<Vec<u8>>("long").add_all(&long[..3_000]).await.unwrap();
    node.feed::<u64>("other").add(&5).await.unwrap();
    for _ in 0..2 {
        merge(&node, &first).await;
        assert_eq!(node.get("record/999").await.unwrap(), Some(999_u64));
        assert_eq!(node.feed::<u64>("feed").len().await.unwrap(), 1_000);
        assert_eq!(node.feed::<Vec<u8>>("long").len().await.unwrap(), 9_000);
        assert_eq!(node.feed::<u64>("feed").add(&0).await.unwrap(), Eid(1_001));
        assert_eq!(node.feed::<u64>("other").len().await.unwrap(), 1);
        assert_eq!(node.hash::<u64>("hash").get("goals").await.unwrap(), Some(7));
        assert_eq!(node.increment("visitors", 1).await.unwrap(), 8);
    }
    merge(&node, &first).await;
    let saved = node.save(&second, ignore).await.unwrap();
    // The chunks of files added after the backup must be deleted.
    node.files("files").put_bytes("later", &vec![9; 5_000_000]).await.unwrap();
    merge(&node, &first).await;
    assert_eq!(node.save(&second, ignore).await.unwrap(), saved);
    node.shutdown().await;

    let copy = Kvs::memory();
    copy.load(&second, ignore).await.unwrap();
    assert_eq!(contents(&copy).await, contents(&kvs).await);
    assert_eq!(copy.feed::<Vec<u8>>("long").len().await.unwrap(), 9_000);
    assert_eq!(copy.get("soon").await.unwrap(), Some(1_u64));
    // The record has kept its expiry time.
    let rows = copy.records().scan(b"soon", &kvs::Scan::all()).await.unwrap();
    assert_eq!(rows.len(), 1);
    let names: Vec<_> = copy.names("").map_ok(|found| found.kind).try_collect().await.unwrap();
    assert_eq!(names, ["leaderboard", "feed", "directory", "hash", "feed", "feed", "register"]);
}

#[tokio::test]
async fn keys_that_were_saved_during_an_import_get_their_real_ttls() {
    // An import adds this to each expiry time until it finishes.
    const SHIFT_MS: u64 = 3 << 50;
    let (directory, kvs, options) =
        (tempfile::tempdir().unwrap(), Kvs::memory(), Default::default());
    let (path, at_ms) = (directory.path().join("a.zip"), 9_000_000_000_000);
    kvs.register::<u8>("string").set(&1).await.unwrap();
    for name in ["set", "expired"] {
        kvs.set::<String>(name).add_all(["a"]).await.unwrap();
    }
    for (name, at_ms) in [("string", at_ms), ("set", at_ms), ("expired", 1)] {
        let (expiry, always) = (kvs::Expiry::AtMs(at_ms + SHIFT_MS), kvs::ExpiryCondition::Always);
        kvs.entities().expire(name, expiry, always, &options).await.unwrap();
    }
    kvs.save(&path, ignore).await.unwrap();
    let copy = Kvs::memory();
    copy.load(&path, ignore).await.unwrap();
    for (name, expected) in [("string", Some(at_ms)), ("set", Some(at_ms)), ("expired", None)] {
        let lifetime = copy.entities().lifetime(name, &options).await.unwrap();
        assert_eq!(lifetime.and_then(|it| it.end_ms), expected, "{name}");
    }
}

#[tokio::test]
async fn erased_text_is_in_no_backup_after_a_compaction() {
    const NAME: &str = "qzxwvkjplm";
    let (directory, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let path = directory.path().join("a.zip");
    let is_saved = async || {
        kvs.save(&path, ignore).await.unwrap();
        let mut zip = zip::ZipArchive::new(std::fs::File::open(&path).unwrap()).unwrap();
        let mut rows = Vec::new();
        std::io::copy(&mut zip.by_name("rows/00000000").unwrap(), &mut rows).unwrap();
        rows.windows(NAME.len()).any(|it| it == NAME.as_bytes())
    };
    let feed = kvs.feed::<String>("chat");
    let eid = feed.add(&NAME.to_owned()).await.unwrap();
    feed.edit(eid, &"edited".to_owned()).await.unwrap();
    assert!(is_saved().await);
    feed.remove_item(eid).await.unwrap();
    assert!(!is_saved().await, "the feed keeps the earlier text");

    #[cfg(feature = "search")]
    {
        let fields = kvs::search::Fields::new().text("name");
        let index = kvs.index::<serde_json::Value>("players", &fields).await.unwrap();
        let player = |n| serde_json::json!({ "name": if n == 7 { NAME } else { "other" } });
        index.put((0..20).map(|n| (n.to_string(), player(n)))).await.unwrap();
        index.delete(["7"]).await.unwrap();
        assert!(is_saved().await);
        kvs.compact().await.unwrap();
        assert!(!is_saved().await, "the index keeps the document");
        assert_eq!(index.len().await.unwrap(), 19);
    }
}

/// A row where the record of a build belongs, a header that is cut off, and one without a type.
fn malformed_rows() -> [(Vec<u8>, Vec<u8>); 3] {
    let record = kvs_core::internal::staging::Staged::key(0);
    [(record, b"junk".to_vec()), (Vec::new(), b"\x01\x04zset\x01".to_vec()), (Vec::new(), vec![9])]
}

#[tokio::test]
async fn malformed_rows_are_not_loaded() {
    let kvs = Kvs::memory();
    for row in malformed_rows() {
        kvs.entities().load_all(vec![(b"a".to_vec(), vec![row])]).await.unwrap_err();
    }
}

#[cfg(feature = "fs")]
#[tokio::test]
async fn a_backup_names_the_keys_that_it_cannot_read_and_saves_the_rest() {
    use kvs_core::env::Env;
    use kvs_core::{Dba, Durability, Key, RowKind, Store};

    let directory = tempfile::tempdir().unwrap();
    let engine = || kvs_core::engine::fs::Fs::open(&directory.path().join("rows")).unwrap();
    let store = Store::new(engine(), Durability::Os, Env::system());
    let path = directory.path().join("a.zip");
    let unknown_type = (Vec::new(), b"\x01\x04oops\x01\x01".to_vec());
    for (name, (clustering, value)) in
        ["a", "b", "c", "d"].into_iter().zip(malformed_rows().into_iter().chain([unknown_type]))
    {
        store.rows(RowKind::Entity).put(&Key::new(name, clustering), value).await.unwrap();
    }
    drop(store);
    let kvs = Kvs::on(engine(), Durability::Os);
    kvs.register::<u8>("good").set(&7).await.unwrap();
    let error = kvs.save(&path, ignore).await.unwrap_err().to_string();
    assert!(error.contains(r#""b" in database 0, "c" in database 0; delete them"#), "{error}");
    let copy = Kvs::memory();
    copy.load(&path, ignore).await.unwrap();
    assert_eq!(copy.register::<u8>("good").get().await.unwrap(), Some(7));

    for name in ["b", "c", "d"] {
        assert!(kvs.entities().remove(name, &Default::default()).await.unwrap(), "{name}");
    }
    kvs.save(&path, ignore).await.unwrap();
}

/// Earlier releases saved a key even if its header was cut off.
#[tokio::test]
async fn a_restore_names_the_keys_that_it_cannot_read_and_loads_the_rest() {
    let (temp, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let path = temp.path().join("old.zip");
    std::fs::write(&path, include_bytes!("archive.malformed.zip")).unwrap();
    let report = kvs.restore_with_report(&path, &Default::default(), ignore).await.unwrap();
    assert_eq!((report.rows, report.unreadable.as_deref()), (1, Some(r#""bad" in database 0"#)));
    assert_eq!(kvs.type_of("good").await.unwrap().as_deref(), Some("register"));
}

#[tokio::test]
async fn the_reader_of_a_restored_feed_starts_again() {
    use kvs::{FeedEvent, FeedStart};

    let (dir, kvs) = (tempfile::tempdir().unwrap(), Kvs::memory());
    let (path, feed) = (dir.path().join("feed.zip"), kvs.feed::<u64>("feed"));
    feed.add(&1).await.unwrap();
    kvs.save(&path, |_| {}).await.unwrap();
    feed.add(&2).await.unwrap();
    let position = feed.info().await.unwrap().position;

    merge(&kvs, &path).await;
    assert!(kvs.feed::<i64>("feed").get(Eid(1)).await.is_err(), "the feed keeps its shape");
    // The feed reaches the reader's position again, with another entry.
    assert_eq!(feed.add(&3).await.unwrap(), Eid(2));
    let page = feed.read_changes(FeedStart::After(position), 10).await.unwrap();
    assert!(matches!(page.changes[0].event, FeedEvent::Reset(_)));
}
