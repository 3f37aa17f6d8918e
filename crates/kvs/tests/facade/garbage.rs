//! Removed items free their disk space without a manual cleanup or compaction.

use std::path::Path;

use kvs::env::{Random, SeededRandom};
use kvs::{Backend, Eid, Kvs, Options, Raw};
use kvs_testkit::{file_bytes, until};

const ENTRIES: u64 = 200;
const ENTRY_BYTES: usize = 100_000;

/// Returns the size of all files except fjall's journal, which is preallocated.
fn disk_bytes(directory: &Path) -> u64 {
    file_bytes(directory, |file| file.extension().is_none_or(|it| it != "jnl"))
}

async fn a_trimmed_feed_shrinks_after_a_restart(backend: Backend) {
    let directory = tempfile::tempdir().unwrap();
    let open = async || -> Kvs { Options::new().backend(backend).open(&directory).await.unwrap() };
    let (kvs, random) = (open().await, SeededRandom::new(7));
    for _ in 0..ENTRIES {
        let mut bytes = vec![0; ENTRY_BYTES];
        random.fill(&mut bytes);
        kvs.feed("events").add(&Raw(bytes)).await.unwrap();
    }
    kvs.compact().await.unwrap();
    kvs.feed::<Raw>("events").remove_after(Eid(ENTRIES)).await.unwrap();
    drop(kvs);

    let (kvs, full) = (open().await, disk_bytes(directory.path()));
    assert!(full > ENTRIES * ENTRY_BYTES as u64, "{full}");
    until("the directory shrinks", async || disk_bytes(directory.path()) <= full / 4).await;
    assert_eq!(kvs.feed::<Raw>("events").head().await.unwrap().unwrap().eid, Eid(ENTRIES));
}

#[cfg(feature = "rocksdb")]
#[tokio::test]
async fn on_rocksdb() {
    a_trimmed_feed_shrinks_after_a_restart(Backend::RocksDb).await;
}

#[cfg(feature = "fjall")]
#[tokio::test]
async fn on_fjall() {
    a_trimmed_feed_shrinks_after_a_restart(Backend::Fjall).await;
}

#[tokio::test]
async fn a_backup_leaves_out_an_unfinished_build() {
    let (kvs, directory) = (Kvs::memory(), tempfile::tempdir().unwrap());
    kvs.zset::<String>("scores").add_all([("old", 1.0)]).await.unwrap();
    let build = kvs.entities().build("scores").await.unwrap();
    let save = async |name| kvs.save(directory.path().join(name), |_| {}).await.unwrap();
    let before = save("before.zip").await;
    build.executor().zset::<String>("scores").add_all([("new", 2.0)]).await.unwrap();
    assert_eq!(save("after.zip").await, before);
}
