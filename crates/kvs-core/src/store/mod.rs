//! [`Store`], which provides the [`Dba`](crate::Dba) contract on top of an [`Engine`].
//!
//! Everything that engines have in common is implemented here: stored keys and envelopes, limits, pagination,
//! durability, the disk space reserve, and backup and restore.
//!
//! # A write
//!
//! 1. `rows.rs` checks the limits, and encodes the stored keys and envelopes into one buffer.
//! 2. The store refuses the write if a sync has failed (`sync.rs`), or if the write would use the disk reserve.
//! 3. The store calls the engine on the caller's thread. If the engine reports that it would block, the call moves to
//!    the blocking pool. A write of more than 64 KiB goes to a dedicated thread instead, unless the engine has to sync
//!    it (`long_writes.rs`).
//! 4. The write is acknowledged. It now survives a crash of the process, and with the default `Durability` a power loss.
//!
//! A read also tries the caller's thread first. So a cached read costs little more than with the raw engine, and a slow
//! disk doesn't stall the async runtime.

mod clock;
mod copies;
pub(crate) mod disk;
mod engine_snapshot;
mod group;
mod heads;
mod long_writes;
mod ranges;
mod reclaim;
mod reserve_guard;
mod rows;
mod snapshot;
mod stored_rows;
mod sync;
mod sync_marker;
pub(crate) mod sync_once;
#[cfg(test)]
mod tests;
mod threads;
mod tombstones;
mod write_gate;

use std::sync::Arc;
use std::thread::Builder;

use async_trait::async_trait;
use kvs_macros::SendSync;
use tokio::sync::Notify;

use crate::data_dir::space::DiskReserve;
use crate::data_dir::sync_position::Loss;
use crate::dba::{Compact, Ready};
use crate::engine::memory::Memory;
use crate::engine::{
    Engine, EngineError, EngineResult, EngineStats, ExpiryHorizon, Io, Wait, WriteSet,
};
use crate::env::{Env, blocking};
use crate::error::{DbaError, Outcome, Result};
use crate::format::stored_key::RowKind;
use crate::limits::BATCH_BYTES_MAX;
use crate::lock::Locks;
use crate::options::CallOptions;
use crate::pins::Pins;
use crate::prefetch::Prefetch;
use clock::SavedClock;
use disk::Monitor;
use group::GroupSync;
use long_writes::{LONG_BYTES, LongWrites};
use reclaim::ReclaimThread;
use sync::{Poison, Syncer};
use sync_marker::SyncMarker;
use threads::Threads;
use tombstones::Tombstones;
use write_gate::WriteGate;

pub use crate::batch::Priority;
pub use crate::data_dir::Folder;
pub use crate::data_dir::space::DiskRoom;
pub use crate::heads::{HEAD_BYTES, Heads};
pub use copies::Copies;
pub use engine_snapshot::EngineSnapshot;
pub use reserve_guard::{GuardedFile, ReserveGuard};
pub use rows::Rows;
pub use stored_rows::StoredRows;
pub use sync::Durability;
pub use write_gate::WritePause;

/// The number of waiting commands that prefetch at once without a memory budget. With one, each reader thread serves one.
const PREFETCH_SLOTS: usize = 64;

/// The earlier name of [`StoredRows`].
pub type Raw = StoredRows;

/// A store on one engine. Clones are handles to the same store.
#[derive(Clone, SendSync)]
pub struct Store {
    /// Declared first, so that the time is saved while the data directory is still locked.
    clock: Option<Arc<SavedClock>>,
    engine: Arc<Monitor>,
    durability: Durability,
    /// Whether writes through this handle may use most of the disk reserve.
    is_admitted: bool,
    /// Whether each write through this handle queries the free space.
    is_vital: bool,
    disk: Arc<DiskReserve>,
    syncer: Arc<Syncer>,
    _reclaim: Arc<ReclaimThread>,
    syncs: Arc<GroupSync>,
    /// Whether this handle syncs its writes while other handles don't. Its writes then sync separately through group
    /// commit, because an engine's synced write would block the unsynced writers too.
    syncs_separately: bool,
    long_writes: Arc<LongWrites>,
    /// Reads and writes have separate threads, so that stalled writes don't delay reads.
    readers: Threads,
    writers: Threads,
    prefetch: Arc<Prefetch>,
    gate: Arc<WriteGate>,
    poison: Arc<Poison>,
    mark: Option<Arc<SyncMarker>>,
    /// Notified of the writes through this handle, except vital ones.
    write_signal: Option<Arc<Notify>>,
    locks: Arc<Locks>,
    pins: Arc<Pins>,
    tombstones: Arc<Tombstones>,
    env: Env,
}

impl Store {
    /// Creates a store on `engine`.
    ///
    /// With [`Durability::Interval`] a thread syncs once a second, and one last time when the last handle is dropped.
    /// If that thread can't be started, all writes fail with [`DbaError::Poisoned`], and [`ready`](Ready::ready)
    /// reports the reason.
    pub fn new(engine: impl Engine, durability: Durability, env: Env) -> Self {
        Self::with_thread(Builder::new(), engine, durability, env)
    }

    fn with_thread(thread: Builder, engine: impl Engine, durability: Durability, env: Env) -> Self {
        let engine = Arc::new(Monitor::new(Box::new(engine), env.clock.clone()));
        let poison = Arc::<Poison>::default();
        Self {
            clock: None,
            disk: Arc::new(DiskReserve::new(engine.folder())),
            syncer: Arc::new(Syncer::start(thread, engine.clone(), durability, poison.clone())),
            _reclaim: Arc::new(ReclaimThread::start(engine.clone(), reclaim::INTERVAL)),
            syncs: Arc::new(GroupSync::new(engine.clone(), poison.clone())),
            syncs_separately: false,
            long_writes: Arc::default(),
            readers: Threads::readers(),
            writers: Threads::writers(),
            prefetch: Arc::new(Prefetch::new(threads::readers_max().unwrap_or(PREFETCH_SLOTS))),
            gate: Arc::default(),
            poison,
            locks: Arc::default(),
            pins: Arc::new(Pins::new(env.clock.clone())),
            tombstones: Arc::new(Tombstones::new(engine.clone(), env.clock.clone())),
            engine,
            durability,
            is_admitted: false,
            is_vital: false,
            mark: None,
            write_signal: None,
            env,
        }
    }

    /// Creates an empty in-memory store.
    pub fn memory() -> Self {
        Self::new(Memory::default(), Durability::Os, Env::system())
    }

    /// Returns the rows of one kind.
    pub fn rows(&self, kind: RowKind) -> Rows {
        Rows::new(self.clone(), kind)
    }

    /// Returns low-level access to the stored keys and values of all kinds.
    pub fn raw(&self) -> StoredRows {
        StoredRows::new(self.clone())
    }

    /// Returns whether every write is synced before it is acknowledged.
    pub fn is_durable(&self) -> bool {
        self.durability == Durability::Always
    }

    /// Returns a handle whose writes are synced before they are acknowledged, regardless of the store's durability.
    #[must_use]
    pub fn synced(&self) -> Self {
        let syncs_separately = self.syncs_separately || self.durability != Durability::Always;
        Self { durability: Durability::Always, syncs_separately, ..self.clone() }
    }

    /// Returns a handle for the few small writes that the store's owner needs to keep running. They are synced, and may
    /// use the disk reserve as [admitted](Self::admitted) writes do.
    #[must_use]
    pub fn vital(&self) -> Self {
        Self { is_vital: true, ..self.admitted().synced() }
    }

    /// Returns a handle whose writes may use more of the disk reserve than deletes. It is for a caller that
    /// [checks the space](Self::check_space) when it accepts work, and must then be able to finish that work.
    ///
    /// ```
    /// use kvs_core::engine::memory::Memory;
    /// use kvs_core::store::Priority;
    /// use kvs_core::{Dba, Durability, Key, RowKind, Store, env::Env};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let full = Store::new(Memory::default().limited_to(0), Durability::Os, Env::system());
    /// assert!(full.check_space(100, Priority::Data).await.is_err());
    /// full.admitted().rows(RowKind::Plain).put(&Key::new("vote", ""), vec![1]).await?;
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn admitted(&self) -> Self {
        Self { is_admitted: true, ..self.clone() }
    }

    /// Returns a handle that notifies `signal` after each write, unless the write is [vital](Self::vital).
    ///
    /// ```
    /// use kvs_core::{Dba, Key, RowKind, Store};
    ///
    /// # tokio::runtime::Builder::new_current_thread().build().unwrap().block_on(async {
    /// let written = std::sync::Arc::new(tokio::sync::Notify::new());
    /// let store = Store::memory().with_write_signal(written.clone());
    /// store.rows(RowKind::Plain).put(&Key::new("vote", ""), vec![1]).await?;
    /// written.notified().await;
    /// # Ok::<(), kvs_core::DbaError>(()) }).unwrap();
    /// ```
    #[must_use]
    pub fn with_write_signal(&self, signal: Arc<Notify>) -> Self {
        Self { write_signal: Some(signal), ..self.clone() }
    }

    fn signal_write(&self) {
        self.write_signal.iter().filter(|_| !self.is_vital).for_each(|signal| signal.notify_one());
    }

    /// Returns the engine's name.
    pub fn engine_name(&self) -> &'static str {
        self.engine.name()
    }

    /// Returns the engine's statistics.
    pub fn engine_stats(&self) -> EngineStats {
        self.engine.stats()
    }

    /// Returns the time up to which the engine drops expired rows, or `None` if it never drops them.
    pub fn expiry_horizon(&self) -> Option<&ExpiryHorizon> {
        self.engine.expiry_horizon()
    }

    /// Returns the disk space of the data directory, or `None` if there is no directory or the query fails.
    pub fn disk_room(&self) -> Option<DiskRoom> {
        self.disk.room()
    }

    /// Returns the memory that the data uses and its limit, in bytes, if the engine keeps it in limited memory.
    ///
    /// ```
    /// assert_eq!(kvs_core::Store::memory().memory_use(), None);
    /// ```
    pub fn memory_use(&self) -> Option<(u64, u64)> {
        self.engine.memory_use()
    }

    /// Returns the store's clock and random source.
    pub fn env(&self) -> &Env {
        &self.env
    }

    /// Returns whether the store was opened although synced writes are missing. See [`Folder::accept_loss`].
    pub fn has_lost_writes(&self) -> bool {
        self.disk().loss() >= Loss::Tail
    }

    /// Returns whether the store [has lost writes](Self::has_lost_writes) while later ones survived. Then batches may
    /// be incomplete, and rows of different kinds may disagree.
    ///
    /// ```
    /// assert!(!kvs_core::Store::memory().has_gap());
    /// ```
    pub fn has_gap(&self) -> bool {
        self.disk().loss() == Loss::Gap
    }

    /// Clears the record of lost writes, once the caller has handled the loss.
    pub fn forget_loss(&self) -> Result<()> {
        let forgotten = self.engine.volume.iter().try_for_each(|volume| volume.forget_loss());
        forgotten.map_err(|error| self.error("removing the LOST file", EngineError::read(error)))
    }

    /// Reads a stored value on the caller's thread, and returns what `read` makes of it. Returns `None` if that would
    /// block.
    fn try_get<T>(
        &self,
        key: &[u8],
        read: impl Fn(&[u8]) -> Result<Option<T>>,
    ) -> Option<Result<Option<T>>> {
        let mut found = Ok(None);
        match self.engine.get(key, Wait::Never, &mut |value| found = read(value)) {
            Ok(()) => Some(found),
            Err(EngineError::WouldBlock) => None,
            Err(error) => Some(Err(self.error("get", error))),
        }
    }

    /// Runs `work` inline if the engine can do it without blocking, and on the blocking pool otherwise.
    fn run<T: Send + 'static>(
        &self,
        operation: &'static str,
        options: &CallOptions,
        work: impl Fn(&dyn Engine, Wait) -> EngineResult<T> + Send + 'static,
    ) -> impl Future<Output = Result<T>> {
        self.run_as(Io::Read, operation, options, work)
    }

    /// Like [`run`](Self::run), for any kind of call.
    async fn run_as<T: Send + 'static>(
        &self,
        io: Io,
        operation: &'static str,
        options: &CallOptions,
        work: impl Fn(&dyn Engine, Wait) -> EngineResult<T> + Send + 'static,
    ) -> Result<T> {
        match work(&*self.engine, Wait::Never) {
            Err(EngineError::WouldBlock) => {
                let threads = match io {
                    Io::Read => &self.readers,
                    Io::Write => &self.writers,
                    // The more synced writes wait at once, the more of them share a sync.
                    Io::Sync => &threads::UNLIMITED,
                };
                let job = self.blocking_job(operation, options, work);
                // Boxed, so that the slow path doesn't enlarge every call's future.
                Box::pin(async move {
                    self.engine.simulate_delay(io).await;
                    threads.run(job).await
                })
                .await
            }
            result => result.map_err(|error| self.error(operation, error)),
        }
    }

    /// Wraps `work` in a job for a thread that may block. The job checks the deadline first.
    fn blocking_job<T>(
        &self,
        operation: &'static str,
        options: &CallOptions,
        work: impl Fn(&dyn Engine, Wait) -> EngineResult<T> + Send + 'static,
    ) -> impl FnOnce() -> Result<T> + Send + 'static {
        let (engine, is_late) = (self.engine.clone(), self.deadline_check(options));
        move || {
            if is_late() {
                return Err(DbaError::Deadline { operation });
            }
            work(&*engine, Wait::Allowed)
                .map_err(|error| engine_error(operation, engine.name(), error))
        }
    }

    /// Returns a closure that tells whether the call's deadline has passed.
    fn deadline_check(&self, options: &CallOptions) -> impl FnOnce() -> bool + Send + use<> {
        let clock = self.env.clock.clone();
        let until = options.deadline.map(|deadline| clock.monotonic() + deadline);
        move || until.is_some_and(|until| clock.monotonic() > until)
    }

    /// Applies `writes` atomically, with the store's durability.
    async fn write(
        &self,
        operation: &'static str,
        writes: WriteSet,
        options: &CallOptions,
    ) -> Result<()> {
        self.apply(operation, writes, self.must_sync(), options).await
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
        self.poison.check()?;
        if self.is_vital {
            // These writes are rare and must not hit a full disk, so check every time.
            self.disk.force_check();
        }
        let writes = if self.is_admitted { writes.making_room() } else { writes };
        self.check_space(writes.bytes(), writes.priority()).await?;
        let _writing = match &self.mark {
            Some(mark) if !sync => Some(mark.begin(self).await?),
            _ => None,
        };
        let (syncs, syncs_separately) = (self.syncs.clone(), sync && self.syncs_separately);
        let (syncer, engine_syncs) = (self.syncer.clone(), sync && !syncs_separately);
        // Synced writes bypass the dedicated thread, so that the engine can group their syncs.
        let is_long =
            writes.bytes() > LONG_BYTES && !engine_syncs && self.engine.folder().is_some();
        let tombstones = self.tombstones.clone();
        let admitted = match self.gate.try_admit() {
            Some(admitted) => admitted,
            None => Box::pin(self.gate.admit()).await,
        };
        let write = move |engine: &dyn Engine, wait| {
            // The write counts as running until the engine is done, even if the caller is gone.
            let _admitted = &admitted;
            let written = tombstones.write(&writes, || engine.write(&writes, engine_syncs, wait));
            // Mark the store dirty here, because the caller may be cancelled. A failed write may also have written
            // something.
            if !matches!(written, Err(EngineError::WouldBlock)) {
                syncer.written();
            }
            written?;
            if !sync || syncs_separately {
                syncs.written();
            }
            Ok(())
        };
        let io = if engine_syncs { Io::Sync } else { Io::Write };
        let written = match is_long {
            true => self.long_writes.run(self.blocking_job(operation, options, write)).await,
            false => self.run_as(io, operation, options, write).await,
        };
        written.inspect_err(|_| self.disk.force_check())?;
        self.signal_write();
        if syncs_separately { self.syncs.wait().await } else { Ok(()) }
    }

    /// Bulk-loads `writes`, which are synced independently of earlier writes.
    async fn bulk_load(&self, writes: WriteSet) -> Result<()> {
        self.poison.check()?;
        self.check_space(writes.bytes(), Priority::Data).await?;
        let tombstones = self.tombstones.clone();
        let admitted = self.gate.admit().await;
        let load = move |engine: &dyn Engine, _| {
            let _admitted = &admitted;
            tombstones.write(&writes, || engine.bulk_load(&writes))
        };
        let load = self.blocking_job("bulk load", &CallOptions::default(), load);
        self.long_writes.run(load).await.inspect_err(|_| self.disk.force_check())
    }

    /// Applies `writes` on the caller's thread. Returns `None` if that would block on a sync or the disk, or if the
    /// write is refused.
    fn try_write(&self, writes: &WriteSet) -> Option<Result<()>> {
        let waits = self.must_sync()
            || self.poison.reason().is_some()
            || self.check_reserve(writes.bytes(), writes.priority()).is_err();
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
        self.signal_write();
        let written = written.map_err(|error| self.error("write", error));
        Some(written.inspect_err(|_| self.disk.force_check()))
    }

    /// Checks that the store would accept a write of `bytes` with this `priority`.
    /// See [`admitted`](Self::admitted) for an example.
    ///
    /// # Errors
    /// [`DbaError::DiskFull`] or [`DbaError::MemoryFull`], if that holds even after the engine has freed what it can.
    pub async fn check_space(&self, bytes: usize, priority: Priority) -> Result<()> {
        let check = || self.check_reserve(bytes, priority);
        let missing = match check() {
            Err(DbaError::DiskFull { free, reserve, .. }) => {
                (reserve + 2 * bytes as u64).saturating_sub(free)
            }
            Err(DbaError::MemoryFull { used, limit }) => used.saturating_sub(limit),
            _ => return Ok(()),
        };
        let engine = self.engine.clone();
        blocking(move || engine.make_room(missing)).await;
        check()
    }

    fn check_reserve(&self, bytes: usize, priority: Priority) -> Result<()> {
        let priority = if self.is_admitted { Priority::Vital } else { priority };
        if let Some((used, limit)) = self.engine.memory_use() {
            // A delete may add log entries and tombstones first, and the last write may have overshot the limit.
            let step = limit / 8 + 2 * BATCH_BYTES_MAX as u64;
            let reserve = match priority {
                Priority::Data => 0,
                Priority::Consuming => step / 4 * 3,
                Priority::Freeing => step,
                Priority::Vital => 2 * step,
            };
            if used >= limit.saturating_add(reserve) {
                return Err(DbaError::MemoryFull { used, limit });
            }
        }
        self.disk.check(bytes, priority.buffers_left(), self.engine.working_bytes())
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
            source: "the engine returned WouldBlock although blocking was allowed".into(),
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
        self.poison.check()?;
        self.disk.force_check();
        self.check_space(0, Priority::Data).await
    }
}
