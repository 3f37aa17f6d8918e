//! Test disks that fail on demand and count their calls.

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};

use kvs_core::engine::memory::Memory;
use kvs_core::engine::{Engine, EngineError, EngineResult, Visit, Wait, WriteSet};
use kvs_core::env::Env;
use kvs_core::{Durability, Order, Outcome, Range, Store};

/// The behaviour of subsequent writes.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Writes {
    #[default]
    Work,
    /// Writes fail without being applied.
    Refuse,
    /// Writes are lost, with an unknown outcome.
    Lose,
    /// Writes are applied, but report an unknown outcome.
    ApplySilently,
}

#[derive(Default)]
pub(crate) struct Gauge {
    pub(crate) gets: AtomicU64,
    /// Rows that scans have visited.
    pub(crate) visited: AtomicU64,
    pub(crate) writes: AtomicU64,
    pub(crate) synced: AtomicU64,
    /// Writes that a power loss would lose.
    pub(crate) unsynced: AtomicU64,
    /// Runs syncs on the caller's thread, as tests on paused time need.
    pub(crate) syncs_inline: AtomicBool,
    /// Runs every call on its own thread.
    pub(crate) is_slow: AtomicBool,
    /// Rejects writes that only delete rows.
    pub(crate) keeps_rows: AtomicBool,
    /// Reports that only the reserve is left.
    pub(crate) is_full: AtomicBool,
    /// How much of the reserve is used, in bytes.
    pub(crate) reserve_used: AtomicU64,
    pub(crate) next: Mutex<Writes>,
    /// Enables bulk loads, and sets the behaviour of the writes after one.
    pub(crate) behind_load: Mutex<Option<Writes>>,
    /// The number of bulk loads.
    pub(crate) loads: AtomicU64,
    pub(crate) syncs: Mutex<Syncs>,
    changed: Condvar,
}

/// The state of explicit syncs.
#[derive(Clone, Copy, Default)]
pub(crate) struct Syncs {
    pub(crate) begun: u64,
    pub(crate) ended: u64,
    /// Whether syncs are blocked.
    are_held: bool,
    fail: bool,
}

#[derive(Clone, Default)]
pub(crate) struct Disk {
    memory: Arc<Memory>,
    pub(crate) gauge: Arc<Gauge>,
}

impl Disk {
    pub(crate) fn store(&self) -> Store {
        Store::new(self.clone(), Durability::Os, Env::manual(0, 1).0)
    }

    /// Returns a store that syncs each write before acknowledging it.
    pub(crate) fn durable(&self) -> Store {
        Store::new(self.clone(), Durability::Always, Env::manual(0, 1).0)
    }

    /// Blocks all syncs.
    pub(crate) fn hold_syncs(&self) {
        self.gauge.syncs.lock().unwrap().are_held = true;
    }

    /// Unblocks syncs, including those in progress.
    pub(crate) fn release_syncs(&self) {
        self.gauge.syncs.lock().unwrap().are_held = false;
        self.gauge.changed.notify_all();
    }

    /// Makes all further syncs fail.
    pub(crate) fn fail_syncs(&self) {
        self.gauge.syncs.lock().unwrap().fail = true;
    }

    pub(crate) fn syncs(&self) -> Syncs {
        *self.gauge.syncs.lock().unwrap()
    }

    pub(crate) fn writes(&self, next: Writes) {
        *self.gauge.next.lock().unwrap() = next;
    }

    fn wait(&self, wait: Wait) -> EngineResult<()> {
        if self.gauge.is_slow.load(Ordering::SeqCst) && wait == Wait::Never {
            return Err(EngineError::WouldBlock);
        }
        Ok(())
    }
}

impl Engine for Disk {
    fn name(&self) -> &'static str {
        "test"
    }

    fn folder(&self) -> Option<&Path> {
        None
    }

    fn get(&self, key: &[u8], wait: Wait, found: &mut dyn FnMut(&[u8])) -> EngineResult<()> {
        self.wait(wait)?;
        self.gauge.gets.fetch_add(1, Ordering::SeqCst);
        self.memory.get(key, wait, found)
    }

    fn write(&self, writes: &WriteSet, sync: bool, wait: Wait) -> EngineResult<()> {
        self.wait(wait)?;
        let mut next = *self.gauge.next.lock().unwrap();
        let removes = !writes.is_empty() && writes.iter().all(|(_, value)| value.is_none());
        if removes && self.gauge.keeps_rows.load(Ordering::SeqCst) {
            next = Writes::Refuse;
        }
        match next {
            Writes::Refuse => {
                let (outcome, source) = (Outcome::NotApplied, "the disk refuses".into());
                return Err(EngineError::Failed { outcome, source });
            }
            Writes::Lose => return Err(EngineError::write("the disk is silent")),
            Writes::Work | Writes::ApplySilently => {}
        }
        self.gauge.writes.fetch_add(1, Ordering::SeqCst);
        self.gauge.synced.fetch_add(u64::from(sync), Ordering::SeqCst);
        self.gauge.unsynced.fetch_add(u64::from(!sync), Ordering::SeqCst);
        self.memory.write(writes, sync, wait)?;
        match next {
            Writes::ApplySilently => Err(EngineError::write("the disk is silent")),
            _ => Ok(()),
        }
    }

    fn memory_use(&self) -> Option<(u64, u64)> {
        let used = 1 + self.gauge.reserve_used.load(Ordering::SeqCst);
        self.gauge.is_full.load(Ordering::SeqCst).then_some((used, 1))
    }

    fn can_bulk_load(&self) -> bool {
        self.gauge.behind_load.lock().unwrap().is_some()
    }

    fn bulk_load(&self, writes: &WriteSet) -> EngineResult<()> {
        self.write(writes, true, Wait::Allowed)?;
        self.gauge.loads.fetch_add(1, Ordering::SeqCst);
        self.writes(self.gauge.behind_load.lock().unwrap().unwrap());
        Ok(())
    }

    fn scan(&self, range: &Range, order: Order, wait: Wait, visit: Visit<'_>) -> EngineResult<()> {
        self.wait(wait)?;
        self.memory.scan(range, order, wait, &mut |key, value| {
            self.gauge.visited.fetch_add(1, Ordering::SeqCst);
            visit(key, value)
        })
    }

    fn scan_all(&self, visit: Visit<'_>) -> EngineResult<()> {
        self.memory.scan_all(visit)
    }

    fn sync(&self, wait: Wait) -> EngineResult<()> {
        if wait == Wait::Never && !self.gauge.syncs_inline.load(Ordering::SeqCst) {
            return Err(EngineError::WouldBlock);
        }
        let mut syncs = self.gauge.syncs.lock().unwrap();
        syncs.begun += 1;
        syncs = self.gauge.changed.wait_while(syncs, |syncs| syncs.are_held).unwrap();
        syncs.ended += 1;
        self.gauge.unsynced.store(0, Ordering::SeqCst);
        if syncs.fail { Err(EngineError::write("the disk is silent")) } else { Ok(()) }
    }

    fn compact(&self) -> EngineResult<()> {
        self.memory.compact()
    }
}
