//! The owner's side of a transaction across buckets: one *branch* for each of its buckets.
//!
//! A branch is an ordinary transaction under a lease. Unlike with [`Leases`](super::Leases), it keeps its writes between the steps,
//! and is over once it has lost its lease.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_core::codec::Bytes;
use kvs_core::entity::{Rows, Turn};
use kvs_core::env::{Background, Env};
use kvs_core::internal::two_phase::{BranchId, Decision, Intent, TwoPhase, Unresolved};
use kvs_core::{Batch, CallOptions, CommandId, DbaError, EntityStore, Result, Value};
use parking_lot::Mutex;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, sleep_until, timeout};

use super::leases::{IDLE_MAX, LEASES_MAX};
use super::local::Local;
use super::open::Open;
use super::writes::FinishedWrites;
use super::{Names, OpenTransaction, retryable};
use crate::events::publish_after;
use crate::protocol::Unchanged;
use crate::protocol::branch::{Granted, Ran, Step};
use crate::protocol::transaction::bytes;
use crate::registry::Command;
use crate::reply::Answer;

/// How long a sender that doesn't wait still waits. Most locks are free again by then.
pub(crate) const TRY_MAX: Duration = Duration::from_millis(2);
/// The id that no branch has.
const NO_ID: u64 = 0;

/// The branches in the buckets of one node.
pub(crate) struct Branches {
    store: Arc<dyn EntityStore>,
    env: Env,
    leases: Arc<LeaseTable>,
    reserved: Arc<Mutex<BTreeSet<u64>>>,
}

/// The id of a home that has no lease. Until this is dropped, the transaction may still commit.
pub(crate) struct Reservation {
    pub(crate) home: BranchId,
    epoch: u64,
    reserved: Arc<Mutex<BTreeSet<u64>>>,
}

impl Reservation {
    pub(crate) fn release(&self) {
        self.reserved.lock().remove(&self.home.id);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

/// Each lease by the id of its branch, with the task that expires it.
#[derive(Default)]
struct LeaseTable(Mutex<BTreeMap<u64, (Arc<Lease>, Background)>>);

struct Lease {
    /// Locked during each step, so that no lease ends while its decision may still join the log.
    transaction: AsyncMutex<Local>,
    used: Mutex<Instant>,
}

impl LeaseTable {
    fn get(&self, id: u64) -> Option<Arc<Lease>> {
        self.0.lock().get(&id).map(|(lease, _)| lease.clone())
    }

    /// Waits for the current step, and then ends the lease.
    async fn release(&self, id: u64) {
        if let Some(lease) = self.get(id) {
            drop(lease.transaction.lock().await.end().await);
            let removed = self.0.lock().remove(&id);
            drop(removed);
        }
    }

    /// Releases a lease once it has been idle for `idle_max`.
    async fn expire(leases: Weak<Self>, id: u64, idle_max: Duration) {
        let expiry = || Some(*leases.upgrade()?.get(id)?.used.lock() + idle_max);
        while let Some(expiry) = expiry().filter(|it| *it > Instant::now()) {
            sleep_until(expiry).await;
        }
        if let Some(leases) = leases.upgrade() {
            leases.release(id).await;
        }
    }
}

impl Branches {
    pub(crate) fn new(store: Arc<dyn EntityStore>, env: Env) -> Self {
        Self { store, env, leases: Arc::default(), reserved: Arc::default() }
    }

    pub(crate) fn new_id(&self) -> u64 {
        self.env.random.next_u64().max(NO_ID + 1)
    }

    /// Reserves an id for a home in the bucket of the change log `log`, if this node owns it.
    pub(crate) fn reserve(&self, log: Bytes) -> Option<Reservation> {
        let (epoch, id) = (self.two_phase().ok()?.epoch(&log.0)?, self.new_id());
        self.reserved.lock().insert(id);
        Some(Reservation { home: BranchId { log, id }, epoch, reserved: self.reserved.clone() })
    }

    /// Returns whether no other owner can have told an intent of `reservation` to abort. Call it once home has its locks.
    pub(crate) fn is_intact(&self, reservation: &Reservation) -> bool {
        self.two_phase()
            .is_ok_and(|it| it.epoch(&reservation.home.log.0) == Some(reservation.epoch))
    }

    /// Locks `names` without a lease. Returns `None` if that takes longer than `lock_timeout`.
    pub(crate) async fn begin(
        &self,
        names: Names,
        unchanged: &Unchanged,
        lock_timeout: Option<Duration>,
        options: &CallOptions,
    ) -> Result<Option<Local>> {
        let transactions = self.store.transactions();
        let locking = transactions.begin_all(names.clone(), options);
        let begun = match lock_timeout {
            Some(lock_timeout) => timeout(lock_timeout, locking).await,
            None => Ok(locking.await),
        };
        let Ok(begun) = begun else { return Ok(None) };
        let open = Open::of(&*self.store, begun?, names, unchanged, options).await?.into_open()?;
        Ok(Some(Local::new(self.store.clone(), self.env.clone(), open)))
    }

    /// Begins a branch. Returns `None` if a lock is taken, unless it `waits`.
    pub(crate) async fn lock(
        &self,
        names: Names,
        unchanged: &Unchanged,
        waits: bool,
        options: &CallOptions,
    ) -> Result<Option<Granted>> {
        let begun = self.begin(names, unchanged, (!waits).then_some(TRY_MAX), options).await?;
        let Some(transaction) = begun else { return Ok(None) };
        let watched = unchanged.iter().filter(|(_, it)| it.exists).map(|(name, _)| name.clone());
        let watched = Names::from_iter(watched);
        // One that is missing has expired since it was checked.
        let changes_at_ms = transaction.open().await?.first_expiry(watched, Some(0)).await?;
        let transaction = AsyncMutex::new(transaction);
        let lease = Arc::new(Lease { transaction, used: Mutex::new(Instant::now()) });
        let (id, idle_max) = (self.new_id(), self.store.cluster().stretch(IDLE_MAX));
        // Lock the table first, so that the expiry task finds the lease.
        let mut leases = self.leases.0.lock();
        if leases.len() >= LEASES_MAX {
            return Err(retryable(format!(
                "the owner of a bucket already has {LEASES_MAX} open transactions"
            )));
        }
        let expire = LeaseTable::expire(Arc::downgrade(&self.leases), id, idle_max);
        leases.insert(id, (lease, Background::run(expire)));
        Ok(Some(Granted { id, time_ms: self.env.clock.now_ms(), changes_at_ms }))
    }

    pub(crate) fn renew(&self, id: u64) {
        self.leases.get(id).inspect(|lease| *lease.used.lock() = Instant::now());
    }

    pub(crate) async fn release(&self, id: u64) {
        self.leases.release(id).await;
    }

    /// Runs a step of `branch`. A decision also deletes the decisions `forgotten`. Returns `None` if the lease was released or has expired.
    pub(crate) async fn step(
        &self,
        branch: &BranchId,
        step: Step,
        forgotten: &[u64],
        options: &CallOptions,
    ) -> Option<Result<Answer>> {
        self.renew(branch.id);
        let lease = self.leases.get(branch.id)?;
        let transaction = lease.transaction.lock().await;
        if transaction.has_ended().await {
            return None;
        }
        let result = self.run_step(&transaction, branch, step, forgotten, options).await;
        let is_over = result.is_err() || transaction.has_ended().await;
        drop(transaction);
        if is_over {
            self.release(branch.id).await;
        }
        Some(result)
    }

    /// Like [`step`](Self::step), for a `transaction` that needs no lease.
    pub(crate) async fn run_step(
        &self,
        transaction: &Local,
        branch: &BranchId,
        step: Step,
        forgotten: &[u64],
        options: &CallOptions,
    ) -> Result<Answer> {
        let (store, env) = (&*self.store, &self.env);
        let end = async || transaction.end().await?.resume(store, options).await;
        let ran = async |answer: Answer| {
            let written_bytes = transaction.written_bytes().await;
            Ok(Answer::value(Ran { answer: Bytes(answer.into_bytes()), written_bytes }))
        };
        let submitted = match step {
            Step::Run { name, command, time_ms } => {
                transaction.freeze_at(time_ms).await;
                let answer =
                    transaction.run(&name.0.into(), Command::from_bytes(&command.0)?).await?;
                return ran(answer).await;
            }
            Step::Export { name, time_ms } => {
                transaction.freeze_at(time_ms).await;
                return transaction.open().await?.export(&name.0.into()).await.map(Answer::value);
            }
            Step::Import { name, from, rows, is_moved, time_ms } => {
                transaction.freeze_at(time_ms).await;
                let (mut open, name) = (transaction.open().await?, name.0.into());
                let answer =
                    open.import(store, (from, rows), &name, is_moved, transaction.env()).await?;
                drop(open);
                return ran(answer).await;
            }
            Step::RemoveMoved { name } => {
                let (mut open, name) = (transaction.open().await?, Arc::from(name.0));
                open.admit_move(store, &name).await?;
                open.remove_moved(&name).await?;
                drop(open);
                return ran(Answer::value(())).await;
            }
            Step::Watch { time_ms } => {
                transaction.freeze_at(time_ms).await;
                let watched = transaction.open().await?.watch(store).await?;
                return Ok(Answer::value(Vec::from_iter(
                    watched.iter().map(|(name, it)| (bytes(name), *it)),
                )));
            }
            Step::Record { name, command, result } => {
                let (name, id) = (name.0.into(), CommandId::from_bytes(command));
                transaction.open().await?.record_result(&name, id, result.0, env).await?;
                return ran(Answer::value(())).await;
            }
            Step::Extend { name, time_ms } => {
                transaction.freeze_at(time_ms).await;
                return transaction.try_lock(&name.0.into()).await.map(Answer::value);
            }
            Step::Discard => return transaction.discard_writes().await.map(Answer::value),
            Step::Confirm => end().await?.submit(store, Vec::new(), env).await?,
            Step::Prepare(prepare) => end().await?.prepare(store, branch, prepare, env).await?,
            Step::Decide { branches } => {
                let decision = Decision { branches }.to_bytes()?;
                let rows = forget(forgotten).put(Decision::key(branch.id), decision).making_room();
                end().await?.submit_with(store, vec![(branch.log(), rows)], Vec::new(), env).await?
            }
        };
        if let Some(submitted) = submitted {
            submitted.await?;
        }
        Ok(Answer::value(()))
    }

    /// Applies or discards the intent of `branch`. It writes even without an intent, whose delete may still be uncommitted.
    pub(crate) async fn finish(
        &self,
        branch: &BranchId,
        commits: bool,
        options: &CallOptions,
    ) -> Result<()> {
        self.release(branch.id).await;
        let (store, key) = (&*self.store, Intent::key(branch.id));
        let turn = self.two_phase()?.begin_resolution(branch, options).await?;
        let delete = vec![(branch.log(), Batch::new().delete(key.clone()))];
        let Some(intent) = self.read::<Intent>(&turn, key).await? else {
            return store.transactions().submit_all(turn, delete, Vec::new()).await;
        };
        if !commits {
            let abort = vec![(branch.log(), Intent::abort(branch.id))];
            return store.transactions().submit_all(turn, abort, Vec::new()).await;
        }
        let rows = store.transactions().rows_at(intent.time_ms);
        let mut writes = FinishedWrites::of_intent(store, intent);
        writes.add_log_writes(store, &rows, delete, &self.env).await?;
        let submitted = store.transactions().submit_all(turn, writes.batches, Vec::new());
        match publish_after(Some(submitted), writes.recorder) {
            Some(submitted) => submitted.await,
            None => Ok(()),
        }
    }

    /// Returns whether the decision of `home` names the branch `id`, or `None` while the transaction may still commit.
    pub(crate) async fn verdict(
        &self,
        home: &BranchId,
        id: u64,
        options: &CallOptions,
    ) -> Result<Option<bool>> {
        if self.leases.get(home.id).is_some() || self.reserved.lock().contains(&home.id) {
            return Ok(None);
        }
        let turn = self.two_phase()?.begin_resolution(home, options).await?;
        let decision = self.read::<Decision>(&turn, Decision::key(home.id)).await?;
        // There is no such row, but the delete syncs the log. Otherwise a power failure could restore a decision that only a
        // deposed owner has.
        let sync = vec![(home.log(), forget(&[NO_ID]))];
        self.store.transactions().submit_all(turn, sync, Vec::new()).await?;
        Ok(Some(decision.is_some_and(|it| it.branches.iter().any(|branch| branch.id == id))))
    }

    /// Deletes the decisions `ids` in the bucket of `home`.
    pub(crate) async fn forget(&self, home: &BranchId, ids: &[u64]) -> Result<()> {
        let turn = self.two_phase()?.begin_resolution(home, &CallOptions::default()).await?;
        self.store
            .transactions()
            .submit_all(turn, vec![(home.log(), forget(ids))], Vec::new())
            .await
    }

    /// Reads a row of the change log that `turn` is on.
    fn read<T: Value>(
        &self,
        turn: &Turn,
        key: Vec<u8>,
    ) -> impl Future<Output = Result<Option<T>>> + use<T> {
        // The future must not borrow `turn`, which isn't `Sync`.
        let rows = Rows::new(self.store.rows_of(turn), turn.name());
        async move { rows.row_once(&key).await?.as_deref().map(T::from_bytes).transpose() }
    }

    /// Returns the intents and decisions that this node owns.
    pub(crate) fn unresolved(&self) -> Vec<Unresolved> {
        self.two_phase().map(TwoPhase::unresolved).unwrap_or_default()
    }

    pub(crate) fn two_phase(&self) -> Result<&dyn TwoPhase> {
        let (operation, on) = ("a transaction across buckets", "in this store");
        self.store.as_two_phase().ok_or(DbaError::Unsupported { operation, on })
    }
}

/// Returns whether transactions on the ring of `store` may span buckets.
pub(crate) fn may_span_buckets(store: &dyn EntityStore) -> bool {
    store.as_two_phase().is_some()
}

fn forget(ids: &[u64]) -> Batch {
    ids.iter().fold(Batch::new(), |batch, id| batch.delete(Decision::key(*id)))
}
