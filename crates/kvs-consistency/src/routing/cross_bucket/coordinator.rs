//! The coordinator of a transaction across buckets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{join, join_all};
use kvs_core::codec::Bytes;
use kvs_core::env::{Background, spawn, uncancelled};
use kvs_core::internal::two_phase::BranchId;
use kvs_core::internal::{IMPORT_JOB, IMPORT_PREFIX, PULL_JOB};
use kvs_core::limits::{TRANSACTION_BUCKETS, at_most};
use kvs_core::{CallOptions, DbaError, Outcome, Result, Value};
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout_at};

use super::CrossBucket;
use super::standby::AppliedRound;
use crate::protocol::BuildCommand;
use crate::protocol::branch::{Exported, Granted, Prepare, Ran, Request, Step, check_bytes};
use crate::protocol::transaction::{Unchanged, Watched, bytes};
use crate::registry::Command;
use crate::reply::Answer;
use crate::routing::region::reason_of;
use crate::transaction::{
    Names, OpenTransaction, ended, failed, is_copied, may_span_buckets, refused, retryable,
};

/// The maximum number of buckets in a transaction. Its concurrent requests then fit into the region's calls to one node.
const BUCKETS_MAX: usize = 256;
/// How long it may take to commit once it has begun.
const AGE_MAX: Duration = Duration::from_secs(10);
/// The pause between two renewals of its leases. Most transactions need none.
const RENEWAL_PERIOD: Duration = Duration::from_millis(600);

/// The entities to lock in one bucket.
#[derive(Clone)]
struct Wanted {
    log: Bytes,
    names: Vec<Bytes>,
    unchanged: Vec<(Bytes, Watched)>,
}

impl CrossBucket {
    /// Returns whether the ring can run transactions across buckets, and `names` need one.
    pub(crate) fn is_needed<'a>(&self, names: impl Iterator<Item = &'a [u8]>) -> bool {
        let mut buckets = names.map(|name| self.store.cluster().part_of(name));
        let first = buckets.next();
        buckets.any(|bucket| Some(bucket) != first) && may_span_buckets(&*self.store)
    }

    /// Locks `names`, and begins a transaction on them.
    pub(in crate::routing) async fn begin(
        self: &Arc<Self>,
        names: &Names,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Arc<dyn OpenTransaction>> {
        Ok(Arc::new(Coordinator(Mutex::new(Ok(self.open(names, unchanged, options).await?)))))
    }

    pub(super) async fn open(
        self: &Arc<Self>,
        names: &Names,
        unchanged: &Unchanged,
        options: &CallOptions,
    ) -> Result<Active> {
        let mut wanted = BTreeMap::new();
        for name in names {
            let (bucket, empty) = self.locate(name)?;
            wanted.entry(bucket).or_insert(empty).names.push(bytes(name));
        }
        for (name, watched) in unchanged {
            let (bucket, empty) = self.locate(name)?;
            wanted.entry(bucket).or_insert(empty).unchanged.push((bytes(name), *watched));
        }
        at_most(TRANSACTION_BUCKETS, wanted.len(), BUCKETS_MAX)?;
        let (node, mut options) = (self.clone(), self.step_options(options)?);
        // A store recognizes an import by its checkpoint, which only one branch locks.
        if names.iter().any(|name| name.starts_with(IMPORT_PREFIX)) {
            options.restore = options.restore.filter(|job| *job != PULL_JOB).or(Some(IMPORT_JOB));
        }
        let round = self.await_round(&options).await?;
        // A lock that is granted to a cancelled caller would block its key until the lease expires.
        let open = uncancelled(Box::pin(async move { node.lock_all(wanted, options).await })).await;
        let mut open = open.map_err(not_applied)?;
        open.round = round;
        // A watched entity may have expired during the wait for a later lock.
        let has_expired =
            |it: &&Branch| it.changes_at_ms.is_some_and(|at_ms| at_ms <= open.time_ms);
        if let Some(branch) = open.branches.values().find(has_expired) {
            return Err(branch.conflict());
        }
        open.leases.lock().until = Some(Instant::now() + self.region.stretch(AGE_MAX));
        Ok(open)
    }

    /// Returns the options for the steps of a call. Each step must know its own outcome, so none is deferred to a pipeline.
    pub(super) fn step_options(&self, options: &CallOptions) -> Result<CallOptions> {
        let mut options = options.clone();
        options.command = None;
        // A wait in one bucket holds the locks in the others.
        options.deadline = options.deadline.map(|it| it.min(self.region.stretch(AGE_MAX)));
        options.pending.take().map_or(Ok(()), |pending| pending.forward())?;
        Ok(options)
    }

    /// Returns the bucket of the entity `name`, and a request for no entities there.
    fn locate(&self, name: &[u8]) -> Result<(u32, Wanted)> {
        let (bucket, log) = (self.bucket_of(name)?, self.log_of(name)?);
        Ok((bucket, Wanted { log, names: Vec::new(), unchanged: Vec::new() }))
    }

    pub(crate) fn bucket_of(&self, name: &[u8]) -> Result<u32> {
        self.store.cluster().part_of(name).ok_or_else(no_ring)
    }

    pub(super) fn log_of(&self, name: &[u8]) -> Result<Bytes> {
        Ok(bytes(&self.store.change_logs().log_of(name).ok_or_else(no_ring)?))
    }

    /// Tries all locks at once if that saves round trips. If one is taken, it waits for each in order, which can't deadlock.
    async fn lock_all(
        self: Arc<Self>,
        wanted: BTreeMap<u32, Wanted>,
        options: CallOptions,
    ) -> Result<Active> {
        let until = Instant::now() + self.region.deadline(&options);
        let remote = wanted.values().filter(|it| !self.region.is_here(&it.log.0)).count();
        if remote > 1 || self.waiting.available_permits() == 0 {
            let mut open = Active::new(&self, &options);
            let trying = wanted.values().map(|wanted| self.lock(wanted, false, until, &options));
            let results = join_all(trying).await;
            for ((bucket, wanted), granted) in wanted.iter().zip(&results) {
                granted.iter().flatten().for_each(|granted| open.add(*bucket, wanted, *granted));
            }
            if results.into_iter().collect::<Result<Vec<_>>>()?.iter().all(Option::is_some) {
                return Ok(open);
            }
        }
        // A transaction holds no lock while it waits for a permit.
        let _permit = timeout_at(until, self.waiting.acquire()).await.map_err(|_elapsed| busy())?;
        let mut open = Active::new(&self, &options);
        for (bucket, wanted) in &wanted {
            let granted = self.lock(wanted, true, until, &options).await?;
            open.add(*bucket, wanted, granted.ok_or_else(busy)?);
        }
        Ok(open)
    }

    async fn lock(
        &self,
        wanted: &Wanted,
        waits: bool,
        until: Instant,
        options: &CallOptions,
    ) -> Result<Option<Granted>> {
        let Wanted { log, names, unchanged } = wanted.clone();
        let options = remaining(options, until);
        self.ask(&log, Request::Lock { names, unchanged, waits }, &options).await
    }

    /// Keeps `leases` from expiring, until they are overdue.
    async fn renew(self: Arc<Self>, leases: SharedLeases) {
        let options = CallOptions::default().deadline(self.region.stretch(RENEWAL_PERIOD));
        let mut pause = sleep(RENEWAL_PERIOD);
        loop {
            pause.await;
            pause = sleep(RENEWAL_PERIOD);
            let Some(leases) = Some(leases.lock().clone()).filter(|it| !it.are_overdue()) else {
                return;
            };
            let renew = |it: &'_ BranchId| Request::Renew { id: it.id };
            join_all(leases.branches.iter().map(|it| self.ask::<()>(&it.log, renew(it), &options)))
                .await;
        }
    }

    /// Unlocks the `branches` of a transaction that has stopped in `phase`, in the background. What fails here is left to the expiry
    /// of the leases, and to recovery.
    pub(super) fn abandon(self: &Arc<Self>, branches: Vec<BranchId>, phase: Phase) {
        if !matches!(phase, Phase::Done) && Handle::try_current().is_ok() {
            spawn(self.clone().unlock(branches, phase));
        }
    }

    /// Advances the session of a committed transaction, if it has one, past the finishes of its `branches`.
    pub(super) async fn advance_session(
        &self,
        branches: &[BranchId],
        options: &CallOptions,
    ) -> Result<()> {
        if options.session.is_none() {
            return Ok(());
        }
        // Home sends the same requests, but only their replies advance the session.
        self.finish_all(branches, true, options).await.map_err(|error| DbaError::Ring {
            operation: "a transaction",
            reason: format!("its session couldn't be advanced: {}", reason_of(error)),
            outcome: Outcome::Unknown,
            is_retryable: true,
        })
    }

    async fn unlock(self: Arc<Self>, mut branches: Vec<BranchId>, phase: Phase) {
        let options = &CallOptions::default();
        let release = async |it: &BranchId| {
            drop(self.ask::<()>(&it.log, Request::Release { id: it.id }, options).await);
        };
        match phase {
            Phase::Running => _ = join_all(branches.iter().map(release)).await,
            Phase::Preparing(home) => {
                branches.retain(|it| *it != home);
                _ = join(release(&home), self.finish_all(&branches, false, options)).await;
            }
            // Even after a refusal, only home can make sure that no power failure restores the decision.
            Phase::Deciding(home) => {
                release(&home).await;
                branches.retain(|it| *it != home);
                join_all(branches.iter().map(|branch| self.resolve(&home, branch))).await;
            }
            Phase::Done => {}
        }
    }
}

/// The leases of a transaction, which a background task renews.
#[derive(Clone, Default)]
struct Leases {
    branches: Vec<BranchId>,
    /// The end of the transaction's time, unless it is still taking its first locks.
    until: Option<Instant>,
}

impl Leases {
    fn are_overdue(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() >= until)
    }
}

type SharedLeases = Arc<parking_lot::Mutex<Leases>>;

/// How far a transaction has come, with its home.
pub(super) enum Phase {
    Running,
    Preparing(BranchId),
    Deciding(BranchId),
    Done,
}

struct Branch {
    id: BranchId,
    /// One of its entities, for errors.
    name: Bytes,
    /// The size of its writes, if it has any.
    written_bytes: Option<usize>,
    /// See [`Granted::changes_at_ms`].
    changes_at_ms: Option<u64>,
}

impl Branch {
    fn conflict(&self) -> DbaError {
        DbaError::Changed { name: self.name.0.escape_ascii().to_string() }
    }
}

/// An open transaction. Dropping it unlocks its branches in the background.
pub(super) struct Active {
    node: Arc<CrossBucket>,
    pub(super) options: CallOptions,
    /// The branches by bucket.
    branches: BTreeMap<u32, Branch>,
    leases: SharedLeases,
    /// The time that all commands see. No declared entity that its owner has seen expire is alive at that time.
    time_ms: u64,
    /// The bucket of the first value that a build has replaced. It becomes home, so that no intent repeats a large string.
    swapped: Option<u32>,
    /// On a standby, the round that all reads must see.
    round: Option<AppliedRound>,
    phase: Phase,
    _renewal: Background,
}

impl Active {
    fn new(node: &Arc<CrossBucket>, options: &CallOptions) -> Self {
        let leases = SharedLeases::default();
        Self {
            node: node.clone(),
            options: options.clone(),
            branches: BTreeMap::new(),
            _renewal: Background::run(node.clone().renew(leases.clone())),
            leases,
            time_ms: 0,
            swapped: None,
            round: None,
            phase: Phase::Running,
        }
    }

    fn add(&mut self, bucket: u32, wanted: &Wanted, granted: Granted) {
        let id = BranchId { log: wanted.log.clone(), id: granted.id };
        let name = wanted.names.first().cloned().unwrap_or_default();
        self.leases.lock().branches.push(id.clone());
        self.branches.insert(
            bucket,
            Branch { id, name, written_bytes: None, changes_at_ms: granted.changes_at_ms },
        );
        self.time_ms = self.time_ms.max(granted.time_ms);
    }

    fn check_age(&self) -> Result<()> {
        if !self.leases.lock().are_overdue() {
            return Ok(());
        }
        Err(refused(format!(
            "a transaction whose keys have no common hash tag may take {} s; split it, or give its keys one tag",
            AGE_MAX.as_secs()
        )))
    }

    async fn step<A: Value>(&self, branch: &Branch, step: Step) -> Result<A> {
        let request = Request::Step { id: branch.id.id, step };
        match self.node.ask(&branch.id.log, request, &self.options).await {
            Err(DbaError::Changed { .. }) => Err(branch.conflict()),
            result => result,
        }
    }

    /// Runs `step` at all `branches` concurrently.
    async fn step_all(&self, branches: impl Iterator<Item = &Branch>, step: Step) -> Result<()> {
        let stepping = Vec::from_iter(branches.map(|it| self.step::<()>(it, step.clone())));
        join_all(stepping).await.into_iter().collect()
    }

    /// Returns the bucket and the branch of one of the transaction's entities.
    fn branch_of(&self, name: &[u8]) -> Result<(u32, &Branch)> {
        let bucket = self.node.bucket_of(name)?;
        let unknown =
            || refused(format!("{} is not one of the transaction's entities", name.escape_ascii()));
        Ok((bucket, self.branches.get(&bucket).ok_or_else(unknown)?))
    }

    pub(super) async fn run(&mut self, name: &[u8], command: Command) -> Result<Answer> {
        self.check_age()?;
        if let Command::Become { other, is_moved } = &command
            && self.branch_of(&other.0)?.0 != self.branch_of(name)?.0
        {
            return Box::pin(self.copy(&other.0, name, *is_moved)).await;
        }
        if matches!(command, Command::Build(BuildCommand::Swap { .. })) {
            self.swapped = self.swapped.or(Some(self.branch_of(name)?.0));
        }
        let (command, time_ms) = (Bytes(command.to_bytes()?), self.time_ms);
        // The region would refuse a much larger command, but not as a limit of the transaction.
        check_bytes(command.0.len())?;
        self.write(name, Step::Run { name: bytes(name), command, time_ms }).await
    }

    /// Runs a `step` that may write to the entity `name`.
    pub(super) async fn write(&mut self, name: &[u8], step: Step) -> Result<Answer> {
        let (bucket, branch) = self.branch_of(name)?;
        let ran: Ran = self.step(branch, step).await?;
        self.branches.entry(bucket).and_modify(|it| it.written_bytes = ran.written_bytes);
        let limited = self.branches.iter().filter(|(bucket, _)| Some(**bucket) != self.swapped);
        check_bytes(limited.filter_map(|(_, it)| it.written_bytes).sum())?;
        Ok(Answer::from_bytes(ran.answer.0))
    }

    /// Copies or renames an entity to another bucket.
    async fn copy(&mut self, from: &[u8], to: &[u8], is_moved: bool) -> Result<Answer> {
        let (source, time_ms) = (self.branch_of(from)?.1, self.time_ms);
        let rows: Exported = self.step(source, Step::Export { name: bytes(from), time_ms }).await?;
        let import = Step::Import { name: bytes(to), from: bytes(from), rows, is_moved, time_ms };
        let answer = self.write(to, import).await?;
        if is_moved && is_copied(&answer) {
            self.write(from, Step::RemoveMoved { name: bytes(from) }).await?;
        }
        Ok(answer)
    }

    async fn try_lock(&mut self, name: &[u8]) -> Result<bool> {
        self.check_age()?;
        let (bucket, mut wanted) = self.node.locate(name)?;
        if !self.branches.contains_key(&bucket) {
            at_most(TRANSACTION_BUCKETS, self.branches.len() + 1, BUCKETS_MAX)?;
            wanted.names.push(bytes(name));
            let until = Instant::now() + self.node.region.deadline(&self.options);
            let granted = self.node.lock(&wanted, false, until, &self.options).await?;
            let Some(granted) = granted else { return Ok(false) };
            // Commands have seen the time already.
            self.add(bucket, &wanted, Granted { time_ms: 0, ..granted });
        }
        // A new branch has the lock, but must still check the expiry time.
        let extend = Step::Extend { name: bytes(name), time_ms: self.time_ms };
        self.step(self.branch_of(name)?.1, extend).await
    }

    /// Returns a watch token for each entity. Call it before the first write.
    pub(super) async fn watch(&self) -> Result<Vec<(Bytes, Watched)>> {
        let watching = Vec::from_iter(
            self.branches
                .values()
                .map(|it| self.step::<Vec<_>>(it, Step::Watch { time_ms: self.time_ms })),
        );
        Ok(join_all(watching).await.into_iter().collect::<Result<Vec<_>>>()?.concat())
    }

    pub(super) fn has_writes(&self) -> bool {
        self.branches.values().any(|it| it.written_bytes.is_some())
    }

    pub(super) async fn discard_writes(&mut self) -> Result<()> {
        let written = self.branches.values().filter(|it| it.written_bytes.is_some());
        self.step_all(written, Step::Discard).await?;
        self.branches.values_mut().for_each(|it| it.written_bytes = None);
        Ok(())
    }

    pub(super) async fn commit(mut self) -> Result<()> {
        self.check_age()?;
        // Home's writes are stored once and need no finish, and a local home saves a round trip.
        let written = self.branches.iter().filter(|(_, it)| it.written_bytes.is_some());
        let Some((_, home)) = written.max_by_key(|(bucket, it)| {
            let is_swapped = Some(**bucket) == self.swapped;
            (is_swapped, self.node.region.is_here(&it.id.log.0), it.written_bytes)
        }) else {
            self.step_all(self.branches.values(), Step::Confirm).await.map_err(not_applied)?;
            self.phase = Phase::Done;
            if let Some((round, branch)) = self.round.as_ref().zip(self.branches.values().next())
                && !self.node.is_at(round, &self.options).await?
            {
                return Err(branch.conflict());
            }
            return Ok(());
        };
        let others = Vec::from_iter(self.branches.values().filter(|it| it.id != home.id));
        let ids = Vec::from_iter(others.iter().map(|it| it.id.clone()));

        self.phase = Phase::Preparing(home.id.clone());
        let prepare = Step::Prepare(Prepare {
            home: home.id.clone(),
            intents: ids.len(),
            time_ms: self.time_ms,
        });
        self.step_all(others.into_iter(), prepare).await.map_err(not_applied)?;

        self.phase = Phase::Deciding(home.id.clone());
        self.step::<()>(home, Step::Decide { branches: ids.clone() }).await?;
        self.phase = Phase::Done;
        self.node.advance_session(&ids, &self.options).await
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        let branches = std::mem::take(&mut self.leases.lock().branches);
        self.node.abandon(branches, std::mem::replace(&mut self.phase, Phase::Done));
    }
}

/// The transaction, or the reason why it can't commit.
struct Coordinator(Mutex<Result<Active>>);

impl Coordinator {
    /// Runs `step`. If that fails or is cancelled, the state of a branch is unknown, so the transaction ends.
    async fn with<T>(&self, step: impl AsyncFnOnce(&mut Active) -> Result<T>) -> Result<T> {
        let mut state = self.0.lock().await;
        if let Err(error) = &*state {
            return Err(failed(error));
        }
        let cancelled = Err(refused("an earlier command was cancelled"));
        let mut open = std::mem::replace(&mut *state, cancelled)?;
        let result = step(&mut open).await.map_err(not_applied);
        *state = result.as_ref().map(|_| open).map_err(failed);
        result
    }
}

#[async_trait]
impl OpenTransaction for Coordinator {
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        self.with(async |open| open.run(name, command).await).await
    }

    async fn try_lock(&self, name: &Arc<[u8]>) -> Result<bool> {
        self.with(async |open| open.try_lock(name).await).await
    }

    async fn discard_writes(&self) -> Result<()> {
        self.with(async |open| open.discard_writes().await).await
    }

    async fn commit(&self) -> Result<()> {
        let open = std::mem::replace(&mut *self.0.lock().await, Err(ended()))?;
        open.commit().await
    }

    async fn has_conflict(&self) -> bool {
        self.0.lock().await.as_ref().is_err_and(DbaError::is_conflict)
    }
}

/// Converts the error of a step before the decision. Whatever that step has done, the transaction has changed nothing.
pub(super) fn not_applied(error: DbaError) -> DbaError {
    match error.outcome() {
        Outcome::NotApplied => error,
        Outcome::Unknown => retryable(Outcome::Unknown.remove_from(&reason_of(error))),
    }
}

/// Returns `options` with the time that is left `until` a deadline.
pub(super) fn remaining(options: &CallOptions, until: Instant) -> CallOptions {
    options.clone().deadline(until.saturating_duration_since(Instant::now()))
}

fn no_ring() -> DbaError {
    retryable("this node has no ring yet")
}

fn busy() -> DbaError {
    retryable("too many transactions are waiting for locks")
}
