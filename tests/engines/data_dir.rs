//! Unusable data directories and the errors that they produce.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use kvs_core::{Dba, DbaError, Key, Outcome, Ready, RowKind, Store};
use kvs_tests::Engine;
use tempfile::{TempDir, tempdir};

use crate::engines::contents;

/// Returns a directory with a closed store that holds one row.
async fn with_a_store(engine: Engine) -> TempDir {
    let dir = tempdir().unwrap();
    let store = engine.open(dir.path()).unwrap();
    store.rows(RowKind::Plain).put(&Key::from("key"), b"value".to_vec()).await.unwrap();
    dir
}

/// Asserts that the row is present.
async fn check(store: &Store) {
    let found = store.rows(RowKind::Plain).get(&Key::from("key")).await.unwrap();
    assert_eq!(found, Some(b"value".to_vec()));
}

/// Asserts that opening fails with an error that names the directory and contains `expected`.
fn assert_open_fails(engine: Engine, dir: &Path, expected: &str) {
    let error = match engine.open(dir) {
        Ok(_) => panic!("opened, expected: {expected}"),
        Err(error) => error,
    };
    assert!(matches!(error, DbaError::Folder { .. }), "{error:?}");
    assert_eq!(error.outcome(), Outcome::NotApplied);
    assert!(!error.is_retryable());
    let text = error.to_string();
    assert!(text.contains(&dir.display().to_string()), "{text}");
    assert!(text.contains(expected), "{text:?} does not contain {expected:?}");
}

async fn is_open_elsewhere(engine: Engine) {
    let dir = with_a_store(engine).await;
    let store = engine.open(dir.path()).unwrap();
    assert_open_fails(engine, dir.path(), "already in use");
    let child = Command::new(env!("CARGO_BIN_EXE_kvs-tests-child"))
        .args(["open", engine.name()])
        .arg(dir.path())
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&child.stdout);
    assert!(stdout.contains("already in use"), "{child:?}");
    // The failed attempts do not affect the store that is already open.
    check(&store).await;
    store.ready().await.unwrap();
    drop(store);
    check(&engine.open(dir.path()).unwrap()).await;
}

async fn contains_unrelated_files(engine: Engine) {
    let dir = tempdir().unwrap();
    fs::write(dir.path().join("notes.txt"), "mine").unwrap();
    assert_open_fails(engine, dir.path(), "notes.txt");
    let names: Vec<_> = fs::read_dir(dir.path()).unwrap().map(|e| e.unwrap().file_name()).collect();
    assert_eq!(names, ["notes.txt"], "files were created in an unrelated directory");
}

async fn belongs_to_another_engine(engine: Engine) {
    let dir = with_a_store(engine).await;
    for other in Engine::DURABLE.into_iter().filter(|other| *other != engine) {
        let expected = format!("holds a {} store, not a {} one", engine.name(), other.name());
        assert_open_fails(other, dir.path(), &expected);
    }
    check(&engine.open(dir.path()).unwrap()).await;
}

async fn has_an_invalid_marker(engine: Engine) {
    let dir = with_a_store(engine).await;
    let marker = dir.path().join("KVS");
    let good = fs::read_to_string(&marker).unwrap();
    let (damaged, start) = ("KVS file is corrupt", |len: usize| good.as_bytes()[..len].to_vec());
    let cases = [
        (good.replace("format 1", "format 99").into_bytes(), "format 99"),
        (good.replace("state ready", "state gone").into_bytes(), "\"gone\""),
        (good.replace("kvs store", "sqlite").into_bytes(), damaged),
        (vec![0xFF, 0, 0x80, b'\n'], damaged),
        (start(0), damaged),
        (start(4), damaged),
        (start("kvs store\n".len()), "KVS file has no format"),
        (start("kvs store\nformat 1\n".len()), "KVS file has no engine"),
        (start(good.len() - "state ready\n".len()), "KVS file has no state"),
    ];
    for (bytes, expected) in cases {
        fs::write(&marker, &bytes).unwrap();
        assert_open_fails(engine, dir.path(), expected);
        assert_eq!(fs::read(&marker).unwrap(), bytes, "a rejected marker was modified");
    }
    fs::write(&marker, good).unwrap();
    check(&engine.open(dir.path()).unwrap()).await;
}

/// A store whose files are missing is not replaced by an empty one, even on repeated attempts.
async fn has_lost_its_files(engine: Engine) {
    let lose: [fn(PathBuf); 2] = [
        |data| fs::remove_dir_all(data).unwrap(),
        |data| {
            fs::remove_dir_all(&data).unwrap();
            fs::create_dir(data).unwrap();
        },
    ];
    for lose in lose {
        let dir = with_a_store(engine).await;
        lose(dir.path().join(engine.name()));
        assert_open_fails(engine, dir.path(), "");
        assert_open_fails(engine, dir.path(), "");
    }
}

/// After a crash during initialization, the directory is initialized again from scratch.
async fn was_left_half_created(engine: Engine) {
    let dir = tempdir().unwrap();
    let data = dir.path().join(engine.name());
    fs::create_dir(&data).unwrap();
    fs::write(data.join("CURRENT"), "half").unwrap();
    fs::write(dir.path().join("KVS.new"), "kvs st").unwrap();
    let marker = format!("kvs store\nformat 1\nengine {}\nstate creating\n", engine.name());
    fs::write(dir.path().join("KVS"), marker).unwrap();
    let store = engine.open(dir.path()).unwrap();
    assert_eq!(contents::of(&store).await.unwrap(), []);
}

/// Uses a path below a regular file, because even root cannot create that.
async fn is_not_writable(engine: Engine) {
    let dir = tempdir().unwrap();
    let file = dir.path().join("file");
    fs::write(&file, "not a directory").unwrap();
    assert_open_fails(engine, &file.join("store"), "can't be created");
    assert_open_fails(engine, &file, "");
    let locked = dir.path().join("locked");
    fs::create_dir(&locked).unwrap();
    fs::set_permissions(&locked, fs::Permissions::from_mode(0o555)).unwrap();
    if fs::write(locked.join("probe"), "").is_err() {
        assert_open_fails(engine, &locked, "ermission denied");
    }
}

each_engine!(
    is_open_elsewhere,
    contains_unrelated_files,
    belongs_to_another_engine,
    has_an_invalid_marker,
    has_lost_its_files,
    was_left_half_created,
    is_not_writable,
);
