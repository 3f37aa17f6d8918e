//! The fast path of a transaction whose steps are known in advance, and don't depend on each other's results.
//!
//! Each bucket but home gets its *part* in one message, and locks, runs and prepares it. Only then does home take its locks, run
//! its steps and decide. So a hot entity at home is locked as briefly as in a transaction within one bucket.
//!
//! Parts wait for their locks in the order of their buckets. If home isn't the last of those, its wait may deadlock, and is therefore
//! short. The caller falls back to the ordinary protocol if all attempts are busy, if a part is declined, or if the parts take longer
//! than [`TIME_AGE_MAX`].

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::{BoxFuture, join_all};
use kvs_core::codec::Bytes;
use kvs_core::env::uncancelled;
use kvs_core::internal::two_phase::BranchId;
use kvs_core::{CallOptions, DbaError, Result};
use parking_lot::Mutex;
use tokio::time::Instant;

use super::CrossBucket;
use super::coordinator::{Phase, not_applied, remaining};
use crate::protocol::branch::{
    BYTES_MAX, Part, PartRefusal, Prepare, PreparedPart, Request, Step, check_bytes,
};
use crate::protocol::transaction::{Unchanged, names_of, unchanged_of};
use crate::registry::Command;
use crate::reply::Answer;
use crate::transaction::{Local, Names, OpenTransaction, Reservation, TRY_MAX, ended};

/// How long home waits for its locks in each attempt, if it takes them out of order.
const HOME_TIMEOUTS: [Duration; 2] = [Duration::from_millis(100), Duration::from_millis(400)];
/// How old the transaction's time may be once it has all locks. An older one would shorten the TTLs that it sets.
const TIME_AGE_MAX: Duration = Duration::from_millis(500);
/// The maximum number of parts. More of them would rarely be prepared within [`TIME_AGE_MAX`].
const PARTS_MAX: usize = 64;
/// The maximum size of the results of a part.
const RESULTS_BYTES_MAX: usize = BYTES_MAX / PARTS_MAX;

/// Runs the encoded steps of a port in a transaction on the given entities. Returns their results, or `None` to decline.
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
    /// Whether home's bucket follows all of those.
    pub(crate) is_in_order: bool,
    /// Whether many clients share one of home's keys.
    pub(crate) is_home_hot: bool,
    /// Whether one of the others is likely to find its locks taken.
    pub(crate) is_contended: bool,
}

/// Home with its locks, and the results of each other part.
type Begun = (Arc<dyn OpenTransaction>, Vec<Vec<Bytes>>);

/// Why an attempt has stopped.
pub(super) enum Stop {
    Refused(PartRefusal),
    Failed(DbaError),
}

const BUSY: Stop = Stop::Refused(PartRefusal::Busy);
const DECLINED: Stop = Stop::Refused(PartRefusal::Declined);

impl From<DbaError> for Stop {
    fn from(error: DbaError) -> Self {
        Self::Failed(error)
    }
}

/// How an attempt takes its locks.
#[derive(Clone, Copy)]
struct Attempt {
    /// Whether all parts run at once. They then lock in no order, and so don't wait.
    is_concurrent: bool,
    home_timeout: Option<Duration>,
    /// The deadline of all attempts.
    until: Instant,
    /// When the transaction's time becomes too old.
    stale_at: Instant,
    /// Whether another attempt follows if the parts are prepared after that.
    retries_if_stale: bool,
}

impl Attempt {
    fn is_stale(&self) -> bool {
        Instant::now() >= self.stale_at
    }
}

impl CrossBucket {
    /// Makes this node run the parts of `port`.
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
        if parts.others.len() >= PARTS_MAX {
            return Ok(None);
        }
        let (parts, options) = (Arc::new(parts), self.step_options(options)?);
        let until = Instant::now() + self.region.deadline(&options);
        let concurrent =
            (parts.others.len() > 1 && !parts.is_contended).then_some((true, HOME_TIMEOUTS[0]));
        let attempts = concurrent.into_iter().chain(HOME_TIMEOUTS.map(|it| (false, it)));
        for (index, (is_concurrent, timeout)) in attempts.enumerate() {
            if index > 0 {
                self.await_free(&parts.home, until, &options).await.map_err(not_applied)?;
            }
            let home_timeout = (!parts.is_in_order).then(|| self.region.stretch(timeout));
            let stale_at = Instant::now() + self.region.stretch(TIME_AGE_MAX);
            // The delay may not recur, and the ordinary protocol would slow down the hot key.
            let retries_if_stale = parts.is_home_hot && index == 0;
            let attempt =
                Attempt { is_concurrent, home_timeout, until, stale_at, retries_if_stale };
            match self.attempt(&parts, attempt, &options).await {
                Ok(begun) => return Ok(Some(begun)),
                Err(Stop::Refused(PartRefusal::Busy)) => {}
                Err(
                    Stop::Refused(PartRefusal::Declined)
                    | Stop::Failed(DbaError::Changed { .. } | DbaError::Limit(_)),
                ) => break,
                Err(Stop::Failed(error)) => return Err(not_applied(error)),
            }
        }
        Ok(None)
    }

    /// Waits until the locks of `home` have been free, while the caller holds none. Otherwise one stall would send all transactions on
    /// a hot key to the ordinary protocol, and their long queue would send the next ones there too.
    async fn await_free(&self, home: &Part, until: Instant, options: &CallOptions) -> Result<()> {
        let (names, options) = (names_of(&home.names), remaining(options, until));
        self.branches.begin(names, &Unchanged::new(), None, &options).await.map(drop)
    }

    async fn attempt(
        self: &Arc<Self>,
        parts: &Arc<Parts>,
        attempt: Attempt,
        options: &CallOptions,
    ) -> Result<Begun, Stop> {
        let reservation = self.branches.reserve(self.log_of_part(&parts.home)?).ok_or(DECLINED)?;
        let (shared, time_ms) = (parts.clone(), self.env.clock.now_ms());
        let mut intents = Intents {
            node: self.clone(),
            options: options.clone(),
            phase: Phase::Preparing(reservation.home.clone()),
            reservation,
            branches: Vec::new(),
            written_bytes: 0,
        };
        // The intent of a cancelled caller would block its keys until recovery finds it.
        let preparing = async move {
            let results = intents.prepare_all(&shared.others, attempt, time_ms).await?;
            Ok::<_, Stop>((intents, results))
        };
        let (intents, results) = uncancelled(Box::pin(preparing)).await?;
        let transaction = self
            .lock_part(
                &parts.home,
                time_ms,
                attempt.home_timeout,
                &remaining(options, attempt.until),
            )
            .await?;
        if !self.branches.is_intact(&intents.reservation) || attempt.is_stale() {
            return Err(BUSY);
        }
        Ok((Arc::new(HomeBranch { transaction, intents: Mutex::new(Some(intents)) }), results))
    }

    fn log_of_part(&self, part: &Part) -> Result<Bytes> {
        self.log_of(part.names.first().map_or(&[], |name| &name.0))
    }

    /// Begins a part at the transaction's time, and claims its idempotency key.
    async fn lock_part(
        &self,
        part: &Part,
        time_ms: u64,
        lock_timeout: Option<Duration>,
        options: &CallOptions,
    ) -> Result<Arc<Local>, Stop> {
        let (names, unchanged) = (names_of(&part.names), unchanged_of(&part.unchanged));
        let transaction =
            self.branches.begin(names, &unchanged, lock_timeout, options).await?.ok_or(BUSY)?;
        if !transaction.freeze_in_past(time_ms).await? {
            return Err(BUSY);
        }
        for (name, claim) in &part.claims {
            let answer =
                transaction.run(&name.0.as_slice().into(), Command::Key(claim.clone())).await?;
            if answer.failure().is_some() {
                return Err(DECLINED);
            }
        }
        Ok(Arc::new(transaction))
    }

    /// Serves [`Request::Part`], as the branch `own`.
    pub(super) async fn prepare_part(
        &self,
        own: BranchId,
        part: Part,
        prepare: Prepare,
        waits: bool,
        options: &CallOptions,
    ) -> Result<PreparedPart, Stop> {
        let runner = self.ports.read().get(&part.port).cloned().ok_or(DECLINED)?;
        // After a longer wait, the intent would only be discarded, and make the next waiter late too.
        let timeout = if waits { self.region.stretch(TIME_AGE_MAX) } else { TRY_MAX };
        let transaction = self.lock_part(&part, prepare.time_ms, Some(timeout), options).await?;
        let results = runner(part.steps, transaction.clone(), names_of(&part.names)).await;
        let size = |results: &Vec<Bytes>| results.iter().map(|it| it.0.len()).sum::<usize>();
        let results = results.filter(|it| size(it) <= RESULTS_BYTES_MAX).ok_or(DECLINED)?;
        let written_bytes = transaction.written_bytes().await.unwrap_or(0);
        check_bytes(written_bytes)?;
        self.branches.run_step(&transaction, &own, Step::Prepare(prepare), &[], options).await?;
        Ok(PreparedPart { id: own.id, results, written_bytes })
    }
}

/// The prepared parts of an attempt. Dropping it discards them in the background, unless home has decided.
struct Intents {
    node: Arc<CrossBucket>,
    options: CallOptions,
    reservation: Reservation,
    branches: Vec<BranchId>,
    written_bytes: usize,
    phase: Phase,
}

impl Intents {
    /// Prepares `parts`, and returns the results of each.
    async fn prepare_all(
        &mut self,
        parts: &[Part],
        attempt: Attempt,
        time_ms: u64,
    ) -> Result<Vec<Vec<Bytes>>, Stop> {
        let (node, options) = (&self.node.clone(), &self.options.clone());
        let prepare =
            &Prepare { home: self.reservation.home.clone(), intents: parts.len(), time_ms };
        // A transaction without a permit can still take free locks.
        let permit = node.waiting.try_acquire().ok().filter(|_| !attempt.is_concurrent);
        let waits = permit.is_some();
        let send = async |part: &Part| {
            let log = node.log_of_part(part)?;
            let request = Request::Part { part: part.clone(), prepare: prepare.clone(), waits };
            let reply: Result<PreparedPart, PartRefusal> =
                node.ask(&log, request, &remaining(options, attempt.until)).await?;
            Ok::<_, Stop>((log, reply.map_err(Stop::Refused)?))
        };
        let mut results = Vec::new();
        for wave in parts.chunks(if attempt.is_concurrent { parts.len() } else { 1 }) {
            let replies = join_all(Vec::from_iter(wave.iter().map(send))).await;
            for (log, prepared) in replies.iter().flatten() {
                self.branches.push(BranchId { log: log.clone(), id: prepared.id });
                self.written_bytes += prepared.written_bytes;
            }
            let appended = replies
                .into_iter()
                .try_for_each(|reply| reply.map(|(_, prepared)| results.push(prepared.results)));
            match appended {
                Ok(()) if attempt.is_stale() && attempt.retries_if_stale => return Err(BUSY),
                // Another attempt would only lengthen the queues.
                Ok(()) | Err(Stop::Refused(_)) if attempt.is_stale() => return Err(DECLINED),
                appended => appended?,
            }
        }
        Ok(results)
    }

    /// Commits home's `transaction` with the decision.
    async fn decide(mut self, transaction: Arc<Local>) -> Result<()> {
        check_bytes(self.written_bytes + transaction.written_bytes().await.unwrap_or(0))?;
        let (node, home) = (self.node.clone(), self.reservation.home.clone());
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
        self.reservation.release();
        if !self.branches.is_empty() {
            let phase = std::mem::replace(&mut self.phase, Phase::Done);
            self.node.abandon(std::mem::take(&mut self.branches), phase);
        }
    }
}

/// Home's part of a transaction whose other parts are prepared.
struct HomeBranch {
    transaction: Arc<Local>,
    intents: Mutex<Option<Intents>>,
}

#[async_trait]
impl OpenTransaction for HomeBranch {
    async fn run(&self, name: &Arc<[u8]>, command: Command) -> Result<Answer> {
        self.transaction.run(name, command).await
    }

    async fn commit(&self) -> Result<()> {
        let intents = self.intents.lock().take().ok_or_else(ended)?;
        // The reservation must outlast the attempt to commit.
        uncancelled(Box::pin(intents.decide(self.transaction.clone()))).await
    }
}
