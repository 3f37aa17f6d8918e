//! Runs a transaction whose steps are known in advance, and don't depend on each other's results.
//!
//! Each bucket but home gets its *part* in one message, and locks, runs and prepares it. Only then does home take its locks, run
//! its steps and decide. So a hot entity at home is locked as briefly as in a transaction within one bucket.
//!
//! That may break the order of locks, so every wait is bounded. If all attempts are busy, or a part is declined, the intents are
//! discarded and the caller uses the ordinary protocol, which waits in order.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, join_all};
use kvs_core::codec::Bytes;
use kvs_core::env::uncancelled;
use kvs_core::internal::two_phase::BranchId;
use kvs_core::{CallOptions, DbaError, Result};
use parking_lot::Mutex;
use tokio::time::timeout;

use super::CrossBucket;
use super::coordinator::{BUCKETS_MAX, Phase, busy, not_applied, step_options};
use crate::protocol::branch::{BYTES_MAX, Part, PreparedPart, Request, Setback, Step, check_bytes};
use crate::protocol::transaction::{names_of, unchanged_of};
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::{Local, Names, OpenTransaction, Reservation, TRY_MAX, ended};

/// How long each attempt waits for the locks of a bucket.
const PATIENCE: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];
/// The maximum size of the results of a part.
const RESULTS_BYTES_MAX: usize = BYTES_MAX / BUCKETS_MAX;

/// Runs the encoded steps of a front end in a transaction on the given entities. Returns their results, or `None` to decline.
pub(crate) type PartRunner = Arc<
    dyn Fn(Bytes, Arc<dyn OpenTransaction>, Names) -> BoxFuture<'static, Option<Vec<Bytes>>>
        + Send
        + Sync,
>;

/// The parts of a transaction.
pub(crate) struct Parts {
    /// The caller runs the steps of this part itself.
    pub(crate) home: Part,
    /// In the order of their buckets.
    pub(crate) others: Vec<Part>,
    /// Whether one of the others is likely to find its locks taken.
    pub(crate) is_contended: bool,
}

/// Home with its locks, and the results of each other part.
type Begun = (Arc<dyn OpenTransaction>, Vec<Vec<Bytes>>);
/// The result of an attempt, or of one of its stages.
type Attempted<T> = Result<Result<T, Setback>>;

impl CrossBucket {
    /// Makes this node run the parts of the front end `port`.
    pub(crate) fn serve_parts(&self, port: &str, runner: PartRunner) {
        self.ports.write().insert(port.to_owned(), runner);
    }

    /// Returns whether this node is the only replica of the entity `name`.
    pub(crate) fn is_sole_replica(&self, name: &[u8]) -> bool {
        self.store.as_two_phase().is_some_and(|it| it.is_sole_replica(name))
    }

    /// Prepares the other parts, and then locks home. Returns `None` if the caller must use the ordinary protocol.
    pub(crate) async fn begin_home_last(
        self: &Arc<Self>,
        parts: Parts,
        options: &CallOptions,
    ) -> Result<Option<Begun>> {
        if parts.others.len() >= BUCKETS_MAX {
            return Ok(None);
        }
        let (parts, options) = (Arc::new(parts), step_options(options)?);
        // Parts that run concurrently lock in no order, so they don't wait.
        let concurrently =
            (parts.others.len() > 1 && !parts.is_contended).then_some((true, PATIENCE[0]));
        for (is_concurrent, patience) in
            concurrently.into_iter().chain(PATIENCE.map(|it| (false, it)))
        {
            match self.attempt(&parts, is_concurrent, self.region.stretch(patience), &options).await
            {
                Ok(Ok(begun)) => return Ok(Some(begun)),
                Ok(Err(Setback::Busy)) => {}
                Ok(Err(Setback::Declined)) | Err(DbaError::Changed { .. } | DbaError::Limit(_)) => {
                    break;
                }
                Err(error) => return Err(not_applied(error)),
            }
        }
        Ok(None)
    }

    async fn attempt(
        self: &Arc<Self>,
        parts: &Arc<Parts>,
        is_concurrent: bool,
        patience: Duration,
        options: &CallOptions,
    ) -> Attempted<Begun> {
        let Some(reservation) = self.branches.reserve(self.log_of_part(&parts.home)?) else {
            return Ok(Err(Setback::Declined));
        };
        let (node, time_ms) = (self.clone(), self.env.clock.now_ms());
        let mut intents = Intents {
            phase: Phase::Preparing(reservation.home.clone()),
            reservation: Some(reservation),
            node,
            options: options.clone(),
            branches: Vec::new(),
            written_bytes: 0,
        };
        // The intent of a cancelled caller would block its keys until recovery finds it.
        let shared = parts.clone();
        let preparing = async move {
            let prepared =
                intents.prepare_all(&shared.others, is_concurrent, (time_ms, patience)).await;
            (intents, prepared)
        };
        let (intents, prepared) = uncancelled(Box::pin(preparing)).await;
        let results = match prepared? {
            Ok(results) => results,
            Err(setback) => return Ok(Err(setback)),
        };
        let locked = self.lock_part(&parts.home, (time_ms, patience), options).await?;
        let is_intact = intents.reservation.as_ref().is_some_and(|it| self.branches.is_intact(it));
        Ok(locked.and_then(|transaction| {
            let home = Home { transaction, intents: Mutex::new(Some(intents)) };
            is_intact.then(|| (Arc::new(home) as _, results)).ok_or(Setback::Busy)
        }))
    }

    fn log_of_part(&self, part: &Part) -> Result<Bytes> {
        self.log_of(part.names.first().map_or(&[], |name| &name.0))
    }

    /// Begins a part at the transaction's time, and claims its idempotency key.
    async fn lock_part(
        &self,
        part: &Part,
        (time_ms, patience): (u64, Duration),
        options: &CallOptions,
    ) -> Attempted<Arc<Local>> {
        let (names, unchanged) = (names_of(&part.names), unchanged_of(&part.unchanged));
        let Some(transaction) =
            self.branches.begin(names, &unchanged, Some(patience), options).await?
        else {
            return Ok(Err(Setback::Busy));
        };
        if !transaction.freeze_in_past(time_ms).await? {
            return Ok(Err(Setback::Busy));
        }
        for (name, claim) in &part.claims {
            let answer =
                transaction.run(&name.0.as_slice().into(), Command::Key(claim.clone())).await?;
            if answer.failure().is_some() {
                return Ok(Err(Setback::Declined));
            }
        }
        Ok(Ok(Arc::new(transaction)))
    }

    /// Serves [`Request::Part`], as the branch `own`.
    pub(super) async fn prepare_part(
        &self,
        own: BranchId,
        part: Part,
        home: BranchId,
        intents: usize,
        (time_ms, patience): (u64, Duration),
        options: &CallOptions,
    ) -> Attempted<PreparedPart> {
        let Some(runner) = self.ports.read().get(&part.port).cloned() else {
            return Ok(Err(Setback::Declined));
        };
        let transaction = match self.lock_part(&part, (time_ms, patience), options).await? {
            Ok(transaction) => transaction,
            Err(setback) => return Ok(Err(setback)),
        };
        let results = runner(part.steps, transaction.clone(), names_of(&part.names)).await;
        let size = |results: &Vec<Bytes>| results.iter().map(|it| it.0.len()).sum::<usize>();
        let Some(results) = results.filter(|it| size(it) <= RESULTS_BYTES_MAX) else {
            return Ok(Err(Setback::Declined));
        };
        let written_bytes = transaction.written_bytes().await.unwrap_or(0);
        check_bytes(written_bytes)?;
        self.branches
            .run_step(&transaction, &own, Step::Prepare { home, intents, time_ms }, &[], options)
            .await?;
        Ok(Ok(PreparedPart { id: own.id, results, written_bytes }))
    }
}

/// The prepared parts of an attempt. Dropping it discards them in the background, unless home has decided.
struct Intents {
    node: Arc<CrossBucket>,
    options: CallOptions,
    /// Present until this is dropped.
    reservation: Option<Reservation>,
    branches: Vec<BranchId>,
    written_bytes: usize,
    phase: Phase,
}

impl Intents {
    fn home(&self) -> Result<BranchId> {
        self.reservation.as_ref().map(|it| it.home.clone()).ok_or_else(ended)
    }

    /// Prepares `parts`, and returns the results of each.
    async fn prepare_all(
        &mut self,
        parts: &[Part],
        is_concurrent: bool,
        (time_ms, patience): (u64, Duration),
    ) -> Attempted<Vec<Vec<Bytes>>> {
        let (node, options, home) = (&self.node.clone(), &self.options.clone(), &self.home()?);
        let waiting = timeout(node.region.deadline(options), node.waiting.acquire());
        let _permit = waiting.await.map_err(|_elapsed| busy())?;
        let (at_once, patience) =
            if is_concurrent { (parts.len(), TRY_MAX) } else { (1, patience) };
        let prepare = async |part: &Part| {
            let request = Request::Part {
                part: part.clone(),
                home: home.clone(),
                intents: parts.len(),
                time_ms,
                patience,
            };
            let log = node.log_of_part(part)?;
            let reply: Result<PreparedPart, Setback> = node.ask(&log, request, options).await?;
            Ok(reply.map(|prepared| (log, prepared)))
        };
        let (mut results, mut failure) = (Vec::new(), None);
        for wave in parts.chunks(at_once) {
            for reply in join_all(Vec::from_iter(wave.iter().map(prepare))).await {
                match reply {
                    Ok(Ok((log, prepared))) => {
                        self.branches.push(BranchId { log, id: prepared.id });
                        self.written_bytes += prepared.written_bytes;
                        results.push(prepared.results);
                    }
                    Ok(Err(setback)) => _ = failure.get_or_insert(Ok(Err(setback))),
                    Err(error) => failure = Some(Err(error)),
                }
            }
            if let Some(failure) = failure {
                return failure;
            }
        }
        Ok(Ok(results))
    }

    /// Commits home's `transaction` with the decision.
    async fn decide(mut self, transaction: Arc<Local>) -> Result<()> {
        check_bytes(self.written_bytes + transaction.written_bytes().await.unwrap_or(0))?;
        let (node, home) = (self.node.clone(), self.home()?);
        self.phase = Phase::Deciding(home.clone());
        let (decide, forgotten) =
            (Step::Decide { branches: self.branches.clone() }, node.recovery.take_finished(&home));
        node.branches.run_step(&transaction, &home, decide, &forgotten, &self.options).await?;
        self.phase = Phase::Done;
        node.announce(home, self.branches.clone());
        node.advance_session(&self.branches, &self.options).await
    }
}

impl Drop for Intents {
    fn drop(&mut self) {
        // Home gives no verdict while the id is reserved.
        self.reservation = None;
        let phase = std::mem::replace(&mut self.phase, Phase::Done);
        self.node.abandon(std::mem::take(&mut self.branches), phase);
    }
}

/// Home's part of a transaction whose other parts are prepared.
struct Home {
    transaction: Arc<Local>,
    intents: Mutex<Option<Intents>>,
}

#[async_trait]
impl OpenTransaction for Home {
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        self.transaction.run(name, command).await
    }

    async fn commit(&self) -> Result<()> {
        let intents = self.intents.lock().take().ok_or_else(ended)?;
        // The reservation must outlast the attempt to commit.
        uncancelled(Box::pin(intents.decide(self.transaction.clone()))).await
    }
}
