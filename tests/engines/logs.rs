//! Logs that have lost something: what was synced is missed, and what a loss of power may take is not.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};

use kvs_core::engine::rocksdb::{RocksDb, Tuning};
use kvs_core::env::Env;
use kvs_core::{Dba, DbaError, Durability, Key, Outcome, RowKind, Store};
use kvs_tests::{Engine, payload};
use tempfile::{TempDir, tempdir};

use crate::damage::copy;

/// Those that count what they write to their log.
const ENGINES: [Engine; 2] = [Engine::RocksDb, Engine::Fjall];
const ROWS: u64 = 400;
const PAGE_BYTES: usize = 4096;

/// Writes rows and closes the store, which syncs them unless `durability` leaves it to the system.
async fn write(engine: Engine, folder: &Path, numbers: Range<u64>, durability: Durability) {
    let store = engine.open_with(folder, durability, Env::system()).unwrap();
    for n in numbers {
        store.rows(RowKind::Plain).put(&key(n), payload::of(n, 1000)).await.unwrap();
    }
}

fn key(n: u64) -> Key {
    Key::new("p", n.to_be_bytes())
}

/// How many rows there are; they are the first ones.
async fn count(store: &Store) -> u64 {
    let rows = store.rows(RowKind::Plain);
    let mut found = 0;
    for n in 0..ROWS {
        if let Some(value) = rows.get(&key(n)).await.unwrap() {
            assert!(value == payload::of(n, 1000) && found == n, "row {n}");
            found += 1;
        }
    }
    found
}

/// The log, and how much of it was written.
fn log(engine: Engine, folder: &Path) -> (PathBuf, Vec<u8>, usize) {
    let logs = logs(engine, folder).into_iter();
    let log = logs.max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap();
    let bytes = fs::read(&log).unwrap();
    let written = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    (log, bytes, written)
}

/// A copy of `original` in which one bit of the log differs.
fn with_a_bit_flipped(engine: Engine, original: &Path) -> TempDir {
    let folder = tempdir().unwrap();
    copy(original, folder.path());
    let (path, mut bytes, written) = log(engine, folder.path());
    bytes[written / 2] ^= 1;
    fs::write(path, bytes).unwrap();
    folder
}

fn is_refused(engine: Engine, folder: &Path) {
    for _ in 0..2 {
        let error = engine.open(folder).err().expect("it was opened");
        let text = error.to_string();
        assert!(matches!(error, DbaError::LostWrites { .. }), "{text}");
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
        assert!(text.contains(&folder.display().to_string()) && text.contains("LOST"), "{text}");
    }
}

#[tokio::test]
async fn synced_rows_are_missed_and_nothing_is_changed() {
    for engine in ENGINES {
        let original = tempdir().unwrap();
        write(engine, original.path(), 0..ROWS, Durability::Interval).await;
        let folder = with_a_bit_flipped(engine, original.path());
        is_refused(engine, folder.path());

        // Mended, it is whole.
        let (path, bytes, _) = log(engine, original.path());
        fs::write(folder.path().join(engine.name()).join(path.file_name().unwrap()), bytes)
            .unwrap();
        assert_eq!(count(&engine.open(folder.path()).unwrap()).await, ROWS, "{engine:?}");
    }
}

#[tokio::test]
async fn what_is_left_can_be_had() {
    for engine in ENGINES {
        let original = tempdir().unwrap();
        write(engine, original.path(), 0..ROWS, Durability::Always).await;
        let folder = with_a_bit_flipped(engine, original.path());
        is_refused(engine, folder.path());
        File::create(folder.path().join("LOST")).unwrap();
        let left = {
            let store = engine.open(folder.path()).unwrap();
            assert!(store.has_lost_writes() && !store.has_gap());
            store.forget_loss().unwrap();
            count(&store).await
        };
        assert!((1..ROWS).contains(&left), "{engine:?}: {left}");
        write(engine, folder.path(), left..ROWS, Durability::Interval).await;
        let store = engine.open(folder.path()).unwrap();
        assert!(!store.has_lost_writes());
        assert_eq!(count(&store).await, ROWS, "{engine:?}");
    }
}

/// RocksDB doesn't miss its own log.
#[tokio::test]
async fn a_log_that_is_gone_is_missed() {
    let folder = tempdir().unwrap();
    write(Engine::RocksDb, folder.path(), 0..ROWS, Durability::Interval).await;
    let (path, bytes, _) = log(Engine::RocksDb, folder.path());
    fs::remove_file(&path).unwrap();
    is_refused(Engine::RocksDb, folder.path());
    fs::write(path, bytes).unwrap();
    assert_eq!(count(&Engine::RocksDb.open(folder.path()).unwrap()).await, ROWS);
}

/// The logs of a store, the oldest first.
fn logs(engine: Engine, folder: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(folder.join(engine.name())).unwrap().map(|file| file.unwrap().path());
    let mut logs: Vec<_> =
        files.filter(|it| it.extension().is_some_and(|it| it == "log" || it == "jnl")).collect();
    logs.sort();
    logs
}

/// A closed store with several logs, and how many rows of each of two kinds it has. A log stays until all of its kinds are
/// flushed, and only the large plain rows are.
async fn with_several_logs(engine: Engine) -> (TempDir, u64) {
    let folder = tempdir().unwrap();
    let (path, durability, env) = (folder.path(), Durability::Interval, Env::system());
    let (store, large_bytes) = if engine == Engine::RocksDb {
        let tuning = Tuning { write_buffer_bytes: 4 << 20, ..Tuning::default() };
        (Store::new(RocksDb::open(path, tuning).unwrap(), durability, env), 20_000)
    } else {
        (engine.open_with(path, durability, env).unwrap(), 1_000_000)
    };
    let (large, mut rows) = (payload::of(0, large_bytes), 0);
    let mut put = async |large: &[u8]| {
        store.rows(RowKind::Entity).put(&key(rows), payload::of(rows, 10)).await.unwrap();
        store.rows(RowKind::Plain).put(&key(rows), large.to_vec()).await.unwrap();
        rows += 1;
    };
    while logs(engine, path).len() < 2 {
        put(&large).await;
    }
    while store.engine_stats().tables_bytes == Some(0) {
        tokio::task::yield_now().await;
    }
    put(b"in the last log").await;
    drop(store);
    (folder, rows)
}

#[tokio::test]
async fn an_older_log_that_is_damaged_leaves_a_gap() {
    type Damage = fn(&Path, &[u8]);
    let flip: Damage = |path, bytes| {
        let mut bytes = bytes.to_vec();
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        fs::write(path, bytes).unwrap();
    };
    let cut: Damage = |path, bytes| fs::write(path, &bytes[..bytes.len() / 2]).unwrap();
    let remove: Damage = |path, _| fs::remove_file(path).unwrap();
    for (engine, damages) in [(Engine::RocksDb, &[flip, cut, remove][..]), (Engine::Fjall, &[flip])]
    {
        let (original, rows) = with_several_logs(engine).await;
        for damage in damages {
            let folder = tempdir().unwrap();
            copy(original.path(), folder.path());
            let [first, _, ..] = &logs(engine, folder.path())[..] else { panic!("one log") };
            damage(first, &fs::read(first).unwrap());
            is_refused(engine, folder.path());

            File::create(folder.path().join("LOST")).unwrap();
            for is_first_start in [true, false] {
                let store = engine.open(folder.path()).unwrap();
                assert_eq!(store.has_gap(), is_first_start, "{engine:?}");
                store.forget_loss().unwrap();
                assert!(store.rows(RowKind::Plain).get(&key(0)).await.unwrap().is_some());
                assert!(store.rows(RowKind::Entity).get(&key(rows - 1)).await.unwrap().is_some());
            }
        }
    }
}

#[tokio::test]
async fn a_missing_older_log_can_be_put_back() {
    let (folder, _) = with_several_logs(Engine::RocksDb).await;
    let [first, _, ..] = &logs(Engine::RocksDb, folder.path())[..] else { panic!("one log") };
    let bytes = fs::read(first).unwrap();
    fs::remove_file(first).unwrap();
    is_refused(Engine::RocksDb, folder.path());
    fs::write(first, bytes).unwrap();
    let store = Engine::RocksDb.open(folder.path()).unwrap();
    assert!(store.rows(RowKind::Entity).get(&key(0)).await.unwrap().is_some());
}

#[tokio::test]
async fn a_log_that_was_cut_short_is_missed() {
    for engine in [Engine::RocksDb, Engine::Fjall, Engine::LevelDb] {
        let original = tempdir().unwrap();
        write(engine, original.path(), 0..ROWS, Durability::Interval).await;
        let folder = tempdir().unwrap();
        copy(original.path(), folder.path());
        let (path, bytes, written) = log(engine, folder.path());
        fs::write(&path, &bytes[..written / 2]).unwrap();
        is_refused(engine, folder.path());
        File::create(folder.path().join("LOST")).unwrap();
        let left = count(&engine.open(folder.path()).unwrap()).await;
        assert!((1..ROWS).contains(&left), "{engine:?}: {left}");
    }
}

/// Pages that were not synced reach the disk in any order.
#[tokio::test]
async fn a_page_that_never_reached_the_disk_ends_the_log() {
    for engine in ENGINES {
        let folder = tempdir().unwrap();
        write(engine, folder.path(), 0..ROWS / 2, Durability::Interval).await;
        write(engine, folder.path(), ROWS / 2..ROWS, Durability::Os).await;
        let (path, mut bytes, written) = log(engine, folder.path());
        let page = (written - written / 8) / PAGE_BYTES * PAGE_BYTES;
        bytes[page..page + PAGE_BYTES].fill(0);
        fs::write(path, bytes).unwrap();

        let left = count(&engine.open(folder.path()).unwrap()).await;
        assert!((ROWS / 2..ROWS).contains(&left), "{engine:?}: {left}");
        write(engine, folder.path(), left..ROWS, Durability::Interval).await;
        assert_eq!(count(&engine.open(folder.path()).unwrap()).await, ROWS, "{engine:?}");
    }
}

/// Releases that didn't take note of it have left stores, too.
#[tokio::test]
async fn a_store_that_does_not_say_how_far_it_was_synced_opens() {
    for engine in ENGINES {
        let folder = tempdir().unwrap();
        write(engine, folder.path(), 0..ROWS, Durability::Interval).await;
        fs::remove_file(folder.path().join("SYNCED")).unwrap();
        assert_eq!(count(&engine.open(folder.path()).unwrap()).await, ROWS, "{engine:?}");
        assert!(folder.path().join("SYNCED").exists());
    }
}
