//! Adds a finished command to its bucket's [open batch](crate::log::bucket::OpenBatch), and waits for the outcome.

use std::future::{poll_fn, ready};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures_util::future::{BoxFuture, FutureExt};
use kvs_core::entity::PendingCommits;
use kvs_core::store::Priority;
use kvs_core::{Batch, DbaError, Outcome, Result, Session};
use tokio::time::{Instant, timeout_at};

use super::counts::{counts_for, prepare_counts};
use super::{CommandGuard, CommandSlot, UNCOMMITTED_BYTES_MAX, deposed, intents, view};
use crate::log::bucket::{BucketLog, Completion, State, Ticket};
use crate::log::disk::writes::Writes;
use crate::log::driver::{Driver, MAJORITY_TIMEOUT};
use crate::log::error;

/// A command doesn't join a batch that it would take beyond this size.
const BATCH_BYTES_MAX: usize = 256 << 10;
const BACKLOG_FULL: &str = "too many bytes are waiting for a majority";

/// The outcome of a submitted command.
pub(super) type Commit = BoxFuture<'static, Result<()>>;

/// A command in a batch.
struct Joined {
    driver: Arc<Driver>,
    ticket: Arc<Ticket>,
    /// The last entry that the command has seen.
    seen: u64,
    is_write: bool,
    /// Whether the command [hastens](Driver::hasten) a direct write. A pipeline's commands share one timer anyway.
    hastens: bool,
    /// How long a read waits before all replicas are asked to confirm it.
    patience: Duration,
    until: Instant,
    session: Option<Session>,
    slot: CommandSlot,
}

/// Submits the non-empty `writes` of a command on the entity `name` and others in its bucket. Releases the locks as soon as the
/// next command can see the writes.
pub(super) async fn commit(
    driver: &Arc<Driver>,
    name: &Arc<[u8]>,
    mut guard: Box<CommandGuard>,
    writes: &mut [(Arc<[u8]>, Batch)],
) -> Result<()> {
    let cost = prepare(driver, &mut guard, writes).await?;
    join(driver, name, *guard, writes, cost)?.await
}

/// Like [`commit`], for one entity. The command joins its batch before this returns, unless it may have to wait for the disk.
pub(super) fn commit_one(
    driver: &Arc<Driver>,
    name: Arc<[u8]>,
    mut guard: Box<CommandGuard>,
    writes: Batch,
) -> Commit {
    // Cancelling a wait would discard the counts, and a full disk always waits.
    let may_wait = counts_for(&guard.bucket, &writes).is_some() || driver.space.is_full();
    let mut writes = (!writes.is_empty()).then(|| (name.clone(), writes));
    if !may_wait && let Some(cost) = prepare(driver, &mut guard, writes.as_slice()).now_or_never() {
        let joined = cost.and_then(|cost| join(driver, &name, *guard, writes.as_mut_slice(), cost));
        return joined.unwrap_or_else(failed);
    }
    let driver = driver.clone();
    Box::pin(async move { commit(&driver, &name, guard, writes.as_mut_slice()).await })
}

/// Checks the disk space for `writes`, and prepares their counts. Returns their size and priority.
async fn prepare(
    driver: &Arc<Driver>,
    guard: &mut CommandGuard,
    writes: &[(Arc<[u8]>, Batch)],
) -> Result<(usize, Priority)> {
    let size = Writes::size_bound(writes)?;
    let priority = writes.iter().map(|(_, batch)| batch.priority()).min();
    let priority = priority.map(|it| if guard.is_resolution { Priority::Vital } else { it });
    if let Some(priority) = priority {
        if !guard.is_resolution {
            driver.participation.fences.check(writes)?;
        }
        driver.admit(&guard.bucket, size, priority).await?;
        guard.counts = prepare_counts(driver, Some(&guard.bucket), writes).await;
    }
    Ok((size, priority.unwrap_or(Priority::Vital)))
}

/// Returns what the caller has to wait for: the `outcome` of a command, or nothing if it is a pipeline that waits later.
pub(super) fn finish(
    pending: Option<PendingCommits>,
    is_write: bool,
    outcome: impl Future<Output = Result<()>> + Send + 'static,
) -> Commit {
    let Some(pending) = pending else { return Box::pin(outcome) };
    pending.defer(is_write, Box::pin(outcome));
    done()
}

/// This future has no size, so it needs no allocation.
fn done() -> Commit {
    Box::pin(poll_fn(|_| Poll::Ready(Ok(()))))
}

pub(super) fn failed(error: DbaError) -> Commit {
    Box::pin(ready(Err(error)))
}

/// Adds the command to the open batch, unless it is a read that needs no confirmation.
fn join(
    driver: &Arc<Driver>,
    name: &Arc<[u8]>,
    guard: CommandGuard,
    writes: &mut [(Arc<[u8]>, Batch)],
    (size, priority): (usize, Priority),
) -> Result<Commit> {
    let is_pipelined = guard.pending.is_some();
    let (bucket, is_write) = (&guard.bucket, !writes.is_empty());
    let two_phase_rows = intents::rows_in(writes)?;
    let mut state = bucket.lock();
    let is_full = |bytes| bytes + size > BATCH_BYTES_MAX;
    if is_write && state.batch.as_ref().is_some_and(|it| it.bytes > 0 && is_full(it.bytes)) {
        driver.seal(bucket, &mut state);
    }
    if !bucket.is_valid(&state, guard.epoch, guard.applied) {
        return Err(error::lost(Outcome::NotApplied));
    }
    let seen = state.last;
    if is_write {
        let checked = check_write(driver, &guard, &state, size);
        let checked = checked.and_then(|()| driver.check_intents(bucket, &two_phase_rows));
        checked.inspect_err(|_| guard.counts.cancel())?;
    } else if state.batch.is_none() && state.core.confirms_alone(seen) {
        driver.counters.confirmed();
        if let Some(session) = &guard.session {
            view::advance(session, bucket.id, seen);
        }
        return Ok(done());
    }
    writes
        .iter()
        .filter(|(_, it)| it.is_change())
        .for_each(|(name, _)| driver.watches.changed(name));
    let ticket = state.join_batch(guard.epoch, writes, (size, priority));
    guard.counts.apply();
    if !two_phase_rows.is_empty() {
        driver.update_intents(bucket, &mut state, two_phase_rows);
    }
    let unsealed = driver.joined(bucket, &mut state, is_pipelined, guard.lock.as_ref());
    let patience = state.read_patience();
    drop(state);
    let CommandGuard { bucket, until, session, pending, slot, lock, other_locks, .. } = guard;
    match (pending.as_ref().filter(|_| other_locks.is_empty()), lock) {
        (Some(pending), Some(lock)) => pending.release(lock),
        (_, lock) => drop((lock, other_locks)),
    }
    if let Some(batch) = &unsealed {
        driver.schedule(&bucket, name, batch);
    }
    let (driver, hastens) =
        (driver.clone(), !is_pipelined && unsealed.is_some_and(|it| it.is_direct));
    let joined = Joined { driver, ticket, seen, is_write, hastens, patience, until, session, slot };
    Ok(finish(pending, is_write, async move { joined.outcome().await }))
}

/// Fails if the ring or the bucket doesn't accept the command's write of `size` bytes now.
fn check_write(driver: &Driver, guard: &CommandGuard, state: &State, size: usize) -> Result<()> {
    if !guard.is_resolution {
        driver.check_writer(guard.restore)?;
        driver.check_promotion(guard.ignores_intents)?;
        driver.stamps.check_time()?;
        return check_capacity(driver, state, size);
    }
    if driver.layouts.current().is_some_and(|layout| layout.is_following()) {
        return Err(DbaError::Standby);
    }
    driver.stamps.check_time()?;
    state.core.has_room().then_some(()).ok_or_else(|| error::busy(BACKLOG_FULL))
}

/// Applies backpressure: rejects a write of `size` bytes if too much is queued before it.
pub(super) fn check_capacity(driver: &Driver, state: &State, size: usize) -> Result<()> {
    if state.bytes > 0 && state.bytes + size > UNCOMMITTED_BYTES_MAX || !state.core.has_room() {
        return Err(error::busy(BACKLOG_FULL));
    }
    // A definite rejection is more useful than a write that times out and is applied later.
    if state.longest_wait() > driver.stretch(MAJORITY_TIMEOUT) {
        return Err(error::busy("earlier commands are still waiting for replicas to catch up"));
    }
    if driver.writer.is_full() {
        return Err(error::busy("too many bytes are waiting for the disk"));
    }
    Ok(())
}

impl Joined {
    /// Waits for the batch's outcome, and advances the session.
    async fn outcome(&self) -> Result<()> {
        if self.hastens {
            self.driver.hasten(&self.ticket).await;
        }
        let completion = match self.ticket.try_outcome() {
            Some(Ok(completion)) => completion,
            // Boxed to keep this future small: most commands of a pipeline never wait.
            _ => Box::pin(self.wait()).await?,
        };
        let seen = match completion {
            Completion::Done(position) => position.seq,
            Completion::Confirmed => self.seen,
        };
        if !self.is_write {
            self.driver.counters.confirmed();
        }
        if let Some(session) = &self.session {
            view::advance(session, self.slot.0.id, seen);
        }
        Ok(())
    }

    /// Waits for the batch's outcome, which the next owner may decide.
    async fn wait(&self) -> Result<Completion> {
        let CommandSlot(bucket) = &self.slot;
        if !self.is_write {
            self.driver.watch_read(bucket, &self.ticket, self.patience, self.until).await;
        }
        let entry = match (
            await_outcome(bucket, &self.ticket, self.until).await,
            self.ticket.entry.get(),
        ) {
            (Err(DbaError::Ring { outcome: Outcome::Unknown, .. }), Some(entry)) => *entry,
            (outcome, _) => return outcome,
        };
        let until = self.until.min(Instant::now() + self.driver.stretch(MAJORITY_TIMEOUT));
        let committed = Box::pin(deposed::await_commit(bucket, entry, until)).await;
        committed.map(|()| Completion::Done(entry)).map_err(|outcome| self.lost(outcome))
    }

    fn lost(&self, outcome: Outcome) -> DbaError {
        let outcome = if self.is_write { outcome } else { Outcome::NotApplied };
        match self.driver.participation.failing.why() {
            Some(why) => error::not_stored(&why, outcome),
            None => error::lost(outcome),
        }
    }
}

/// Waits for the outcome of a ticket. Only a caller that has to wait starts a timer.
pub(super) async fn await_outcome(
    bucket: &BucketLog,
    ticket: &Ticket,
    until: Instant,
) -> Result<Completion> {
    if let Some(outcome) = ticket.try_outcome() {
        return outcome.map_err(error::lost);
    }
    match timeout_at(until, ticket.outcome()).await {
        Ok(outcome) => outcome.map_err(error::lost),
        Err(_elapsed) => {
            let voters = bucket.lock().voters.all().len();
            Err(error::no_majority(voters, "command", Outcome::Unknown))
        }
    }
}
