//! Tests of when each durability mode syncs.

use std::thread::Builder;

use kvs_testkit::eventually;

use super::faulty::Faulty;
use crate::dba::{Dba, Ready};
use crate::env::Env;
use crate::error::{DbaError, Outcome, Result};
use crate::format::stored_key::RowKind;
use crate::key::Key;
use crate::store::sync_once::share_sync;
use crate::store::{Durability, Store};

async fn put(store: &Store, value: &str) -> Result<()> {
    store.rows(RowKind::Plain).put(&Key::new("key", []), value.into()).await
}

async fn get(store: &Store) -> Option<Vec<u8>> {
    store.rows(RowKind::Plain).get(&Key::new("key", [])).await.unwrap()
}

async fn assert_refused(store: &Store, reason: &str) {
    for refused in [put(store, "refused").await, store.ready().await] {
        let error = refused.unwrap_err();
        assert!(matches!(error, DbaError::Poisoned { .. }), "{error}");
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!((error.outcome(), error.is_retryable()), (Outcome::NotApplied, false));
    }
}

#[tokio::test]
async fn interval_syncs_periodically() {
    let engine = Faulty::default();
    let store = engine.store(Durability::Interval);
    for writes in 1..=2 {
        put(&store, "value").await.unwrap();
        eventually(async || engine.counts().unsynced == 0).await;
        assert_eq!(engine.counts().writes, writes);
        assert_eq!(engine.counts().syncs, writes);
    }
}

#[tokio::test]
async fn interval_syncs_on_drop() {
    let engine = Faulty::default();
    let store = engine.store(Durability::Interval);
    put(&store, "value").await.unwrap();
    let other = store.clone();
    drop(store);
    put(&other, "value").await.unwrap();
    drop(other);
    assert_eq!((engine.counts().writes, engine.counts().unsynced), (2, 0));
}

#[tokio::test]
async fn writes_are_refused_after_a_sync_fails() {
    let engine = Faulty::default();
    engine.set(|counts| counts.fail_syncs = true);
    let store = engine.store(Durability::Interval);
    put(&store, "first").await.unwrap();
    eventually(async || store.poison.reason().is_some()).await;
    // A retry doesn't restore durability.
    engine.set(|counts| counts.fail_syncs = false);
    assert_refused(&store, "injected sync failure").await;
    assert_eq!(get(&store).await.unwrap(), b"first");
    drop(store);
    assert_eq!((engine.counts().writes, engine.counts().syncs), (1, 1));
}

#[tokio::test]
async fn writes_are_refused_after_a_sync_panics() {
    let engine = Faulty::default();
    engine.set(|counts| counts.panic_in_syncs = true);
    let store = engine.store(Durability::Interval);
    put(&store, "first").await.unwrap();
    eventually(async || store.poison.reason().is_some()).await;
    assert_refused(&store, "the engine panicked").await;
}

#[tokio::test]
async fn writes_are_refused_without_a_sync_thread() {
    // A stack too large to allocate.
    let thread = || Builder::new().stack_size(1 << 60);
    let engine = Faulty::default();
    let open = |durability| Store::with_thread(thread(), engine.clone(), durability, Env::system());
    assert_refused(&open(Durability::Interval), "the sync thread can't be started").await;
    assert_eq!(engine.counts().writes, 0);
    // The other modes need no thread.
    for durability in [Durability::Always, Durability::Os] {
        put(&open(durability), "value").await.unwrap();
    }
}

#[tokio::test]
async fn always_syncs_before_it_answers() {
    let engine = Faulty::default();
    for store in [engine.store(Durability::Always), engine.store(Durability::Os).synced()] {
        put(&store, "value").await.unwrap();
        assert_eq!(engine.counts().unsynced, 0);
        store.rows(RowKind::Plain).delete(&Key::new("key", [])).await.unwrap();
        assert_eq!(engine.counts().unsynced, 0);
    }
    assert_eq!(engine.counts().writes, 4);
}

#[tokio::test]
async fn a_bulk_job_syncs_once_even_if_it_fails() {
    let (engine, other_engine) = (Faulty::default(), Faulty::default());
    let store = engine.store(Durability::default());
    let other = other_engine.store(Durability::default());
    let failed: Result<()> = store
        .sync_once(async {
            for value in ["one", "two", "three"] {
                put(&store, value).await?;
                put(&other, value).await?;
            }
            let store = store.clone();
            let part = share_sync(async move { put(&store, "moved").await });
            crate::env::spawn(part).await.unwrap()?;
            assert_eq!((engine.counts().unsynced, other_engine.counts().unsynced), (4, 0));
            Err(DbaError::Deadline { operation: "import" })
        })
        .await;
    assert!(matches!(failed, Err(DbaError::Deadline { .. })), "{failed:?}");
    assert_eq!((engine.counts().unsynced, engine.counts().syncs), (0, 1));
    put(&store, "four").await.unwrap();
    assert_eq!(engine.counts().unsynced, 0);
}

#[tokio::test]
async fn a_bulk_job_fails_if_its_sync_does() {
    let engine = Faulty::default();
    let store = engine.store(Durability::Always);
    engine.set(|counts| counts.fail_syncs = true);
    let failed = store.sync_once(put(&store, "value")).await.unwrap_err();
    assert_eq!(failed.outcome(), Outcome::Unknown);
}

#[tokio::test]
async fn os_never_syncs() {
    let engine = Faulty::default();
    let store = engine.store(Durability::Os);
    put(&store, "value").await.unwrap();
    drop(store);
    assert_eq!((engine.counts().unsynced, engine.counts().syncs), (1, 0));
}

#[tokio::test]
async fn the_marker_exists_only_while_everything_is_synced() {
    let engine = Faulty::default();
    let key = vec![RowKind::Meta as u8, b'm'];
    let plain = engine.store(Durability::Os);
    let store = plain.with_synced_mark(key.clone(), b"all".to_vec());
    let mark = async || plain.raw().get(key.clone()).await.unwrap();

    for round in 1..=2 {
        put(&store, "value").await.unwrap();
        assert_eq!((mark().await, engine.counts().unsynced), (None, 1));
        // The store has not been idle for a full interval.
        store.mark_if_synced().await.unwrap();
        assert_eq!((mark().await, engine.counts().unsynced), (None, 1), "{round}");
        store.mark_if_synced().await.unwrap();
        assert_eq!((mark().await, engine.counts().unsynced), (Some(b"all".to_vec()), 0));
        // A synced write leaves the marker in place.
        put(&store.synced(), "value").await.unwrap();
        assert!(mark().await.is_some());
    }

    // A write is not applied unless the marker was removed first.
    engine.set(|counts| counts.fail_write = Some(counts.writes + 1));
    put(&store, "too early").await.unwrap_err();
    assert_eq!(get(&store).await.unwrap(), b"value");
}
