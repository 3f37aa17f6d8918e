//! Executes entity commands in the order of their bucket's log.
//!
//! A command takes its entity's lock, and runs against the end of the log: the stored rows, the unapplied entries and
//! the open batch (`tail.rs`). It then adds its writes to that batch, and releases the lock (`commit.rs`). A command
//! that fails or is slow has not joined the batch, so it affects only its own entity. The reply waits until the batch
//! is committed.

mod change_log;
mod commit;
mod counts;
mod cross_bucket;
mod deposed;
mod flush;
mod gc_scan;
mod intent_report;
mod intents;
mod mirror;
mod names;
mod shipped;
mod snapshot;
mod tail;
mod view;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;
use kvs_core::entity::capability::Usage;
use kvs_core::entity::{
    Begun, Changes, Held, PendingCommits, Prefetch, Turn, View, capability, history,
};
use kvs_core::internal::two_phase::TwoPhase;
use kvs_core::internal::{IMPORT_JOB, IMPORT_PREFIX, PULL_JOB, RecentBuilds};
use kvs_core::limits::{check_partition, check_transaction};
use kvs_core::{
    Batch, CallOptions, CommandId, Database, Dba, DbaError, EntityStore, Outcome, Result, Session,
};
use tokio::task::coop::{consume_budget, unconstrained};
use tokio::time::{Instant, timeout_at};
use xxhash_rust::xxh3::xxh3_64;

use crate::log::bucket::BucketLog;
use crate::log::driver::Driver;
use crate::log::entry::Epoch;
use crate::log::error;
use commit::{commit, commit_one};
use counts::PendingCounts;
use cross_bucket::Participant;
use snapshot::SnapshotRows;
use tail::TailRows;

pub(crate) use intent_report::{IntentReport, Outcomes};

/// The timeout of a command whose call has no deadline. A node on a busy machine waits up to eight times as long.
pub const COMMAND_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum number of commands per bucket that are waiting for a lock or an outcome.
pub const COMMANDS_MAX: usize = 8_192;
/// The maximum size of a bucket's uncommitted writes, in bytes.
pub const UNCOMMITTED_BYTES_MAX: usize = 64 << 20;

/// How often a command that waits for a lock checks that this node is still the owner.
const OWNER_CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The [`EntityStore`] of one node in a ring, backed by the logs of its buckets.
///
/// A command executes only on the bucket's owner. If the bucket has no live owner, this node takes it over. Otherwise
/// it rejects the command with [`DbaError::NotOwner`], which names the owner.
#[derive(Clone)]
pub struct Entities {
    driver: Arc<Driver>,
}

/// The locks and state of an executing command.
struct CommandGuard {
    bucket: Arc<BucketLog>,
    epoch: Epoch,
    /// The last applied entry when the command started to read.
    applied: u64,
    until: Instant,
    session: Option<Session>,
    /// The job that the command belongs to.
    restore: Option<u64>,
    /// Where to leave the wait for the outcome, if the command is pipelined.
    pending: Option<PendingCommits>,
    slot: CommandSlot,
    /// Declared before the locks, so that it is dropped while they are held.
    counts: PendingCounts,
    /// `None` for a query that reads through a view.
    lock: Option<Held>,
    /// The locks of a transaction's other entities.
    other_locks: Vec<Held>,
    /// The other buckets of a cross-bucket transaction.
    participants: Vec<Participant>,
    /// Keeps the bucket from being handed over during a transaction.
    _transaction: Option<Arc<()>>,
    /// Whether the command [resolves](TwoPhase::begin_resolution) an intent or a decision.
    is_resolution: bool,
    /// Whether the node enforced no intents when the command began.
    ignores_intents: bool,
}

/// Counts a command against its bucket's [`COMMANDS_MAX`] until dropped.
struct CommandSlot(Arc<BucketLog>);

impl CommandSlot {
    fn new(bucket: &Arc<BucketLog>) -> Result<Self> {
        let slot = Self(bucket.clone());
        if bucket.commands.fetch_add(1, Ordering::Relaxed) < COMMANDS_MAX {
            Ok(slot)
        } else {
            Err(error::busy("too many commands are queued"))
        }
    }

    /// Takes a slot for a command that the queued ones may be waiting for.
    fn unlimited(bucket: &Arc<BucketLog>) -> Self {
        bucket.commands.fetch_add(1, Ordering::Relaxed);
        Self(bucket.clone())
    }
}

impl Drop for CommandSlot {
    fn drop(&mut self) {
        let commands: &AtomicUsize = &self.0.commands;
        commands.fetch_sub(1, Ordering::Relaxed);
    }
}

fn timed_out() -> DbaError {
    DbaError::Deadline { operation: "command" }
}

impl Entities {
    pub(crate) fn new(driver: Arc<Driver>) -> Self {
        Self { driver }
    }

    /// Returns the deadline of a call that starts now.
    fn until(&self, options: &CallOptions) -> Result<Instant> {
        let wait = options.deadline.unwrap_or_else(|| self.driver.stretch(COMMAND_TIMEOUT));
        if wait.is_zero() {
            return Err(timed_out());
        }
        Ok(Instant::now() + wait.min(Duration::from_secs(24 * 3600)))
    }

    /// Creates the guard for a single entity. Look for intents only afterwards.
    fn guard(
        &self,
        (bucket, epoch): (Arc<BucketLog>, Epoch),
        slot: CommandSlot,
        lock: Option<Held>,
        until: Instant,
        options: &CallOptions,
    ) -> CommandGuard {
        CommandGuard {
            applied: bucket.now().applied,
            bucket,
            epoch,
            until,
            session: options.session.clone(),
            restore: options.restore,
            // A command with an id must know whether the result that it finds is committed.
            pending: options.pending.clone().filter(|_| options.command.is_none()),
            slot,
            counts: PendingCounts::default(),
            lock,
            other_locks: Vec::new(),
            participants: Vec::new(),
            _transaction: None,
            is_resolution: false,
            ignores_intents: !self.driver.enforces_intents(),
        }
    }

    /// Checks that a command may read an entity. A load that begins later waits for the command's lock, or invalidates the guard
    /// with a flush. A view has [its own check](Self::may_view).
    fn admit_read(&self, name: &[u8], guard: &CommandGuard) -> Result<()> {
        self.driver.layouts.admit(name, Usage::Read, guard.restore)
    }

    /// Returns whether any query may read an entity without its lock. Otherwise the owner decides.
    ///
    /// A load may begin or finish during such a read, so the caller checks before and after it.
    fn may_view(&self, name: &[u8], options: &CallOptions) -> bool {
        let usage = Usage::Command { uses_value: true, uses_key: true, changes_redis_key: false };
        self.driver.layouts.admit(name, usage, options.restore).is_ok()
    }

    fn tail(&self) -> TailRows {
        TailRows::new(&self.driver, None)
    }

    /// Locks an entity if it is free, or if the previous command of the pipeline has left its lock.
    fn try_lock(&self, name: &Arc<[u8]>, options: &CallOptions) -> Option<Held> {
        let left = options.pending.as_ref().and_then(|pending| pending.take_lock(name));
        left.or_else(|| self.driver.buckets.locks.try_lock(name))
    }

    /// Waits for locks. Gives up if this node loses the bucket, because their holder may be waiting for a hung disk.
    async fn await_lock<T>(
        bucket: &BucketLog,
        locking: impl Future<Output = T>,
        until: Instant,
    ) -> Result<T> {
        let (epoch, mut locking) = (bucket.now().serving(), pin!(locking));
        loop {
            let next_check = until.min(Instant::now() + OWNER_CHECK_INTERVAL);
            match timeout_at(next_check, &mut locking).await {
                Ok(lock) => return Ok(lock),
                Err(_) if next_check == until => return Err(timed_out()),
                Err(_) if epoch.is_some() && bucket.now().serving().is_none() => {
                    return Err(error::lost(Outcome::NotApplied));
                }
                Err(_) => {}
            }
        }
    }

    /// Locks `names` in the order of all transactions: by bucket, and then by name.
    async fn lock_all(&self, names: &BTreeSet<Arc<[u8]>>, spans_buckets: bool) -> Vec<Held> {
        let locks = &self.driver.buckets.locks;
        let Some(layout) = self.driver.layouts.current().filter(|_| spans_buckets) else {
            return locks.lock_all(names).await;
        };
        let (mut ordered, mut held) = (Vec::from_iter(names), Vec::with_capacity(names.len()));
        ordered.sort_by_cached_key(|name| layout.bucket_of(name));
        for name in ordered {
            held.push(locks.lock(name).await);
        }
        held
    }

    /// Starts a command without waiting, if this node is the owner. Only a query through a view needs no lock.
    fn try_start(&self, name: &Arc<[u8]>, options: &CallOptions, is_locking: bool) -> Option<Turn> {
        let is_checked = self.driver.participation.clock.is_open();
        if options.command.is_some() || !is_checked || check_partition(name).is_err() {
            return None;
        }
        // If the owner is deposed after this, it rejects whatever is submitted under this epoch.
        let (bucket, epoch) = self.driver.owned(name)?;
        let (until, slot) = (self.until(options).ok()?, CommandSlot::new(&bucket).ok()?);
        let lock = if is_locking { Some(self.try_lock(name, options)?) } else { None };
        let guard = self.guard((bucket, epoch), slot, lock, until, options);
        self.driver.has_no_intent(&guard.bucket, name).then_some(())?;
        self.admit_read(name, &guard).ok()?;
        Some(Turn::new(name.clone(), None, guard))
    }

    /// Submits a command on several entities.
    async fn submit_transaction(
        self,
        turn: Turn,
        mut writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> Result<()> {
        let (name, command, guard) = unpack(turn)?;
        if let Some(id) = command {
            history::record_among(&self.tail(), &name, id, result, &mut writes).await?;
        }
        writes.retain(|(_, batch)| !batch.is_empty());
        // The transaction of a finish has committed, and its prepare has checked the limits.
        if !guard.is_resolution {
            check_transaction(&writes)?;
        }
        if !guard.participants.is_empty() {
            return Box::pin(self.append_cross_bucket(*guard, &writes)).await;
        }
        if Instant::now() >= guard.until {
            return Err(timed_out());
        }
        commit(&self.driver, &name, guard, &mut writes).await
    }

    /// Starts a command whose locks are held, unless its id shows that it was already applied.
    async fn start_command(
        &self,
        name: Arc<[u8]>,
        guard: CommandGuard,
        options: &CallOptions,
    ) -> Result<Begun> {
        if let Some(id) = options.command {
            if let Some(result) = history::find(&self.tail(), &name, id).await? {
                // The stored result may be uncommitted, so wait for a confirmation.
                let turn = Turn::new(name, None, guard);
                let confirmed = self.submit(turn, Batch::new(), Vec::new()).await;
                return match confirmed {
                    Ok(()) => Ok(Begun::Done(result)),
                    Err(error) if error.outcome() == Outcome::Unknown => Err(error),
                    // The next owner may still commit it.
                    Err(_) => Err(error::lost(Outcome::Unknown)),
                };
            }
            history::check_time(&name, id, self.driver.env.clock.now_ms())?;
        }
        Ok(Begun::Turn(Turn::new(name, options.command, guard)))
    }

    /// Returns a value that changes with the bucket's owner, so that a change of owner invalidates watch versions.
    fn owner_tag(&self, name: &[u8]) -> Option<u64> {
        let bucket = self.driver.layouts.current()?.bucket_of(name);
        let epoch = self.driver.buckets.get(bucket)?.lock().core.serving()?;
        Some(xxh3_64(&epoch.counter.to_be_bytes()))
    }
}

/// The entity's name, the command's id, and the guard of a [`Turn`].
type TurnParts = (Arc<[u8]>, Option<CommandId>, Box<CommandGuard>);

fn unpack(turn: Turn) -> Result<TurnParts> {
    let (name, command, guard) = turn.into_parts();
    match guard.downcast::<CommandGuard>() {
        Ok(guard) => Ok((name, command, guard)),
        Err(_) => Err(DbaError::encode("entity lock", "it belongs to another store")),
    }
}

#[async_trait]
impl EntityStore for Entities {
    async fn begin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<Begun> {
        check_partition(&name)?;
        let until = self.until(options)?;
        let mut bucket = self.driver.bucket_of(&name).await?;
        let slot = CommandSlot::new(&bucket)?;
        // Yield occasionally, so that a loop of commands that never block can't starve other tasks.
        consume_budget().await;
        let lock = match self.try_lock(&name, options) {
            Some(lock) => lock,
            None => {
                let locking = unconstrained(self.driver.buckets.locks.lock(&name));
                let locked = Self::await_lock(&bucket, locking, until).await;
                locked.map_err(|error| self.driver.explain(&bucket, &name, error))?
            }
        };
        let epoch = self.driver.own(&mut bucket, &name, until).await?;
        self.driver.participation.clock.pass(until).await?;
        let guard = self.guard((bucket, epoch), slot, Some(lock), until, options);
        if self.driver.is_prepared(&guard.bucket, epoch, &name) {
            let owned = (&guard.bucket, epoch);
            Box::pin(self.driver.await_intents(owned, |it| *it == *name, until)).await?;
        }
        self.admit_read(&name, &guard)?;
        match options.command {
            Some(_) => Box::pin(self.start_command(name, guard, options)).await,
            None => Ok(Begun::Turn(Turn::new(name, None, guard))),
        }
    }

    fn submit(
        &self,
        turn: Turn,
        mut writes: Batch,
        result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        match unpack(turn) {
            Ok((name, None, guard)) => commit_one(&self.driver, name, guard, writes),
            Ok((name, Some(id), guard)) => {
                let rows = self.tail();
                Box::pin(async move {
                    history::record(&rows, &name, id, result, &mut writes).await?;
                    commit_one(&rows.driver, name, guard, writes).await
                })
            }
            Err(error) => commit::failed(error),
        }
    }

    fn rows(&self) -> Arc<dyn Dba> {
        Arc::new(self.tail())
    }

    fn try_begin(&self, name: &Arc<[u8]>, options: &CallOptions) -> Option<Turn> {
        self.try_start(name, options, true)
    }

    fn try_header(&self, name: &[u8], options: &CallOptions) -> Option<Option<Vec<u8>>> {
        if !self.may_view(name, options) {
            return None;
        }
        view::try_header(&self.driver, name, options)
            .filter(|_| self.may_view(name, options))
            .inspect(|_| self.driver.counters.viewed())
    }

    fn header_of(&self, turn: &Turn) -> Option<Option<Vec<u8>>> {
        let guard = turn.hold().downcast_ref::<CommandGuard>()?;
        tail::header(&self.driver, &guard.bucket, turn.name())
    }

    fn rows_of(&self, turn: &Turn) -> Arc<dyn Dba> {
        let guard = turn
            .hold()
            .downcast_ref::<CommandGuard>()
            .filter(|guard| guard.participants.is_empty());
        let bucket = guard.map(|guard| guard.bucket.clone());
        Arc::new(TailRows::new(&self.driver, bucket))
    }

    fn confirms_reads(&self) -> bool {
        true
    }

    fn prefetch(&self) -> Option<&Prefetch> {
        Some(self.driver.rows.prefetch())
    }

    fn check_writable(&self) -> Result<()> {
        self.driver.check_writes()
    }

    fn changes(&self) -> Option<Arc<Changes>> {
        Some(self.driver.notifier.changes())
    }

    fn as_transactions(&self) -> Option<&dyn capability::Transactions> {
        Some(self)
    }

    fn as_snapshots(&self) -> Option<&dyn capability::Snapshots> {
        Some(self)
    }

    fn as_catalog(&self) -> Option<&dyn capability::Catalog> {
        Some(self)
    }

    fn as_change_logs(&self) -> Option<&dyn capability::ChangeLogs> {
        Some(self)
    }

    fn as_cluster(&self) -> Option<&dyn capability::Cluster> {
        Some(self)
    }

    fn as_two_phase(&self) -> Option<&dyn TwoPhase> {
        Some(self)
    }
}

#[async_trait]
impl capability::Transactions for Entities {
    async fn begin_all(&self, names: BTreeSet<Arc<[u8]>>, options: &CallOptions) -> Result<Begun> {
        let until = self.until(options)?;
        let Some(name) = names.first().cloned() else {
            return Err(DbaError::encode("transaction", "it names no entity"));
        };
        names.iter().try_for_each(|name| check_partition(name))?;
        let mut bucket = self.driver.bucket_of(&name).await?;
        let other_buckets = self.other_buckets(&bucket, &names)?;
        let slot = CommandSlot::new(&bucket)?;
        // Locks are taken in order, so release any that the pipeline's previous command has left.
        drop(options.pending.as_ref().and_then(|pending| pending.take_lock(&name)));
        let locking = self.lock_all(&names, !other_buckets.is_empty());
        let locked = Self::await_lock(&bucket, locking, until).await;
        let explain = |error, name: &Arc<[u8]>| self.driver.explain(&bucket, name, error);
        let mut other_locks = locked.map_err(|error| names.iter().fold(error, explain))?;
        let Some(lock) = other_locks.pop() else { return Err(timed_out()) };
        let epoch = self.driver.own(&mut bucket, &name, until).await?;
        self.driver.participation.clock.pass(until).await?;
        let participants = self.acquire_buckets(other_buckets, until).await?;
        // Only an import locks a checkpoint.
        let is_import = names.iter().any(|name| name.starts_with(IMPORT_PREFIX));
        let guard = CommandGuard {
            other_locks,
            restore: match options.restore {
                None | Some(PULL_JOB) if is_import => Some(IMPORT_JOB),
                job => job,
            },
            participants,
            _transaction: Some(bucket.transactions.clone()),
            ..self.guard((bucket, epoch), slot, Some(lock), until, options)
        };
        let others = guard.participants.iter().map(Participant::owned);
        for owned in others.chain([(&guard.bucket, epoch)]) {
            self.driver.await_intents(owned, |name| names.contains(name), until).await?;
        }
        names.iter().try_for_each(|name| self.admit_read(name, &guard))?;
        if guard.is_standby_read() {
            Box::pin(self.driver.check_standby_read(&guard.bucket, &names)).await?;
        }
        self.start_command(name, guard, options).await
    }

    async fn try_extend(&self, turn: &mut Turn, name: &Arc<[u8]>) -> Result<bool> {
        check_partition(name)?;
        let names = BTreeSet::from([turn.name().into(), name.clone()]);
        let Some(guard) = turn.hold_mut().downcast_mut::<CommandGuard>() else { return Ok(false) };
        self.add_participants(guard, &names).await?;
        let Some(lock) = self.driver.buckets.locks.try_lock(name) else { return Ok(false) };
        let owned = guard.participants.iter().map(Participant::owned);
        let mut owned = owned.chain([(&guard.bucket, guard.epoch)]);
        if owned.any(|(bucket, epoch)| self.driver.is_prepared(bucket, epoch, name)) {
            return Ok(false);
        }
        self.admit_read(name, guard)?;
        if guard.is_standby_read() {
            Box::pin(self.driver.check_standby_read(&guard.bucket, &names)).await?;
        }
        guard.other_locks.push(lock);
        Ok(true)
    }

    fn submit_all(
        &self,
        turn: Turn,
        writes: Vec<(Arc<[u8]>, Batch)>,
        result: Vec<u8>,
    ) -> BoxFuture<'static, Result<()>> {
        Box::pin(self.clone().submit_transaction(turn, writes, result))
    }

    fn rows_at(&self, now_ms: u64) -> Arc<dyn Dba> {
        Arc::new(self.tail().frozen_at(now_ms))
    }

    fn watch(&self, name: &Arc<[u8]>) -> Option<u64> {
        Some(self.driver.watches.watch(name) ^ self.owner_tag(name)?)
    }

    fn fence(&self, name: &Arc<[u8]>, holder: u64) -> bool {
        self.driver.participation.fences.set(name, holder, &self.driver.peers.delay)
    }

    fn unfence(&self, name: &[u8], holder: u64) {
        self.driver.participation.fences.remove(name, holder);
    }

    fn builds(&self) -> Option<&RecentBuilds> {
        Some(&self.driver.builds)
    }

    fn is_unchanged(&self, name: &[u8], number: u64) -> bool {
        self.owner_tag(name)
            .is_some_and(|owner_tag| self.driver.watches.is_unchanged(name, number ^ owner_tag))
    }
}

#[async_trait]
impl capability::Snapshots for Entities {
    async fn view(&self, name: &[u8], options: &CallOptions) -> Result<Option<View>> {
        check_partition(name)?;
        if !self.may_view(name, options) {
            return Ok(None);
        }
        let view = view::begin(&self.driver, name, options).await?;
        let view = view.filter(|_| self.may_view(name, options));
        if view.is_some() {
            self.driver.counters.viewed();
        }
        Ok(view)
    }

    async fn header(&self, name: &[u8], options: &CallOptions) -> Result<Option<Option<Vec<u8>>>> {
        check_partition(name)?;
        if !self.may_view(name, options) {
            return Ok(None);
        }
        let header = view::header(&self.driver, name, options).await?;
        let header = header.filter(|_| self.may_view(name, options));
        if header.is_some() {
            self.driver.counters.viewed();
        }
        Ok(header)
    }

    /// An owner serves only once it has committed an entry of its epoch, so its replica has all acknowledged writes.
    fn begin_query(&self, name: &Arc<[u8]>, options: &CallOptions) -> Option<Turn> {
        // A sole replica serves views without a confirmation, so the query has tried one already.
        self.driver.owned(name).filter(|(bucket, _)| !bucket.serves_alone())?;
        self.try_start(name, options, false)
    }

    async fn pin(&self, name: Arc<[u8]>, options: &CallOptions) -> Result<u64> {
        let mut options = options.clone();
        (options.command, options.pending) = (None, None);
        // Read the clock before taking the lock, whose next holder may extend a TTL that runs out during this call.
        let now_ms = self.driver.env.clock.now_ms();
        // A no-op command confirms the ownership, and that all acknowledged writes are committed.
        if let Begun::Turn(turn) = self.begin(name.clone(), &options).await? {
            self.submit(turn, Batch::new(), Vec::new()).await?;
        }
        let reader = snapshot::begin(&self.driver, &name, now_ms).await?;
        self.driver.layouts.admit(&name, Usage::Read, options.restore).map(|()| reader)
    }

    fn pinned(&self, reader: u64) -> Arc<dyn Dba> {
        Arc::new(SnapshotRows { driver: self.driver.clone(), reader })
    }
}

#[async_trait]
impl capability::Cluster for Entities {
    fn is_open(&self, name: &[u8]) -> bool {
        self.driver.layouts.is_open(Database::of(name))
    }

    fn admit(&self, name: &[u8], usage: Usage, turn: Option<&Turn>) -> Result<()> {
        let guard = turn.and_then(|turn| turn.hold().downcast_ref::<CommandGuard>());
        self.driver.layouts.admit(name, usage, guard.and_then(|guard| guard.restore))
    }

    fn part_of(&self, name: &[u8]) -> Option<u32> {
        Some(self.driver.layouts.current()?.bucket_of(name).0)
    }

    async fn part(&self, from: u32) -> Result<Option<(u32, Vec<u8>)>> {
        self.driver.first_used(from).await
    }

    async fn flush(&self, name: &[u8], options: &CallOptions) -> Result<()> {
        self.flush_bucket(name, options).await
    }

    async fn resume(&self, turn: Turn, options: &CallOptions) -> Result<Begun> {
        let (name, _, guard) = unpack(turn)?;
        let guard = CommandGuard {
            until: self.until(options)?,
            session: options.session.clone(),
            ..*guard
        };
        self.start_command(name, guard, options).await
    }

    fn neighbour(&self, name: &[u8]) -> Option<Vec<u8>> {
        let hashing = self.driver.layouts.current()?.hashing();
        Some(names::name_in(hashing.bucket(name), hashing))
    }

    fn stretch(&self, timeout: Duration) -> Duration {
        self.driver.stretch(timeout)
    }
}
