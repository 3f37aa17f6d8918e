//! Group commit tests, on an engine whose syncs block until the test releases them.

use std::path::Path;
use std::sync::{Condvar, Mutex};

use super::*;
use crate::engine::memory::Memory;
use crate::engine::{Visit, WriteSet};
use crate::env::Env;
use crate::scan::{Order, Range};
use crate::store::{Durability, Store};

const KEY: &[u8] = b"\x01a";

#[derive(Clone, Copy, Default)]
struct Syncs {
    begun: u64,
    /// The number of syncs that may finish.
    allowed: u64,
    ended: u64,
    fail: bool,
    panic: bool,
}

#[derive(Clone, Default)]
struct Slow {
    memory: Arc<Memory>,
    syncs: Arc<(Mutex<Syncs>, Condvar)>,
}

impl Slow {
    fn store(&self, durability: Durability) -> Store {
        Store::new(self.clone(), durability, Env::system())
    }

    fn syncs(&self) -> Syncs {
        *self.syncs.0.lock().unwrap()
    }

    fn set(&self, change: impl FnOnce(&mut Syncs)) {
        change(&mut self.syncs.0.lock().unwrap());
        self.syncs.1.notify_all();
    }

    async fn until(&self, holds: impl Fn(Syncs) -> bool) {
        kvs_testkit::until("syncs", async || holds(self.syncs())).await;
    }
}

impl Engine for Slow {
    fn name(&self) -> &'static str {
        "slow"
    }

    fn folder(&self) -> Option<&Path> {
        None
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        self.memory.get(key, wait, found)
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        assert!(!sync, "the write bypassed group commit");
        self.memory.write(writes, sync, wait)
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        self.memory.scan(range, order, wait, visit)
    }

    fn scan_all(&self, _: Visit<'_>) -> EngineResult<()> {
        Ok(())
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        if wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        let mut syncs = self.syncs.0.lock().unwrap();
        syncs.begun += 1;
        let mine = syncs.begun;
        syncs = self.syncs.1.wait_while(syncs, |syncs| syncs.allowed < mine).unwrap();
        syncs.ended += 1;
        let Syncs { fail, panic, .. } = *syncs;
        drop(syncs);
        assert!(!panic, "injected panic");
        if fail { Err(EngineError::write("injected sync failure")) } else { Ok(()) }
    }

    fn compact(&self) -> EngineResult<()> {
        Ok(())
    }
}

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
    let slow = Slow::default();
    let store = slow.store(Durability::Always);
    let first = write_and_sync(&store).await;
    slow.until(|syncs| syncs.begun == 1).await;
    // The write is visible but not yet durable.
    assert!(store.raw().get(KEY.to_vec()).await.unwrap().is_some());
    let mut later = Vec::new();
    for _ in 0..20 {
        later.push(write_and_sync(&store).await);
    }
    assert!(!first.is_finished());

    slow.set(|syncs| syncs.allowed = 1);
    first.await.unwrap().unwrap();
    // The running sync doesn't cover the writes made during it.
    slow.until(|syncs| syncs.begun == 2).await;
    assert!(later.iter().all(|wait| !wait.is_finished()));
    slow.set(|syncs| syncs.allowed = 2);
    for wait in later {
        wait.await.unwrap().unwrap();
    }
    // No further sync is needed.
    store.raw().synced().await.unwrap();
    assert_eq!(slow.syncs().begun, 2);
    // A new write starts a new sync.
    slow.set(|syncs| syncs.allowed = u64::MAX);
    write_and_sync(&store).await.await.unwrap().unwrap();
    assert_eq!(slow.syncs().begun, 3);
}

#[tokio::test]
async fn other_durabilities_wait_for_nothing() {
    for durability in [Durability::Interval, Durability::Os] {
        let slow = Slow::default();
        let store = slow.store(durability);
        write_and_sync(&store).await.await.unwrap().unwrap();
        assert_eq!(slow.syncs().begun, 0);
        // A synced handle also waits for other handles' writes.
        slow.set(|syncs| syncs.allowed = 1);
        store.synced().raw().synced().await.unwrap();
        assert_eq!(slow.syncs().ended, 1);
    }
}

#[tokio::test]
async fn a_failed_sync_poisons_the_store() {
    for panic in [false, true] {
        let slow = Slow::default();
        let store = slow.store(Durability::Always);
        let first = write_and_sync(&store).await;
        slow.until(|syncs| syncs.begun == 1).await;
        let second = write_and_sync(&store).await;
        slow.set(|syncs| {
            (syncs.fail, syncs.panic, syncs.allowed) = (true, panic, u64::MAX);
        });
        for wait in [first, second] {
            let error = wait.await.unwrap().unwrap_err();
            assert_eq!(error.outcome(), Outcome::Unknown, "{error}");
            let expected = if panic { "panicked" } else { "injected sync failure" };
            assert!(error.to_string().contains(expected), "{error}");
        }
        // A retry doesn't restore durability.
        slow.set(|syncs| (syncs.fail, syncs.panic) = (false, false));
        assert_eq!(store.raw().synced().await.unwrap_err().outcome(), Outcome::Unknown);
        let mut writes = WriteSet::default();
        writes.stored(KEY, Some(b"new"));
        let refused = store.raw().write_unsynced(writes).await.unwrap_err();
        assert!(matches!(refused, DbaError::Poisoned { .. }), "{refused}");
        assert_eq!(refused.outcome(), Outcome::NotApplied);
        assert_eq!(store.raw().get(KEY.to_vec()).await.unwrap().unwrap(), b"value");
        assert_eq!(slow.syncs().begun, 1);
    }
}

#[test]
fn it_works_without_a_runtime() {
    let slow = Slow::default();
    slow.set(|syncs| syncs.allowed = 1);
    let store = slow.store(Durability::Always);
    let done = async {
        write(&store).await;
        store.raw().synced().await
    };
    let mut done = std::pin::pin!(done);
    let mut context = std::task::Context::from_waker(std::task::Waker::noop());
    assert!(matches!(done.as_mut().poll(&mut context), std::task::Poll::Ready(Ok(()))));
    assert_eq!(slow.syncs().ended, 1);
}
