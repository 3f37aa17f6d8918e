//! An engine that counts calls and injects failures.

use std::path::Path;
use std::sync::Arc;
use std::thread::{self, ThreadId};

use parking_lot::{Condvar, Mutex};

use crate::engine::memory::Memory;
use crate::engine::{Engine, EngineError, EngineResult, Visit, Wait, WriteSet};
use crate::env::Env;
use crate::scan::{Order, Range};
use crate::store::{Durability, Store};

#[derive(Clone, Copy, Default)]
pub(super) struct Counts {
    pub(super) writes: u64,
    /// The thread of the last write.
    pub(super) written_on: Option<ThreadId>,
    /// Writes that a power loss would lose.
    pub(super) unsynced: u64,
    /// Started syncs, excluding synced writes.
    pub(super) syncs: u64,
    /// The number of syncs that a [gated](Faulty::gated) engine may finish.
    pub(super) syncs_allowed: u64,
    /// Finished compactions.
    pub(super) compactions: u64,
    /// Started reclaim passes.
    pub(super) reclaim_passes: u64,
    pub(super) fail_syncs: bool,
    pub(super) panic_in_syncs: bool,
    pub(super) panic_in_scans: bool,
    /// The number of the write that fails without changing anything, counting from 1.
    pub(super) fail_write: Option<u64>,
}

/// An in-memory engine that claims to have a directory, so that the store syncs it.
#[derive(Clone, Default)]
pub(super) struct Faulty {
    memory: Arc<Memory>,
    counts: Arc<Mutex<Counts>>,
    changed: Arc<Condvar>,
    is_gated: bool,
}

impl Faulty {
    /// Returns an engine whose syncs block until they are allowed. It has no directory, so only callers start syncs.
    pub(super) fn gated() -> Self {
        Self { is_gated: true, ..Self::default() }
    }

    pub(super) fn store(&self, durability: Durability) -> Store {
        Store::new(self.clone(), durability, Env::system())
    }

    pub(super) fn counts(&self) -> Counts {
        *self.counts.lock()
    }

    pub(super) fn set(&self, change: impl FnOnce(&mut Counts)) {
        change(&mut self.counts.lock());
        self.changed.notify_all();
    }
}

impl Engine for Faulty {
    fn name(&self) -> &'static str {
        "faulty"
    }

    fn folder(&self) -> Option<&Path> {
        (!self.is_gated).then_some(Path::new("no such directory"))
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        self.memory.get(key, wait, found)
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        assert!(!(self.is_gated && sync), "the write bypassed group commit");
        let mut counts = self.counts.lock();
        counts.writes += 1;
        counts.written_on = Some(thread::current().id());
        if counts.fail_write == Some(counts.writes) {
            // A read error reports that nothing changed, which is true here.
            return Err(EngineError::read("injected write failure"));
        }
        counts.unsynced = if sync { 0 } else { counts.unsynced + 1 };
        self.memory.write(writes, sync, wait)
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        self.memory.scan(range, order, wait, visit)
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.memory.scan_all(visit)?;
        assert!(!self.counts().panic_in_scans, "injected panic");
        Ok(())
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        if self.is_gated && wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        let mut counts = self.counts.lock();
        counts.syncs += 1;
        let number = counts.syncs;
        self.changed.wait_while(&mut counts, |it| self.is_gated && it.syncs_allowed < number);
        assert!(!counts.panic_in_syncs, "injected panic");
        if counts.fail_syncs {
            return Err(EngineError::write("injected sync failure"));
        }
        counts.unsynced = 0;
        Ok(())
    }

    /// The first pass fails, and the second lasts until it is told to stop.
    fn reclaim_space(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        self.set(|counts| counts.reclaim_passes += 1);
        if self.counts().reclaim_passes == 1 {
            return Err(EngineError::read("the disk is full"));
        }
        while proceed() {
            thread::yield_now();
        }
        Ok(())
    }

    fn compact(&self) -> EngineResult<()> {
        Ok(())
    }

    /// Runs until it is cancelled.
    fn compact_while(&self, proceed: &dyn Fn() -> bool) -> EngineResult<()> {
        while proceed() {
            std::thread::yield_now();
        }
        self.set(|counts| counts.compactions += 1);
        Ok(())
    }
}
