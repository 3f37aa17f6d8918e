//! Damaged write-ahead logs. Losing synced writes is an error. Losing unsynced writes, as in a power failure, is not.

use std::fs::{self, File};
use std::ops::Range;
use std::path::{Path, PathBuf};

use kvs_core::engine::WriteSet;
use kvs_core::engine::rocksdb::{RocksDb, Tuning};
use kvs_core::env::Env;
use kvs_core::internal::disk::{Loss, Spans};
use kvs_core::{Dba, DbaError, Durability, Key, Outcome, RowKind, Store};
use kvs_tests::{Engine, payload};
use tempfile::{TempDir, tempdir};

use crate::engines::damage::copy_of;

/// The engines that number the writes in their log.
const ENGINES: [Engine; 2] = [Engine::RocksDb, Engine::Fjall];
const ROWS: u64 = 400;
const PAGE_BYTES: usize = 4096;

/// Writes rows and closes the store, which syncs them unless `durability` is `Os`.
async fn write(engine: Engine, dir: &Path, numbers: Range<u64>, durability: Durability) {
    let store = engine.open_with(dir, durability, Env::system()).unwrap();
    for n in numbers {
        store.rows(RowKind::Plain).put(&key(n), payload::of(n, 1000)).await.unwrap();
    }
}

fn key(n: u64) -> Key {
    Key::new("p", n.to_be_bytes())
}

/// Returns the number of rows, and asserts that they are a prefix of the written rows.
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

/// Returns the largest log's path, its bytes, and its length without trailing zeros.
fn log(engine: Engine, dir: &Path) -> (PathBuf, Vec<u8>, usize) {
    let logs = logs(engine, dir).into_iter();
    let log = logs.max_by_key(|path| fs::metadata(path).unwrap().len()).unwrap();
    let bytes = fs::read(&log).unwrap();
    // Skip the preallocated tail by pages, which is much faster than by bytes.
    let mut rest = bytes.as_slice();
    while let Some(before) = rest.strip_suffix(&[0_u8; PAGE_BYTES]) {
        rest = before;
    }
    let written = rest.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    (log, bytes, written)
}

/// Returns a copy of `original` with one bit of the log flipped.
fn with_a_bit_flipped(engine: Engine, original: &Path) -> TempDir {
    let dir = copy_of(original);
    let (path, mut bytes, written) = log(engine, dir.path());
    bytes[written / 2] ^= 1;
    fs::write(path, bytes).unwrap();
    dir
}

fn assert_lost_writes(engine: Engine, dir: &Path) {
    for _ in 0..2 {
        let error = engine.open(dir).err().expect("opening should have failed");
        let text = error.to_string();
        assert!(matches!(error, DbaError::LostWrites { .. }), "{text}");
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
        assert!(text.contains(&dir.display().to_string()) && text.contains("LOST"), "{text}");
    }
}

#[tokio::test]
async fn lost_synced_rows_are_detected_and_nothing_is_changed() {
    for engine in ENGINES {
        let original = tempdir().unwrap();
        write(engine, original.path(), 0..ROWS, Durability::Interval).await;
        let dir = with_a_bit_flipped(engine, original.path());
        assert_lost_writes(engine, dir.path());

        // Restoring the log recovers all rows.
        let (path, bytes, _) = log(engine, original.path());
        fs::write(dir.path().join(engine.name()).join(path.file_name().unwrap()), bytes).unwrap();
        assert_eq!(count(&engine.open(dir.path()).unwrap()).await, ROWS, "{engine:?}");
    }
}

#[tokio::test]
async fn accepting_the_loss_recovers_the_remaining_rows() {
    for engine in ENGINES {
        let original = tempdir().unwrap();
        write(engine, original.path(), 0..ROWS, Durability::Always).await;
        let dir = with_a_bit_flipped(engine, original.path());
        assert_lost_writes(engine, dir.path());
        File::create(dir.path().join("LOST")).unwrap();
        let left = {
            let store = engine.open(dir.path()).unwrap();
            assert!(store.has_lost_writes() && !store.has_gap());
            store.forget_loss().unwrap();
            count(&store).await
        };
        assert!((1..ROWS).contains(&left), "{engine:?}: {left}");
        write(engine, dir.path(), left..ROWS, Durability::Interval).await;
        let store = engine.open(dir.path()).unwrap();
        assert!(!store.has_lost_writes());
        assert_eq!(count(&store).await, ROWS, "{engine:?}");
    }
}

/// RocksDB itself does not detect a missing log.
#[tokio::test]
async fn a_missing_log_is_detected() {
    let dir = tempdir().unwrap();
    write(Engine::RocksDb, dir.path(), 0..ROWS, Durability::Interval).await;
    let (path, bytes, _) = log(Engine::RocksDb, dir.path());
    fs::remove_file(&path).unwrap();
    assert_lost_writes(Engine::RocksDb, dir.path());
    fs::write(path, bytes).unwrap();
    assert_eq!(count(&Engine::RocksDb.open(dir.path()).unwrap()).await, ROWS);
}

/// Returns the log files of a store, oldest first.
fn logs(engine: Engine, dir: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(dir.join(engine.name())).unwrap().map(|file| file.unwrap().path());
    let mut logs: Vec<_> =
        files.filter(|it| it.extension().is_some_and(|it| it == "log" || it == "jnl")).collect();
    logs.sort();
    logs
}

/// Returns a closed store with several logs, and its number of rows for each of two kinds. A log is kept until all its
/// row kinds are flushed, and only the large plain rows trigger a flush.
async fn with_several_logs(engine: Engine) -> (TempDir, u64) {
    let dir = tempdir().unwrap();
    let (path, durability, env) = (dir.path(), Durability::Interval, Env::system());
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
    (dir, rows)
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
    for (engine, damages) in
        [(Engine::RocksDb, &[flip, cut, remove][..]), (Engine::Fjall, &[flip, remove])]
    {
        let (original, rows) = with_several_logs(engine).await;
        for damage in damages {
            let dir = copy_of(original.path());
            let [first, _, ..] = &logs(engine, dir.path())[..] else { panic!("one log") };
            damage(first, &fs::read(first).unwrap());
            assert_lost_writes(engine, dir.path());

            File::create(dir.path().join("LOST")).unwrap();
            for is_first_start in [true, false] {
                let store = engine.open(dir.path()).unwrap();
                assert_eq!(store.has_gap(), is_first_start, "{engine:?}");
                store.forget_loss().unwrap();
                assert!(store.rows(RowKind::Plain).get(&key(0)).await.unwrap().is_some());
                assert!(store.rows(RowKind::Entity).get(&key(rows - 1)).await.unwrap().is_some());
            }
        }
    }
}

#[tokio::test]
async fn a_missing_older_log_can_be_restored() {
    let (dir, _) = with_several_logs(Engine::RocksDb).await;
    let [first, _, ..] = &logs(Engine::RocksDb, dir.path())[..] else { panic!("one log") };
    let bytes = fs::read(first).unwrap();
    fs::remove_file(first).unwrap();
    assert_lost_writes(Engine::RocksDb, dir.path());
    fs::write(first, bytes).unwrap();
    let store = Engine::RocksDb.open(dir.path()).unwrap();
    assert!(store.rows(RowKind::Entity).get(&key(0)).await.unwrap().is_some());
}

#[tokio::test]
async fn a_truncated_log_is_detected() {
    for engine in [Engine::RocksDb, Engine::Fjall, Engine::LevelDb] {
        let dir = tempdir().unwrap();
        write(engine, dir.path(), 0..ROWS, Durability::Interval).await;
        let (path, bytes, written) = log(engine, dir.path());
        fs::write(&path, &bytes[..written / 2]).unwrap();
        assert_lost_writes(engine, dir.path());
        File::create(dir.path().join("LOST")).unwrap();
        let left = count(&engine.open(dir.path()).unwrap()).await;
        assert!((1..ROWS).contains(&left), "{engine:?}: {left}");
    }
}

/// Unsynced pages can reach the disk in any order.
#[tokio::test]
async fn a_page_that_never_reached_the_disk_ends_the_log() {
    for engine in ENGINES {
        let dir = tempdir().unwrap();
        write(engine, dir.path(), 0..ROWS / 2, Durability::Interval).await;
        write(engine, dir.path(), ROWS / 2..ROWS, Durability::Os).await;
        let (path, mut bytes, written) = log(engine, dir.path());
        let page = (written - written / 8) / PAGE_BYTES * PAGE_BYTES;
        bytes[page..page + PAGE_BYTES].fill(0);
        fs::write(path, bytes).unwrap();

        let left = count(&engine.open(dir.path()).unwrap()).await;
        assert!((ROWS / 2..ROWS).contains(&left), "{engine:?}: {left}");
        write(engine, dir.path(), left..ROWS, Durability::Interval).await;
        assert_eq!(count(&engine.open(dir.path()).unwrap()).await, ROWS, "{engine:?}");
    }
}

/// Stores written by earlier releases have no `SYNCED` file.
#[tokio::test]
async fn a_store_without_a_synced_file_opens() {
    for engine in ENGINES {
        let dir = tempdir().unwrap();
        write(engine, dir.path(), 0..ROWS, Durability::Interval).await;
        fs::remove_file(dir.path().join("SYNCED")).unwrap();
        assert_eq!(count(&engine.open(dir.path()).unwrap()).await, ROWS, "{engine:?}");
        assert!(dir.path().join("SYNCED").exists());
    }
}

#[tokio::test]
async fn a_zeroed_journal_of_synced_writes_is_refused() {
    let dir = tempdir().unwrap();
    write(Engine::Fjall, dir.path(), 0..5, Durability::Always).await;
    let files = kvs_testkit::files_below(dir.path()).into_iter();
    for journal in files.filter(|path| path.extension().is_some_and(|it| it == "jnl")) {
        fs::write(journal, [0; PAGE_BYTES]).unwrap();
    }
    let opened = Engine::Fjall.open_with(dir.path(), Durability::Always, Env::system());
    assert!(matches!(opened, Err(DbaError::LostWrites { .. })));
}

#[tokio::test]
async fn a_node_that_stopped_cleanly_has_lost_nothing() {
    for engine in [Engine::Fs, Engine::RocksDb, Engine::Fjall, Engine::LevelDb] {
        let dir = tempdir().unwrap();
        for _ in 0..3 {
            let store = engine.open_with(dir.path(), Durability::Interval, Env::system()).unwrap();
            assert_eq!(store.disk().loss(), Loss::None, "{engine:?}");
            let vital = Spans::of_kinds(&[RowKind::Meta]);
            store.disk().keep_vital(vital, None, Spans::default()).await.unwrap();
            let mut vote = WriteSet::default();
            vote.row(RowKind::Meta, b"vote", b"", Some(b"1"));
            store.vital().raw().write(vote).await.unwrap();
            assert!(store.disk().vital_copy().is_some());
        }
    }
}
