//! Full disks: writes are rejected, everything else works, and writes resume once there is free space.
//!
//! Each test mounts its own small tmpfs, which requires root. Without that permission, the test prints a notice and is
//! skipped.

use std::fs::{self, File};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt;
use kvs_core::engine::WriteSet;
use kvs_core::entity::LocalEntities;
use kvs_core::env::Env;
use kvs_core::file::{FileError, Files};
use kvs_core::store::Rows;
use kvs_core::{
    Batch, Compact, Dba, DbaError, Durability, Key, Outcome, Ready, RowKind, Scan, Snapshot, Store,
};
use kvs_feed::{Eid, Feed};
use kvs_testkit::Disk;
use kvs_tests::{Engine, payload};
use tokio::time::Instant;

const VALUE_BYTES: usize = 64 << 10;
/// How long to wait for an engine's background compaction.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a pseudo-random key, so that the key ranges of the engine's files overlap.
fn clustering(n: u64) -> Vec<u8> {
    payload::of(n, 8)
}

fn key(n: u64) -> Key {
    Key::new("p", clustering(n))
}

async fn put_all(rows: &Rows, numbers: impl Iterator<Item = u64>) {
    for n in numbers {
        rows.put(&key(n), payload::of(n, VALUE_BYTES)).await.unwrap();
    }
}

/// Writes values, starting at number `n`, until the disk is full even after compaction. Returns the number of the
/// rejected value.
async fn fill(store: &Store, dir: &Path, mut n: u64) -> u64 {
    let rows = store.rows(RowKind::Plain);
    let mut compacted = false;
    loop {
        match rows.put(&key(n), payload::of(n, VALUE_BYTES)).await {
            Ok(()) => (n, compacted) = (n + 1, false),
            Err(error) => {
                check_error(&error, dir);
                if compacted {
                    return n;
                }
                compact(store).await;
                compacted = true;
            }
        }
    }
}

/// Tries to compact, and returns whether that succeeded. A compaction that lacks disk space must change nothing.
async fn compact(store: &Store) -> bool {
    let compacted = store.compact().await;
    if let Err(error) = &compacted {
        assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
    }
    compacted.is_ok()
}

/// Asserts that the error reports an unapplied write, with the path, the free space and the required reserve.
fn check_error(error: &DbaError, dir: &Path) {
    assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
    assert!(error.is_retryable(), "{error}");
    let DbaError::DiskFull { path, free, reserve } = error else { panic!("{error}") };
    assert_eq!(path, dir);
    assert!(*free < reserve + 2 * (VALUE_BYTES as u64 + 1024), "{error}");
    for named in [dir.display().to_string(), free.to_string(), reserve.to_string()] {
        assert!(error.to_string().contains(&named), "{error}");
    }
}

/// Asserts that the store holds exactly the rows with these numbers, unaltered.
async fn check_rows(rows: &Rows, numbers: impl Iterator<Item = u64> + Clone) {
    for n in numbers.clone() {
        let found = rows.get(&key(n)).await.unwrap();
        assert!(found == Some(payload::of(n, VALUE_BYTES)), "row {n}");
    }
    let stored = rows.stream(b"p", Scan::all()).map_ok(|row| row.clustering);
    let stored: Vec<_> = stored.try_collect().await.unwrap();
    let mut expected: Vec<_> = numbers.map(clustering).collect();
    expected.sort_unstable();
    assert!(stored == expected, "{} rows are stored, not {}", stored.len(), expected.len());
}

fn open(engine: Engine, dir: &Path) -> (Store, Rows) {
    let store = engine.open(dir).unwrap();
    let rows = store.rows(RowKind::Plain);
    (store, rows)
}

/// Monitoring compares `free` with `reserve`, and a large write is refused before `free` falls below what the engine needs.
#[tokio::test]
async fn the_reported_reserve_includes_a_refused_write() {
    let Some(disk) = Disk::mount(32) else { return };
    let (store, rows) = open(Engine::Fjall, &disk.store());
    let is_full = || store.disk_room().is_some_and(|space| space.free < space.reserve);
    assert!(!is_full());
    let error = rows.put(&key(0), vec![7; 15 << 20]).await.unwrap_err();
    assert!(matches!(error, DbaError::DiskFull { .. }), "{error}");
    rows.put(&key(0), vec![7]).await.unwrap();
    assert!(is_full());
    disk.grow(128);
    assert!(!is_full());
}

async fn rejects_writes_and_then_resumes(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let dir = disk.store();
    let (store, rows) = open(engine, &dir);
    let full = fill(&store, &dir, 0).await;
    assert!(full > 32, "only {full} values fitted");

    // Reads and deletes work. A batch that contains a put is rejected as a whole.
    check_rows(&rows, 0..full).await;
    if let Err(error) = store.ready().await {
        check_error(&error, &dir);
    }
    // The put is large, because the engine may still be reclaiming space.
    let half = Batch::new().delete(clustering(2)).put("x", payload::of(0, 4 << 20));
    let error = rows.write(b"p", half).await.unwrap_err();
    assert!(matches!(error, DbaError::DiskFull { .. }), "{error}");
    rows.delete(&key(0)).await.unwrap();
    let deletes = Batch::new().delete(clustering(1));
    rows.write(b"p", deletes).await.unwrap();
    check_rows(&rows, 2..full).await;

    // The same holds after reopening the store on the full disk, which may reclaim some space.
    drop((store, rows));
    let (store, rows) = open(engine, &dir);
    check_rows(&rows, 2..full).await;
    let full = fill(&store, &dir, full).await;
    check_rows(&rows, 2..full).await;

    // Deleting and compacting reclaim space.
    let (kept, gone): (Vec<u64>, Vec<u64>) = (2..full).partition(|n| n % 2 == 0);
    for n in gone {
        rows.delete(&key(n)).await.unwrap();
    }
    with_retries(|| store.compact()).await;
    with_retries(|| async { rows.put(&key(full), payload::of(full, VALUE_BYTES)).await }).await;
    let kept = kept.into_iter();
    check_rows(&rows, kept.clone().chain([full])).await;

    // Growing the disk takes effect immediately.
    let fuller = fill(&store, &dir, full + 1).await;
    disk.grow(64);
    put_all(&rows, fuller..fuller + 32).await;
    store.ready().await.unwrap();
    let kept = kept.chain(full..fuller + 32);
    check_rows(&rows, kept.clone()).await;
    drop((store, rows));
    check_rows(&open(engine, &dir).1, kept).await;
}

/// Another process may fill the disk completely, including the reserve.
async fn survives_losing_the_reserve(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let dir = disk.store();
    let (store, rows) = open(engine, &dir);
    put_all(&rows, 0..32).await;
    let ballast = disk.fill();

    check_rows(&rows, 0..32).await;
    check_error(&rows.put(&key(32), payload::of(32, VALUE_BYTES)).await.unwrap_err(), &dir);
    check_rows(&rows, 0..32).await;
    drop((store, rows));

    // Opening the store in this state loses nothing. Reads work, and writes work once there is free space.
    let opened = match engine.open(&dir) {
        Ok(store) => {
            let rows = store.rows(RowKind::Plain);
            check_rows(&rows, 0..32).await;
            // The delete may succeed if the engine reclaimed space while opening.
            if let Err(error) = rows.delete(&key(32)).await {
                check_error(&error, &dir);
            }
            Some((store, rows))
        }
        Err(error) => {
            assert_eq!(engine, Engine::LevelDb);
            check_error(&error, &dir);
            None
        }
    };
    fs::remove_file(ballast).unwrap();
    let (store, rows) = opened.unwrap_or_else(|| open(engine, &dir));
    rows.put(&key(32), payload::of(32, VALUE_BYTES)).await.unwrap();
    check_rows(&rows, 0..33).await;
    store.compact().await.unwrap();
    drop((store, rows));
    check_rows(&open(engine, &dir).1, 0..33).await;
}

/// The store checks free space only periodically, so small writes hit the full disk first. They resume once there is
/// free space, without reopening the store.
async fn recovers_when_space_is_freed(engine: Engine) {
    if engine == Engine::LevelDb {
        // LevelDB does not recover from a write error.
        return;
    }
    let Some(disk) = Disk::mount(64) else { return };
    let dir = disk.store();
    let store = engine.open_with(&dir, Durability::Always, Env::system()).unwrap();
    let raw = store.raw();
    let value = |n| payload::of(n, 1 << 10);
    let write = |n| {
        let mut writes = WriteSet::default();
        writes.row(RowKind::Plain, b"p", &clustering(n), Some(&value(n)));
        raw.write_unsynced(writes)
    };
    write(0).await.unwrap();
    let ballast = disk.fill();
    let mut written = 1;
    while write(written).await.is_ok() {
        written += 1;
    }
    raw.synced().await.unwrap();

    fs::remove_file(ballast).unwrap();
    kvs_testkit::until("writes resume", async || write(written).await.is_ok()).await;
    raw.synced().await.unwrap();
    drop((raw, store));
    let (_store, rows) = open(engine, &dir);
    for n in 0..=written {
        assert!(rows.get(&key(n)).await.unwrap() == Some(value(n)), "row {n}");
    }
}

/// Another process may leave less free space than deletes need. fjall can then reclaim its journal, which duplicates
/// data that is already in tables.
async fn reclaims_space_automatically(engine: Engine) {
    if engine != Engine::Fjall {
        return;
    }
    let Some(disk) = Disk::mount(64) else { return };
    let (store, rows) = open(engine, &disk.store());
    put_all(&rows, 0..256).await;
    let ballast = File::options().write(true).open(disk.fill()).unwrap();
    ballast.set_len(ballast.metadata().unwrap().len().saturating_sub(2 << 20)).unwrap();
    for n in 0..256 {
        with_retries(|| async { rows.delete(&key(n)).await }).await;
    }
    check_rows(&rows, 0..0).await;
    drop((store, rows));
    check_rows(&open(engine, &disk.store()).1, 0..0).await;
}

/// An engine may run out of space during background work and stop. Whatever error it reports, all acknowledged writes
/// are present after freeing space and reopening the store.
async fn loses_nothing_acknowledged(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let dir = disk.store();
    let (store, rows) = open(engine, &dir);
    let mut full = 0;
    while rows.put(&key(full), payload::of(full, VALUE_BYTES)).await.is_ok() {
        full += 1;
    }
    drop((store, rows));
    // Opening the store on the full disk does no harm, even if it fails.
    if let Ok(store) = engine.open(&dir) {
        check_rows(&store.rows(RowKind::Plain), 0..full).await;
    }

    disk.grow(128);
    let (_store, rows) = open(engine, &dir);
    // The last put may have been applied if its outcome was unknown.
    rows.delete(&key(full)).await.unwrap();
    check_rows(&rows, 0..full).await;
    put_all(&rows, full..full + 32).await;
    check_rows(&rows, 0..full + 32).await;
}

/// A load consists of many writes. If it fails after the first, the error reports a partial load, and a retry completes
/// it.
async fn stops_a_load_halfway(engine: Engine) {
    const ROWS: u64 = 640;
    let Some(disk) = Disk::mount(32) else { return };
    let source = Store::memory();
    put_all(&source.rows(RowKind::Plain), 0..ROWS).await;
    let (store, rows) = open(engine, &disk.store());
    let error = store.load(source.save()).await.unwrap_err();
    assert!(matches!(error, DbaError::Halfway { .. }), "{error}");
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, true), "{error}");
    disk.grow(256);
    assert_eq!(store.load(source.save()).await.unwrap(), ROWS);
    check_rows(&rows, 0..ROWS).await;
}

/// On a disk too full for another feed entry, entries and files can still be removed, which reclaims space.
async fn allows_deletes(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let dir = disk.store();
    let (store, _) = open(engine, &dir);
    let entities = || Arc::new(store.rows(RowKind::Entity));
    let feed = Feed::<Vec<u8>>::new(entities(), "feed");
    let directory = Arc::new(LocalEntities::new(entities()));
    let chunks = Arc::new(store.rows(RowKind::Chunk));
    let files = Files::new(directory, chunks, "files", Env::system());
    files.put_bytes("file", &payload::of(0, VALUE_BYTES)).await.unwrap();

    let mut entries = 0;
    let error = loop {
        // Add large entries first, then small ones until none fits.
        let bytes = if entries < 400 { VALUE_BYTES } else { 1 << 10 };
        match feed.add(&payload::of(entries, bytes)).await {
            Ok(_) => entries += 1,
            Err(_) if entries < 400 => entries = 400,
            Err(error) => break error,
        }
    };
    assert!(matches!(error, DbaError::DiskFull { .. }), "{error}");
    let newest = feed.head().await.unwrap().unwrap().eid;
    for eid in 1..=newest.0 {
        assert!(with_retries(|| feed.remove(Eid(eid))).await, "entry {eid}");
    }
    assert!(with_retries(|| async { files.delete("file").await.map_err(dba_error) }).await);
    assert!(feed.is_empty().await.unwrap());
    assert_eq!(with_retries(|| feed.cleanup()).await, newest.0);
    with_retries(|| store.compact()).await;
    let large = payload::of(0, VALUE_BYTES);
    with_retries(|| feed.add(&large)).await;
}

/// Retries `work` until it succeeds. Writes may be rejected during a compaction, which needs extra space until it
/// finishes. An attempt that takes long is not a failure.
async fn with_retries<T, F>(mut work: impl FnMut() -> F) -> T
where
    F: Future<Output = kvs_core::Result<T>>,
{
    let mut deadline = None;
    loop {
        let error = match work().await {
            Ok(done) => return done,
            Err(error) => error,
        };
        assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
        let now = Instant::now();
        assert!(now < *deadline.get_or_insert(now + TIMEOUT), "still rejected: {error}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

fn dba_error(error: FileError) -> DbaError {
    match error {
        FileError::Dba(error) => error,
        other => panic!("{other}"),
    }
}

each_engine!(
    recovers_when_space_is_freed,
    rejects_writes_and_then_resumes,
    survives_losing_the_reserve,
    allows_deletes,
    loses_nothing_acknowledged,
    reclaims_space_automatically,
    stops_a_load_halfway,
);
