//! Durability modes and the periodic sync.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread::{Builder, JoinHandle};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};

use crate::engine::{Engine, EngineError, Wait};
use crate::error::{DbaError, Result};

/// The failures that an acknowledged write survives.
///
/// | | process crash | power loss |
/// |---|---|---|
/// | `Always` | yes | yes: synced before it is acknowledged |
/// | `Interval` | yes | after at most a second |
/// | `Os` | yes | once the operating system has written it back |
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Durability {
    /// Sync each write before it is acknowledged. Concurrent writes share a sync.
    #[default]
    Always,
    /// Sync once a second.
    Interval,
    /// Leave syncing to the operating system.
    Os,
}

const INTERVAL: Duration = Duration::from_secs(1);

/// Poisons the store after a failed sync. A retry can't restore durability, because the kernel may have dropped the
/// dirty pages. The store is also poisoned if the sync thread is not running.
#[derive(Default)]
pub(super) struct Poison(OnceLock<String>);

impl Poison {
    /// Fails if the store is poisoned.
    pub(super) fn check(&self) -> Result<()> {
        match self.reason() {
            None => Ok(()),
            Some(reason) => Err(DbaError::Poisoned { reason: reason.to_owned() }),
        }
    }

    /// Returns the first failure.
    pub(super) fn reason(&self) -> Option<&str> {
        self.0.get().map(String::as_str)
    }

    /// Records a failed sync, after which all writes are refused.
    pub(super) fn set(&self, engine: &dyn Engine, error: EngineError) {
        let reason = match error {
            EngineError::Failed { source, .. } => source.to_string(),
            EngineError::WouldBlock => {
                "the engine returned WouldBlock although blocking was allowed".to_owned()
            }
        };
        self.refuse(engine, reason);
    }

    fn refuse(&self, engine: &dyn Engine, reason: String) {
        tracing::error!(engine = engine.name(), %reason, "can't sync; writes are refused");
        let _ = self.0.set(reason);
    }
}

/// Syncs an engine once a second.
pub(super) struct Syncer {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

struct Shared {
    dirty: AtomicBool,
    poison: Arc<Poison>,
    stop: Mutex<bool>,
    wake: Condvar,
}

impl Syncer {
    /// Starts `thread` if the engine is persistent and the durability is `Interval`. Poisons the store if it can't be
    /// started.
    pub(super) fn start(
        thread: Builder,
        engine: Arc<dyn Engine>,
        durability: Durability,
        poison: Arc<Poison>,
    ) -> Self {
        let shared = Arc::new(Shared {
            dirty: AtomicBool::new(false),
            poison,
            stop: Mutex::new(false),
            wake: Condvar::new(),
        });
        if durability != Durability::Interval || engine.folder().is_none() {
            return Self { shared, thread: None };
        }
        let started = thread.name(format!("{}-sync", engine.name())).spawn({
            let (shared, engine) = (shared.clone(), engine.clone());
            move || {
                let run = AssertUnwindSafe(|| shared.run(&*engine));
                if catch_unwind(run).is_err() {
                    shared.poison.refuse(&*engine, "the engine panicked".to_owned());
                }
            }
        });
        let thread = match started {
            Ok(thread) => Some(thread),
            Err(error) => {
                let reason = format!("the sync thread can't be started: {error}");
                shared.poison.refuse(&*engine, reason);
                None
            }
        };
        Self { shared, thread }
    }

    /// Records that there are unsynced writes.
    pub(super) fn written(&self) {
        self.shared.dirty.store(true, Ordering::Release);
    }
}

impl Shared {
    fn run(&self, engine: &dyn Engine) {
        let mut stop = self.stop.lock();
        loop {
            if self.dirty.swap(false, Ordering::AcqRel)
                && let Err(error) = engine.sync(Wait::Allowed)
            {
                self.poison.set(engine, error);
                return;
            }
            if *stop {
                return;
            }
            self.wake.wait_for(&mut stop, INTERVAL);
        }
    }
}

impl Drop for Syncer {
    fn drop(&mut self) {
        *self.shared.stop.lock() = true;
        self.shared.wake.notify_all();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}
