//! Adds a finished command to its bucket's [open batch](crate::log::bucket::OpenBatch), and waits for the outcome.

use std::sync::Arc;

use kvs_core::entity::PendingCommits;
use kvs_core::store::Priority;
use kvs_core::{Batch, DbaError, Outcome, Result, Session};
use tokio::time::{Instant, timeout_at};

use super::counts::prepare_counts;
use super::{CommandGuard, CommandSlot, UNCOMMITTED_BYTES_MAX, deposed, view};
use crate::layout::Level;
use crate::log::bucket::{BucketLog, Completion, State, Ticket};
use crate::log::disk::writes::Writes;
use crate::log::driver::{Driver, MAJORITY_TIMEOUT};
use crate::log::error;

/// A command doesn't join a batch that it would take beyond this size.
const BATCH_BYTES_MAX: usize = 256 << 10;

/// A command in a batch.
struct Joined {
    driver: Arc<Driver>,
    ticket: Arc<Ticket>,
    /// The last entry that the command has seen.
    seen: u64,
    is_write: bool,
    until: Instant,
    session: Option<Session>,
    slot: CommandSlot,
}

/// Submits the non-empty `writes` of a command on the entity `name` and others in its bucket. Releases the locks as soon as the
/// next command can see the writes.
pub(super) async fn commit(
    driver: Arc<Driver>,
    name: &Arc<[u8]>,
    mut guard: Box<CommandGuard>,
    writes: &mut [(Arc<[u8]>, Batch)],
) -> Result<()> {
    let size = Writes::size_bound(writes)?;
    let priority = writes.iter().map(|(_, batch)| batch.priority()).min();
    if let Some(priority) = priority {
        driver.admit(&guard.bucket, size, priority).await?;
        guard.counts = prepare_counts(&driver, Some(&guard.bucket), writes).await;
    }
    let pending = guard.pending.take();
    let cost = (size, priority.unwrap_or(Priority::Vital));
    match join(driver, name, *guard, writes, cost, pending.as_ref())? {
        Some(joined) => finish(pending, joined.is_write, joined.outcome()).await,
        None => Ok(()),
    }
}

/// Waits for the `outcome` of a command, unless its caller is a pipeline that does so later.
pub(super) async fn finish(
    pending: Option<PendingCommits>,
    is_write: bool,
    outcome: impl Future<Output = Result<()>> + Send + 'static,
) -> Result<()> {
    let Some(pending) = pending else { return outcome.await };
    pending.defer(is_write, Box::pin(outcome));
    Ok(())
}

/// Adds the command to the open batch. Returns `None` for a read that needs no confirmation.
fn join(
    driver: Arc<Driver>,
    name: &Arc<[u8]>,
    guard: CommandGuard,
    writes: &mut [(Arc<[u8]>, Batch)],
    (size, priority): (usize, Priority),
    pending: Option<&PendingCommits>,
) -> Result<Option<Joined>> {
    let is_pipelined = pending.is_some();
    let (bucket, is_write) = (&guard.bucket, !writes.is_empty());
    let mut state = bucket.lock();
    // Below feature level 2, a replica may reject an entry for several entities.
    let is_full = |bytes| bytes + size > BATCH_BYTES_MAX || !driver.layouts.has_level(Level::V2);
    if is_write && state.batch.as_ref().is_some_and(|it| it.bytes > 0 && is_full(it.bytes)) {
        driver.seal(bucket, &mut state);
    }
    if !bucket.is_valid(&state, guard.epoch, guard.applied) {
        return Err(error::lost(Outcome::NotApplied));
    }
    let seen = state.last;
    if is_write {
        let checked = driver.check_writer(guard.restore);
        let checked = checked.and_then(|()| check_capacity(&driver, &state, size));
        checked.inspect_err(|_| guard.counts.cancel())?;
    } else if state.batch.is_none() && state.core.confirms_alone(seen) {
        driver.counters.confirmed();
        if let Some(session) = &guard.session {
            view::advance(session, bucket.id, seen);
        }
        return Ok(None);
    }
    let ticket = state.join_batch(guard.epoch, writes, (size, priority));
    guard.counts.apply();
    let unsealed = driver.joined(bucket, &mut state, is_pipelined);
    drop(state);
    writes.iter().for_each(|(name, _)| driver.watches.changed(name));
    let CommandGuard { bucket, until, session, slot, lock, other_locks, .. } = guard;
    match pending.filter(|_| other_locks.is_empty()) {
        Some(pending) => pending.release(lock),
        None => drop((lock, other_locks)),
    }
    if let Some(batch) = unsealed {
        driver.schedule(&bucket, name, &batch);
    }
    Ok(Some(Joined { driver, ticket, seen, is_write, until, session, slot }))
}

/// Applies backpressure: rejects a write of `size` bytes if too much is queued before it.
pub(super) fn check_capacity(driver: &Driver, state: &State, size: usize) -> Result<()> {
    if state.bytes > 0 && state.bytes + size > UNCOMMITTED_BYTES_MAX || !state.core.has_room() {
        return Err(error::busy("too many bytes are waiting for a majority"));
    }
    // A definite rejection is more useful than a write that times out and is applied later.
    if state.longest_wait() > MAJORITY_TIMEOUT {
        return Err(error::busy("earlier commands are still waiting for replicas to catch up"));
    }
    if driver.writer.is_full() {
        return Err(error::busy("too many bytes are waiting for the disk"));
    }
    Ok(())
}

impl Joined {
    /// Waits for the batch's outcome, and advances the session.
    async fn outcome(self) -> Result<()> {
        let CommandSlot(bucket) = &self.slot;
        let outcome = await_outcome(bucket, &self.ticket, self.until).await;
        let seen = match (outcome, self.ticket.entry.get()) {
            (Ok(Completion::Done(position)), _) => position.seq,
            (Ok(Completion::Confirmed), _) => self.seen,
            (Err(DbaError::Ring { outcome: Outcome::Unknown, .. }), Some(entry)) => {
                let committed = Box::pin(deposed::await_commit(bucket, *entry, self.until));
                committed.await.map_err(|outcome| self.lost(outcome))?;
                entry.seq
            }
            (Err(error), _) => return Err(error),
        };
        if !self.is_write {
            self.driver.counters.confirmed();
        }
        if let Some(session) = &self.session {
            view::advance(session, bucket.id, seen);
        }
        Ok(())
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
