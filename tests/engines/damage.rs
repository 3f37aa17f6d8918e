//! Corrupted files: every read returns either correct data or an error.

use std::fs;
use std::path::{Path, PathBuf};

use kvs_core::env::Env;
use kvs_core::{Compact, Dba, Durability, Key, Result, RowKind, Scan, Store};
use kvs_tests::{Engine, payload};
use tempfile::{TempDir, tempdir};

const ROWS: u64 = 300;

/// A name, and a function that corrupts the bytes of a file.
type Damage = (&'static str, fn(&mut Vec<u8>));

const DAMAGES: [Damage; 6] = [
    ("a bit in the middle", |bytes| flip(bytes, 1, 2, 1)),
    ("a run in the middle", |bytes| flip(bytes, 1, 2, 200)),
    ("near the start", |bytes| flip(bytes, 1, 50, 8)),
    ("near the end", |bytes| flip(bytes, 49, 50, 8)),
    ("cut in half", |bytes| bytes.truncate(bytes.len() / 2)),
    ("cut to nothing", Vec::clear),
];

/// Flips one bit in each of `count` bytes, starting at the fraction `numerator / denominator` of the length.
fn flip(bytes: &mut [u8], numerator: usize, denominator: usize, count: usize) {
    let at = bytes.len() * numerator / denominator;
    bytes.iter_mut().skip(at).take(count).for_each(|byte| *byte ^= 0x10);
}

/// After corrupting a compacted data file, either all rows are readable or there is an error.
async fn corrupt_data_file_is_detected(engine: Engine) {
    let mut noticed = 0;
    for (damage, store) in damaged(engine, true).await {
        match read(store).await {
            Ok(rows) => assert_eq!(rows, ROWS, "{damage}: rows are missing without an error"),
            Err(_) => noticed += 1,
        }
    }
    assert!(noticed > 0, "no corruption was detected");
}

/// The same holds for synced rows that are still in the write-ahead log.
async fn corrupt_log_is_detected(engine: Engine) {
    for (damage, store) in damaged(engine, false).await {
        // LevelDB may treat a truncated log as complete.
        let may_end = engine == Engine::LevelDb && damage.starts_with("cut");
        match read(store).await {
            Ok(rows) => {
                assert!(rows == ROWS || may_end, "{damage}: {rows} rows, but no error")
            }
            Err(error) => println!("{damage}: {error}"),
        }
    }
}

/// Opens one copy of a store for each kind of corruption, applied to its largest data file.
async fn damaged(
    engine: Engine,
    compacted: bool,
) -> impl Iterator<Item = (&'static str, Result<Damaged>)> {
    let original = tempdir().unwrap();
    let store = engine.open(original.path()).unwrap();
    let rows = store.rows(RowKind::Plain);
    for n in 0..ROWS {
        rows.put(&key(n), value(n)).await.unwrap();
    }
    if compacted {
        store.compact().await.unwrap();
    }
    drop((rows, store));
    DAMAGES.into_iter().map(move |(name, damage)| {
        let dir = copy_of(original.path());
        let file = largest(&dir.path().join(engine.name()), compacted);
        let mut bytes = fs::read(&file).unwrap();
        damage(&mut bytes);
        fs::write(&file, bytes).unwrap();
        let store = engine.open_with(dir.path(), Durability::Os, Env::system());
        (name, store.map(|store| Damaged { store, _dir: dir }))
    })
}

struct Damaged {
    store: Store,
    _dir: TempDir,
}

fn key(n: u64) -> Key {
    Key::new([n.to_be_bytes()[7] % 4], n.to_be_bytes())
}

fn value(n: u64) -> Vec<u8> {
    payload::of(n, 2_000)
}

/// Reads all rows by get, scan and snapshot, checks that they are a prefix of the written rows, and returns their
/// count.
async fn read(store: Result<Damaged>) -> Result<u64> {
    let Damaged { store, _dir } = store?;
    let rows = store.rows(RowKind::Plain);
    let mut found = Vec::new();
    for n in 0..ROWS {
        let read = rows.get(&key(n)).await;
        if let Ok(Some(read)) = &read {
            assert!(*read == value(n), "row {n} was altered");
        }
        found.push(read);
    }
    for order in [Scan::all(), Scan::all().descending()] {
        for partition in 0..4_u8 {
            for row in rows.scan(&[partition], &order.clone().limit(1_000)).await?.rows() {
                let n =
                    u64::from_be_bytes(row.clustering[..].try_into().expect("a key was altered"));
                assert!(n < ROWS && row.value == value(n), "row {n} was altered");
            }
        }
    }
    let stored = crate::engines::contents::of(&store).await?.len() as u64;
    let found: Vec<bool> =
        found.into_iter().map(|row| Ok(row?.is_some())).collect::<Result<_>>()?;
    let first = found.iter().take_while(|found| **found).count() as u64;
    assert_eq!(first, stored, "a row is missing before others that are there");
    Ok(first)
}

/// Copies a directory to a temporary one.
pub(crate) fn copy_of(original: &Path) -> TempDir {
    let dir = tempdir().unwrap();
    kvs_testkit::copy_directory(original, dir.path());
    dir
}

/// Returns the largest file under `dir`, recursively. If `compacted`, skips log files, which the engine may keep for
/// reuse.
fn largest(dir: &Path, compacted: bool) -> PathBuf {
    let is_log = |file: &Path| file.extension().is_some_and(|extension| extension == "log");
    let files =
        kvs_testkit::files_below(dir).into_iter().filter(|file| !(compacted && is_log(file)));
    files
        .max_by_key(|file| (file.metadata().unwrap().len(), file.clone()))
        .expect("there are files")
}

each_engine!(corrupt_data_file_is_detected, corrupt_log_is_detected);
