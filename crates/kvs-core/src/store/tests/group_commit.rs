//! Group commit tests, on an engine whose syncs block until the test releases them.

use kvs_testkit::eventually;

use super::faulty::Faulty;
use crate::engine::WriteSet;
use crate::error::{DbaError, Outcome, Result};
use crate::store::{Durability, Store};

const KEY: &[u8] = b"\x01a";

async fn write(store: &Store) {
    let mut writes = WriteSet::default();
    writes.stored(KEY, Some(b"value"));
    store.raw().write_unsynced(writes).await.unwrap();
}

/// Writes, and waits until that is synced.
#[expect(clippy::disallowed_methods, reason = "a test")]
async fn write_and_sync(store: &Store) -> tokio::task::JoinHandle<Result<()>> {
    write(store).await;
    let raw = store.raw();
    tokio::spawn(async move { raw.synced().await })
}

#[tokio::test]
async fn waiters_share_the_next_sync() {
    let engine = Faulty::gated();
    let store = engine.store(Durability::Always);
    let first = write_and_sync(&store).await;
    eventually(async || engine.counts().syncs == 1).await;
    // The write is visible but not yet durable.
    assert!(store.raw().get(KEY.to_vec()).await.unwrap().is_some());
    let mut later = Vec::new();
    for _ in 0..20 {
        later.push(write_and_sync(&store).await);
    }
    assert!(!first.is_finished());

    engine.set(|counts| counts.syncs_allowed = 1);
    first.await.unwrap().unwrap();
    // The running sync doesn't cover the writes made during it.
    eventually(async || engine.counts().syncs == 2).await;
    assert!(later.iter().all(|wait| !wait.is_finished()));
    engine.set(|counts| counts.syncs_allowed = 2);
    for wait in later {
        wait.await.unwrap().unwrap();
    }
    // No further sync is needed.
    store.raw().synced().await.unwrap();
    assert_eq!(engine.counts().syncs, 2);
    // A new write starts a new sync.
    engine.set(|counts| counts.syncs_allowed = u64::MAX);
    write_and_sync(&store).await.await.unwrap().unwrap();
    assert_eq!(engine.counts().syncs, 3);
}

#[test]
fn a_write_that_nobody_waits_for_starts_no_sync() {
    let engine = Faulty::gated();
    let store = engine.store(Durability::Os);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let synced = write_and_sync(&store.synced()).await;
        eventually(async || engine.counts().syncs == 1).await;
        write(&store).await;
        engine.set(|counts| counts.syncs_allowed = u64::MAX);
        synced.await.unwrap().unwrap();
    });
    // This waits for the sync job to exit.
    drop(runtime);
    assert_eq!(engine.counts().syncs, 1);
}

#[tokio::test]
async fn other_durabilities_wait_for_nothing() {
    for durability in [Durability::Interval, Durability::Os] {
        let engine = Faulty::gated();
        let store = engine.store(durability);
        write_and_sync(&store).await.await.unwrap().unwrap();
        assert_eq!(engine.counts().syncs, 0);
        // A synced handle also waits for other handles' writes.
        engine.set(|counts| counts.syncs_allowed = 1);
        store.synced().raw().synced().await.unwrap();
        assert_eq!((engine.counts().syncs, engine.counts().unsynced), (1, 0));
    }
}

#[tokio::test]
async fn a_failed_sync_poisons_the_store() {
    for panic in [false, true] {
        let engine = Faulty::gated();
        let store = engine.store(Durability::Always);
        let first = write_and_sync(&store).await;
        eventually(async || engine.counts().syncs == 1).await;
        let second = write_and_sync(&store).await;
        engine.set(|counts| {
            (counts.fail_syncs, counts.panic_in_syncs, counts.syncs_allowed) =
                (true, panic, u64::MAX);
        });
        for wait in [first, second] {
            let error = wait.await.unwrap().unwrap_err();
            assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
            let expected = if panic { "panicked" } else { "injected sync failure" };
            assert!(error.to_string().contains(expected), "{error}");
        }
        // A retry doesn't restore durability.
        engine.set(|counts| (counts.fail_syncs, counts.panic_in_syncs) = (false, false));
        assert_eq!(store.raw().synced().await.unwrap_err().outcome(), Outcome::Unknown);
        let mut writes = WriteSet::default();
        writes.stored(KEY, Some(b"new"));
        let refused = store.raw().write_unsynced(writes).await.unwrap_err();
        assert!(matches!(refused, DbaError::Poisoned { .. }), "{refused}");
        assert_eq!(refused.outcome(), Outcome::NotApplied);
        assert_eq!(store.raw().get(KEY.to_vec()).await.unwrap().unwrap(), b"value");
        assert_eq!(engine.counts().syncs, 1);
    }
}

#[test]
fn it_works_without_a_runtime() {
    let engine = Faulty::gated();
    engine.set(|counts| counts.syncs_allowed = 1);
    let store = engine.store(Durability::Always);
    let done = async {
        write(&store).await;
        store.raw().synced().await
    };
    let mut done = std::pin::pin!(done);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(matches!(done.as_mut().poll(&mut context), std::task::Poll::Ready(Ok(()))));
    assert_eq!((engine.counts().syncs, engine.counts().unsynced), (1, 0));
}
