//! Timers for the buckets that have outstanding work.
//!
//! An idle bucket has no task and costs nothing. A busy one keeps its task between commands.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep};

use kvs_core::env::{Env, spawn};

use super::Driver;
use crate::identity::NodeId;
use crate::log::bucket::{BucketLog, Role, State};
use crate::log::core::Event;

/// The initial tick interval. It doubles on each tick, up to one of the limits below.
const PAUSE_MIN: Duration = Duration::from_millis(50);
/// The longest interval while a caller is waiting, or commands are being committed.
const PAUSE_BUSY: Duration = Duration::from_millis(400);
/// The longest interval while only a replica needs an update.
const PAUSE_MAX: Duration = Duration::from_secs(10);
/// An owner or a candidate steps down after this long without a majority and without getting closer to one. Another
/// node may own the bucket by then, and waiting clients need to find out.
pub(crate) const MAJORITY_TIMEOUT: Duration = Duration::from_secs(2);
/// The extra time for a snapshot that has stalled halfway, because stepping down discards it.
const SNAPSHOT_GRACE: Duration = Duration::from_secs(10);

/// A request is retransmitted if its reply takes this much longer than the backlog to its node explains.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1_500);
/// A new caller interrupts a pause of at least this length.
const LONG: Duration = Duration::from_millis(500);

/// Returns `pause` ± 50%, so that competing candidates fall out of step.
pub(crate) fn jitter(env: &Env, pause: Duration) -> Duration {
    let span = u64::try_from(pause.as_micros()).unwrap_or(u64::MAX).max(1);
    pause / 2 + Duration::from_micros(env.random.next_u64() % span)
}

/// Starts a ticker task if the bucket has outstanding work and none is running.
pub(crate) fn start(driver: &Arc<Driver>, bucket: &Arc<BucketLog>, state: &mut State) {
    if !needs_tick(bucket, state) {
        return;
    }
    if std::mem::replace(&mut state.ticking, true) {
        if state.is_sleeping && is_waited_for(bucket, state) {
            state.is_sleeping = false;
            bucket.wake.notify_one();
        }
        return;
    }
    spawn(tick(Arc::downgrade(driver), bucket.clone()));
}

fn needs_tick(bucket: &BucketLog, state: &State) -> bool {
    is_waited_for(bucket, state)
        || !state.asked.is_empty()
        || state.wants_checkpoint()
        || state.core.wants_tick()
        || state.wants_trim()
}

fn is_waited_for(bucket: &BucketLog, state: &State) -> bool {
    !state.waiting.is_empty() || bucket.now().role == Role::Trying
}

async fn tick(driver: Weak<Driver>, bucket: Arc<BucketLog>) {
    let mut pause = PAUSE_MIN;
    let mut stall = Stall::new();
    let mut committed = None;
    loop {
        let mut wake = false;
        {
            let Some(driver) = driver.upgrade() else { return };
            let pause = jitter(&driver.env, pause);
            tokio::select! {
                biased;
                () = driver.retry_now.notified() => wake = true,
                () = bucket.wake.notified() => wake = true,
                () = sleep(pause) => {}
            }
        }
        if wake {
            pause = PAUSE_MIN;
        }
        let Some(driver) = driver.upgrade() else { return };
        let mut state = bucket.lock();
        let commit = Some(state.core.log().commit);
        let commits = std::mem::replace(&mut committed, commit) != commit;
        let is_stopped = driver.participation.is_closed() || bucket.is_dead();
        if is_stopped || !commits && !needs_tick(&bucket, &state) {
            state.ticking = false;
            return;
        }
        let overdue = overdue(&driver, &state);
        let is_stuck = stall.is_too_long(&driver, &bucket, &state);
        let is_progressing = commits
            && bucket.now().role != Role::Trying
            && !state.core.misses_answers()
            && overdue.is_empty();
        if is_progressing {
            // The next command carries the commit index, and the checkpoint can wait for more entries.
            pause = PAUSE_BUSY;
            continue;
        }
        let is_waited_for = is_waited_for(&bucket, &state);
        for to in overdue {
            driver.step_locked(&bucket, &mut state, Event::Unanswered { to }, Vec::new());
        }
        driver.trim_quiet(&bucket, &mut state);
        let event = if is_stuck { Event::StepDown } else { Event::Tick };
        driver.step_locked(&bucket, &mut state, event, Vec::new());
        driver.checkpoint(&bucket, &mut state);
        let longest = if is_waited_for { PAUSE_BUSY } else { PAUSE_MAX };
        pause = (pause * 2).min(longest);
        state.is_sleeping = pause >= LONG;
    }
}

/// Returns the nodes whose replies are overdue.
fn overdue(driver: &Driver, state: &State) -> Vec<NodeId> {
    let is_overdue = |node, waited| {
        waited > ANSWER_TIMEOUT && waited > ANSWER_TIMEOUT + driver.outbox.backlog(node)
    };
    let asked = state.asked.iter().filter(|(node, at)| is_overdue(**node, at.elapsed()));
    asked.map(|(node, _)| *node).collect()
}

/// Measures how long a bucket has waited for a majority without progress.
struct Stall {
    trying_since: Option<Instant>,
    /// The core's last transfer progress counter, and when it changed.
    mark: u64,
    advanced: Instant,
}

impl Stall {
    fn new() -> Self {
        Self { trying_since: None, mark: 0, advanced: Instant::now() }
    }

    /// Returns whether this node should step down. Call it on every tick.
    fn is_too_long(&mut self, driver: &Driver, bucket: &BucketLog, state: &State) -> bool {
        let mark = state.core.transfer_mark();
        if std::mem::replace(&mut self.mark, mark) != mark {
            self.advanced = Instant::now();
        }
        let role = bucket.now().role;
        let waited = match role {
            Role::Trying => self.trying_since.get_or_insert_with(Instant::now).elapsed(),
            Role::Serving { .. } => state.longest_wait(),
            Role::Replica { .. } | Role::Dead => Duration::ZERO,
        };
        let is_too_long = waited > MAJORITY_TIMEOUT && !self.is_advancing(driver, state);
        if role != Role::Trying || is_too_long {
            self.trying_since = None;
        }
        is_too_long
    }

    fn is_advancing(&self, driver: &Driver, state: &State) -> bool {
        let backlog = state.asked.keys().map(|node| driver.outbox.backlog(*node)).max();
        let grace = if state.core.is_mid_snapshot() { SNAPSHOT_GRACE } else { Duration::ZERO };
        driver.waits_for_transfers.load(Ordering::Relaxed)
            && self.advanced.elapsed() <= MAJORITY_TIMEOUT + grace.max(backlog.unwrap_or_default())
    }
}

#[cfg(any(test, feature = "model"))]
impl crate::log::Logs {
    /// Makes owners step down on time even while a transfer is making progress. The simulation uses it to show what
    /// goes wrong then.
    pub fn ignore_transfers(&self) {
        self.driver.waits_for_transfers.store(false, Ordering::Relaxed);
    }
}
