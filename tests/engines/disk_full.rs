//! Disks that are full: writes are refused, all else works, and writes go on once there is room.
//!
//! Each test mounts a small file system of its own, in memory, which takes root. Where that is not
//! permitted it says so and is skipped.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use kvs_core::engine::WriteSet;
use kvs_core::entity::LocalEntities;
use kvs_core::env::Env;
use kvs_core::file::{FileError, Files};
use kvs_core::store::Rows;
use kvs_core::{
    Batch, Compact, Dba, DbaError, Durability, Key, Outcome, Ready, RowKind, Scan, Snapshot, Store,
};
use kvs_feed::{Eid, Feed};
use kvs_tests::{Engine, payload};
use tempfile::{TempDir, tempdir};

const VALUE_BYTES: usize = 64 << 10;
/// How long an engine may take to merge what it holds.
const PATIENCE: Duration = Duration::from_secs(60);

/// A small file system, gone when this is dropped.
struct Disk {
    folder: TempDir,
}

impl Disk {
    /// Mounts one of so many MiB; `None`, with a word on stderr, if that is not permitted.
    fn mount(mib: u64) -> Option<Self> {
        let folder = tempdir().unwrap();
        let mount = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &format!("size={mib}m"), "kvs-tests"])
            .arg(folder.path())
            .output();
        let why_not = match mount {
            Ok(output) if output.status.success() => return Some(Self { folder }),
            Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
            Err(error) => error.to_string(),
        };
        // Not through `eprintln`, whose output the test harness keeps to itself.
        let test = thread::current().name().unwrap_or_default().to_owned();
        let mut stderr = io::stderr();
        writeln!(stderr, "SKIPPED {test}: it takes root to mount a small disk: {why_not}").unwrap();
        None
    }

    fn store(&self) -> PathBuf {
        self.folder.path().join("store")
    }

    fn grow(&self, mib: u64) {
        let options = format!("remount,size={mib}m");
        let status = Command::new("mount").args(["-o", &options]).arg(self.folder.path()).status();
        assert!(status.unwrap().success());
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        // Lazily: a test that failed may still hold files open.
        let _ = Command::new("umount").arg("-l").arg(self.folder.path()).status();
    }
}

/// In no order, so that each value lies between others.
fn clustering(n: u64) -> Vec<u8> {
    payload::of(n, 8)
}

fn key(n: u64) -> Key {
    Key::new("p", clustering(n))
}

/// Puts values from number `n` on until the disk is full, compacted or not, and gives the number
/// that was refused.
async fn fill(store: &Store, folder: &Path, mut n: u64) -> u64 {
    let rows = store.rows(RowKind::Plain);
    let mut compacted = false;
    loop {
        match rows.put(&key(n), payload::of(n, VALUE_BYTES)).await {
            Ok(()) => (n, compacted) = (n + 1, false),
            Err(error) => {
                check_error(&error, folder);
                if compacted {
                    return n;
                }
                compact(store).await;
                compacted = true;
            }
        }
    }
}

/// Compacts, if there is room for that, and tells so. Nothing is changed otherwise.
async fn compact(store: &Store) -> bool {
    let compacted = store.compact().await;
    if let Err(error) = &compacted {
        assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
    }
    compacted.is_ok()
}

/// The error says that nothing was done, where, how much is free, and how much should be.
fn check_error(error: &DbaError, folder: &Path) {
    assert_eq!(error.outcome(), Outcome::NotApplied, "{error}");
    assert!(error.is_retryable(), "{error}");
    let DbaError::DiskFull { path, free, reserve } = error else { panic!("{error}") };
    assert_eq!(path, folder);
    assert!(*free < reserve + 2 * (VALUE_BYTES as u64 + 1024), "{error}");
    for named in [folder.display().to_string(), free.to_string(), reserve.to_string()] {
        assert!(error.to_string().contains(&named), "{error}");
    }
}

/// The rows of exactly these numbers are there, unaltered.
async fn check_rows(rows: &Rows, numbers: impl Iterator<Item = u64> + Clone) {
    for n in numbers.clone() {
        let found = rows.get(&key(n)).await.unwrap();
        assert!(found == Some(payload::of(n, VALUE_BYTES)), "row {n}");
    }
    let mut stored = Vec::new();
    let mut scan = Scan::all();
    loop {
        let page = rows.scan(b"p", &scan).await.unwrap();
        stored.extend(page.rows().map(|row| row.clustering.to_vec()));
        let Some(token) = page.resume else { break };
        scan = Scan::all().resume(token);
    }
    let mut expected: Vec<_> = numbers.map(clustering).collect();
    expected.sort_unstable();
    assert!(stored == expected, "{} rows are stored, not {}", stored.len(), expected.len());
}

fn open(engine: Engine, folder: &Path) -> (Store, Rows) {
    let store = engine.open(folder).unwrap();
    let rows = store.rows(RowKind::Plain);
    (store, rows)
}

/// Monitoring compares `free` with `reserve`, and a large write is refused before `free` falls below what the engine needs.
#[tokio::test]
async fn the_reported_reserve_includes_a_refused_write() {
    let Some(disk) = Disk::mount(32) else { return };
    let (store, rows) = open(Engine::Fjall, &disk.store());
    let is_full = || store.disk_room().is_some_and(|room| room.free < room.reserve);
    assert!(!is_full());
    let error = rows.put(&key(0), vec![7; 15 << 20]).await.unwrap_err();
    assert!(matches!(error, DbaError::DiskFull { .. }), "{error}");
    rows.put(&key(0), vec![7]).await.unwrap();
    assert!(is_full());
    disk.grow(128);
    assert!(!is_full());
}

async fn is_refused_and_then_goes_on(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let folder = disk.store();
    let (store, rows) = open(engine, &folder);
    let full = fill(&store, &folder, 0).await;
    assert!(full > 32, "only {full} values fitted");

    // Reads and deletes work, writes are refused whole.
    check_rows(&rows, 0..full).await;
    if let Err(error) = store.ready().await {
        check_error(&error, &folder);
    }
    // (A large one, as the engine may still be giving room back.)
    let half = Batch::new().delete(clustering(2)).put("x", payload::of(0, 4 << 20));
    let error = rows.write(b"p", half).await.unwrap_err();
    assert!(matches!(error, DbaError::DiskFull { .. }), "{error}");
    rows.delete(&key(0)).await.unwrap();
    let deletes = Batch::new().delete(clustering(1));
    rows.write(b"p", deletes).await.unwrap();
    check_rows(&rows, 2..full).await;

    // Also when the store is closed and opened on the full disk. That may give some room back.
    drop((store, rows));
    let (store, rows) = open(engine, &folder);
    check_rows(&rows, 2..full).await;
    let full = fill(&store, &folder, full).await;
    check_rows(&rows, 2..full).await;

    // Deleting and compacting make room.
    let (kept, gone): (Vec<u64>, Vec<u64>) = (2..full).partition(|n| n % 2 == 0);
    for n in gone {
        rows.delete(&key(n)).await.unwrap();
    }
    in_time(|| store.compact()).await;
    in_time(|| async { rows.put(&key(full), payload::of(full, VALUE_BYTES)).await }).await;
    let kept = kept.into_iter();
    check_rows(&rows, kept.clone().chain([full])).await;

    // And so does a larger disk, at once.
    let fuller = fill(&store, &folder, full + 1).await;
    disk.grow(64);
    for n in fuller..fuller + 32 {
        rows.put(&key(n), payload::of(n, VALUE_BYTES)).await.unwrap();
    }
    store.ready().await.unwrap();
    let kept = kept.chain(full..fuller + 32);
    check_rows(&rows, kept.clone()).await;
    drop((store, rows));
    check_rows(&open(engine, &folder).1, kept).await;
}

/// Others may fill the disk to its last byte, reserve and all.
async fn is_survived_without_the_reserve(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let folder = disk.store();
    let (store, rows) = open(engine, &folder);
    for n in 0..32 {
        rows.put(&key(n), payload::of(n, VALUE_BYTES)).await.unwrap();
    }
    let ballast = disk.folder.path().join("ballast");
    let mut file = File::create(&ballast).unwrap();
    while file.write_all(&[0; 4096]).is_ok() {}
    drop(file);

    check_rows(&rows, 0..32).await;
    check_error(&rows.put(&key(32), payload::of(32, VALUE_BYTES)).await.unwrap_err(), &folder);
    check_rows(&rows, 0..32).await;
    drop((store, rows));

    // Nor is anything lost if it is opened like this: it can be read, and written once there is room.
    let opened = match engine.open(&folder) {
        Ok(store) => {
            let rows = store.rows(RowKind::Plain);
            check_rows(&rows, 0..32).await;
            // An engine that gives room back as it opens may have some for this.
            if let Err(error) = rows.delete(&key(32)).await {
                check_error(&error, &folder);
            }
            Some((store, rows))
        }
        Err(error) => {
            assert_eq!(engine, Engine::LevelDb);
            check_error(&error, &folder);
            None
        }
    };
    fs::remove_file(ballast).unwrap();
    let (store, rows) = opened.unwrap_or_else(|| open(engine, &folder));
    rows.put(&key(32), payload::of(32, VALUE_BYTES)).await.unwrap();
    check_rows(&rows, 0..33).await;
    store.compact().await.unwrap();
    drop((store, rows));
    check_rows(&open(engine, &folder).1, 0..33).await;
}

/// Small writes meet the full disk before the store does, as it looks only now and then. Once there is room
/// they go on, without anybody opening the store again.
async fn ends_when_there_is_room(engine: Engine) {
    if engine == Engine::LevelDb {
        // Its first failure is its last.
        return;
    }
    let Some(disk) = Disk::mount(64) else { return };
    let folder = disk.store();
    let store = engine.open_with(&folder, Durability::Always, Env::system()).unwrap();
    let raw = store.raw();
    let value = |n| payload::of(n, 1 << 10);
    let write = |n| {
        let mut writes = WriteSet::default();
        writes.row(RowKind::Plain, b"p", &clustering(n), Some(&value(n)));
        raw.write_unsynced(writes)
    };
    write(0).await.unwrap();
    let ballast = disk.folder.path().join("ballast");
    let mut file = File::create(&ballast).unwrap();
    while file.write_all(&[0; 4096]).is_ok() {}
    drop(file);
    let mut written = 1;
    while write(written).await.is_ok() {
        written += 1;
    }
    raw.synced().await.unwrap();

    fs::remove_file(ballast).unwrap();
    let insist = async {
        while write(written).await.is_err() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, insist).await.expect("it is refused for ever");
    raw.synced().await.unwrap();
    drop((raw, store));
    let (_store, rows) = open(engine, &folder);
    for n in 0..=written {
        assert!(rows.get(&key(n)).await.unwrap() == Some(value(n)), "row {n}");
    }
}

/// Others may leave less than deletes need. fjall has more to spare: it keeps a journal of what is in tables.
async fn makes_room_by_itself(engine: Engine) {
    if engine != Engine::Fjall {
        return;
    }
    let Some(disk) = Disk::mount(64) else { return };
    let (store, rows) = open(engine, &disk.store());
    for n in 0..256 {
        rows.put(&key(n), payload::of(n, VALUE_BYTES)).await.unwrap();
    }
    let mut ballast = File::create(disk.folder.path().join("ballast")).unwrap();
    while ballast.write_all(&[0; 4096]).is_ok() {}
    ballast.set_len(ballast.metadata().unwrap().len().saturating_sub(2 << 20)).unwrap();
    for n in 0..256 {
        in_time(|| async { rows.delete(&key(n)).await }).await;
    }
    check_rows(&rows, 0..0).await;
    drop((store, rows));
    check_rows(&open(engine, &disk.store()).1, 0..0).await;
}

/// An engine may find the disk full itself, in the middle of its own work, and give up. Whatever it
/// says: once there is room and the store is opened again, all that was acknowledged is there.
async fn loses_nothing_acknowledged(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let folder = disk.store();
    let (store, rows) = open(engine, &folder);
    let mut full = 0;
    while rows.put(&key(full), payload::of(full, VALUE_BYTES)).await.is_ok() {
        full += 1;
    }
    drop((store, rows));
    // Opening it on the full disk harms nothing, even where it fails.
    if let Ok(store) = engine.open(&folder) {
        check_rows(&store.rows(RowKind::Plain), 0..full).await;
    }

    disk.grow(128);
    let (_store, rows) = open(engine, &folder);
    // If the outcome of the last put was unknown it may be there.
    rows.delete(&key(full)).await.unwrap();
    check_rows(&rows, 0..full).await;
    for n in full..full + 32 {
        rows.put(&key(n), payload::of(n, VALUE_BYTES)).await.unwrap();
    }
    check_rows(&rows, 0..full + 32).await;
}

/// Loading is of many writes: once one was done, what stops it says so, and loading again goes on.
async fn stops_a_load_halfway(engine: Engine) {
    const ROWS: u64 = 640;
    let Some(disk) = Disk::mount(32) else { return };
    let source = Store::memory();
    for n in 0..ROWS {
        source.rows(RowKind::Plain).put(&key(n), payload::of(n, VALUE_BYTES)).await.unwrap();
    }
    let (store, rows) = open(engine, &disk.store());
    let error = store.load(source.save()).await.unwrap_err();
    assert!(matches!(error, DbaError::Halfway { .. }), "{error}");
    assert_eq!((error.outcome(), error.is_retryable()), (Outcome::Unknown, true), "{error}");
    disk.grow(256);
    assert_eq!(store.load(source.save()).await.unwrap(), ROWS);
    check_rows(&rows, 0..ROWS).await;
}

/// Where no entry fits any more entries and files can be removed, which makes room.
async fn lets_things_be_removed(engine: Engine) {
    let Some(disk) = Disk::mount(32) else { return };
    let folder = disk.store();
    let (store, _) = open(engine, &folder);
    let entities = || Arc::new(store.rows(RowKind::Entity));
    let feed = Feed::<Vec<u8>>::new(entities(), "feed");
    let directory = Arc::new(LocalEntities::new(entities()));
    let chunks = Arc::new(store.rows(RowKind::Chunk));
    let files = Files::new(directory, chunks, "files", Env::system());
    files.put_bytes("file", &payload::of(0, VALUE_BYTES)).await.unwrap();

    let mut entries = 0;
    let error = loop {
        // Larger ones first, then small ones, up to the last that fits.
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
        assert!(in_time(|| feed.remove(Eid(eid))).await, "entry {eid}");
    }
    assert!(in_time(|| async { files.delete("file").await.map_err(dba_error) }).await);
    assert!(feed.is_empty().await.unwrap());
    assert_eq!(in_time(|| feed.cleanup()).await, newest.0);
    in_time(|| store.compact()).await;
    let large = payload::of(0, VALUE_BYTES);
    in_time(|| feed.add(&large)).await;
}

/// The result of what may be refused while the engine merges what it holds, which takes room until it
/// gives room.
async fn in_time<T, F>(mut work: impl FnMut() -> F) -> T
where
    F: Future<Output = kvs_core::Result<T>>,
{
    let insist = async {
        loop {
            match work().await {
                Ok(done) => return done,
                Err(error) => assert_eq!(error.outcome(), Outcome::NotApplied, "{error}"),
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(PATIENCE, insist).await.expect("it is refused for ever")
}

fn dba_error(error: FileError) -> DbaError {
    match error {
        FileError::Dba(error) => error,
        other => panic!("{other}"),
    }
}

each_engine!(
    ends_when_there_is_room,
    is_refused_and_then_goes_on,
    is_survived_without_the_reserve,
    lets_things_be_removed,
    loses_nothing_acknowledged,
    makes_room_by_itself,
    stops_a_load_halfway,
);
