//! Tests of the errors that multi-write operations return when one write fails.

use std::thread::Builder;

use futures_util::{TryStreamExt, stream};

use super::faulty::Faulty;
use crate::dba::{Dba, Iterate, Snapshot, StoredRow};
use crate::error::{DbaError, Outcome, Result};
use crate::format::stored_key::RowKind;
use crate::key::Key;
use crate::store::{Durability, Store};

type Pages = Vec<Result<Vec<StoredRow>>>;

async fn put(store: &Store, kind: RowKind, partition: &str, clustering: &str) {
    store.rows(kind).put(&Key::new(partition, clustering), b"value".to_vec()).await.unwrap();
}

async fn load(store: &Store, pages: Pages) -> Result<u64> {
    store.load(Box::pin(stream::iter(pages))).await
}

async fn rows(store: &Store) -> Vec<StoredRow> {
    store.save().try_concat().await.unwrap()
}

/// Returns a backup of a store with these rows, in pages of two rows.
async fn saved(puts: &[(RowKind, &str, &str)]) -> Vec<Vec<StoredRow>> {
    let store = Store::memory();
    for (kind, partition, clustering) in puts {
        put(&store, *kind, partition, clustering).await;
    }
    rows(&store).await.chunks(2).map(<[StoredRow]>::to_vec).collect()
}

fn assert_halfway(error: &DbaError, operation: &str, reason: &str) {
    let text = error.to_string();
    assert!(matches!(error, DbaError::Halfway { .. }), "{text}");
    assert!(text.starts_with(&format!("{operation} stopped halfway")), "{text}");
    assert!(text.contains(reason) && !text.contains("nothing was"), "{text}");
    assert!(std::error::Error::source(error).is_some_and(|it| it.to_string().contains(reason)));
    assert_eq!(error.outcome(), Outcome::Unknown);
}

fn assert_unchanged(error: &DbaError) {
    assert!(matches!(error, DbaError::Engine { .. }), "{error}");
    assert_eq!(error.outcome(), Outcome::NotApplied);
}

/// Loads over an older entity, and fails each write in turn.
#[tokio::test]
async fn a_load_that_changed_something_says_so() {
    use RowKind::{Entity, Plain};
    let plain = [(Plain, "a", ""), (Entity, "e", "1"), (Entity, "e", "2"), (Entity, "f", "1")];
    let entities = &plain[1..];
    // A load starts with either a write or a delete.
    for (puts, writes) in [(&plain[..], 5), (entities, 3)] {
        let pages = saved(puts).await;
        let mut failed = 0;
        for fail_write in 1.. {
            let engine = Faulty::default();
            let store = engine.store(Durability::Os);
            put(&store, Entity, "e", "older").await;
            let before = rows(&store).await;
            let done = engine.counts().writes;
            engine.set(|counts| counts.fail_write = Some(done + fail_write));

            let Err(error) = load(&store, pages.iter().cloned().map(Ok).collect()).await else {
                break;
            };
            failed = fail_write;
            let is_unchanged = rows(&store).await == before;
            assert_eq!(is_unchanged, fail_write == 1);
            if is_unchanged {
                assert_unchanged(&error);
            } else {
                assert_halfway(&error, "load", "injected write failure");
                assert!(!error.is_retryable(), "{error}");
            }
            // Repeating the load completes it.
            let loaded = load(&store, pages.iter().cloned().map(Ok).collect()).await;
            assert_eq!(loaded.unwrap(), puts.len() as u64);
            assert_eq!(rows(&store).await, pages.concat());
        }
        assert_eq!(failed, writes);
    }
}

#[tokio::test]
async fn a_load_whose_source_fails_says_what_it_left() {
    let page = saved(&[(RowKind::Plain, "a", "")]).await.concat();
    let full = || DbaError::DiskFull { path: "data".into(), free: 1, reserve: 2 };
    let store = Store::memory();
    // Pages without rows change nothing.
    let error = load(&store, vec![Ok(vec![]), Err(full())]).await.unwrap_err();
    assert!(matches!(error, DbaError::DiskFull { .. }), "{error}");
    let error = load(&store, vec![Ok(page), Err(full())]).await.unwrap_err();
    assert_halfway(&error, "load", "the disk of data is full");
    assert!(error.is_retryable(), "{error}");
}

#[tokio::test]
async fn a_failed_prefix_delete_can_be_resumed() {
    let mut left = Vec::new();
    for fail_write in 1..=3 {
        let engine = Faulty::default();
        let store = engine.store(Durability::Os);
        for number in 0..2_500 {
            put(&store, RowKind::Plain, &format!("a{number}"), "").await;
        }
        let done = engine.counts().writes;
        engine.set(|counts| counts.fail_write = Some(done + fail_write));
        let plain = store.rows(RowKind::Plain);
        let error = plain.delete_prefix(b"a").await.unwrap_err();
        if fail_write == 1 {
            assert_unchanged(&error);
        } else {
            assert_halfway(&error, "delete_prefix", "injected write failure");
        }
        left.push(plain.delete_prefix(b"a").await.unwrap());
        assert!(rows(&store).await.is_empty());
    }
    assert_eq!(left, [2_500, 1_500, 500]);
}

/// Otherwise a truncated backup would look complete.
#[tokio::test]
async fn a_panic_during_a_backup_is_an_error() {
    let engine = Faulty::default();
    let store = engine.store(Durability::Os);
    put(&store, RowKind::Plain, "a", "").await;
    engine.set(|counts| counts.panic_in_scans = true);
    let saved: Result<Vec<Vec<StoredRow>>> = store.save().try_collect().await;
    assert!(saved.unwrap_err().to_string().contains("panicked"));
}

#[tokio::test]
async fn nothing_is_saved_without_a_thread() {
    let store = Store::memory();
    put(&store, RowKind::Plain, "a", "").await;
    // A stack too large to allocate.
    let saved: Result<Vec<_>> =
        store.save_on(Builder::new().stack_size(1 << 60)).try_collect().await;
    let error = saved.unwrap_err();
    assert!(error.to_string().contains("can't be started"), "{error}");
    assert_unchanged(&error);
}
