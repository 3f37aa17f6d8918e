//! A store: the contract of [`Dba`](crate::Dba) over an [`Engine`].
//!
//! What is the same for every engine is here, once: stored keys and envelopes, limits, pages,
//! durability, the reserve of disk space, saving and loading.

mod copies;
mod engine_snapshot;
mod group;
mod heads;
mod long_writes;
mod ranges;
mod reclaim;
mod rows;
mod snapshot;
mod stored_rows;
mod sync;
mod sync_marker;
#[cfg(test)]
mod tests;
mod tombstones;
mod write_gate;

use std::sync::Arc;
use std::thread::Builder;

use async_trait::async_trait;

use crate::data_dir::space::DiskReserve;
use crate::data_dir::{self, sync_position};
use crate::dba::{Compact, Ready};
use crate::engine::memory::Memory;
use crate::engine::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, Wait, WriteSet,
};
use crate::env::{Env, blocking};
use crate::error::{DbaError, Outcome, Result};
use crate::format::stored_key::RowKind;
use crate::lock::Locks;
use crate::options::CallOptions;
use group::GroupSync;
use long_writes::{LONG_BYTES, LongWrites};
use reclaim::ReclaimThread;
use sync::{Failure, Syncer};
use sync_marker::SyncedMark;
use tombstones::Tombstones;
use write_gate::WriteGate;

pub use crate::data_dir::Folder;
pub use crate::data_dir::space::DiskRoom;
pub use crate::heads::{HEAD_BYTES, Heads};
pub use copies::Copies;
pub use engine_snapshot::EngineSnapshot;
pub use rows::Rows;
pub use stored_rows::StoredRows;
pub use sync::Durability;
pub use write_gate::WritePause;

/// The earlier name of [`StoredRows`].
pub type Raw = StoredRows;

/// A store on one engine. Clones are handles of the same store.
#[derive(Clone)]
pub struct Store {
    engine: Arc<dyn Engine>,
    durability: Durability,
    /// Its writes may use the last of the disk's reserve.
    is_vital: bool,
    disk: Arc<DiskReserve>,
    syncer: Arc<Syncer>,
    _reclaim: Arc<ReclaimThread>,
    syncs: Arc<GroupSync>,
    /// Whether writes are synced through this handle, and through others aren't: who waits for no sync must not wait for
    /// these, as engines have everybody do.
    syncs_apart: bool,
    long_writes: Arc<LongWrites>,
    gate: Arc<WriteGate>,
    failure: Arc<Failure>,
    mark: Option<Arc<SyncedMark>>,
    locks: Arc<Locks>,
    tombstones: Arc<Tombstones>,
    env: Env,
}

impl Store {
    /// A store on `engine`.
    ///
    /// With [`Durability::Interval`] a thread syncs once a second; it ends with the last handle,
    /// after a last sync. Should the thread not start, all writes are refused
    /// ([`DbaError::Poisoned`]) and [`ready`](Ready::ready) says why.
    pub fn new(engine: impl Engine, durability: Durability, env: Env) -> Self {
        Self::with_thread(Builder::new(), engine, durability, env)
    }

    fn with_thread(thread: Builder, engine: impl Engine, durability: Durability, env: Env) -> Self {
        let engine: Arc<dyn Engine> = Arc::new(engine);
        let failure = Arc::<Failure>::default();
        Self {
            disk: Arc::new(DiskReserve::new(engine.folder())),
            syncer: Arc::new(Syncer::start(thread, engine.clone(), durability, failure.clone())),
            _reclaim: Arc::new(ReclaimThread::start(engine.clone(), reclaim::INTERVAL)),
            syncs: Arc::new(GroupSync::new(engine.clone(), failure.clone())),
            syncs_apart: false,
            long_writes: Arc::default(),
            gate: Arc::default(),
            failure,
            locks: Arc::default(),
            tombstones: Arc::new(Tombstones::new(engine.clone(), env.clock.clone())),
            engine,
            durability,
            is_vital: false,
            mark: None,
            env,
        }
    }

    /// An empty store in memory.
    pub fn memory() -> Self {
        Self::new(Memory::default(), Durability::Os, Env::system())
    }

    /// The rows of one kind.
    pub fn rows(&self, kind: RowKind) -> Rows {
        Rows::new(self.clone(), kind)
    }

    /// Stored keys and values of all kinds, as they are.
    pub fn raw(&self) -> StoredRows {
        StoredRows::new(self.clone())
    }

    /// Whether every write is synced before it is acknowledged.
    pub fn is_durable(&self) -> bool {
        self.durability == Durability::Always
    }

    /// The same store, whose writes through this handle are synced before they are acknowledged,
    /// whatever its durability.
    #[must_use]
    pub fn synced(&self) -> Self {
        let syncs_apart = self.syncs_apart || self.durability != Durability::Always;
        Self { durability: Durability::Always, syncs_apart, ..self.clone() }
    }

    /// The same store for the few small writes without which its owner can't go on: they are synced, and
    /// on a full disk refused as late as writes that make room.
    #[must_use]
    pub fn vital(&self) -> Self {
        Self { is_vital: true, ..self.synced() }
    }

    /// The name of the engine underneath.
    pub fn engine_name(&self) -> &'static str {
        self.engine.name()
    }

    /// What the engine underneath tells of itself.
    pub fn engine_stats(&self) -> EngineStats {
        self.engine.stats()
    }

    /// The time up to which the engine drops expired rows; `None` if it never drops any.
    pub fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        self.engine.expiry_horizon()
    }

    /// The room on the disk of its folder; `None` if it has none, or the system doesn't tell.
    pub fn disk_room(&self) -> Option<DiskRoom> {
        self.disk.room()
    }

    /// Time and randomness as this store takes them.
    pub fn env(&self) -> &Env {
        &self.env
    }

    /// Whether it lacks writes that were synced, and was opened all the same: see
    /// [`Folder::accept_loss`].
    pub fn has_lost_writes(&self) -> bool {
        self.engine.folder().is_some_and(sync_position::is_lost)
    }

    /// Whether it [has lost writes](Self::has_lost_writes) while later ones survived. Then batches may be incomplete, and
    /// rows of different kinds may disagree.
    ///
    /// ```
    /// assert!(!kvs_core::Store::memory().has_gap());
    /// ```
    pub fn has_gap(&self) -> bool {
        self.engine.folder().is_some_and(sync_position::has_gap)
    }

    /// Forgets that writes are lost: whoever has to know does.
    pub fn forget_loss(&self) -> Result<()> {
        let Some(folder) = self.engine.folder() else { return Ok(()) };
        sync_position::forget_loss(folder)
            .map_err(|error| data_dir::problem(folder, "its file LOST can't be removed", error))
    }

    /// Does `work` on the engine: at once if it can be answered from memory, otherwise where waiting
    /// for the disk harms nobody.
    async fn run<T: Send + 'static>(
        &self,
        operation: &'static str,
        options: &CallOptions,
        work: impl Fn(&dyn Engine, Wait) -> EngineResult<T> + Send + 'static,
    ) -> Result<T> {
        match work(&*self.engine, Wait::Never) {
            Err(EngineError::WouldBlock) => {
                // In a place of its own, so that the futures of all other calls are small.
                Box::pin(blocking(self.waiting(operation, options, work))).await
            }
            answer => answer.map_err(|error| self.error(operation, error)),
        }
    }

    /// `work` to be done where waiting for the disk harms nobody.
    fn waiting<T>(
        &self,
        operation: &'static str,
        options: &CallOptions,
        work: impl Fn(&dyn Engine, Wait) -> EngineResult<T> + Send + 'static,
    ) -> impl FnOnce() -> Result<T> + Send + 'static {
        let (engine, late) = (self.engine.clone(), self.lateness(options));
        move || {
            if late() {
                return Err(DbaError::Deadline { operation });
            }
            work(&*engine, Wait::Allowed)
                .map_err(|error| engine_error(operation, engine.name(), error))
        }
    }

    /// A question to ask later: has the deadline passed?
    fn lateness(&self, options: &CallOptions) -> impl FnOnce() -> bool + Send + use<> {
        let clock = self.env.clock.clone();
        let until = options.deadline.map(|deadline| clock.monotonic() + deadline);
        move || until.is_some_and(|until| clock.monotonic() > until)
    }

    /// Applies all writes or none, as safe as the store's durability says.
    async fn write(
        &self,
        operation: &'static str,
        writes: WriteSet,
        options: &CallOptions,
    ) -> Result<()> {
        let sync = self.durability == Durability::Always;
        self.apply(operation, writes, sync, options).await
    }

    async fn apply(
        &self,
        operation: &'static str,
        writes: WriteSet,
        sync: bool,
        options: &CallOptions,
    ) -> Result<()> {
        if writes.is_empty() {
            return Ok(());
        }
        self.failure.check()?;
        let writes = if self.is_vital {
            // There are few, and they are not to run into a full disk.
            self.disk.force_check();
            writes.making_room()
        } else {
            writes
        };
        self.check_room(writes.bytes(), writes.makes_room()).await?;
        let _writing = match &self.mark {
            Some(mark) if !sync => Some(mark.begin(self).await?),
            _ => None,
        };
        let (syncs, syncs_apart) = (self.syncs.clone(), sync && self.syncs_apart);
        let (syncer, syncs_alone) = (self.syncer.clone(), sync && !syncs_apart);
        // Engines have writes that wait for a sync share it: these don't queue up for one thread.
        let is_long = writes.bytes() > LONG_BYTES && !syncs_alone && self.engine.folder().is_some();
        let tombstones = self.tombstones.clone();
        let admitted = match self.gate.try_admit() {
            Some(admitted) => admitted,
            None => Box::pin(self.gate.admit()).await,
        };
        let write = move |engine: &dyn Engine, wait| {
            // The write counts as running until the engine is done, even if the caller is gone.
            let _admitted = &admitted;
            let written = tombstones.write(&writes, || engine.write(&writes, syncs_alone, wait));
            // Here, as the caller may have gone; and after an error something may be written, too.
            if !matches!(written, Err(EngineError::WouldBlock)) {
                syncer.written();
            }
            written?;
            if !sync || syncs_apart {
                syncs.written();
            }
            Ok(())
        };
        let written = match is_long {
            true => self.long_writes.run(self.waiting(operation, options, write)).await,
            false => self.run(operation, options, write).await,
        };
        written.inspect_err(|_| self.disk.force_check())?;
        if syncs_apart { self.syncs.wait().await } else { Ok(()) }
    }

    /// Applies many writes that are synced for themselves.
    async fn bulk_load(&self, writes: WriteSet) -> Result<()> {
        self.failure.check()?;
        self.check_room(writes.bytes(), false).await?;
        let tombstones = self.tombstones.clone();
        let admitted = self.gate.admit().await;
        let load = move |engine: &dyn Engine, _| {
            let _admitted = &admitted;
            tombstones.write(&writes, || engine.bulk_load(&writes))
        };
        let load = self.waiting("bulk load", &CallOptions::default(), load);
        self.long_writes.run(load).await.inspect_err(|_| self.disk.force_check())
    }

    /// Applies all writes on the caller's thread; `None` if that needs waiting, for a sync or for the disk, or is refused.
    fn try_write(&self, writes: &WriteSet) -> Option<Result<()>> {
        let waits = self.durability == Durability::Always
            || self.failure.reason().is_some()
            || self.look_for_room(writes.bytes(), writes.makes_room()).is_err();
        let writing = self.mark.as_ref().map(|mark| mark.try_begin());
        if waits || matches!(writing, Some(None)) {
            return None;
        }
        let _admitted = self.gate.try_admit()?;
        let written =
            self.tombstones.write(writes, || self.engine.write(writes, false, Wait::Never));
        if matches!(written, Err(EngineError::WouldBlock)) {
            return None;
        }
        self.syncer.written();
        self.syncs.written();
        let written = written.map_err(|error| self.error("write", error));
        Some(written.inspect_err(|_| self.disk.force_check()))
    }

    /// Refuses a write of so many bytes that the disk has no room for, also after the engine has given back what
    /// it can spare.
    async fn check_room(&self, bytes: usize, makes_room: bool) -> Result<()> {
        let look = || self.look_for_room(bytes, makes_room);
        let Err(DbaError::DiskFull { free, reserve, .. }) = look() else { return Ok(()) };
        let missing = (reserve + 2 * bytes as u64).saturating_sub(free);
        let engine = self.engine.clone();
        blocking(move || engine.make_room(missing)).await;
        look()
    }

    fn look_for_room(&self, bytes: usize, makes_room: bool) -> Result<()> {
        match makes_room {
            true => self.disk.check_freeing(bytes),
            false => self.disk.check(bytes, self.engine.working_bytes()),
        }
    }

    fn error(&self, operation: &'static str, error: EngineError) -> DbaError {
        engine_error(operation, self.engine.name(), error)
    }
}

fn engine_error(operation: &'static str, engine: &'static str, error: EngineError) -> DbaError {
    match error {
        EngineError::Failed { outcome, source } => {
            DbaError::Engine { operation, engine, outcome, source }
        }
        EngineError::WouldBlock => DbaError::Engine {
            operation,
            engine,
            outcome: Outcome::NotApplied,
            source: "it would not wait although it was allowed to".into(),
        },
    }
}

#[async_trait]
impl Compact for Store {
    async fn compact(&self) -> Result<()> {
        let (engine, wanted) = (self.engine.clone(), Arc::new(()));
        let caller = Arc::downgrade(&wanted);
        let done = blocking(move || engine.compact_while(&|| caller.strong_count() > 0)).await;
        drop(wanted);
        done.map_err(|error| self.error("compact", error))
    }
}

#[async_trait]
impl Ready for Store {
    async fn ready(&self) -> Result<()> {
        self.failure.check()?;
        self.disk.force_check();
        self.check_room(0, false).await
    }
}
