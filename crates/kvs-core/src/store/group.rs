//! Group commit: concurrent writers share syncs.
//!
//! One sync runs at a time, and covers the writes made before it started. All writes made during it share the next
//! sync. Each writer therefore waits for at most two syncs, however many writers there are. (DeWitt et al.,
//! *Implementation Techniques for Main Memory Database Systems*, 1984.)

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::watch;

use super::disk::Monitor;
use super::sync::Poison;
use crate::engine::{Engine, EngineError, EngineResult, Io, Wait};
use crate::env::in_background;
use crate::error::{DbaError, Outcome, Result};

/// The group commit state of an engine.
pub(super) struct GroupSync {
    shared: Arc<Shared>,
}

struct Shared {
    engine: Arc<Monitor>,
    poison: Arc<Poison>,
    /// The number of writes made without their own sync.
    written: AtomicU64,
    progress: watch::Sender<Progress>,
    /// While a sync job is running, the number of writes that it must sync before it exits.
    wanted: Mutex<Option<u64>>,
}

#[derive(Clone, Copy, Default)]
struct Progress {
    /// The number of those writes that are synced.
    synced: u64,
    failed: bool,
}

impl GroupSync {
    pub(super) fn new(engine: Arc<Monitor>, poison: Arc<Poison>) -> Self {
        let shared = Shared {
            engine,
            poison,
            written: AtomicU64::new(0),
            progress: watch::Sender::default(),
            wanted: Mutex::new(None),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Records an unsynced write.
    pub(super) fn written(&self) {
        self.shared.written.fetch_add(1, Ordering::AcqRel);
    }

    /// Waits until all writes so far are synced. Dropping the future doesn't cancel the sync.
    pub(super) async fn wait(&self) -> Result<()> {
        let shared = &self.shared;
        let target = shared.written.load(Ordering::Acquire);
        let is_decided = |progress: &Progress| progress.synced >= target || progress.failed;
        let mut progress = shared.progress.subscribe();
        if !is_decided(&progress.borrow()) && shared.poison.reason().is_none() {
            let simulated = shared.engine.sync_time();
            if !simulated.is_zero() {
                tokio::time::sleep(simulated).await;
            }
            shared.engine.simulate_delay(Io::Sync).await;
            match shared.engine.sync(Wait::Never) {
                Err(EngineError::WouldBlock) => {
                    Shared::start(shared, target);
                    // Can't fail, because `shared` owns the sender.
                    let _ = progress.wait_for(is_decided).await;
                }
                done => shared.finish(target, done),
            }
        }
        if progress.borrow().synced >= target {
            return Ok(());
        }
        Err(DbaError::Engine {
            operation: "sync",
            engine: shared.engine.name(),
            outcome: Outcome::Unknown,
            source: shared.poison.reason().unwrap_or("a sync failed").into(),
        })
    }
}

impl Shared {
    /// Ensures that the first `target` writes will be synced.
    fn start(this: &Arc<Self>, target: u64) {
        let mut wanted = this.wanted.lock();
        let is_running = wanted.is_some();
        *wanted = (*wanted).max(Some(target));
        drop(wanted);
        if !is_running {
            let mut job = SyncJob { shared: this.clone(), is_done: false };
            in_background(move || job.run());
        }
    }

    /// Publishes the result of syncing the first `upto` writes.
    fn finish(&self, upto: u64, synced: EngineResult<()>) {
        match synced {
            Ok(()) => self.progress.send_modify(|it| it.synced = it.synced.max(upto)),
            Err(error) => {
                self.poison.set(&*self.engine, error);
                self.progress.send_modify(|it| it.failed = true);
            }
        }
    }
}

/// The background job that syncs until no caller is waiting.
struct SyncJob {
    shared: Arc<Shared>,
    is_done: bool,
}

impl SyncJob {
    fn run(&mut self) {
        let shared = self.shared.clone();
        while !self.is_done {
            let upto = shared.written.load(Ordering::Acquire);
            let synced = shared.engine.sync(Wait::Allowed);
            let is_synced = synced.is_ok();
            shared.finish(upto, synced);
            // Check under the lock, so that a later writer sees that no job is running and starts one.
            let mut wanted = shared.wanted.lock();
            self.is_done = wanted.take_if(|wanted| !is_synced || *wanted <= upto).is_some();
        }
    }
}

impl Drop for SyncJob {
    fn drop(&mut self) {
        if self.is_done {
            return;
        }
        if std::thread::panicking() {
            *self.shared.wanted.lock() = None;
            self.shared.finish(0, Err(EngineError::write("the engine panicked")));
        } else {
            // The runtime shut down before the job started, and writers may be waiting for it.
            self.run();
        }
    }
}
