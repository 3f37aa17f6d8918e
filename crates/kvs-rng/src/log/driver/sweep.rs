//! The sweep: one task per node that runs the timers of all buckets.
//!
//! A bucket with outstanding work is queued by the time of its next visit. What a visit does depends on the bucket:
//!
//! | the bucket | the visit |
//! |---|---|
//! | commits, and gets its replies | does nothing: the next entry carries the commit index and the floor |
//! | misses replies, or is being taken over | retransmits with backoff and jitter, or steps down |
//! | is [quiet](QUIET) | checkpoints and trims the log, and tells the replicas in one message |
//! | is quiet, and has nothing left to do | removes it from the queue |
//!
//! Buckets that are due together share disk writes and requests. With an empty queue, the task has no timer.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use kvs_core::env::{Env, spawn};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::Driver;
use crate::hash::Bucket;
use crate::identity::NodeId;
use crate::log::bucket::{BucketLog, Role, State, Timer};
use crate::log::core::Event;

/// A log is quiet once it has committed nothing for this long. Only then does its owner spend a message on the commit
/// index, so this is about how long a replica's reads can miss the last write.
const QUIET: Duration = Duration::from_millis(500);
/// A replica waits longer, because the owner's message usually makes it checkpoint.
const REPLICA_QUIET: Duration = Duration::from_secs(1);

/// The pause before the first visit. It doubles with each tick, up to one of the limits below.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The pause while the log is committing.
const PAUSE_COMMITTING: Duration = Duration::from_millis(250);
/// The longest pause while a caller is waiting.
const PAUSE_BUSY: Duration = Duration::from_millis(400);
/// The longest pause while only a replica needs an update.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// A new caller interrupts a pause of at least this length.
const LONG: Duration = Duration::from_millis(500);

/// An owner or a candidate steps down after this long without a majority and without getting closer to one. Another
/// node may own the bucket by then, and waiting clients need to find out.
pub(crate) const MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);
/// The extra time for a snapshot that has stalled halfway, because stepping down discards it.
const SNAPSHOT_GRACE: Duration = Duration::from_secs(10);
/// A request is retransmitted if its reply takes this much longer than the backlog to its node explains.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The shortest time between two passes over the due buckets.
const SPACING: Duration = Duration::from_millis(20);
/// The number of visits after which a pass yields to other tasks.
const VISITS_MAX: usize = 256;

/// Returns `pause` ± 50%, so that competing candidates fall out of step.
pub(crate) fn jitter(env: &Env, pause: Duration) -> Duration {
    let span = u64::try_from(pause.as_micros()).unwrap_or(u64::MAX).max(1);
    pause / 2 + Duration::from_micros(env.random.next_u64() % span)
}

/// The buckets that have a [`Timer`].
#[derive(Default)]
pub(super) struct Sweep {
    /// Locked after a bucket's lock.
    queue: Mutex<Queue>,
    /// Wakes the task when the next pass is due earlier than it expects.
    changed: Arc<Notify>,
}

#[derive(Default)]
struct Queue {
    /// At most one entry per log.
    by_due: BTreeMap<(Instant, Bucket), Arc<BucketLog>>,
    /// Whether the next pass visits all buckets, and resets their backoff.
    retries_all: bool,
}

impl Sweep {
    /// Moves a bucket's next visit to `due`.
    fn schedule(&self, bucket: &Arc<BucketLog>, timer: &mut Timer, due: Instant) {
        let mut queue = self.queue.lock();
        queue.by_due.remove(&(timer.due, bucket.id));
        timer.due = due;
        if queue.by_due.keys().next().is_none_or(|(first, _)| due < *first) {
            self.changed.notify_one();
        }
        queue.by_due.insert((due, bucket.id), bucket.clone());
    }

    /// Dequeues the buckets to visit at `now`. Also returns whether to reset their backoff.
    fn take_due(&self, now: Instant) -> (Vec<Arc<BucketLog>>, bool) {
        let mut queue = self.queue.lock();
        let retries_all = std::mem::take(&mut queue.retries_all);
        let mut due = Vec::new();
        while let Some(first) = queue.by_due.first_entry()
            && (retries_all || first.key().0 <= now)
        {
            due.push(first.remove());
        }
        (due, retries_all)
    }

    fn next_due(&self) -> Option<Instant> {
        self.queue.lock().by_due.keys().next().map(|(due, _)| *due)
    }
}

impl Drop for Sweep {
    fn drop(&mut self) {
        // Lets the task exit.
        self.changed.notify_one();
    }
}

async fn run(driver: Weak<Driver>, changed: Arc<Notify>) {
    while let Some(driver) = driver.upgrade().filter(|it| !it.participation.is_closed()) {
        let now = Instant::now();
        let (due, retries_all) = driver.sweep.take_due(now);
        for buckets in due.chunks(VISITS_MAX) {
            driver.batch(|| buckets.iter().for_each(|it| driver.visit(it, now, retries_all)));
            yield_now().await;
        }
        let (has_visited, next) = (!due.is_empty(), driver.sweep.next_due());
        drop((due, driver));
        if has_visited {
            sleep_until(now + SPACING).await;
        }
        match next {
            Some(next) => timeout_at(next, changed.notified()).await.unwrap_or_default(),
            None => changed.notified().await,
        }
    }
}

impl Driver {
    /// Starts the task, which runs until the logs are closed or dropped.
    pub(crate) fn start_sweep(self: &Arc<Self>) {
        spawn(run(Arc::downgrade(self), self.sweep.changed.clone()));
    }

    /// Ends the backoff of all buckets, and of all tasks that are waiting to retry.
    pub(crate) fn retry_all(&self) {
        self.sweep.queue.lock().retries_all = true;
        self.sweep.changed.notify_one();
        self.retry_now.notify_waiters();
    }

    /// Starts a bucket's timer if it has outstanding work, or shortens a long pause if a caller is waiting.
    pub(super) fn arm_timer(&self, bucket: &Arc<BucketLog>, state: &mut State) {
        let (mut timer, due) = match state.timer {
            None if has_work(bucket, state) => {
                let now = Instant::now();
                (Timer::new(now, PAUSE_MIN), now + jitter(&self.env, PAUSE_MIN))
            }
            Some(timer) if timer.pause >= LONG && is_waited_for(bucket, state) => {
                (Timer { pause: PAUSE_MIN, ..timer }, Instant::now())
            }
            _ => return,
        };
        if !bucket.is_dead() {
            self.sweep.schedule(bucket, &mut timer, due);
            state.timer = Some(timer);
        }
    }

    fn visit(self: &Arc<Self>, bucket: &Arc<BucketLog>, now: Instant, ends_backoff: bool) {
        let mut state = bucket.lock();
        self.check_late_reads(bucket, &mut state);
        let Some(mut timer) = state.timer.filter(|_| !bucket.is_dead()) else { return };
        let role = bucket.now().role;
        let quiet_after = if matches!(role, Role::Replica { .. }) { REPLICA_QUIET } else { QUIET };
        let is_quiet = timer.commit.observe(Some(state.core.log().commit), now) >= quiet_after;
        if is_quiet && !has_work(bucket, &state) {
            state.timer = None;
            return;
        }
        let overdue = self.overdue(&state, now);
        let is_stuck = self.is_stuck(&mut timer, role, &state, now);
        let retries = role == Role::Trying || state.core.misses_answers() || !overdue.is_empty();
        let pause = if is_quiet || retries {
            let longest = if is_waited_for(bucket, &state) { PAUSE_BUSY } else { PAUSE_MAX };
            let last = if ends_backoff { PAUSE_MIN } else { timer.pause };
            timer.pause = (last * 2).min(longest);
            for to in overdue {
                self.step_locked(bucket, &mut state, Event::Unanswered { to }, Vec::new());
            }
            if is_quiet {
                self.trim_quiet(bucket, &mut state);
                self.checkpoint(bucket, &mut state);
            }
            let event = if is_stuck { Event::StepDown } else { Event::Tick };
            self.step_locked(bucket, &mut state, event, Vec::new());
            jitter(&self.env, timer.pause)
        } else {
            timer.pause = PAUSE_COMMITTING;
            timer.pause
        };
        // The steps may have queued the bucket again.
        timer.due = state.timer.map_or(timer.due, |it| it.due);
        self.sweep.schedule(bucket, &mut timer, now + pause);
        state.timer = Some(timer);
    }

    /// Returns the nodes whose replies are overdue.
    fn overdue(&self, state: &State, now: Instant) -> Vec<NodeId> {
        let timeout = self.stretch(ANSWER_TIMEOUT);
        let is_overdue =
            |node, waited| waited > timeout && waited > timeout + self.outbox.backlog(node);
        let asked = state.asked.iter();
        let asked = asked.filter(|(node, at)| is_overdue(**node, now.duration_since(**at)));
        asked.map(|(node, _)| *node).collect()
    }

    /// Returns whether this node has waited too long for a majority without progress. Call it on every visit.
    fn is_stuck(&self, timer: &mut Timer, role: Role, state: &State, now: Instant) -> bool {
        let stalled = timer.transfer.observe(state.core.transfer_mark(), now);
        let waited = match role {
            Role::Trying => now.duration_since(*timer.trying_since.get_or_insert(now)),
            Role::Serving { .. } => state.longest_wait(),
            Role::Replica { .. } | Role::Dead => Duration::ZERO,
        };
        let is_stuck =
            waited > self.stretch(MAJORITY_TIMEOUT) && !self.is_advancing(state, stalled);
        if role != Role::Trying || is_stuck {
            timer.trying_since = None;
        }
        is_stuck
    }

    /// Returns whether a transfer that last advanced `stalled` ago is still worth waiting for.
    fn is_advancing(&self, state: &State, stalled: Duration) -> bool {
        let backlog = state.asked.keys().map(|node| self.outbox.backlog(*node)).max();
        let grace = if state.core.is_mid_snapshot() { SNAPSHOT_GRACE } else { Duration::ZERO };
        self.waits_for_transfers.load(Ordering::Relaxed)
            && stalled <= self.stretch(MAJORITY_TIMEOUT) + grace.max(backlog.unwrap_or_default())
    }
}

fn has_work(bucket: &BucketLog, state: &State) -> bool {
    is_waited_for(bucket, state)
        || !state.asked.is_empty()
        || state.wants_checkpoint()
        || state.core.wants_tick()
        || state.wants_trim()
}

fn is_waited_for(bucket: &BucketLog, state: &State) -> bool {
    !state.waiting.is_empty() || bucket.now().role == Role::Trying
}

#[cfg(any(test, feature = "model"))]
impl crate::log::Logs {
    /// Makes owners step down on time even while a transfer is making progress. The simulation uses it to show what
    /// goes wrong then.
    pub fn ignore_transfers(&self) {
        self.driver.waits_for_transfers.store(false, Ordering::Relaxed);
    }
}
