//! Decides when a bucket's [open batch](OpenBatch) ends, and submits it.
//!
//! | the batch | is sealed |
//! |---|---|
//! | has writes, and the previous entry is uncommitted | after that commit, since the replicas take one message at a time |
//! | may be [written directly](super::direct_write), and commands are waiting for the entity's lock | after the last of them, once it is large, or after a few milliseconds |
//! | has a pipelined command, or may be written directly | after the thread's other ready tasks have run, or once it is large |
//! | any other | immediately |

use std::future::poll_fn;
use std::mem;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use kvs_core::Outcome;
use kvs_core::entity::Held;
use kvs_core::env::spawn;
use parking_lot::Mutex;
use tokio::task::yield_now;
use tokio::time::sleep;

use super::Driver;
use crate::log::bucket::{BucketLog, OpenBatch, State, Ticket};
use crate::log::core::Event;
use crate::log::disk::writes::Writes;
use crate::log::entry::Position;

/// This many scheduled buckets are sealed without waiting for more.
const BUCKETS_MAX: usize = 48;
/// So is a batch of this size, which keeps it in the CPU's cache, and small enough for a direct write.
const BYTES_ENOUGH: usize = 32 << 10;
/// How long a batch waits for the commands that are queued for a lock. Without that wait, each worker thread would write
/// its own few commands on a hot key.
const LINGER: Duration = Duration::from_millis(5);
/// The number of schedules that the threads share.
const SCHEDULES: usize = 32;
/// Every so many commands of a sole client wait anyway, to find out whether there are other clients now.
const PROBE_EVERY: u32 = 32;

/// The buckets whose batches will be sealed together, separately for each thread.
#[derive(Default)]
pub(super) struct Schedules([Arc<Mutex<Schedule>>; SCHEDULES]);

#[derive(Default)]
struct Schedule {
    buckets: Vec<Arc<BucketLog>>,
    has_task: bool,
    /// The number of commands since the last seal.
    commands: usize,
    /// The first entity of the last of those commands.
    entity: Option<Arc<[u8]>>,
    /// How many seals in a row had only one command.
    streak: u32,
}

impl Schedules {
    fn of_this_thread(&self) -> &Arc<Mutex<Schedule>> {
        static THREADS: AtomicUsize = AtomicUsize::new(0);
        thread_local!(static INDEX: usize = THREADS.fetch_add(1, Ordering::Relaxed) % SCHEDULES);
        let [first, ..] = &self.0;
        self.0.get(INDEX.with(|index| *index)).unwrap_or(first)
    }
}

impl Schedule {
    /// Counts a command on `entity`. Returns whether a single client seems to be sending sequential commands, so that
    /// waiting won't help. On different entities they may be concurrent, so that takes a long streak.
    fn add_command(&mut self, entity: &Arc<[u8]>) -> bool {
        self.commands += 1;
        let is_same = self.entity.replace(entity.clone()).as_ref() == Some(entity);
        self.streak = if self.commands > 1 { 0 } else { self.streak.wrapping_add(1) };
        (is_same || self.streak > PROBE_EVERY) && !self.streak.is_multiple_of(PROBE_EVERY)
    }

    fn take(&mut self) -> Vec<Arc<BucketLog>> {
        if mem::take(&mut self.commands) > 1 {
            self.entity = None;
        }
        mem::take(&mut self.buckets)
    }
}

/// What the caller of [`Driver::joined`] knows about the batch that it has to schedule.
pub(crate) struct Unsealed {
    /// Whether it may be written directly.
    pub(crate) is_direct: bool,
    is_large: bool,
    /// Whether more commands are on their way, in the same pipeline or waiting for a lock.
    expects_more: bool,
}

/// The task of a schedule. Dropping it, even with its runtime, lets the next command start another.
struct Task(Arc<Mutex<Schedule>>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.lock().has_task = false;
    }
}

impl State {
    fn awaits_commit(&self) -> bool {
        self.core.log().commit < self.last && self.batch.as_ref().is_some_and(|it| it.bytes > 0)
    }
}

impl Driver {
    /// Seals the open batch after a command has joined it, unless more commands are likely to join. If it returns
    /// the batch, the caller must [schedule](Self::schedule) it after releasing the bucket's lock.
    #[must_use]
    pub(crate) fn joined(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        state: &mut State,
        is_pipelined: bool,
        lock: Option<&Held>,
    ) -> Option<Unsealed> {
        if state.awaits_commit() {
            return None;
        }
        let is_direct = self.can_write_directly(bucket, state);
        if !is_pipelined && !is_direct {
            self.seal(bucket, state);
            return None;
        }
        let batch = state.batch.as_mut()?;
        let was_scheduled = mem::replace(&mut batch.is_scheduled, true);
        let is_large = batch.bytes >= BYTES_ENOUGH;
        if is_direct && !is_large && lock.is_some_and(Held::has_waiters) {
            if !was_scheduled {
                spawn(self.clone().linger(bucket.clone(), batch.number));
            }
            return None;
        }
        let expects_more = is_pipelined || bucket.commands.load(Ordering::Relaxed) > 1;
        Some(Unsealed { is_direct, is_large, expects_more })
    }

    /// Seals the batch with this ticket if it is still open later, because the commands that it waits for are slow or failed.
    async fn linger(self: Arc<Self>, bucket: Arc<BucketLog>, ticket: u64) {
        sleep(LINGER).await;
        let is_open = bucket.lock().batch.as_ref().is_some_and(|it| it.number == ticket);
        if is_open {
            self.seal_all(vec![bucket]);
        }
    }

    /// Has the batch of a command on `entity` sealed soon.
    pub(crate) fn schedule(
        self: &Arc<Self>,
        bucket: &Arc<BucketLog>,
        entity: &Arc<[u8]>,
        batch: &Unsealed,
    ) {
        let shared = self.schedules.of_this_thread();
        let mut schedule = shared.lock();
        if !schedule.buckets.last().is_some_and(|last| Arc::ptr_eq(last, bucket)) {
            schedule.buckets.push(bucket.clone());
        }
        let is_sequential = schedule.add_command(entity) && !batch.expects_more;
        if is_sequential || batch.is_large || schedule.buckets.len() >= BUCKETS_MAX {
            let buckets = schedule.take();
            drop(schedule);
            self.seal_all(buckets);
        } else if !mem::replace(&mut schedule.has_task, true) {
            drop(schedule);
            let (driver, shared) = (self.clone(), shared.clone());
            let task = Task(shared.clone());
            spawn(async move {
                yield_now().await;
                drop(task);
                let buckets = shared.lock().take();
                driver.seal_all(buckets);
            });
        }
    }

    /// Pauses once, so that more commands can join, and then seals this thread's batches unless `ticket` has its outcome.
    ///
    /// A direct write is complete after that, so its commands need no timer and no notification.
    pub(crate) async fn hasten(self: &Arc<Self>, ticket: &Ticket) {
        let mut has_paused = false;
        poll_fn(|context| {
            if ticket.try_outcome().is_some() {
                return Poll::Ready(());
            }
            if !mem::replace(&mut has_paused, true) {
                // Unlike `yield_now`, this resumes before the schedule's task does.
                context.waker().wake_by_ref();
                return Poll::Pending;
            }
            let buckets = self.schedules.of_this_thread().lock().take();
            self.seal_all(buckets);
            Poll::Ready(())
        })
        .await;
    }

    /// Seals the batches of these buckets with one disk write, and one request to each replica.
    fn seal_all(self: &Arc<Self>, mut buckets: Vec<Arc<BucketLog>>) {
        // Buckets are always locked in id order. A discarded log and its replacement may both be here.
        buckets.retain(|bucket| !bucket.is_dead());
        buckets.sort_unstable_by_key(|bucket| (bucket.id, Arc::as_ptr(bucket)));
        buckets.dedup_by(|one, other| Arc::ptr_eq(one, other));
        let rest = self.write_directly(&buckets);
        if rest.is_empty() {
            return;
        }
        self.batch(|| {
            for bucket in rest {
                let mut state = bucket.lock();
                if let Some(batch) = &mut state.batch {
                    batch.is_scheduled = false;
                    self.advance_batch(bucket, &mut state);
                }
            }
        });
    }

    /// Seals or fails the open batch if its time has come. Call it after each event.
    pub(super) fn advance_batch(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        let Some(batch) = &state.batch else { return };
        if state.core.serving() != Some(batch.epoch) {
            state.drop_batch();
        } else if !batch.is_scheduled && !state.awaits_commit() {
            self.seal(bucket, state);
        }
    }

    /// Appends the open batch as one entry, or has its reads confirmed. Call it before submitting anything else.
    pub(crate) fn seal(self: &Arc<Self>, bucket: &Arc<BucketLog>, state: &mut State) {
        let Some(OpenBatch { epoch, number, ticket, rows, priority, .. }) = state.batch.take()
        else {
            return;
        };
        if rows.is_empty() {
            // The reads must be committed, and must have been the latest state.
            return self.confirm_reads(bucket, state, number);
        }
        let event = if let Ok(mut writes) = Writes::of_rows(&rows, priority) {
            writes.tag();
            let writes = writes.stamped(self.stamp());
            ticket.entry.get_or_init(|| Position { epoch, seq: state.last + 1 });
            // The commit of the entry also confirms the batch's reads, because it is appended after them.
            Event::Submit { ticket: number, payloads: vec![writes] }
        } else {
            // Running commands have seen these writes, so the epoch has to end with them.
            state.answer(number, Err(Outcome::NotApplied));
            Event::StepDown
        };
        self.step_locked(bucket, state, event, Vec::new());
    }
}
