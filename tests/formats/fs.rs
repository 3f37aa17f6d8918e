//! The file format of the `fs` engine.

use std::fs;
use std::path::Path;

use kvs_core::env::Env;
use kvs_core::store::Rows;
use kvs_core::{Dba, Durability, Key, RowKind};
use kvs_tests::Engine;
use tempfile::tempdir;

use crate::formats::fixture::Fixtures;

/// The row's path in the data directory, derived from the BLAKE3 hash of its stored key.
const FILE: &str = "fs/05/9d7af56ff26df8c89110438e560b7102c237082f87d25422136bc9d7e7b231.row";

fn rows(dir: &Path) -> Rows {
    let store = Engine::Fs.open_with(dir, Durability::Always, Env::system()).unwrap();
    store.rows(RowKind::Plain)
}

#[tokio::test]
async fn row_files() {
    let key = Key::new("user/42", "email");
    let dir = tempdir().unwrap();
    rows(dir.path()).put(&key, b"ada@example.org".to_vec()).await.unwrap();
    let written = fs::read(dir.path().join(FILE)).unwrap();

    let mut fixtures = Fixtures::of("fs_row/v1");
    let bytes = fixtures.bytes("row", &written);
    fixtures.all_used();
    assert_eq!(bytes.escape_ascii().to_string(), written.escape_ascii().to_string());

    let dir = tempdir().unwrap();
    drop(rows(dir.path()));
    fs::write(dir.path().join(FILE), bytes).unwrap();
    let found = rows(dir.path()).get(&key).await.unwrap();
    assert_eq!(found, Some(b"ada@example.org".to_vec()));
}
